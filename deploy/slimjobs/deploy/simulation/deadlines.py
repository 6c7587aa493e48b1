"""Notes each deadline (`DoneBy`) that work misses in a simulation, however briefly.

The state forgets work once it is done. So before the time moves past a deadline, `DeadlineWatch` asks which work is
undone, with the function behind the fault `WorkLate`. That includes work without a run, such as a skipped time, or a
follow-up whose parent has failed.

Asking reads all undone work of a job. A job is therefore asked only at the deadlines that its work may have,
and after events that may add any deadline.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from slimjobs.core.decide.runs.due_times import deadline_of
from slimjobs.core.machine.attention.due_work import DueWork, due_work, key_of
from slimjobs.core.machine.stepping import UNLIMITED
from slimjobs.eventlog.events.cluster import DefinitionDeclared
from slimjobs.eventlog.events.record import Event, decode_record
from slimjobs.eventlog.events.runs import DueTime, RunEnqueued, RunId, RunsExpired
from slimjobs.eventlog.events.schedules import ScheduleSkipped
from slimjobs.eventlog.raft.types import Entry, EntryKind
from slimjobs.projections.state import DEFAULT_DEFINITION, State

MAX_EXACT_BACKLOG: Final = 50
"""A job with undone work for more past deadlines is asked again only when the oldest is a tenth later.

Otherwise an overloaded job would take quadratic time. A miss that is over by then is not counted.
"""


class Miss(NamedTuple):
    """A deadline (Unix ms) of a job, and how many scheduled times or runs were not done by then."""

    deadline: int
    job: str
    late: int


class DeadlineWatch:
    """Call `read` with all new entries of the log, and `before_time_moves` whenever the time is about to move."""

    def __init__(self) -> None:
        self.last_due: float = math.inf
        """Work that is due after this time (Unix ms) is ignored."""
        self._late: dict[tuple[int, str], int] = {}
        self._next_deadlines: dict[str, float] = {}
        """By job. A job that is absent has to be asked again."""
        self._rests_until: dict[str, int] = {}
        self._accepted_before_edit: set[RunId] = set()
        """If such a run fails, its work gets the deadline of the present configuration."""

    def read(self, state: State, entries: Sequence[Entry]) -> None:
        """The state must include the entries."""
        if not state.chains().with_deadline:
            return
        for entry in entries:
            if entry.kind is EntryKind.RECORD:
                for event in decode_record(entry.payload).events:
                    self._read_event(state, event)

    def _read_event(self, state: State, event: Event) -> None:
        if type(event) is RunEnqueued:
            if event.due_time is not None:
                self._expect(state, event.job, event.due_time)
        elif type(event) is ScheduleSkipped:
            for job in _chain_from(state, event.job):
                self._next_deadlines.pop(job, None)
        elif type(event) is DefinitionDeclared:
            self._accepted_before_edit = {*state.queued, *state.active}
            self._next_deadlines.clear()
        elif hasattr(event, "run"):
            if event.run in self._accepted_before_edit:
                self._next_deadlines.clear()
        elif type(event) is not RunsExpired:  # such as the end of a schedule's pause
            self._next_deadlines.clear()

    def _expect(self, state: State, enqueued: str, due: DueTime) -> None:
        """A new run may give its job and the later ones a deadline. They are asked when it comes."""
        for job in _chain_from(state, enqueued):
            done_by = key_of(state, job)
            if done_by is not None and job in self._next_deadlines:
                deadline = deadline_of(done_by, due)
                if deadline is not None and (deadline, job) not in self._late:
                    self._next_deadlines[job] = min(deadline, self._next_deadlines[job])

    def before_time_moves(self, state: State, to_ms: int) -> None:
        """The state will not change before this time. A success at its very deadline is in time."""
        for job in state.chains().with_deadline:
            if max(self._next_deadlines.get(job, 0), self._rests_until.get(job, 0)) < to_ms:
                self._ask(state, job, to_ms)

    def misses(self, state: State, now_ms: int) -> list[Miss]:
        """All misses up to and including the present, oldest first."""
        for job in state.chains().with_deadline:
            self._ask(state, job, now_ms + 1)
        return sorted(Miss(deadline, job, late) for (deadline, job), late in self._late.items())

    def _ask(self, state: State, job: str, before_ms: int) -> None:
        undone = Counter(work.deadline for work in self._undone(state, job))
        missed = [deadline for deadline in undone if deadline < before_ms]
        for deadline in missed:
            self._late[deadline, job] = max(undone[deadline], self._late.get((deadline, job), 0))
        self._next_deadlines[job] = min(undone.keys() - missed, default=math.inf)
        is_far_behind = len(missed) > MAX_EXACT_BACKLOG
        self._rests_until[job] = before_ms + (before_ms - min(missed)) // 10 if is_far_behind else 0

    def has_undecided_work(self, state: State, now_ms: int) -> bool:
        """Whether some work is not done, and has not reached its deadline either."""
        return any(work.deadline > now_ms for job in state.chains().with_deadline for work in self._undone(state, job))

    def _undone(self, state: State, job: str) -> Iterator[DueWork]:
        return (work for work in due_work(state, job, UNLIMITED) if work is not None and work.due.at <= self.last_due)


def _chain_from(state: State, job: str) -> list[str]:
    """The definition of this name, and the jobs after it."""
    name = job if job in state.current else DEFAULT_DEFINITION
    return [name, *state.chains().after(name)]
