"""Which job an event is about, and whether a caller may see it.

Most events name only a run, so its job has to be known. The state knows the jobs of the runs in the lists, and of the
last ones that left them. A caller that does not see all events gets them from `known_from` on. From there the job of
every run is known, so none is left out by mistake.
"""

from __future__ import annotations

from typing import NamedTuple, Protocol

import msgspec

from slimjobs.core.decide.access import is_public
from slimjobs.core.node.event_feed.cursor import EventQuery
from slimjobs.eventlog.events import runs as run_events
from slimjobs.eventlog.events.cluster import DefinitionDeclared, DefinitionRemoved
from slimjobs.eventlog.events.definitions import Visibility
from slimjobs.eventlog.events.faults import FaultEvent
from slimjobs.eventlog.events.notifications import NotificationDelivered, NotificationGivenUp
from slimjobs.eventlog.events.record import Event, Record, type_name
from slimjobs.eventlog.events.schedules import FailureUnlisted
from slimjobs.eventlog.raft.types import Index
from slimjobs.projections.history.rows import kind_of_cause
from slimjobs.projections.runs.listing import oldest_tombstone, tombstone_of
from slimjobs.projections.runs.packed_table import PackedTable
from slimjobs.projections.runs.visibility import external_of, is_private_run, may_touch
from slimjobs.projections.state import State

_AfterRun = run_events.OutputKept | NotificationDelivered | NotificationGivenUp | FailureUnlisted
"""These events may come after their run has left, so they name its job."""


class EventJob(NamedTuple):
    """The job of an event. `private`: external callers may not see its run, even if the job is public now."""

    name: str
    private: bool = False
    external: bool | None = None  # see `RunEnqueued`


class VisibleEvent(NamedTuple):
    """An event as a caller gets it, and its job."""

    event: Event
    job: str | None


class JobResolver(Protocol):
    """Looks up the job of a run, and what external callers may see."""

    def job_of(self, run: run_events.RunId) -> EventJob | None:
        """The job of a run; None if the run is forgotten or never existed."""

    def is_public(self, job: str) -> bool:
        """Whether external callers may know about a job now."""

    def is_visible(self, event: Event) -> bool:
        """Whether external callers may see an event of a public job that names no run."""


class EventFilter:
    """Selects the events for one caller."""

    def __init__(self, resolver: JobResolver, query: EventQuery) -> None:
        self._resolver, self._query = resolver, query

    def select(self, event: Event) -> VisibleEvent | None:
        """The event, if this caller may see it and wants it."""
        query = self._query
        if query.types is not None and type_name(event) not in query.types:
            return None
        # The target of a follow-up may be private, and a fault may name any job, node or path.
        if not query.viewer.is_admin and isinstance(event, run_events.FollowUpEvent | FaultEvent):
            return None
        if query.run is not None:
            if isinstance(event, run_events.RunsExpired) and query.run in event.runs:
                event = run_events.RunsExpired((query.run,))
            elif getattr(event, "run", None) != query.run:
                return None
        if isinstance(event, run_events.RunsExpired) and not query.all_jobs:
            # Runs of several jobs leave together. The caller sees only its own.
            runs = tuple(run for run in event.runs if self._matches(self._resolver.job_of(run)))
            return VisibleEvent(run_events.RunsExpired(runs), query.job) if runs else None
        run = getattr(event, "run", None)
        job = _job_of_event(event) if run is None else self._resolver.job_of(run)
        if job is None and isinstance(event, _AfterRun):
            job = EventJob(event.job, private=True) if event.job else None
        if not query.all_jobs and not self._matches(job):
            return None
        is_written_by_job = isinstance(event, run_events.OutputKept | run_events.ResultKept)
        if is_written_by_job and job is not None and not may_touch(query.viewer, job.external):
            return None
        if not query.viewer.has_role and run is None and not self._resolver.is_visible(event):
            return None
        if isinstance(event, run_events.RunEnqueued) and event.group is not None and self._is_hidden(event.group):
            event = msgspec.structs.replace(event, group=None)
        return VisibleEvent(event, None if job is None else job.name)

    def _matches(self, job: EventJob | None) -> bool:
        return job is not None and self._query.job in (None, job.name) and self._may_see(job)

    def _is_hidden(self, run: run_events.RunId) -> bool:
        if self._query.viewer.sees_all_jobs:
            return False
        return (job := self._resolver.job_of(run)) is None or not self._may_see(job)

    def _may_see(self, job: EventJob) -> bool:
        if self._query.viewer.has_role:
            return self._query.viewer.covers(job.name)
        return self._resolver.is_public(job.name) and not job.private


def is_caused_by(caller: str, record: Record, position: int, event: Event) -> bool:
    """Whether the actor of the event at this position has this name. Names match as in the history's `RunFilter`."""
    if type(event) is run_events.RunAdmitted:  # it shares a request's record, but nobody requested it
        return False
    if (actor := record.actor_at(position)) is None:
        return caller.casefold() == (kind_of_cause(record.cause) or "").casefold()
    names = actor.kind, actor.address, actor.pod, actor.service_account, actor.user, actor.name
    return caller.casefold() in map(str.casefold, names)


def _job_of_event(event: Event) -> EventJob | None:
    """The job of an event that is about a job but not about a run."""
    job = event.name if isinstance(event, DefinitionDeclared | DefinitionRemoved) else getattr(event, "job", "")
    return EventJob(job) if job else None


# From a node's state --------------------------------------------------------------------------------------------------


def known_from(state: State) -> Index:
    """The index from which the state knows the job of every run that an event names."""
    oldest = oldest_tombstone(state)
    return Index(1) if oldest is None else Index(oldest.index + 1)


class StateResolver:
    """Looks jobs up in the state. For the events of one page, in which the same runs occur again and again."""

    def __init__(self, state: State) -> None:
        self._state = state
        self._jobs: dict[run_events.RunId, EventJob | None] = {}
        self._public: dict[str, bool] = {}

    def job_of(self, run: run_events.RunId) -> EventJob | None:
        """See `JobResolver`."""
        if run not in self._jobs:
            self._jobs[run] = self._find_job(run)
        return self._jobs[run]

    def _find_job(self, run: run_events.RunId) -> EventJob | None:
        state = self._state
        if (job := state.job_of(run)) is not None:
            return EventJob(job, is_private_run(state, run), external_of(state, run))
        if (tombstone := tombstone_of(state, run)) is not None:
            return EventJob(tombstone.job, tombstone.private, tombstone.external)
        deleted = state.deleted.get(run)
        return None if deleted is None else EventJob(deleted.job, private=True)

    def is_public(self, job: str) -> bool:
        """See `JobResolver`: the same rule as for lists."""
        if job not in self._public:
            self._public[job] = is_public(self._state, job)
        return self._public[job]

    # A name whose definition was removed falls back to Default. That may be public although the removed definition was
    # private. So external callers see such an event only while its schedule or its definition is in force.
    def is_visible(self, event: Event) -> bool:
        """See `JobResolver`."""
        if isinstance(event, DefinitionDeclared) and event.definition.visibility is Visibility.PRIVATE:
            return False
        if getattr(event, "schedule", None) in self._state.schedules.by_id:
            return True
        job = _job_of_event(event)
        return job is not None and job.name in self._state.current


# From the log alone ---------------------------------------------------------------------------------------------------


class LogResolver:
    """Learns from the log while it is read from the start, without a state. For administrators only."""

    def __init__(self) -> None:
        self._jobs = PackedTable()
        self._bound: set[run_events.RunId] = set()
        self._leaving: tuple[run_events.RunId, ...] = ()

    def observe(self, event: Event) -> None:
        """Process the next event.

        A run is forgotten only at the call after its last event, which still needs the job.
        """
        for run in self._leaving:
            self._jobs.pop(run, None)
            self._bound.discard(run)
        self._leaving = event.runs if isinstance(event, run_events.RunsExpired) else ()
        if isinstance(event, run_events.RunEnqueued):
            self._jobs[event.run] = event.job.encode()
        elif isinstance(event, run_events.RunBound | run_events.GroupEnqueued):  # if deleted, it gets a `RunGone`
            self._bound.add(event.run)
        elif isinstance(event, run_events.RunGone) or (
            isinstance(event, run_events.RunDeleted) and event.run not in self._bound
        ):
            self._leaving = (event.run,)

    def job_of(self, run: run_events.RunId) -> EventJob | None:
        """See `JobResolver`."""
        job = self._jobs.get(run)
        return None if job is None else EventJob(job.decode())

    def is_public(self, job: str) -> bool:
        """See `JobResolver`."""
        return False

    def is_visible(self, event: Event) -> bool:
        """See `JobResolver`."""
        return False
