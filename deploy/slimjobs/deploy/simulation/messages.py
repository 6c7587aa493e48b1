"""What `slimjobs.testing` and its child process send each other, as one line of JSON each. Times are Unix ms.

Users' processes import this module, so it must not import the server.
"""

from __future__ import annotations

from datetime import datetime
from typing import Any

import msgspec

from slimjobs.deploy.simulation.omitted_fields import OMITTED_NONE, ComparesGivenFields, OmittedDict


class SimulationError(Exception):
    """A simulation cannot do what was asked. The message says why."""


class Attempt(ComparesGivenFields, frozen=True):
    """An attempt that the simulation executed.

    Comparisons ignore each of `parameters`, `concurrency_key` and `scheduled_at` that the constructor was not given.
    """

    job: str
    run_id: str
    number: int
    """Counts the attempts of the run from 1."""
    args: tuple[str, ...]
    started_at: datetime
    finished_at: datetime | None = None
    exit_code: int | None = None
    """None while it runs, and if an outage killed it."""
    parameters: dict[str, str] = msgspec.field(default_factory=OmittedDict)
    """The texts that the job gets, including defaults."""
    concurrency_key: str | None = OMITTED_NONE
    scheduled_at: datetime | None = OMITTED_NONE

    def __hash__(self) -> int:
        return hash((self.run_id, self.number))


class SentNotification(ComparesGivenFields, frozen=True):
    """A request that a webhook would have received.

    Comparisons ignore each of `content` and `headers` that the constructor was not given.
    """

    webhook: str
    job: str
    at: datetime
    body: dict[str, Any]
    """The JSON in the webhook's format."""
    content: bytes = OMITTED_NONE
    """The exact bytes of `body`, which the signature covers."""
    headers: dict[str, str] = msgspec.field(default_factory=OmittedDict)
    """All but `Host` and `Content-Length`, with the virtual time. Empty for an email, and for a webhook with `Job`."""

    def __hash__(self) -> int:
        return hash((self.webhook, self.job, self.at))


class MissedDeadline(msgspec.Struct, frozen=True):
    """A deadline (`DoneBy`) at which some work of a job was not done."""

    job: str
    deadline: datetime
    count: int = 1
    """How many scheduled times or runs have missed it."""


class Behaviour(msgspec.Struct, frozen=True):
    """What the attempts of a job do."""

    min_ms: int = 1000
    max_ms: int = 1000
    exit_codes: tuple[int, ...] = (0,)
    """One for each attempt, across the job's runs. The last repeats."""
    output: bytes = b""
    result: bytes = b""
    function: int | None = None
    """The number of a test's function. If set, that function gives each attempt its behaviour, in place of this one."""


class FunctionCall(msgspec.Struct, frozen=True):
    """Asks the parent to call a test's function for an attempt.

    The child sends it on a separate socket, and gets a `Behaviour` back.
    """

    function: int
    attempt: Attempt


class GivenConfiguration(msgspec.Struct, frozen=True):
    """A path, or else JSON."""

    path: bytes | None = None
    text: str = ""


class Open(msgspec.Struct, frozen=True):
    """The first call. It returns the URL."""

    configuration: GivenConfiguration
    settings: dict[str, str]
    token_lines: list[str]
    start_ms: int
    seed: int
    horizon_seconds: int
    timeouts: bool
    hold_time: bool
    secrets: dict[str, str]


class Step(msgspec.Struct, frozen=True):
    """A step waits for callers that may need other calls first. So it has a socket of its own."""

    waiting: int


class SetBehaviour(msgspec.Struct, frozen=True, tag="SetBehaviour"):
    job: str
    behaviour: Behaviour


class Advance(msgspec.Struct, frozen=True, tag="Advance"):
    duration_ms: int


class Outage(msgspec.Struct, frozen=True, tag="Outage"):
    duration_ms: int


class Reload(msgspec.Struct, frozen=True, tag="Reload"):
    configuration: GivenConfiguration


class LoseResponses(msgspec.Struct, frozen=True, tag="LoseResponses"):
    count: int


class ReadClock(msgspec.Struct, frozen=True, tag="ReadClock"):
    pass


class ListAttempts(msgspec.Struct, frozen=True, tag="ListAttempts"):
    pass


class ListNotifications(msgspec.Struct, frozen=True, tag="ListNotifications"):
    pass


class ListMissedDeadlines(msgspec.Struct, frozen=True, tag="ListMissedDeadlines"):
    pass


Call = (
    SetBehaviour
    | Advance
    | Outage
    | Reload
    | LoseResponses
    | ReadClock
    | ListAttempts
    | ListNotifications
    | ListMissedDeadlines
)


class CallResult(msgspec.Struct, frozen=True):
    """The value of a call, or the message of its `SimulationError`."""

    value: Any = None
    error: str | None = None
