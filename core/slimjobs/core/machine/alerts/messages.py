"""Writes the messages about some `Changes`. Their size is bounded, however many faults there are."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping
from typing import Final

from msgspec.structs import replace

from slimjobs.core.attention import AttentionEntry, AttentionKind
from slimjobs.core.machine.alerts.changes import Changes, Part
from slimjobs.core.machine.alerts.problems import MAX_TEXT_LENGTH, webhook_subject
from slimjobs.core.machine.alerts.sightings import Sighting, fault_key
from slimjobs.eventlog.events.faults import Fault, FaultList, FaultMessageQueued, ReportedFault
from slimjobs.projections.state import State

MAX_LISTED: Final = 10

_OF_ONE_RUN: Final = AttentionKind.RUN_FAILED, AttentionKind.RUN_STUCK, AttentionKind.IMAGE_NOT_PULLED


def awaits_summary(state: State, webhook: str) -> bool:
    """Whether a webhook is new, or has missed a message and does not fail now."""
    queue = state.notifications.queues.get(webhook)
    is_failing = queue is not None and bool(queue.error)
    return webhook not in state.faults.webhooks or (webhook in state.faults.uninformed and not is_failing)


def messages(state: State, changes: Changes, webhooks: Mapping[str, int], now_ms: int) -> Iterator[FaultMessageQueued]:
    """`webhooks` has the `OutputLines` of each. Those that get the same message share one event."""
    names: dict[FaultMessageQueued, list[str]] = defaultdict(list)
    for name, output_lines in sorted(webhooks.items()):
        own_key, is_new = fault_key(AttentionKind.PROBLEM, "", webhook_subject(name)), name not in state.faults.webhooks
        began, ongoing = (_listed(state, part, own_key) for part in (changes.began, changes.ongoing))
        ended = FaultList() if is_new else _listed(state, changes.ended, own_key)
        if not changes.is_reminder:  # only a reminder counts the failures that go on
            listed = ongoing.listed if awaits_summary(state, name) else ()
            ongoing = FaultList(ongoing.count, tuple(replace(each, failures=0) for each in listed))
        ongoing = replace(ongoing, count=ongoing.count + changes.held_back)
        follows_loss = awaits_summary(state, name) and not is_new
        if began.count or ended.count or ongoing.listed or follows_loss:
            names[FaultMessageQueued((), now_ms, began, ended, ongoing, output_lines, follows_loss)].append(name)
    return (replace(message, webhooks=tuple(each)) for message, each in names.items())


def _listed(state: State, part: Part, own_key: str) -> FaultList:
    """The kinds take turns, so that a thousand skipped schedules do not hide one failure."""
    named, places = [each for each in part.named if each.key != own_key], Counter[str]()

    def rank(fault: Sighting | ReportedFault) -> tuple[int, bool]:
        places[fault.kind] += 1
        return places[fault.kind], bool(fault.job)

    first = sorted(sorted(named, key=rank)[:MAX_LISTED], key=lambda each: each.job)
    return FaultList(len(named) + part.others, tuple(_fault(state, each) for each in first))


def _fault(state: State, fault: Sighting | ReportedFault) -> Fault:
    failures = state.faults.failures.get(fault.job) if fault.kind == AttentionKind.RUN_FAILED else None
    count = 0 if failures is None else failures.unreported
    if isinstance(fault, ReportedFault):
        return Fault(fault.key, fault.kind, fault.job, fault.text, "", fault.job, _nodes(state, fault), count)
    entry = fault.describe()
    return Fault(
        key=fault.key,
        kind=fault.kind,
        job=fault.job,
        text=entry.text[:MAX_TEXT_LENGTH],
        remedy=entry.remedy,
        page=_page(entry),
        nodes=_nodes(state, entry),
        failures=count,
        failed_run=failures.last if failures and failures.last.id == entry.subject else None,
    )


def _nodes(state: State, fault: AttentionEntry | ReportedFault) -> tuple[str, ...]:
    return fault.nodes if len(state.members) > 1 else ()


def _page(entry: AttentionEntry) -> str:
    if entry.job and entry.subject and entry.kind in _OF_ONE_RUN:
        return f"{entry.job}/{entry.subject}"
    return f"{entry.job}/schedules/{entry.subject}" if entry.kind == AttentionKind.SCHEDULE_SKIPPED else entry.job
