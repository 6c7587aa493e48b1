"""Writes the messages about some `Changes`. Their size is bounded, however many faults there are."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Iterator, Mapping
from functools import partial
from typing import Final

from msgspec.structs import replace

from slimjobs.core.attention import AttentionEntry, AttentionKind
from slimjobs.core.machine.alerts.changes import Changes, Part
from slimjobs.core.machine.alerts.problems import MAX_TEXT_LENGTH, alert_subject
from slimjobs.core.machine.alerts.sightings import Sighting, fault_key
from slimjobs.core.machine.problems.kinds import ProblemKind
from slimjobs.eventlog.events.faults import Fault, FaultList, FaultMessageQueued, ReportedFault
from slimjobs.projections.state import State

MAX_LISTED: Final = 10

_OF_ONE_RUN: Final = AttentionKind.RUN_FAILED, AttentionKind.RUN_STUCK, AttentionKind.IMAGE_NOT_PULLED


def awaits_summary(state: State, webhook: str) -> bool:
    """Whether a webhook needs the list of ongoing faults: it is new, or has missed a message and works again."""
    queue = state.notifications.queues.get(webhook)
    is_failing = queue is not None and bool(queue.error)
    return webhook not in state.faults.webhooks or (webhook in state.faults.uninformed and not is_failing)


def messages(
    state: State, changes: Changes, webhooks: Mapping[str, int], leader: str, now_ms: int
) -> Iterator[FaultMessageQueued]:
    """The messages for the webhooks. Webhooks that get the same message share one event.

    `webhooks` maps each name to its `OutputLines`.
    """
    names: dict[FaultMessageQueued, list[str]] = defaultdict(list)
    for name, output_lines in sorted(webhooks.items()):
        is_own, is_new = partial(_is_own_failure, name, leader), name not in state.faults.webhooks
        began, ongoing = (_listed(state, part, is_own) for part in (changes.began, changes.ongoing))
        ended = FaultList() if is_new else _listed(state, changes.ended, is_own)
        if not changes.is_reminder:  # only a reminder counts the failures that go on
            listed = ongoing.listed if awaits_summary(state, name) else ()
            ongoing = FaultList(ongoing.count, tuple(replace(each, failures=0) for each in listed))
        ongoing = replace(ongoing, count=ongoing.count + changes.held_back)
        follows_loss = awaits_summary(state, name) and not is_new
        if began.count or ended.count or ongoing.listed or follows_loss:
            names[FaultMessageQueued((), now_ms, began, ended, ongoing, output_lines, follows_loss)].append(name)
    return (replace(message, webhooks=tuple(each)) for message, each in names.items())


def _is_own_failure(webhook: str, leader: str, fault: Sighting | ReportedFault) -> bool:
    """Whether the fault is about this webhook itself, and is therefore left out of its messages.

    A setup problem that only followers have is still sent, since it would stop the alerts after a failover.
    """
    if fault.key == fault_key(AttentionKind.PROBLEM, "", alert_subject(ProblemKind.WEBHOOK_SETUP, webhook)):
        return leader in (fault if isinstance(fault, ReportedFault) else fault.describe()).nodes
    return fault.key == fault_key(AttentionKind.PROBLEM, "", alert_subject(ProblemKind.WEBHOOK_DELIVERY, webhook))


def _listed(state: State, part: Part, is_own: Callable[[Sighting | ReportedFault], bool]) -> FaultList:
    """The latest faults of each kind, for one list in a message.

    The kinds take turns, so that a thousand skipped schedules do not hide one failure.
    """
    named, places = [each for each in part.named if not is_own(each)], Counter[str]()
    named.sort(key=lambda each: -each.at if isinstance(each, Sighting) else 0)

    def rank(fault: Sighting | ReportedFault) -> tuple[int, bool]:
        places[fault.kind] += 1
        return places[fault.kind], bool(fault.job)

    first = sorted(sorted(named, key=rank)[:MAX_LISTED], key=lambda each: each.job)
    return FaultList(len(named) + part.others, tuple(_fault(state, each) for each in first))


def _fault(state: State, fault: Sighting | ReportedFault) -> Fault:
    failures = state.faults.failures.get(fault.job) if fault.kind == AttentionKind.RUN_FAILED else None
    count = 0 if failures is None else failures.unreported
    if isinstance(fault, ReportedFault):
        has_no_success = failures is not None and _last_success(state, fault.job) < failures.last.ended_at
        text = f"{fault.text}; no run has succeeded since" if has_no_success else fault.text
        return Fault(fault.key, fault.kind, fault.job, text, "", fault.job, _nodes(state, fault), count)
    entry = fault.describe()
    run = failures.last if failures and failures.last.id == entry.subject else None
    return Fault(
        key=fault.key,
        kind=fault.kind,
        job=fault.job,
        text=entry.text[:MAX_TEXT_LENGTH],
        remedy=entry.remedy,
        page=_page(entry) if run is None else f"{run.job}/{run.id}",
        nodes=_nodes(state, entry),
        failures=count,
        failed_run=run,
    )


def _last_success(state: State, job: str) -> int:
    """When the job last succeeded (Unix ms), or -1.

    The end of a fault does not prove a success: a dismissal, the retention or the job's removal also ends it.
    """
    version = state.definition_for(job)
    is_removed = job not in state.current and job not in state.schedules.by_job
    return -1 if version is None or is_removed else state.health.of(version.name).last_success


def _nodes(state: State, fault: AttentionEntry | ReportedFault) -> tuple[str, ...]:
    return fault.nodes if len(state.members) > 1 else ()


def _page(entry: AttentionEntry) -> str:
    if entry.job and entry.subject and entry.kind in _OF_ONE_RUN:
        return f"{entry.job}/{entry.subject}"
    return f"{entry.job}/schedules/{entry.subject}" if entry.kind == AttentionKind.SCHEDULE_SKIPPED else entry.job
