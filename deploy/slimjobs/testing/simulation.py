"""`Simulation`: what a test can do with a simulated service."""

from __future__ import annotations

import math
import os
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from datetime import datetime, timedelta
from functools import partial
from secrets import token_hex
from typing import Final, Self

import msgspec

from slimjobs.client import Client, Connector, ServiceUnreachable
from slimjobs.client.results import EPOCH
from slimjobs.client.values import Seconds
from slimjobs.deploy.simulation import messages
from slimjobs.testing import arguments
from slimjobs.testing.behaviours import BehaviourFunction
from slimjobs.testing.child import ChildProcess

ConfigurationLike = str | os.PathLike[str] | Mapping[str, object]

DEFAULT_START: Final = "2030-01-01T00:00Z"
"""A fixed time, so that a test does not depend on the day on which it runs."""

_CLIENT_TIMEOUT: Final = timedelta(hours=1)
"""A wait for a run takes as long as simulating all that happens before its change."""


class Simulation:
    """A service of one node in virtual time. Use it in a `with` statement, or call `close`.

    Args:
        configuration: The path of a file or folder, or the configuration as a mapping.
        start: A `datetime` with a time zone, or a text in ISO 8601.
        seed: Decides the ids of runs, and the durations that are drawn.
        settings: By the names of their variables, such as `SlimFaas__BackoffSeconds`. The environment is not read.
        tokens: The role of each named token, optionally followed by jobs: `{"shop": "trigger invoice-*"}`.
        horizon: How far a request that waits for a run may move the time before it fails.
        timeouts: Whether the timeout of a wait counts in virtual time. By default it is ignored.
        secrets: The secrets of signed hooks and of webhooks, each by its `SecretVariable` or `SecretFile`.
        hold_time: Whether only the test moves the time, with `step` or `advance`. It implies `timeouts`.

    A duration is a `timedelta` or a number of seconds. Every method raises `SimulationError`.

    A simulation has one clock, and waiting for a run advances it. So threads that wait in the same simulation move each
    other's time: a wait for a short run may return with `now` at the end of another thread's long run. For repeatable
    times, trigger and wait from one thread, or use `hold_time`.
    """

    url: str
    """The REST API, on loopback."""

    client: Client
    """An administrator's client. Its relative times count from the virtual time."""

    tokens: Mapping[str, str]
    """The bearer token of each name in `tokens`."""

    def __init__(
        self,
        configuration: ConfigurationLike,
        *,
        start: datetime | str = DEFAULT_START,
        seed: int = 0,
        settings: Mapping[str, str | float] | None = None,
        tokens: Mapping[str, str] | None = None,
        horizon: Seconds = timedelta(days=7),
        timeouts: bool = False,
        secrets: Mapping[str, str] | None = None,
        hold_time: bool = False,
    ) -> None:
        self._holds_time = arguments.flag("hold_time", hold_time)
        roles, own_token = arguments.roles(tokens), token_hex(32)
        self.tokens = {name: token_hex(32) for name in roles}
        token_lines = [f"{name}:{self.tokens[name]} {role}" for name, role in roles.items()]
        opening = messages.Open(
            configuration=arguments.configuration(configuration),
            settings=arguments.texts("settings", settings),
            token_lines=[*token_lines, f"simulation:{own_token}"],
            start_ms=arguments.instant_ms("start", start),
            seed=arguments.natural_number("seed", seed),
            horizon_seconds=math.ceil(arguments.duration_ms("horizon", horizon) / 1000),
            timeouts=arguments.flag("timeouts", timeouts) or hold_time,
            hold_time=hold_time,
            secrets=arguments.secrets(secrets),
        )
        self._child = child = ChildProcess(holds_time=hold_time)
        try:
            self.url = child.call(opening)
        except BaseException:
            child.close()
            raise
        self.client = Client(
            self.url,
            connector=Connector(own_token),
            timeout=_CLIENT_TIMEOUT,
            clock=lambda: _read_clock(child),
            on_retry=lambda _: child.call(messages.ReadClock()),  # raises if the simulation has ended
        )
        self.client.transport.around_request = partial(_around_request, child)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """End the service, and remove its files. It may be called again."""
        self.client.transport.close_idle_connections()
        with self._child.functions.around_call():
            self._child.close()

    @property
    def now(self) -> datetime:
        """The virtual time, in UTC."""
        return _read_clock(self._child)

    @property
    def attempts(self) -> list[messages.Attempt]:
        """All attempts that have started, oldest first."""
        return msgspec.convert(self._child.call(messages.ListAttempts()), list[messages.Attempt])

    @property
    def notifications(self) -> list[messages.SentNotification]:
        """All that the webhooks would have received, oldest first."""
        return msgspec.convert(self._child.call(messages.ListNotifications()), list[messages.SentNotification])

    @property
    def missed_deadlines(self) -> list[messages.MissedDeadline]:
        """The deadlines (`DoneBy`) that work has missed until `now`, oldest first. It may have succeeded since."""
        misses = self._child.call(messages.ListMissedDeadlines())
        return [messages.MissedDeadline(job, EPOCH + timedelta(milliseconds=at), late) for at, job, late in misses]

    def job(
        self,
        name: str,
        *,
        takes: Seconds | tuple[Seconds, Seconds] = 1,
        exit_codes: Sequence[int] = (0,),
        output: str | bytes = "",
        result: str | bytes = "",
        behaviour: BehaviourFunction | None = None,
    ) -> None:
        """Set what the attempts of a job do from now on. This replaces all of an earlier call.

        `takes` is a duration, or the shortest and the longest. `exit_codes` has one code for each attempt, across the
        job's runs; the last repeats. `result` is kept if the job has `KeepResult`.

        Instead of these, `behaviour` is a function that gets each `Attempt` and returns an `AttemptOutcome`. It runs in
        another thread, and must not call the simulation. If it raises an exception, the attempt fails, and the current
        or next call of the simulation or its `client` raises that exception.

        For a group, this applies to those of its jobs that have no call of their own. For `Default`, it applies to the
        undeclared names that have none.
        """
        given = arguments.behaviour(takes, exit_codes, output, result)
        if behaviour is not None:
            if not callable(behaviour):
                raise messages.SimulationError(f"behaviour must be a function, not {behaviour!r}")
            if given != messages.Behaviour():
                raise messages.SimulationError("give either behaviour, or takes, exit_codes, output and result")
            given = messages.Behaviour(function=self._child.functions.add(behaviour))
        self._child.call(messages.SetBehaviour(str(name), given))

    def advance(self, duration: Seconds) -> None:
        """Move the time forward. Returns when all is done that is due until then."""
        self._child.call(messages.Advance(arguments.duration_ms("duration", duration)))

    def step(self, waiting: int) -> None:
        """Wait until this many requests wait for a run, and then move the time until one of them is answered.

        It needs `hold_time`. An answered request no longer counts, so the next step waits for that caller's next
        request. If too few requests come within 20 real seconds, this raises, and those that wait get an error too.

        It blocks only its own thread. In an event loop, use `asyncio.to_thread` or `trio.to_thread.run_sync`.
        """
        if not self._holds_time:
            raise messages.SimulationError(
                "step needs Simulation(..., hold_time=True); otherwise a wait moves the time"
            )
        self._child.call(messages.Step(arguments.natural_number("waiting", waiting, minimum=1)))

    def reload(self, configuration: ConfigurationLike) -> None:
        """Put another configuration in force. If it is invalid, the previous one stays."""
        self._child.call(messages.Reload(arguments.configuration(configuration)))

    def outage(self, duration: Seconds) -> None:
        """Kill the node, move the time forward, and start the node again."""
        self._child.call(messages.Outage(arguments.duration_ms("duration", duration)))

    def lose_responses(self, count: int) -> None:
        """Apply the next `count` commands, such as triggers, but respond to them with 504."""
        self._child.call(messages.LoseResponses(arguments.natural_number("count", count)))


@contextmanager
def _around_request(child: ChildProcess) -> Iterator[None]:
    """Lets the simulation's own client raise the exception of a behaviour, or say why the simulation has ended."""
    with child.functions.around_call():
        try:
            yield
        except ServiceUnreachable as error:
            if not error.is_temporary:  # `on_retry` is not called for it
                child.call(messages.ReadClock())
            raise


def _read_clock(child: ChildProcess) -> datetime:
    return EPOCH + timedelta(milliseconds=child.call(messages.ReadClock()))
