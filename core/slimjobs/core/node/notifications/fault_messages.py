"""Puts a message about faults into words, and into JSON. It is imported only when such a message is sent."""

from __future__ import annotations

import signal
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from typing import Final

from msgspec import UNSET
from msgspec.structs import replace

from slimjobs.core.attention import AttentionKind
from slimjobs.core.node.notifications.bodies import FaultData, FaultsData
from slimjobs.core.node.notifications.links import NotificationLinks
from slimjobs.core.node.notifications.parameter_text import parameters_line
from slimjobs.core.terminal_text import plain_text
from slimjobs.eventlog.events.faults import FailedRun, Fault, FaultList, FaultMessageQueued
from slimjobs.eventlog.events.runs import INTERRUPTED, RunId

MAX_SUBJECT_LENGTH: Final = 100

_RUN_REASONS: Final = {
    "DeadlineExceeded": "it took longer than its ActiveDeadlineSeconds",
    "ImagePullBackOff": "its image could not be pulled",
    "StartDeadlineExceeded": "it did not start within its StartDeadlineSeconds",
    "CreateRejected": "the orchestrator refused to start it",
    "ItemsFailed": "items of this group did not succeed",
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
    AttentionKind.JOB_OVERDUE: "is overdue",
    AttentionKind.SCHEDULE_SKIPPED: "missed a scheduled time",
    AttentionKind.QUEUE_PAUSED: "is paused",
    AttentionKind.QUEUE_LIMITED: "is limited",
    AttentionKind.RUN_STUCK: "has a stuck run",
    AttentionKind.IMAGE_NOT_PULLED: "cannot pull its image",
}

_BEGAN: Final = "Fault"
_RESOLVED: Final = "Resolved"
_LOSS: Final = "An earlier message could not be delivered, so this one has all faults that remain."


class FaultMessage:
    """A message about faults. `outputs` has the last lines of output of the failed runs for which it shows them."""

    def __init__(
        self,
        queued: FaultMessageQueued,
        links: NotificationLinks,
        outputs: Mapping[RunId, str],
        parameters_of: Callable[[RunId], dict[str, str | None]],
    ) -> None:
        self._queued = queued
        self._links = links
        self._outputs = outputs
        self._parameters_of = parameters_of

    def subject(self) -> str:
        """The subject line. It names the first new fault, or else the first resolved one, or else an ongoing one."""
        queued = self._queued
        parts = ("", queued.began), ("Resolved: ", queued.ended), ("Reminder: ", queued.ongoing)
        prefix, faults = next((each for each in parts if each[1].count), ("", FaultList()))
        if not faults.listed:
            return f"{prefix}{_count(faults.count, 'fault')}" if faults.count else "No reported fault remains"
        first = faults.listed[0]
        what = f"{first.job} {_SUBJECTS[first.kind]}" if first.job and first.kind in _SUBJECTS else _headline(first)
        more = f", and {_count(faults.count - 1, 'more fault')}" if faults.count > 1 else ""
        return f"{prefix}{what[:MAX_SUBJECT_LENGTH]}{more}"

    def text(self) -> str:
        """Paragraphs for people."""
        queued = self._queued
        paragraphs = [
            *([_LOSS] if queued.follows_loss else ()),
            *self._paragraphs(_BEGAN, queued.began, "began"),
            *self._paragraphs(_RESOLVED, queued.ended, "ended"),
        ]
        if queued.ongoing.listed:
            paragraphs += self._paragraphs("Not resolved", queued.ongoing, "went on")
        elif queued.ongoing.count:
            paragraphs.append(f"Earlier faults that are not resolved: {queued.ongoing.count}. See 'slimjobs status'.")
        elif not queued.began.count:
            paragraphs.append("No reported fault remains.")
        return "\n\n".join(paragraphs)

    def _paragraphs(self, label: str, faults: FaultList, verb: str) -> Iterator[str]:
        for fault in faults.listed:
            yield "\n".join(filter(None, self._lines(label, fault)))
        if more := faults.count - len(faults.listed):
            count = _count(more, "more fault" if faults.listed else "fault")
            yield " ".join(filter(None, (f"{count} {verb}. See 'slimjobs status'.", self._links.page(""))))

    def _lines(self, label: str, fault: Fault) -> Iterator[str | None]:
        run, nodes = fault.failed_run, f" (on {', '.join(fault.nodes)})" if fault.nodes else ""
        text = " ".join(plain_text(fault.text).split())
        if label == _RESOLVED:
            yield f"{label}: {fault.job or 'the service'} (was: {text}){nodes}"
        else:
            yield f"{label}: {f'{fault.job}: ' if fault.job else ''}{text}{nodes}"
        if run is not None:
            yield f"Cause: {_cause(run)}" if run.job == fault.job else f"Cause, under the name {run.job}: {_cause(run)}"
            yield parameters_line(self._parameters_of(run.run))
        if fault.failures > (label == _BEGAN):
            yield f"Failures since it was last reported: {fault.failures}"
        yield fault.remedy and f"What to do: {fault.remedy}"
        yield self._links.page(fault.page)
        if run is not None:
            yield (logs := self._logs(fault)) and f"Logs: {logs}"
            yield (output := self._outputs.get(run.run)) and f"Its last output:\n{output}"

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
            follows_loss=queued.follows_loss,
        )

    def _entry(self, fault: Fault) -> FaultData:
        entry = FaultData(
            key=fault.key,
            kind=fault.kind,
            job=fault.job or None,
            text=fault.text,
            remedy=fault.remedy,
            nodes=fault.nodes,
            failures=fault.failures,
            url=self._links.page(fault.page) or UNSET,
            logs_url=self._logs(fault) or UNSET,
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
            output=self._outputs.get(run.run) if self._queued.output_lines else UNSET,
        )


def _headline(fault: Fault) -> str:
    sentence = " ".join(plain_text(fault.text).split()).partition(": ")[0].partition(". ")[0].partition(", so ")[0]
    return f"{fault.job}: {sentence}" if fault.job else sentence


def _count(number: int, noun: str) -> str:
    return f"{number} {noun}{'' if number == 1 else 's'}"


def _cause(run: FailedRun) -> str:
    cause = _RUN_REASONS.get(run.reason) or _ATTEMPT_REASONS.get(run.attempt_reason) or _exit(run)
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
