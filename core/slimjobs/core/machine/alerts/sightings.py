"""Takes the faults from an administrator's `WorkList`, and gives each its key and the time when it may be sent."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from typing import Final, NamedTuple

from msgspec.structs import replace

from slimjobs.core.attention import AttentionEntry, AttentionKind, AttentionSeverity
from slimjobs.core.machine.attention.failures import failure_entry
from slimjobs.core.machine.attention.item import AttentionItem
from slimjobs.core.machine.attention.lateness import Lateness
from slimjobs.core.machine.attention.schedules import possibly_missed
from slimjobs.core.machine.attention.work_list import WorkList
from slimjobs.core.machine.requests.queries import Holdups
from slimjobs.eventlog.events.faults import ReportedFault
from slimjobs.eventlog.events.roles import ADMINISTRATOR
from slimjobs.eventlog.events.schedules import ScheduleId, schedule_id_text
from slimjobs.projections.queues.restrictions import is_halted
from slimjobs.projections.state import State
from slimjobs.projections.views import Restriction
from slimjobs.projections.work.folds import failed_schedules, owing
from slimjobs.projections.work.outcomes import Outcome
from slimjobs.projections.work.owed import MISSED, Cause

RESTRICTION_MS: Final = 3_600_000
"""An operator's pause or limit is sent when it has lasted this long."""

_HELD_UP: Final = "the orchestrator holds it up"
"""The text in place of the orchestrator's own message, which may quote a variable."""


class Sighting(NamedTuple):
    """A fault that there is now. Times are Unix ms."""

    key: str
    kind: str
    job: str
    at: int
    """Orders the faults. If there are too many for a message, it names the latest."""
    describe: Callable[[], AttentionEntry]
    due_at: int | None = 0
    """When the fault may first be reported; None if that is unknown.

    Until then, the sighting only keeps an already reported fault from ending.
    """
    schedule: ScheduleId | None = None

    def is_due(self, now_ms: int) -> bool:
        return self.due_at is not None and self.due_at <= now_ms


def fault_key(kind: str, job: str = "", subject: str = "") -> str:
    return "/".join(filter(None, (kind, job, subject)))


def sighting_of(entry: AttentionEntry, due_at: int | None = 0) -> Sighting:
    """The sighting for an entry. Its key omits the run, so a job has at most one fault of each kind."""
    subject = entry.subject if entry.kind == AttentionKind.PROBLEM or not entry.job else ""
    key = fault_key(entry.kind, entry.job, subject)
    return Sighting(key, entry.kind, entry.job, entry.at or 0, lambda: entry, due_at)


def _of_job(item: AttentionItem, due_at: int | None = 0) -> Sighting:
    return Sighting(fault_key(item.kind, item.job), item.kind, item.job, item.at, item.describe, due_at)


def _of_restriction(entry: AttentionEntry, by_name: Mapping[str, Restriction]) -> Sighting:
    return sighting_of(entry, by_name[entry.job or entry.subject].since + RESTRICTION_MS)


def _not_ended(row: ReportedFault) -> Sighting:
    """A sighting that only keeps a reported fault from ending.

    It is ignored if a real sighting has the same key, so it must be yielded after that one.
    """
    entry = AttentionEntry(row.kind, AttentionSeverity.NOTICE, row.text, "", row.job)
    return Sighting(row.key, row.kind, row.job, 0, lambda: entry, None)


class WorkFaults:
    """The faults that follow from one state and the clock.

    `kept_since`: the history has the runs that ended since then (Unix ms).
    """

    def __init__(self, state: State, now_ms: int, kept_since: int) -> None:
        self._state = state
        self._now_ms = now_ms
        self._kept_since = kept_since
        self._work = WorkList(state, ADMINISTRATOR, now_ms, kept_since)

    def conditions(self) -> Iterator[AttentionEntry]:
        """The faults that often pass within a minute: images that cannot be pulled. `find` leaves them out."""
        return (each for each in self._work.of_queues if each.kind == AttentionKind.IMAGE_NOT_PULLED)

    def find(
        self, holdups: Holdups, findings: Iterable[AttentionEntry], from_history: Iterable[AttentionEntry] | None
    ) -> Iterator[Sighting]:
        """The faults of jobs, schedules and pools, except `conditions`.

        `from_history` has the failures from before event level 6, and is None while they are unknown.
        """
        holdups = replace(holdups, reasons=tuple((run, _HELD_UP) for run, _ in holdups.reasons))
        kept = (each for each in from_history or () if (each.at or 0) >= self._kept_since)
        keys = {each.schedule: key for key, each in self._state.faults.by_key.items() if each.schedule is not None}
        late = set[str]()
        for item in self._work.items(possibly_missed(self._state), holdups, findings, kept):
            if item.is_fault and (sighting := self._sighting(item, keys)) is not None:
                yield sighting
                if item.kind == AttentionKind.WORK_LATE:
                    late.add(item.job)
        if from_history is None:
            for job in sorted(self._work.failures.unknown_jobs()):
                yield sighting_of(failure_entry(job, "", 0), None)
        yield from self._hidden_skips()
        yield from self._hidden_late_work(holdups, late)

    def _sighting(self, item: AttentionItem, keys: Mapping[ScheduleId, str]) -> Sighting | None:
        """None if another sighting stands for this fault. `keys` has those of reported skips, which outlast edits."""
        match item.kind:
            case AttentionKind.IMAGE_NOT_PULLED:
                return None
            case AttentionKind.QUEUE_PAUSED:
                return _of_restriction(item.describe(), self._state.restrictions.pauses)
            case AttentionKind.QUEUE_LIMITED:
                return _of_restriction(item.describe(), self._state.restrictions.limits)
            case AttentionKind.POOL_PAUSED:
                return _of_restriction(item.describe(), self._state.pools.pauses)
            case AttentionKind.RUN_FAILED:
                return self._of_failure(item)
            case AttentionKind.SCHEDULE_SKIPPED if item.schedule is not None:
                key = keys.get(item.schedule) or fault_key(item.kind, item.job, schedule_id_text(item.schedule))
                return Sighting(key, item.kind, item.job, item.at, item.describe, schedule=item.schedule)
        return _of_job(item)

    def _of_failure(self, item: AttentionItem) -> Sighting | None:
        """If both a job's last run and its schedule have failed, the run is sent, unless a further try follows it."""
        if (latest := self._work.failures.latest(item.job)) is None:
            return _of_job(item)
        prefers_schedule = not self._is_final(latest) and any(failed_schedules(self._state, item.job))
        if item.schedule is not None:
            return _of_job(item) if prefers_schedule else None
        return None if prefers_schedule else _of_job(item, self._due_at(item.job, latest))

    def _is_final(self, outcome: Outcome) -> bool:
        """Whether no further try of a failed run is queued or active, for example because that try was cancelled."""
        following = outcome.requeued_as
        return following is None or not (following in self._state.queued or following in self._state.active)

    def _due_at(self, job: str, outcome: Outcome) -> int | None:
        """0 if the failure is to be reported now, otherwise None.

        It is not reported while a further try follows, or if it is reported under the name of its schedule's job.
        """
        failures = self._state.faults.failures.get(job)
        if failures is not None and failures.unreported:  # another run has failed for good
            return 0
        has_own_name = outcome.job != job and any(failed_schedules(self._state, outcome.job))
        return 0 if self._is_final(outcome) and not has_own_name else None

    def _hidden_skips(self) -> Iterator[Sighting]:
        state = self._state
        # `GET /attention` hides a skip while a run that would settle it is under way. The alert must not end yet, since
        # that run may still fail or hang.
        for row in (each for each in state.faults.by_key.values() if each.ended_at is None):
            owed = None if row.schedule is None else state.owed.by_id.get(row.schedule)
            if row.schedule and owed and owed.has(*MISSED) and not state.schedules.by_id[row.schedule].is_paused:
                yield _not_ended(row)

    def _hidden_late_work(self, holdups: Holdups, late: Collection[str]) -> Iterator[Sighting]:
        state, kind = self._state, AttentionKind.WORK_LATE
        reported = (each for each in state.faults.by_key.values() if each.kind == kind and each.ended_at is None)
        if hidden := [each for each in reported if each.job not in late]:
            # `GET /attention` hides late work that a restart, a pause or another fault explains. The alert must not end
            # while that work is still not done.
            without_outages = Lateness(state, Holdups(holdups.reasons), self._now_ms)
            still_late = {each.job for each in without_outages.find() if each.is_fault}
            for row in hidden:
                if row.job in still_late or self._is_restricted(row.job) or self._has_unmet_time(row.job):
                    yield _not_ended(row)

    def _has_unmet_time(self, job: str) -> bool:
        return any(owed.has(Cause.FAILED, *MISSED) for each, owed in owing(self._state, job) if not each.is_paused)

    def _is_restricted(self, job: str) -> bool:
        if (version := self._state.definition_for(job)) is None:
            return False
        queues = filter(None, map(self._state.queues.get, (version.name, *version.definition.group_of)))
        return any(each.operator_limit is not None or is_halted(self._state, each) for each in queues)
