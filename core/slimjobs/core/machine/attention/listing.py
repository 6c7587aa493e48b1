"""Builds the list of what needs attention for one caller."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator
from typing import Final

from msgspec.structs import replace

from slimjobs.core.attention import AttentionEntry, AttentionKind, AttentionSeverity
from slimjobs.core.decide.commands import DismissJob
from slimjobs.core.machine.attention.extent import Extent
from slimjobs.core.machine.attention.item import AttentionItem
from slimjobs.core.machine.attention.lasting import LASTING_MS, lasting_since
from slimjobs.core.machine.attention.service import service_entries
from slimjobs.core.machine.attention.state_entries import StateEntries
from slimjobs.core.machine.requests.queries import AttentionList, Holdups, ShowAttention
from slimjobs.core.machine.requests.reads import ReadContext
from slimjobs.eventlog.events.roles import ADMINISTRATOR
from slimjobs.projections.state import State

MAX_LISTED: Final = 100
"""One outage can skip thousands of schedules. Beyond this many of a kind and severity, they are only counted."""

_SUMMARIES: Final[dict[str, tuple[str, str]]] = {
    AttentionKind.SCHEDULE_PAUSED: ("schedules are paused", "slimjobs schedule list"),
    AttentionKind.SCHEDULE_SKIPPED: ("schedules were skipped", "slimjobs schedule list"),
    AttentionKind.WORK_LATE: ("jobs are late", "resolve the listed ones first"),
}
"""The kinds to which `MAX_LISTED` applies, with the text and the remedy of the entry that counts the rest."""


def show_attention(query: ShowAttention, ctx: ReadContext, node: str, kept_since: int) -> AttentionList:
    """Faults come before notices. Among each, those of the service come first, and then the jobs by name.

    `kept_since`: the history has the runs that ended since then (Unix ms).
    """
    of_service = service_entries(ctx, query.findings, query.rights, node)
    of_state = StateEntries(ctx.state, query.rights, ctx.now_ms, kept_since)
    schedules = (each for job in ctx.state.schedules.by_job for each in ctx.state.schedules.of(job))
    items = of_state.items(schedules, query.holdups or Holdups(), of_service, query.failures)
    entries = [
        *(each for each in (*query.failures, *of_service) if not each.job),
        *_capped(_without_repeated_failures(items)),
        *(each for each in of_service if each.job),
    ]
    entries.sort(key=lambda each: (not each.is_fault, each.job, each.kind == AttentionKind.WORK_LATE))
    extent = Extent(ctx.state, query.rights, of_state.failures)
    return AttentionList(tuple(extent.add_to(entries)))


def count_late_jobs(state: State, holdups: Holdups, findings: Iterable[AttentionEntry], now_ms: int) -> int:
    """The number of jobs for which an administrator's list has the fault `WorkLate`."""
    return sum(each.is_fault for each in StateEntries(state, ADMINISTRATOR, now_ms, 0).late_work(holdups, findings))


def notices_to_dismiss(
    state: State, command: DismissJob, holdups: Holdups | None, now_ms: int, kept_since: int
) -> tuple[AttentionEntry, ...]:
    """The job's day-old notices that are not yet marked as intended, as the caller sees them.

    They include those that alerts still hold back for the hour after an outage.
    """

    def is_lasting(item: AttentionItem) -> bool:
        since = lasting_since(state, item)
        return since is not None and since + LASTING_MS <= now_ms

    of_state = StateEntries(state, command.rights, now_ms, kept_since)
    paused = (each for each in state.schedules.of(command.job) if each.is_paused)
    items = of_state.items(paused, Holdups(holdups.reasons if holdups else ()), (), ())
    return tuple(_capped(each for each in items if each.job == command.job and is_lasting(each)))


def _without_repeated_failures(items: Iterable[AttentionItem]) -> Iterator[AttentionItem]:
    """Keeps the failure of a schedule only if it has a run, and neither its job nor that run is listed already."""
    jobs, runs = set[str](), set[str]()
    for item in items:
        if item.kind == AttentionKind.RUN_FAILED:
            run = item.describe().subject
            if item.schedule is None:
                jobs.add(item.job)
                runs.add(run)
            elif not run or item.job in jobs or run in runs:
                continue
        yield item


def _capped(items: Iterable[AttentionItem]) -> Iterator[AttentionEntry]:
    selections = defaultdict[tuple[str, bool], _Selection](_Selection)
    for item in items:
        if item.kind in _SUMMARIES:
            selections[item.kind, item.is_fault].add(item)
        else:
            yield item.describe()
    for (kind, is_fault), selection in selections.items():
        yield from selection.entries()
        if (unlisted := selection.total - MAX_LISTED) > 0:
            text, remedy = _SUMMARIES[kind]
            severity = AttentionSeverity.FAULT if is_fault else AttentionSeverity.NOTICE
            yield AttentionEntry(kind, severity, f"{unlisted} more {text}", remedy, similar_count=unlisted)


class _Selection:
    """Selects `MAX_LISTED` items of one kind and severity. Each job's first has priority, so none is hidden."""

    def __init__(self) -> None:
        self.total = 0
        self._count_by_job: dict[str, int] = {}
        self._firsts: list[AttentionItem] = []
        self._further: list[AttentionItem] = []

    def add(self, item: AttentionItem) -> None:
        self.total += 1
        if item.job in self._count_by_job:
            self._count_by_job[item.job] += 1
            if len(self._further) < MAX_LISTED:
                self._further.append(item)
        elif len(self._firsts) < MAX_LISTED:
            self._count_by_job[item.job] = 1
            self._firsts.append(item)

    def entries(self) -> Iterator[AttentionEntry]:
        for item in [*self._firsts, *self._further][:MAX_LISTED]:
            yield replace(item.describe(), similar_count=self._count_by_job[item.job])
