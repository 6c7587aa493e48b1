"""Writes the messages about some `Changes`. Their size is bounded, however many faults there are."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterator, Mapping
from functools import cache, partial
from math import inf
from typing import Final

from msgspec.structs import replace

from slimjobs.core.attention import AttentionEntry, AttentionKind
from slimjobs.core.machine.alerts.advice import failures_command
from slimjobs.core.machine.alerts.changes import Changes, Part
from slimjobs.core.machine.alerts.growth import failing_schedules
from slimjobs.core.machine.alerts.outcomes import AnyFault, Outcomes
from slimjobs.core.machine.alerts.problems import MAX_TEXT_LENGTH, alert_subject
from slimjobs.core.machine.alerts.sightings import Sighting, earlier_failure_text, fault_key
from slimjobs.core.machine.alerts.steps import Move
from slimjobs.core.machine.attention.extent import OF_OWED_TIMES, make_up_command, schedule_of
from slimjobs.core.machine.problems.kinds import ProblemKind
from slimjobs.core.machine.settings import MachineSettings
from slimjobs.eventlog.events.faults import Fault, FaultList, FaultMessageQueued, FaultOutcome, ReportedFault
from slimjobs.eventlog.events.schedules import Author, ScheduleId
from slimjobs.projections.notifications.parameters import aliases_to_send
from slimjobs.projections.state import State

MAX_LISTED: Final = 10

_OF_ONE_RUN: Final = AttentionKind.RUN_FAILED, AttentionKind.RUN_STUCK, AttentionKind.IMAGE_NOT_PULLED
_OF_ONE_SCHEDULE: Final = AttentionKind.SCHEDULE_SKIPPED, AttentionKind.SCHEDULE_PAUSED


def awaits_summary(state: State, webhook: str) -> bool:
    """Whether a webhook needs the list of ongoing faults: it is new, or has missed a message and works again."""
    queue = state.notifications.queues.get(webhook)
    is_failing = queue is not None and bool(queue.error)
    return webhook not in state.faults.webhooks or (webhook in state.faults.uninformed and not is_failing)


class MessageWriter:
    """Describes the faults of one state."""

    def __init__(self, state: State, outcomes: Outcomes, settings: MachineSettings) -> None:
        self._state = state
        self._outcomes = outcomes
        self._settings = settings
        self._make_up_command = cache(partial(make_up_command, state))

    def messages(self, changes: Changes, webhooks: Mapping[str, int], now_ms: int) -> Iterator[FaultMessageQueued]:
        """The messages for the webhooks. Webhooks that get the same message share one event.

        `webhooks` maps each name to its `OutputLines`.
        """
        state, names = self._state, defaultdict[FaultMessageQueued, list[str]](list)
        for name, output_lines in sorted(webhooks.items()):
            is_own, is_new = partial(_is_own_failure, name, self._settings.name), name not in state.faults.webhooks
            parts = changes.part(Move.BEGINS), changes.part(Move.GOES_ON), changes.notices
            began, ongoing, notices = (_listed(part, is_own, changes.doubled, _mended_at, self._open) for part in parts)
            ended = (
                FaultList()
                if is_new
                else _listed(changes.part(Move.ENDS), is_own, changes.doubled, self._is_closed, self._ended)
            )
            if not changes.is_daily:  # only a reminder counts the failures that go on
                listed = ongoing.listed if awaits_summary(state, name) else ()
                ongoing = FaultList(ongoing.count, tuple(replace(each, failures=0) for each in listed))
            ongoing = replace(ongoing, count=ongoing.count + changes.held_back)
            follows_loss = awaits_summary(state, name) and not is_new
            if began.count or ended.count or ongoing.listed or notices.count or follows_loss:
                message = FaultMessageQueued((), now_ms, began, ended, ongoing, output_lines, follows_loss, notices)
                names[message].append(name)
        return (replace(message, webhooks=tuple(each)) for message, each in names.items())

    def _is_closed(self, fault: AnyFault) -> bool:
        return self._outcomes.closure(fault) is not None

    def _ended(self, fault: AnyFault) -> Fault:
        entry = self._entry(fault)
        if (closure := self._outcomes.closure(fault)) is None:
            return replace(entry, outcome=FaultOutcome.RESOLVED, remedy="")
        entry = self._about_undone(entry)
        text = f"{entry.text}; {closure.reason}"
        return replace(entry, outcome=FaultOutcome.CLOSED, text=text, remedy=closure.remedy)

    def _open(self, fault: AnyFault) -> Fault:
        entry = self._entry(fault)
        is_notice = isinstance(fault, Sighting) and fault.is_notice
        if fault.kind in OF_OWED_TIMES and not is_notice:
            entry = replace(entry, make_up_command=self._make_up_command(fault.job))
        if isinstance(fault, ReportedFault):  # `GET /attention` does not list it now
            entry = self._about_undone(entry)
            remedy = self._outcomes.remedy(fault)
            if remedy or not self._outcomes.goes_on(fault, ()):
                return replace(entry, remedy=remedy)
            remedy = f"slimjobs list {fault.job}; if its run is meant to go on: slimjobs dismiss {fault.job}"
            return replace(entry, text=f"{entry.text}; a run for its work has not ended yet", remedy=remedy)
        if fault.kind != AttentionKind.RUN_FAILED:
            return entry
        retry = self._outcomes.remedy(fault)
        if entry.failed_run is not None and self._state.undone.of(fault.job, fault.key) is None:
            retry = f"slimjobs retry {entry.page}"
        return replace(entry, retry_command="" if retry == entry.remedy else retry)

    def _about_undone(self, entry: Fault) -> Fault:
        """Names a run whose work is missing. The one that began the fault, or failed last, may have been retried."""
        if (failure := self._state.undone.last_failure(entry.job, entry.key)) is None:
            return entry
        run, schedule = failure.run, self._with_alias(failure.schedule)
        text, page = earlier_failure_text(run), f"{run.job}/{run.id}"
        return replace(entry, text=text, page=page, failed_run=run, schedule=schedule)

    def _entry(self, fault: AnyFault) -> Fault:
        state = self._state
        failures = state.faults.failures.get(fault.job) if fault.kind == AttentionKind.RUN_FAILED else None
        described = fault if isinstance(fault, ReportedFault) else fault.describe()
        entry = Fault(
            key=fault.key,
            kind=fault.kind,
            job=fault.job,
            text=described.text[:MAX_TEXT_LENGTH],
            page=fault.job,
            nodes=described.nodes if len(state.members) > 1 else (),
            time_zone=self._time_zone(fault),
            failing_schedules=failing_schedules(fault),
        )
        if failures is not None and failures.unreported:
            command = failures_command(fault.job, failures.unreported_since)
            entry = replace(entry, failures=failures.unreported, list_command=command)
        if isinstance(described, ReportedFault):
            return replace(entry, schedule=self._with_alias(described.schedule))
        if failures is not None and failures.last.id == described.subject:
            run = failures.last
            page = f"{run.job}/{run.id}"
            return replace(entry, remedy=described.remedy, page=page, failed_run=run, schedule=failures.schedule)
        # A job's fault can cover many schedules. Another one than that of the text would name the wrong customer.
        schedule = self._with_alias(schedule_of(state, described.job, described.subject))
        return replace(entry, remedy=described.remedy, page=_page(described), schedule=schedule)

    def _with_alias(self, schedule: ScheduleId | None) -> ScheduleId | None:
        return schedule if aliases_to_send(self._state, (schedule,)) else None

    def _time_zone(self, fault: AnyFault) -> str:
        of_job = (each for each in self._state.schedules.of(fault.job) if each.author is not Author.EXTERNAL)
        schedule = self._outcomes.schedule_of(fault) or next(of_job, None)
        return self._settings.default_time_zone if schedule is None else schedule.plan.time_zone


def _is_own_failure(webhook: str, leader: str, fault: AnyFault) -> bool:
    """Whether the fault is about this webhook itself, and is therefore left out of its messages.

    A setup problem that only followers have is still sent, since it would stop the alerts after a failover.
    """
    if fault.key == fault_key(AttentionKind.PROBLEM, "", alert_subject(ProblemKind.WEBHOOK_SETUP, webhook)):
        return leader in (fault if isinstance(fault, ReportedFault) else fault.describe()).nodes
    return fault.key == fault_key(AttentionKind.PROBLEM, "", alert_subject(ProblemKind.WEBHOOK_DELIVERY, webhook))


def _mended_at(fault: AnyFault) -> float:
    """A job's fault that is no longer listed waits for a run that is under way."""
    return fault.mended_at if isinstance(fault, Sighting) else 0 if fault.job else inf


def _listed(
    part: Part,
    is_own: Callable[[AnyFault], bool],
    doubled: Collection[str],
    importance: Callable[[AnyFault], float],
    describe: Callable[[AnyFault], Fault],
) -> FaultList:
    """The most important faults of each kind, and among equals the latest. Those with a `doubled` key come first.

    The kinds take turns, so that a thousand skipped schedules do not hide one failure. Within a kind, so do the jobs.
    """

    def order(fault: AnyFault) -> tuple[bool, float]:
        return fault.key not in doubled, -importance(fault)

    named, places = [each for each in part.named if not is_own(each)], Counter[str]()
    named.sort(key=lambda each: (*order(each), -each.at if isinstance(each, Sighting) else 0))
    places_in_job = Counter[tuple[str, str]]()

    def place_in_job(fault: AnyFault) -> int:
        places_in_job[fault.kind, fault.job] += 1
        return places_in_job[fault.kind, fault.job] if fault.job else 1

    named.sort(key=place_in_job)

    def rank(fault: AnyFault) -> tuple[int, bool]:
        places[fault.kind] += 1
        return places[fault.kind], bool(fault.job)

    first = sorted(sorted(named, key=rank)[:MAX_LISTED], key=lambda each: (*order(each), each.job))
    return FaultList(len(named) + part.others, tuple(map(describe, first)))


def _page(entry: AttentionEntry) -> str:
    if entry.job and entry.subject and entry.kind in _OF_ONE_RUN:
        return f"{entry.job}/{entry.subject}"
    return f"{entry.job}/schedules/{entry.subject}" if entry.kind in _OF_ONE_SCHEDULE else entry.job
