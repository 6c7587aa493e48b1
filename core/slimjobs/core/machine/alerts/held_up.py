"""Tells a webhook with patterns that its job waits for a job whose faults it does not get (`attention.held_up`).

    02:00  `data-import` fails                  `WorkHeldUp/billing-run` begins, for `Faults: [billing-*]`
    09:00  its retry succeeds                   the fault stays open, since `billing-run` has only begun
    09:05  `billing-run` succeeds               the fault is resolved

Had someone dismissed the import, the fault would be closed. It is due whenever the fault of the job before it is.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from functools import partial
from typing import Final, NamedTuple

from slimjobs.core.attention import AttentionEntry, AttentionKind
from slimjobs.core.machine.alerts.audience import Audience
from slimjobs.core.machine.alerts.sightings import Sighting, fault_key
from slimjobs.core.machine.alerts.steps import VISITS_PER_TEXT, Comparison
from slimjobs.core.machine.attention.held_up import Stoppage, held_up_entry, jobs_held_up, stoppages
from slimjobs.core.machine.attention.item import AttentionItem
from slimjobs.eventlog.events.faults import TEAMS_LEVEL
from slimjobs.eventlog.events.roles import Rights
from slimjobs.projections.definitions.chains import Link
from slimjobs.projections.state import State

MAX_NAMED_JOBS: Final = 5


class _Cause(NamedTuple):
    since: int
    due_at: int | None
    viewers: frozenset[Rights]
    """Those that get the faults of the waiting job, but not this cause."""


def with_held_up_work(
    comparison: Comparison, audience: Audience, sightings: Iterable[Sighting | None]
) -> Iterator[Sighting | None]:
    """The sightings, and then one for each job that waits for a fault which some of its webhooks do not get."""
    state = comparison.state
    teams = {name: each.viewer for name, each in audience.subscribers.items() if not each.viewer.is_admin}
    if not teams or state.level < TEAMS_LEVEL:  # an older level does not record who awaits a fault's end
        yield from sightings
        return
    causes: dict[tuple[str, bool], list[_Cause]] = {}
    for sighting in sightings:
        yield sighting
        if sighting is None or (sighting.is_abridged and not state.chains().children(sighting.job)):
            continue
        whole = comparison.unabridged(sighting)
        found = [] if whole is None else list(_waiting_jobs(state, whole))
        if not found:
            continue
        receivers = audience.of(sighting)
        for stoppage, job in found:
            others = (viewer for name, viewer in teams.items() if name not in receivers and viewer.covers(job))
            if viewers := frozenset(each for each in others if not each.covers(stoppage.job)):
                cause = _Cause(stoppage.since, sighting.due_at, viewers)
                causes.setdefault((job, sighting.is_notice), []).append(cause)
            yield from comparison.budget.spend(VISITS_PER_TEXT + audience.visits_per_fault)
    for (job, is_notice), of_job in causes.items():
        yield _sighting(job, of_job, comparison.now_ms, is_notice=is_notice)


def _waiting_jobs(state: State, sighting: Sighting) -> Iterator[tuple[Stoppage, str]]:
    item = AttentionItem(sighting.kind, not sighting.is_notice, sighting.job, sighting.at, sighting.describe)
    for stoppage in stoppages(state, item._replace(missing=sighting.missing)):
        for job in jobs_held_up(state, stoppage):
            yield stoppage, job


def _sighting(job: str, causes: Sequence[_Cause], now_ms: int, *, is_notice: bool) -> Sighting:
    """A webhook whose own cause is not due yet must not hear of it through that of another."""
    due = [each for each in causes if each.due_at is not None and each.due_at <= now_ms] or causes
    since_by_viewer: dict[Rights, int] = {}
    for cause in sorted(due, key=lambda each: each.since, reverse=True):
        since_by_viewer |= dict.fromkeys(cause.viewers, cause.since)
    since = min(since_by_viewer.values())

    def describe_for(viewer: Rights) -> AttentionEntry:
        return held_up_entry(job, since_by_viewer.get(viewer, since), is_fault=not is_notice)

    return Sighting(
        fault_key(AttentionKind.WORK_HELD_UP, job),
        AttentionKind.WORK_HELD_UP,
        job,
        since,
        partial(held_up_entry, job, since, is_fault=not is_notice),
        min((each.due_at for each in due if each.due_at is not None), default=None),
        is_notice=is_notice,
        is_for=since_by_viewer.__contains__,
        describe_for=describe_for,
    )


def held_up_text(state: State, sighting: Sighting, viewer: Rights) -> str:
    """Continues the text of a job's fault. It names only the jobs whose faults this viewer gets."""
    waiting = _waiting_jobs(state, sighting) if sighting.job and not sighting.is_notice else ()
    jobs = [job for _, job in waiting if viewer.covers(job)]
    more = f" and {len(jobs) - MAX_NAMED_JOBS} more" if len(jobs) > MAX_NAMED_JOBS else ""
    return f"; it holds up {', '.join(jobs[:MAX_NAMED_JOBS])}{more}" if jobs else ""


def is_chain_busy(state: State, job: str) -> bool:
    """Whether the job, or one before it, has an unfinished run. Any of them may be for the work that was held up."""
    queues = filter(None, map(state.queues.get, (job, *state.chains().before(job, Link.UNLESS_FAILED))))
    return any(each.has_unfinished_runs for each in queues)
