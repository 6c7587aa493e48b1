"""Describes faults for one webhook. One with patterns gets the texts that a token with `read` for them would get.

Say `billing-export` is late, because `data-import` hangs in the only slot of their pool:

    `Faults: true`          its run is queued. The pool 'db' is full. Run data-import/ID has been running since 02:00
    `Faults: [billing-*]`   its run is queued. The pool 'db' is full
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Mapping
from functools import partial
from typing import Final

from msgspec.structs import replace

from slimjobs.core.attention import AttentionEntry, AttentionKind, AttentionSeverity
from slimjobs.core.machine.alerts.descriptions import FaultDescriber
from slimjobs.core.machine.alerts.problems import alert_subject
from slimjobs.core.machine.alerts.sightings import AnyFault, Sighting, fault_key
from slimjobs.core.machine.problems.problem import Problem
from slimjobs.core.machine.stepping import Steps
from slimjobs.eventlog.events.faults import Fault, ReportedFault
from slimjobs.eventlog.events.roles import Rights

type LateWorkFinder = Callable[[Rights, Collection[str]], Steps[Mapping[str, AttentionEntry]]]
"""Finds, by job, the entries of these jobs' late work as a viewer sees them."""

_LATE: Final = "its work is late"
_PROBLEM: Final = "A problem has kept jobs from running"


class View:
    """The entries of messages for one viewer."""

    def __init__(self, describer: FaultDescriber, viewer: Rights, find_late_work: LateWorkFinder) -> None:
        self._describer = describer
        self._viewer = viewer
        self._find_late_work = find_late_work
        self._late: dict[str, AttentionEntry] = {}

    def prepare(self, faults: Iterable[AnyFault]) -> Steps[None]:
        """The text of late work names the runs that hold it up. So a team's own text takes another search."""
        if self._viewer.is_admin:
            return
        jobs = {each.job for each in faults if each.kind == AttentionKind.WORK_LATE and isinstance(each, Sighting)}
        if jobs:
            self._late |= yield from self._find_late_work(self._viewer, jobs)

    def open_fault(self, fault: AnyFault) -> Fault:
        return self._without_others(self._describer.open_fault(self._own(fault)))

    def ended_fault(self, fault: AnyFault) -> Fault:
        return self._without_others(self._describer.ended_fault(self._own(fault)))

    def _own(self, fault: AnyFault) -> AnyFault:
        if self._viewer.is_admin:
            return fault
        if isinstance(fault, ReportedFault):
            return replace(fault, text=_text_of_row(fault))
        if fault.describe_for is not None:
            entry = fault.describe_for(self._viewer)
        elif fault.kind == AttentionKind.WORK_LATE:  # it may have ended since the comparison has found it
            gone = AttentionEntry(fault.kind, fault.describe().severity, _LATE, "slimjobs status", fault.job)
            entry = self._late.get(fault.job, gone)
        else:
            return fault
        return fault._replace(describe=lambda: entry)

    def _without_others(self, entry: Fault) -> Fault:
        """A run of `Default` has a name of its own, which the patterns may not cover."""
        if self._viewer.is_admin:
            return entry
        if entry.failed_run is not None and not self._viewer.covers(entry.failed_run.job):
            entry = replace(entry, failed_run=None, page=entry.job)
        return replace(entry, nodes=())


def _text_of_row(row: ReportedFault) -> str:
    """A row keeps the administrator's text, which for these kinds can name other jobs."""
    if row.kind == AttentionKind.WORK_LATE:
        return _LATE
    return row.text if row.job or row.kind == AttentionKind.POOL_PAUSED else _PROBLEM


def problems_of_jobs(problems: Iterable[Problem]) -> dict[str, list[Problem]]:
    """Some problems hold up particular jobs, but their faults have no job. An example is a dependency of two jobs.

    Returns those that a role sees, by the key of their fault.
    """
    by_key = defaultdict[str, list[Problem]](list)
    for problem in problems:
        row = problem.kind.value
        if problem.job and not problem.by_stranger and row.role_text and row.alert and not row.alert.text:
            by_key[fault_key(AttentionKind.PROBLEM, "", alert_subject(problem.kind, problem.name))].append(problem)
    return dict(by_key)


def with_teams(condition: Sighting, problems: Collection[Problem]) -> Sighting:
    """The condition also goes to the webhooks of these problems' jobs, with the text that a role gets."""

    def is_for(viewer: Rights) -> bool:
        return any(viewer.covers(each.job) for each in problems)

    return condition._replace(is_for=is_for, describe_for=partial(_problem_entry, problems)) if problems else condition


def _problem_entry(problems: Iterable[Problem], viewer: Rights) -> AttentionEntry:
    first, *others = (each for each in problems if viewer.covers(each.job))
    jobs = f"{first.job} and {len(others)} more" if others else first.job
    text = (first.kind.value.role_text or "").format(name=f" ({first.name})")
    return AttentionEntry(AttentionKind.PROBLEM, AttentionSeverity.FAULT, f"{jobs}: {text}", "slimjobs status")
