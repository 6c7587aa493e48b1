"""Puts a message about faults into words, and into JSON. It is imported only when such a message is sent."""

from __future__ import annotations

import re
import signal
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from datetime import datetime
from typing import Final
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from msgspec import UNSET
from msgspec.structs import replace

from slimjobs.core.attention import AttentionKind
from slimjobs.core.node.notifications.bodies import FaultData, FaultsData
from slimjobs.core.node.notifications.links import NotificationLinks
from slimjobs.core.node.notifications.parameter_text import aliases_line, parameters_line, values_text
from slimjobs.core.terminal_text import plain_text
from slimjobs.core.timeouts import timeout_text
from slimjobs.eventlog.events.faults import FailedRun, Fault, FaultList, FaultMessageQueued, FaultOutcome
from slimjobs.eventlog.events.runs import INTERRUPTED, RunId
from slimjobs.eventlog.events.schedules import ScheduleId
from slimjobs.eventlog.plural import plural

MAX_SUBJECT_LENGTH: Final = 100

SHORT_TEXT_LENGTH: Final = 200
"""A character takes up to six bytes in JSON. So 40 entries with two such texts still fit a variable."""

_RUN_REASONS: Final = {
    "ImagePullBackOff": "its image could not be pulled",
    "StartDeadlineExceeded": "it did not start within its StartDeadlineSeconds",
    "CreateRejected": "the orchestrator refused to start it",
    "ItemsFailed": "items of this group did not succeed",
    "BackgroundKilled": "its background processes were killed before they had finished",
    "ContainerLost": "its container was lost",
    INTERRUPTED: "it was stopped from outside before it had finished",
    "JobVanished": "somebody else deleted its Job or process",
    "ClusterRecovered": "it was active when the cluster was recovered, so its outcome is unknown",
}

_ATTEMPT_REASONS: Final = {
    "OOMKilled": "it exceeded its memory limit",
    "StartError": "its program could not be started",
    "NodeLost": "its node, runner or machine was stopped",
    "KeeperLost": "the process that supervised it was killed",
    "Evicted": "its pod was evicted",
    "PodDeleted": "its pod was deleted",
    "Lost": "it disappeared before its end was observed",
}

_SUBJECTS: Final[Mapping[str, str]] = {
    AttentionKind.RUN_FAILED: "failed",
    AttentionKind.WORK_LATE: "is late",
    AttentionKind.DEADLINE_AT_RISK: "is expected to be late",
    AttentionKind.JOB_OVERDUE: "is overdue",
    AttentionKind.SCHEDULE_SKIPPED: "missed a scheduled time",
    AttentionKind.SCHEDULE_PAUSED: "has a paused schedule",
    AttentionKind.QUEUE_PAUSED: "is paused",
    AttentionKind.QUEUE_LIMITED: "is limited",
    AttentionKind.RUN_STUCK: "has a stuck run",
    AttentionKind.RUN_BLOCKED: "cannot start",
    AttentionKind.IMAGE_NOT_PULLED: "cannot pull its image",
}

_UTC_TIME: Final = re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\+00:00")

_BEGAN: Final = "Fault"
_NOTICE: Final = "Notice"
_ENDED: Final = "Ended"
"""The label of ends that have no common outcome, and of those that an older release has queued."""

_LOSS: Final = "An earlier message could not be delivered, so this one has all faults that remain."


class FaultMessage:
    """A message about faults. `outputs` has the lines that it shows. For `causes` and `parameters`, see `Evidence`."""

    def __init__(
        self,
        queued: FaultMessageQueued,
        links: NotificationLinks,
        outputs: Mapping[RunId, str],
        causes: Mapping[RunId, str],
        parameters_of: Callable[[RunId], dict[str, str | None]],
        parameters: Mapping[str, Mapping[str, str | None]],
        aliases: Mapping[ScheduleId, str],
    ) -> None:
        self._queued = queued
        self._links = links
        self._outputs = outputs
        self._causes = causes
        self._parameters_of = parameters_of
        self._parameters = parameters
        self._aliases = aliases

    def subject(self) -> str:
        """The subject line. It names the first new fault, or else an ongoing one, a notice or one that has ended."""
        queued = self._queued
        parts = (
            ("", queued.began),
            ("Reminder: ", queued.ongoing if queued.ongoing.listed else FaultList()),
            (f"{_NOTICE}: ", queued.notices),
            (f"{_outcome(queued.ended)}: ", queued.ended),
            ("Reminder: ", queued.ongoing),
        )
        prefix, faults = next((each for each in parts if each[1].count), ("", FaultList()))
        if not faults.listed:
            return f"{prefix}{_count(faults.count, 'fault')}" if faults.count else "No reported fault remains"
        first = faults.listed[0]
        what = f"{first.job} {_SUBJECTS[first.kind]}" if first.job and first.kind in _SUBJECTS else _headline(first)
        if first.failing_schedules > 1:
            what += f" in {first.failing_schedules} schedules"
        more = f", and {self._others(faults)}" if faults.count > 1 else ""
        names_outage = first.kind == AttentionKind.OUTAGE
        if not names_outage and any(each.kind == AttentionKind.OUTAGE for each in queued.notices.listed):
            more += "; the service was down"
        return f"{prefix}{what[:MAX_SUBJECT_LENGTH]}{more}"

    def _others(self, faults: FaultList) -> str:
        """The count of all entries but the first. "3 more faults" must not stand for faults that are over."""
        if faults is self._queued.ended:
            return f"{faults.count - 1} more {'resolved' if _outcome(faults) == FaultOutcome.RESOLVED else 'ended'}"
        return _count(faults.count - 1, "more notice" if faults is self._queued.notices else "more fault")

    def text(self) -> str:
        """Paragraphs for people."""
        queued = self._queued
        # An outage explains the faults that follow, so it comes first.
        outages = tuple(each for each in queued.notices.listed if each.kind == AttentionKind.OUTAGE)
        lasting = FaultList(queued.notices.count - len(outages), queued.notices.listed[len(outages) :])
        paragraphs = [_LOSS] if queued.follows_loss else []
        paragraphs += ("\n".join(filter(None, self._lines(_NOTICE, each))) for each in outages)
        paragraphs += self._paragraphs(_BEGAN, queued.began, "began")
        if queued.ongoing.listed:
            paragraphs += self._paragraphs("Not resolved", queued.ongoing, "went on")
        has_warning = any(each.kind == AttentionKind.DEADLINE_AT_RISK for each in lasting.listed)
        paragraphs += self._paragraphs(_NOTICE, lasting, "came up" if has_warning else "lasted over a day")
        paragraphs += self._paragraphs(_ENDED, queued.ended, "ended")
        is_any_closed = any(each.outcome is FaultOutcome.CLOSED for each in queued.ended.listed)
        may_lack_work = is_any_closed or queued.ended.count > len(queued.ended.listed)
        if queued.ongoing.count and not queued.ongoing.listed:
            paragraphs.append(f"Earlier faults that are not resolved: {queued.ongoing.count}. See 'slimjobs status'.")
        elif not (queued.began.count or queued.ongoing.count or queued.notices.count or may_lack_work):
            paragraphs.append("No reported fault remains.")
        return "\n\n".join(paragraphs)

    def _paragraphs(self, label: str, faults: FaultList, verb: str) -> Iterator[str]:
        for fault in faults.listed:
            yield "\n".join(filter(None, self._lines(label, fault)))
        if more := faults.count - len(faults.listed):
            noun = "notice" if label == _NOTICE else "fault"
            count = _count(more, f"more {noun}" if faults.listed else noun)
            command = "history --failed --since 1d" if label == _ENDED else "status"
            if label == _ENDED:
                verb += f", and {plural(more, 'its', 'their')} work may be missing"
            yield " ".join(filter(None, (f"{count} {verb}. See 'slimjobs {command}'.", self._links.page(""))))

    def _lines(self, label: str, fault: Fault) -> Iterator[str | None]:
        run, nodes = fault.failed_run, f" (on {', '.join(fault.nodes)})" if fault.nodes else ""
        if label == _ENDED and fault.outcome is not FaultOutcome.CLOSED:
            yield f"{fault.outcome or label}: {fault.job or 'the service'} (was: {_local_text(fault)}){nodes}"
        else:
            yield f"{fault.outcome or label}: {f'{fault.job}: ' if fault.job else ''}{_local_text(fault)}{nodes}"
        schedules = filter(None, (fault.schedule, *fault.further_schedules))
        yield aliases_line([self._aliases[each] for each in schedules if each in self._aliases])
        if run is not None:
            cause = "; ".join(filter(None, (_cause(run), self._causes.get(run.run))))
            yield f"Cause: {cause}" if run.job == fault.job else f"Cause, under the name {run.job}: {cause}"
            yield parameters_line(self._parameters_of(run.run))
        if failed_for := self._failed_for(fault):
            yield f"Failed for, the latest first: {'; '.join(map(values_text, failed_for))}"
        if fault.failures > (label == _BEGAN):
            yield f"Failures since it was last reported: {fault.failures}"
            yield fault.list_command and f"To list them: {fault.list_command}"
        yield from _advice(_BEGAN if fault.kind == AttentionKind.DEADLINE_AT_RISK else label, fault)
        yield self._links.page(fault.page)
        if run is not None:
            yield (logs := self._logs(fault)) and f"Logs: {logs}"
            yield (output := self._outputs.get(run.run)) and f"Output:\n{output}"

    def _failed_for(self, fault: Fault) -> list[dict[str, str | None]]:
        return [dict(values) for run in fault.failed_runs if (values := self._parameters.get(run))]

    def _alias(self, fault: Fault) -> str:
        return "" if fault.schedule is None else self._aliases.get(fault.schedule, "")

    def _logs(self, fault: Fault) -> str | None:
        run, template = fault.failed_run, self._links.logs_url
        if run is None or template is None or not run.attempts:
            return None
        return template.for_run(run.job, run.run, run.started_at, run.ended_at)

    def data(self) -> FaultsData:
        """The `data` of the format `Standard`."""
        queued = self._queued
        return FaultsData(
            began=list(map(self._entry, queued.began.listed)),
            began_count=queued.began.count,
            ended=list(map(self._entry, queued.ended.listed)),
            ended_count=queued.ended.count,
            ongoing=list(map(self._entry, queued.ongoing.listed)),
            ongoing_count=queued.ongoing.count,
            notices=list(map(self._entry, queued.notices.listed)),
            notices_count=queued.notices.count,
            follows_loss=queued.follows_loss,
        )

    def _entry(self, fault: Fault) -> FaultData:
        entry = FaultData(
            key=fault.key,
            fault_id=UNSET if fault.began_at is None else f"{fault.key}@{fault.began_at}",
            kind=fault.kind,
            job=fault.job or None,
            text=fault.text,
            remedy=fault.remedy or fault.list_command,
            nodes=fault.nodes,
            failures=fault.failures,
            outcome=UNSET if fault.outcome is None else fault.outcome.value,
            url=self._links.page(fault.page) or UNSET,
            logs_url=self._logs(fault) or UNSET,
            alias=self._alias(fault) or UNSET,
            failing_schedules=fault.failing_schedules or UNSET,
            make_up_command=fault.make_up_command or UNSET,
            failed_for=self._failed_for(fault) or UNSET,
            late=fault.late_count or UNSET,
            expected_end_timestamp=fault.expected_end or UNSET,
            deadline_timestamp=fault.deadline or UNSET,
        )
        if (run := fault.failed_run) is None:
            return entry
        return replace(
            entry,
            id=run.id,
            reason=run.reason,
            attempt_reason=run.attempt_reason,
            exit_code=run.exit_code,
            parameters=self._parameters_of(run.run),
            cause_detail=self._causes.get(run.run, UNSET),
            output=self._outputs.get(run.run) if self._queued.output_lines else UNSET,
        )


def without_details(data: FaultsData) -> FaultsData:
    """For a message that is too long for a job. Every entry stays, with what opens or closes its incident."""

    def short(entries: list[FaultData]) -> list[FaultData]:
        return [
            replace(
                entry,
                text=entry.text[:SHORT_TEXT_LENGTH],
                remedy=entry.remedy if len(entry.remedy) <= SHORT_TEXT_LENGTH else "slimjobs status",
                parameters=UNSET,
                failed_for=UNSET,
                output=UNSET,
                cause_detail=UNSET,
                url=UNSET,
                logs_url=UNSET,
            )
            for entry in entries
        ]

    return replace(
        data, began=short(data.began), ended=short(data.ended), ongoing=short(data.ongoing), notices=short(data.notices)
    )


def _outcome(ended: FaultList) -> str:
    """The label of all these ends. Closed faults are listed first, but those that were only counted have no outcome."""
    outcome = next((each.outcome for each in ended.listed), None)
    is_unsure = outcome is FaultOutcome.RESOLVED and ended.count > len(ended.listed)
    return _ENDED if outcome is None or is_unsure else outcome


def _advice(label: str, fault: Fault) -> Iterator[str]:
    lead = {_ENDED: "If you need this work", _NOTICE: "If this is not intended"}.get(label, "What to do")
    if fault.remedy:
        yield f"{'What to do' if fault.remedy.startswith('if ') else lead}: {fault.remedy}"
    if fault.retry_command:
        yield f"To run it again: {fault.retry_command}"
    if fault.make_up_command not in fault.remedy:
        yield f"To make up for all its schedules: {fault.make_up_command}"
    if label == _NOTICE and fault.job and fault.kind != AttentionKind.WORK_HELD_UP:  # only the other team can mark it
        yield f"If it is intended: slimjobs dismiss --notices {fault.job}"
    elif fault.dismiss_command:
        yield f"If you do not need this work: {fault.dismiss_command}"


def _local_text(fault: Fault) -> str:
    """The fault's text on one line, with its times in the fault's zone."""

    def convert(time: re.Match[str]) -> str:
        try:
            return datetime.fromisoformat(time[0]).astimezone(ZoneInfo(fault.time_zone)).isoformat()
        except ValueError, OverflowError, ZoneInfoNotFoundError:  # an operator's note, or a zone that this node lacks
            return time[0]

    return _UTC_TIME.sub(convert, " ".join(plain_text(fault.text).split()))


def _headline(fault: Fault) -> str:
    sentence = _local_text(fault).partition(": ")[0].partition(". ")[0].partition(", so ")[0]
    return f"{fault.job}: {sentence}" if fault.job else sentence


def _count(number: int, noun: str) -> str:
    return f"{number} {plural(number, noun)}"


def _cause(run: FailedRun) -> str:
    cause = _RUN_REASONS.get(run.reason) or _ATTEMPT_REASONS.get(run.attempt_reason) or _exit(run)
    if run.reason == "DeadlineExceeded" and run.attempts:
        cause = f"{timeout_text(run.started_at, run.ended_at)} ({run.reason})"
    elif run.reason == "DeadlineExceeded":
        cause = "it was not seen to start within its ActiveDeadlineSeconds"
    if run.requeues:
        return f"{cause}, in the last of {run.requeues + 1} tries"
    return f"{cause}, in the last of {run.attempts} attempts" if run.attempts > 1 else cause


def _exit(run: FailedRun) -> str:
    if run.exit_code is None:
        return run.attempt_reason or run.reason
    text = f"exit code {run.exit_code}"
    if run.attempt_reason not in ("", "Error", "Completed"):
        return f"{run.attempt_reason} with {text}"
    with suppress(ValueError):  # by convention, a program that a signal has killed exits with 128 plus its number
        text += f" ({signal.Signals(run.exit_code - 128).name})"
    return text
