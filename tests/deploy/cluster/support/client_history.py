"""The responses that clients received, and a check that a single log explains them.

Every response carries the log index that it reflects. A history is linearizable if two things hold. A response never
has a lower index than one that was received, from any node, before its request was sent. And its content equals the
state at its index.
"""

from __future__ import annotations

import threading
from collections.abc import Iterable, Iterator, Sequence
from typing import Final

import msgspec

from slimjobs.core.decide.errors import Refusal
from slimjobs.core.machine.requests.queries import ListRuns, ShowRun
from slimjobs.core.machine.requests.reads import ReadContext, list_runs, show_run
from slimjobs.eventlog.events.runs import RunId, parse_run_id
from slimjobs.projections.state import State
from slimjobs.projections.views import RunDetail, RunPage, RunRow

ROWS: Final = 200
"""The page size of all lists."""

Row = tuple[str, str]
"""The id and the status of a run."""


class TriggerIntent(msgspec.Struct, frozen=True):
    """Runs that a client wants once: their job, and tokens that identify them in the log.

    Without a key, a client may retry only if the first request certainly had no effect.
    """

    job: str
    tokens: tuple[str, ...]
    key: str


class ResponseInfo(msgspec.Struct, frozen=True):
    """A response's node, its start and end (in seconds of one clock), and the index that it reflects."""

    node: int
    sent_at: float
    received_at: float
    index: int


class AcceptedTrigger(msgspec.Struct, frozen=True):
    """Runs were accepted."""

    intent: TriggerIntent
    ids: tuple[str, ...]
    response: ResponseInfo


class UnknownTrigger(msgspec.Struct, frozen=True):
    """Runs that may have been accepted, with the ids that they would have, if the response named any."""

    intent: TriggerIntent
    ids: tuple[str, ...]


class ListedRuns(msgspec.Struct, frozen=True):
    """A list, as it was shown."""

    job: str
    rows: tuple[Row, ...]
    response: ResponseInfo


class ShownRun(msgspec.Struct, frozen=True):
    """A run, as it was shown. Without a status, there was none."""

    job: str
    id: str
    status: str | None
    response: ResponseInfo


class DeletedRun(msgspec.Struct, frozen=True):
    """A run was deleted. `by_other_response`: by an earlier request, whose response was lost."""

    job: str
    id: str
    response: ResponseInfo
    by_other_response: bool


class ClientHistory:
    """All responses of all clients. They add to it from their own threads."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self.accepted: list[AcceptedTrigger] = []
        self.repeated: list[AcceptedTrigger] = []
        self.unknown: list[UnknownTrigger] = []
        self.rejected: list[TriggerIntent] = []
        self.listed: list[ListedRuns] = []
        self.shown: list[ShownRun] = []
        self.deleted: list[DeletedRun] = []

    def add(self, observation: AcceptedTrigger | UnknownTrigger | ListedRuns | ShownRun | DeletedRun) -> None:
        with self._lock:
            match observation:
                case AcceptedTrigger():
                    self.accepted.append(observation)
                case UnknownTrigger():
                    self.unknown.append(observation)
                case ListedRuns():
                    self.listed.append(observation)
                case ShownRun():
                    self.shown.append(observation)
                case DeletedRun():
                    self.deleted.append(observation)

    def acknowledged_since(self, moment: float) -> float | None:
        """When the first trigger was accepted that was sent after this moment."""
        with self._lock:
            return min(
                (each.response.received_at for each in self.accepted if each.response.sent_at >= moment), default=None
            )

    @property
    def responses(self) -> list[ResponseInfo]:
        observations: Iterable[AcceptedTrigger | ListedRuns | ShownRun | DeletedRun] = (
            *self.accepted,
            *self.repeated,
            *self.listed,
            *self.shown,
            *self.deleted,
        )
        return [each.response for each in observations]


def stale_responses(responses: Sequence[ResponseInfo]) -> Iterator[tuple[ResponseInfo, ResponseInfo]]:
    """Pairs of responses where the second was requested after the first had arrived, but reflects an older state."""
    by_end = sorted(responses, key=lambda each: each.received_at)
    newest: ResponseInfo | None = None
    seen = 0
    for response in sorted(responses, key=lambda each: each.sent_at):
        while by_end[seen].received_at < response.sent_at:
            if newest is None or by_end[seen].index > newest.index:
                newest = by_end[seen]
            seen += 1
        if newest is not None and response.index < newest.index:
            yield newest, response


def contradiction(state: State, observation: ListedRuns | ShownRun) -> str:
    """How a response contradicts the state at its index. Empty if it does not."""
    if isinstance(observation, ListedRuns):
        page = list_runs(ListRuns(observation.job, True, limit=ROWS), ReadContext(state, (), _no_problems, 0))
        assert isinstance(page, RunPage)
        expected = tuple(row_of(row) for row in page.rows)
        return "" if observation.rows == expected else f"{observation} is {expected}"
    detail = show_run(ShowRun(observation.job, run_id(observation.id), True), ReadContext(state, (), _no_problems, 0))
    assert isinstance(detail, RunDetail | Refusal)
    status = str(detail.row.status) if isinstance(detail, RunDetail) else None
    return "" if observation.status == status else f"{observation} is {status}"


def row_of(row: RunRow) -> Row:
    return row.id, str(row.status)


def run_id(text: str) -> RunId:
    found = parse_run_id(text)
    assert found is not None, text
    return found


def _no_problems(_: State) -> Sequence[str]:
    return ()
