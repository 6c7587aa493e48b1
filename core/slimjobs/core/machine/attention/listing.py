"""Builds the list of what needs attention for one caller, and counts the faults. Both work in steps (`stepping`)."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator
from functools import partial
from itertools import chain
from typing import Final

from msgspec.structs import replace

from slimjobs.core.attention import AttentionEntry, AttentionKind, AttentionSeverity
from slimjobs.core.decide import access
from slimjobs.core.decide.commands import DismissJob
from slimjobs.core.machine.attention.blocked_runs import for_viewer
from slimjobs.core.machine.attention.item import AttentionItem, item_of
from slimjobs.core.machine.attention.lasting import LASTING_MS, lasting_since
from slimjobs.core.machine.attention.outages import recent_outages
from slimjobs.core.machine.attention.schedules import schedule_items
from slimjobs.core.machine.attention.service import service_entries
from slimjobs.core.machine.attention.state_entries import StateEntries
from slimjobs.core.machine.requests.queries import AttentionList, Holdups, ShowAttention
from slimjobs.core.machine.requests.reads import ReadContext
from slimjobs.core.machine.state_cache import state_key
from slimjobs.core.machine.stepping import UNLIMITED, StepBudget, Steps, at_once, remaining_schedules
from slimjobs.eventlog.events.roles import ADMINISTRATOR, Right, Rights
from slimjobs.eventlog.events.runs import parse_run_id
from slimjobs.eventlog.events.schedules import ScheduleId
from slimjobs.eventlog.plural import plural
from slimjobs.projections.state import State
from slimjobs.projections.work.queries import owing_schedules
from slimjobs.projections.work.unmet import Cause
lazy from slimjobs.core.machine.attention.deadlines import with_aliases
lazy from slimjobs.core.machine.attention.early_warning.entries import early_warnings

MAX_LISTED: Final = 100
"""Thousands of schedules may be paused. Beyond this many of a kind and severity, they are only counted."""

_SUMMARIES: Final[dict[str, tuple[str, str, str]]] = {
    AttentionKind.SCHEDULE_PAUSED: ("schedule is paused", "schedules are paused", "slimjobs schedule list"),
    AttentionKind.SCHEDULE_SKIPPED: ("schedule was skipped", "schedules were skipped", "slimjobs schedule list"),
    AttentionKind.WORK_LATE: ("job is late", "jobs are late", "resolve the listed ones first"),
}
"""The kinds to which `MAX_LISTED` applies, with the two texts and the remedy of the entry that counts the rest."""


def show_attention(query: ShowAttention, ctx: ReadContext, node: str, kept_since: int) -> Steps[AttentionList]:
    """Faults come before notices. Among each come first early warnings, then the service, and then the jobs by name.

    `kept_since`: the history has the runs that ended since then (Unix ms).
    """
    search = partial(_find_entries, query, ctx, node, kept_since)
    entries = yield from _confirmed(ctx.state, search, lambda found: any(each.is_fault for each in found))
    if ctx.state.chains().with_deadline:
        warnings = yield from early_warnings(ctx.state, query.rights, ctx.now_ms, ctx.budget)
        entries = sorted((*warnings, *entries), key=lambda each: not each.is_fault)
    return AttentionList(tuple(entries))


def count_faults(
    state: State, holdups: Holdups | None, findings: Collection[AttentionEntry], now_ms: int, budget: StepBudget
) -> Steps[int]:
    """The faults of the kind `WorkLate`. Only the leader has the `holdups` to find them."""
    count = 0
    late = () if holdups is None else StateEntries(state, ADMINISTRATOR, now_ms, 0, budget).late_work(holdups, findings)
    for item in late:
        if item is None:
            yield
        else:
            count += item.is_fault
    return count


def _confirmed[T](state: State, search: Callable[[], Steps[T]], has_fault: Callable[[T], bool]) -> Steps[T]:
    """Repeats a search that has found no fault while the state was changing.

    Say a late run fails after the failures were read, and before the late work is. The search then sees neither fault.
    It is repeated only once, since the state of a busy node changes all the time.
    """
    began_with = state_key(state)
    found = yield from search()
    if has_fault(found) or state_key(state) == began_with:
        return found
    return (yield from search())


def _find_entries(query: ShowAttention, ctx: ReadContext, node: str, kept_since: int) -> Steps[list[AttentionEntry]]:
    state = ctx.state
    budget = ctx.budget
    of_service = service_entries(ctx, query.findings, query.rights, node)
    yield from budget.spend(len(state.schedules.by_id))  # for the search for problems
    of_state = StateEntries(state, query.rights, ctx.now_ms, kept_since, budget)
    schedules = (each for job in list(state.schedules.by_job) for each in remaining_schedules(state, job))
    holdups = query.holdups or Holdups()
    items = of_state.items(schedules, holdups, of_service, query.failures)
    listed = yield from _capped(chain(items, of_state.held_up(holdups, query.findings)))
    outages = (yield from recent_outages(state, query.rights, ctx.now_ms, budget)) if query.with_outages else []
    entries = [
        *outages,
        *(each for each in (*query.failures, *of_service) if not each.job),
        *listed,
        *(of_state.with_held_up_jobs(each) for each in of_service if each.job),
    ]
    for position, entry in enumerate(entries):
        entries[position] = yield from for_viewer(state, entry, query.rights, budget)
    entries.sort(key=lambda each: (not each.is_fault, each.job, each.kind == AttentionKind.WORK_LATE))
    if query.rights.has_role:
        return [_with_alias(state, each, query.rights) for each in entries]
    still_public = set(access.usable_jobs(state, query.rights, Right.SEE, {each.job for each in entries}))
    return [each for each in entries if not each.job or each.job in still_public]


def _with_alias(state: State, entry: AttentionEntry, viewer: Rights) -> AttentionEntry:
    """Adds the alias of the schedule that is the entry's subject, or for which that subject is an unfinished run."""
    if entry.late_schedules:
        entry = with_aliases(state, entry)
    run = parse_run_id(entry.subject) if entry.job and not entry.alias else None
    schedule = None if run is None else state.schedules.by_id.get(state.owed.schedule_of(run) or ScheduleId(run))
    if schedule is None or not access.may_use_job(state, viewer, Right.READ, schedule.job):
        return entry
    return replace(entry, alias=schedule.alias)


def notices_to_dismiss(
    state: State, command: DismissJob, holdups: Holdups | None, now_ms: int, kept_since: int
) -> tuple[AttentionEntry, ...]:
    """The job's day-old pauses and possible workers that are not yet marked as intended, as the caller sees them.

    They include those that alerts still hold back for the hour after an outage. Only `--notices` marks a worker:
    whoever gives up a job's failures does not say that its hung run is meant to go on.
    """

    def is_lasting(item: AttentionItem) -> bool:
        since = lasting_since(state, item)
        return since is not None and since + LASTING_MS <= now_ms

    of_state = StateEntries(state, command.rights, now_ms, kept_since)
    paused = (each for each in state.schedules.of(command.job) if each.is_paused)
    of_queues = map(item_of, at_once(of_state.of_queues()))
    # The search judges every owing schedule. A worker has a run, or a schedule that restarts it.
    restarts = (owed.has(Cause.OVERLAP, Cause.INTERRUPTED) for _, owed in owing_schedules(state, command.job))
    may_have_worker = command.only_notices and (state.jobs.get(command.job) or any(restarts))
    workers = of_state.late_work(Holdups(holdups.reasons if holdups else ()), ()) if may_have_worker else ()
    may_read = access.may_use_job(state, command.rights, Right.READ, command.job)
    items = chain(of_queues, schedule_items(state, paused if may_read else (), now_ms, UNLIMITED), workers)
    lasting = (each for each in filter(None, items) if each.job == command.job and is_lasting(each))
    return tuple(at_once(_capped(lasting)))


def _capped(items: Iterable[AttentionItem | None]) -> Steps[list[AttentionEntry]]:
    entries = []
    selections = defaultdict[tuple[str, bool], _Selection](_Selection)
    for item in items:
        if item is None:
            yield
        elif item.missing is not None:
            if item.missing.total:
                entries.append(item.describe())
        elif item.kind in _SUMMARIES:
            selections[item.kind, item.is_fault].add(item)
        else:
            entries.append(item.describe())
    for (kind, is_fault), selection in selections.items():
        entries += selection.entries()
        if (unlisted := selection.total - MAX_LISTED) > 0:
            one, several, remedy = _SUMMARIES[kind]
            text = f"{unlisted} more {plural(unlisted, one, several)}"
            severity = AttentionSeverity.FAULT if is_fault else AttentionSeverity.NOTICE
            entries.append(AttentionEntry(kind, severity, text, remedy, similar_count=unlisted))
    return entries


class _Selection:
    """Selects `MAX_LISTED` items of one kind and severity. Each job's first has priority, so none is hidden."""

    def __init__(self) -> None:
        self.total = 0
        self._count_by_job: dict[str, int] = {}
        self._firsts: list[AttentionEntry] = []
        self._further: list[AttentionEntry] = []

    def add(self, item: AttentionItem) -> None:
        self.total += 1
        if item.job in self._count_by_job:
            self._count_by_job[item.job] += 1
            if len(self._further) < MAX_LISTED:
                self._further.append(item.describe())
        elif len(self._firsts) < MAX_LISTED:
            self._count_by_job[item.job] = 1
            self._firsts.append(item.describe())

    def entries(self) -> Iterator[AttentionEntry]:
        for entry in [*self._firsts, *self._further][:MAX_LISTED]:
            yield replace(entry, similar_count=self._count_by_job[entry.job])
