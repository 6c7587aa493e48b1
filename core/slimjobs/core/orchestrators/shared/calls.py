"""Sends effects to a shared runner: many at once over one connection, which is restored whenever it is lost.

A request gets a response, or was certainly not sent, or its result is unknown. The last two become `Unavailable`; by
the rules of the port, a retry is harmless.
"""

from __future__ import annotations

import math
from collections.abc import Callable
from typing import Final

import structlog
import trio

from slimjobs.core.configuration.settings.setting_types import RunnerAddress
from slimjobs.core.orchestrators import abilities
from slimjobs.core.orchestrators.shared.address import shown
from slimjobs.core.orchestrators.shared.backoff import ReconnectBackoff
from slimjobs.core.orchestrators.shared.connection import ClientConnection, ConnectionLost, SendQueue, dial
from slimjobs.core.orchestrators.shared.protocol import EffectRequest, EffectResponse, ForEffects, FrameTooLong, framed
from slimjobs.core.ports import Create, Effect, Job, Outcome, Rejected, Scale, Unavailable

CONNECT_TIMEOUT_SECONDS: Final = 2.0
"""How long an effect waits for a connection. A restarted runner is back within that time."""

RESPONSE_TIMEOUT_SECONDS: Final = 10.0

_log: structlog.typing.FilteringBoundLogger = structlog.get_logger("slimjobs.runner")


class _Call:
    """One request that waits for its response."""

    def __init__(self) -> None:
        self.ended = trio.Event()
        self.outcome: Outcome | None = None

    def end(self, outcome: Outcome) -> None:
        self.outcome = outcome
        self.ended.set()


class _Channel:
    """One connection for effects, with the requests that wait for responses on it."""

    def __init__(self, connection: ClientConnection) -> None:
        self._connection = connection
        self.abilities = connection.abilities
        self.runner_id = connection.runner_id
        self._requests = SendQueue(connection)
        self._calls: dict[int, _Call] = {}

    async def carry_out(self, number: int, frame: bytes) -> Outcome:
        call = self._calls[number] = _Call()
        try:
            with trio.move_on_after(RESPONSE_TIMEOUT_SECONDS):
                await self._requests.put(frame)
                await call.ended.wait()
        finally:
            del self._calls[number]
        return call.outcome or Unavailable(
            f"{self._connection.lost(f'did not respond within {RESPONSE_TIMEOUT_SECONDS:g} s')}; "
            "the request may have arrived"
        )

    async def run(self) -> str:
        """Send requests and dispatch responses until the connection is lost. Returns the reason."""
        reason = ""
        try:
            async with trio.open_nursery() as nursery:
                nursery.start_soon(self._requests.run)
                await self._receive_responses()
        except* ConnectionLost as lost:
            reason = str(lost.exceptions[0])
        finally:
            self._connection.close()
        for call in self._calls.values():
            call.end(call.outcome or Unavailable(f"{reason}; the request may have arrived"))
        return reason

    async def _receive_responses(self) -> None:
        while True:
            reply = await self._connection.receive(math.inf)
            if not isinstance(reply, EffectResponse):
                raise self._connection.lost("sent an unexpected response to an effect")
            if call := self._calls.get(reply.number):
                call.end(reply.outcome)


class EffectClient:
    """Requests effects. `run` keeps the connection up."""

    def __init__(self, address: RunnerAddress, required: tuple[str, ...], *, refuses_container_jobs: bool) -> None:
        self._required = required
        self._refuses_container_jobs = refuses_container_jobs
        self._address = address
        self._channel: _Channel | None = None
        self._connected = trio.Event()
        self._error = f"the runner at {shown(address)} has not been reached yet"
        self._last_number = 0
        self._report_id: Callable[[str], None] = lambda _: None
        self._last_abilities: tuple[str, ...] = ()

    def enforces_resources(self) -> bool:
        """Whether the runner did so when it was last reached."""
        return abilities.ENFORCE_RESOURCES in self._last_abilities

    def searches_output(self) -> bool:
        """Whether the runner did so when it was last reached."""
        return abilities.SEARCH_OUTPUT in self._last_abilities

    def identify(self, report: Callable[[str], None]) -> None:
        """Report the runner's id, now and whenever it changes. It is empty without a connection."""
        self._report_id = report
        report("" if self._channel is None else self._channel.runner_id)

    async def carry_out(self, effect: Effect | Scale) -> Outcome:
        """The outcome of an effect, within a bounded time. Never raises for a failure of the runner or connection."""
        self._last_number = number = self._last_number + 1
        try:
            frame = framed(EffectRequest(number, effect))
        except FrameTooLong as error:
            return Rejected(f"it is too large for the runner: {error}")
        channel = self._channel or await self._wait_for_channel()
        if channel is None:
            return Unavailable(f"{self._error} (tried for {CONNECT_TIMEOUT_SECONDS:g} s)")
        # Checked for the connection that carries the job: the next one may lead to another version of the runner.
        if isinstance(effect, Create) and (refusal := self._refusal(effect.job, channel.abilities)):
            return Rejected(refusal)
        return await channel.carry_out(number, frame)

    def _refusal(self, job: Job, announced: tuple[str, ...]) -> str:
        """Why a runner with these abilities does not get the job; empty if it does."""
        if missing := abilities.missing(announced, self._required, job.definition):
            return (
                f"the shared runner does not support {' and '.join(missing)}; it needs the version and the "
                "orchestrator of the nodes"
            )
        if self._refuses_container_jobs and abilities.CONTAINERS not in announced:
            return abilities.host_refusal(job.job, job.definition)
        return ""

    async def _wait_for_channel(self) -> _Channel | None:
        with trio.move_on_after(CONNECT_TIMEOUT_SECONDS):
            while self._channel is None:
                await self._connected.wait()
        return self._channel

    async def run(self) -> None:
        """Keep a connection up for ever."""
        backoff = ReconnectBackoff()
        while True:
            await backoff.wait()
            try:
                channel = _Channel(await dial(self._address, ForEffects()))
            except ConnectionLost as lost:
                self._on_error(str(lost))
                continue
            backoff.reset()
            _log.info("connected to the runner", address=shown(self._address))
            await self._use(channel)

    async def _use(self, channel: _Channel) -> None:
        """Use this connection for effects until it is lost."""
        self._channel, self._error = channel, ""
        self._last_abilities = channel.abilities
        self._connected.set()
        self._connected = trio.Event()
        self._report_id(channel.runner_id)
        reason = await channel.run()
        self._report_id("")
        self._channel = None
        self._on_error(reason)

    def _on_error(self, reason: str) -> None:
        if reason != self._error:
            _log.warning("cannot reach the runner", reason=reason)
        self._error = reason
