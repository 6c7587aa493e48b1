"""Words the one fault of a job whose work has missed its deadline (`DoneBy`). `due_work` finds that work.

    its work for 02:00 was not done by 06:00: run export/ID has been running since 02:00
    37 runs are late; the oldest, for 02:00, was not done by 09:00: it waits for import. Its run failed at 02:10

A caller that may not see `import` reads "it waits for a job before it". Alerts put the text into the log, so it has no
aliases. The entry names a few schedules instead, and `with_aliases` adds their aliases for a caller.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

import msgspec
from msgspec.structs import replace

from slimjobs.core.attention import AttentionEntry, AttentionKind, AttentionSeverity
from slimjobs.core.decide import access
from slimjobs.core.machine.attention.blockers import Blockers, joined
from slimjobs.core.machine.attention.due_work import DueWork, due_work
from slimjobs.core.machine.attention.missing_fault import SKIP_CAUSES
from slimjobs.core.machine.stepping import VISITS_PER_JOB, StepBudget, Steps
from slimjobs.eventlog.events.roles import Right, Rights
from slimjobs.eventlog.events.runs import run_id_text
from slimjobs.eventlog.events.schedules import ScheduleId, schedule_id_text
from slimjobs.eventlog.utc import utc_offset_seconds
from slimjobs.projections.state import State
from slimjobs.projections.work.missing import MAX_NAMED
from slimjobs.projections.work.unmet import Cause

_CAUSES: Final = {
    Cause.STOPPED: "its run was stopped",
    Cause.INTERRUPTED: "its run was stopped",
    Cause.UNKNOWN: "no success is recorded",
    Cause.UNLISTED: "no success is recorded",
}


class _Cause(msgspec.Struct, frozen=True):
    """What the oldest late work waits for."""

    text: str
    remedy: str
    subject: str = ""


class MissedDeadlines:
    """Builds the entries that one caller may see. On the way, it notes the `next_deadlines` by job."""

    def __init__(
        self, state: State, viewer: Rights, now_ms: int, blockers: Blockers, next_deadlines: dict[str, int]
    ) -> None:
        self._state = state
        self._viewer = viewer
        self._now_ms = now_ms
        self._blockers = blockers
        self._next_deadlines = next_deadlines

    def entries(self, budget: StepBudget) -> Steps[list[AttentionEntry]]:
        state = self._state
        found = []
        for job in list(access.usable_jobs(state, self._viewer, Right.SEE, state.chains().with_deadline)):
            if (entry := (yield from self._entry(job, budget))) is not None:
                found.append(entry)
            yield from budget.spend(VISITS_PER_JOB)
        return found

    def _entry(self, job: str, budget: StepBudget) -> Steps[AttentionEntry | None]:
        oldest: DueWork | None = None
        cause: _Cause | None = None
        count = 0
        last_deadline = 0
        schedules: dict[ScheduleId, None] = {}
        for work in due_work(self._state, job, budget):
            if work is None:  # the step ends, and the oldest run may be gone in the next one
                cause = cause or (oldest and self._cause(oldest))
                yield
            elif work.deadline > self._now_ms:
                self._next_deadlines[job] = min(work.deadline, self._next_deadlines.get(job, work.deadline))
            elif self._counts_for_viewer(work):
                count += work.pieces
                last_deadline = max(last_deadline, work.deadline)
                if oldest is None or work.deadline < oldest.deadline:
                    oldest = work
                    cause = None
                if len(schedules) < MAX_NAMED and work.schedule and work.schedule.alias and self._may_read(work.source):
                    schedules[work.schedule.schedule] = None
        if oldest is None:
            return None
        cause = cause or self._cause(oldest)
        due = utc_offset_seconds(oldest.due.at)
        what = f"{_extent(count)}; the oldest, for {due}," if count > 1 else f"its work for {due}"
        return AttentionEntry(
            AttentionKind.WORK_LATE,
            AttentionSeverity.FAULT,
            f"{what} was not done by {utc_offset_seconds(oldest.deadline)}: {cause.text}",
            cause.remedy,
            job=job,
            subject=cause.subject,
            at=oldest.due.at,
            late_count=max(count, 1),
            deadline=last_deadline,
            late_schedules=tuple(schedules),
        )

    def _may_read(self, job: str) -> bool:
        return access.may_use_job(self._state, self._viewer, Right.READ, job)

    def _counts_for_viewer(self, work: DueWork) -> bool:
        """A role that reads the job hears of all its work. An external caller learns nothing of private runs."""
        if self._viewer.has_role and self._may_read(work.job):
            return True
        return self._blockers.may_see(work.run) if work.run is not None else self._may_read(work.source)

    def _cause(self, work: DueWork) -> _Cause:
        is_own = work.source == work.job
        if not (is_own or self._may_read(work.source)):
            remedy = f"ask those who operate that job; to give the deadline up: slimjobs dismiss {work.job}"
            return _Cause("it waits for a job before it", remedy)
        chain = list(self._blockers.chain(work.run)) if work.run and self._blockers.may_see(work.run) else []
        sentences = [] if is_own else [f"it waits for {work.source}"]
        sentences += _why_missing(work)
        sentences += map(self._blockers.describe, chain)
        text = joined(sentences or ["its run has not ended"])
        if chain:
            return _Cause(text, f"slimjobs show {self._blockers.name(chain[-1])}", run_id_text(chain[0]))
        subject = "" if work.schedule is None else schedule_id_text(work.schedule.schedule)
        if work.entry is not None and not work.entry.is_dropped and self._viewer.has_role:
            subject = run_id_text(work.entry.run)
        is_overlap = work.unmet is not None and work.unmet.cause is Cause.OVERLAP  # `missing` does not list it
        return _Cause(text, f"slimjobs {'schedule list' if is_overlap else 'missing'} {work.source}", subject)


def _why_missing(work: DueWork) -> Iterator[str]:
    entry = work.entry
    unmet = work.unmet
    if entry is not None:
        what = "its run could not be enqueued" if entry.is_dropped else "its run failed"
        yield f"{what} at {utc_offset_seconds(entry.at)}"
    elif unmet is not None and unmet.cause is Cause.FAILED:
        yield f"its run failed at {utc_offset_seconds(unmet.ended_at)}"
    elif unmet is not None:
        reason = None if unmet.cause is Cause.ABSENT else unmet.skip_reason
        yield _CAUSES.get(unmet.cause, f"its run was skipped{SKIP_CAUSES.get(reason, '')}")


def _extent(count: int) -> str:
    return f"{count} runs are late"


def with_aliases(state: State, entry: AttentionEntry) -> AttentionEntry:
    """Says for whom the work is late, if that is more than the entry's subject."""
    schedules = filter(None, map(state.schedules.by_id.get, entry.late_schedules))
    aliases = [each.alias for each in schedules]
    if entry.late_count < 2 or not aliases:
        return entry
    extent = _extent(entry.late_count)
    others = " and others" if len(aliases) == MAX_NAMED < entry.late_count else ""
    return replace(entry, text=f"{extent}, for {', '.join(aliases)}{others}{entry.text.removeprefix(extent)}")
