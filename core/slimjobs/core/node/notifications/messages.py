"""What a receiver gets: the body and headers of a request, or the variables of a run.

Requests follow version 1.0.0 of Standard Webhooks (https://www.standardwebhooks.com).
"""

from __future__ import annotations

import hmac
from base64 import b64encode
from collections.abc import Mapping, Sequence
from typing import Final, Literal, NamedTuple

import msgspec
from msgspec import UNSET
from msgspec.structs import replace

from slimjobs.core.configuration.fields.webhooks import WebhookFormat
from slimjobs.core.configuration.readers import MAX_TEXT_BYTES
from slimjobs.core.failure_words import has_own_error
from slimjobs.core.job_context import NOTIFICATION_VARIABLES
from slimjobs.core.node.notifications import bodies
from slimjobs.core.node.notifications.links import NotificationLinks
from slimjobs.core.node.notifications.parameter_text import alias_line, parameters_line
from slimjobs.core.retries import describe_attempt
from slimjobs.core.terminal_text import plain_text
from slimjobs.core.timeouts import timeout_text
from slimjobs.eventlog.events.definitions import EnvironmentVariable, NotifyOutcome
from slimjobs.eventlog.events.faults import FaultMessageQueued
from slimjobs.eventlog.events.notifications import JobOverdue, NotificationId
from slimjobs.eventlog.events.runs import RunId, run_id_text
from slimjobs.eventlog.events.schedules import SkipReason, schedule_id_text
from slimjobs.eventlog.utc import utc_millis, utc_seconds
from slimjobs.projections.notifications.tables import Notification, RunEnding, SkippedInstants
lazy from slimjobs.core.error_lines import error_excerpt
lazy from slimjobs.core.machine.attention.missing_fault import SKIP_CAUSES
lazy from slimjobs.core.node.notifications.fault_messages import FaultMessage, without_details

_RUN_TYPES: Final[Mapping[NotifyOutcome, Literal["run.succeeded", "run.failed", "run.cancelled"]]] = {
    NotifyOutcome.FAILED: "run.failed",
    NotifyOutcome.SUCCEEDED: "run.succeeded",
    NotifyOutcome.FIRST_FAILURE: "run.failed",
    NotifyOutcome.RECOVERED: "run.succeeded",
    NotifyOutcome.CANCELLED: "run.cancelled",
}

_SUBJECTS: Final = {
    NotifyOutcome.FAILED: "failed",
    NotifyOutcome.SUCCEEDED: "succeeded",
    NotifyOutcome.SCHEDULE_SKIPPED: "missed a scheduled time",
    NotifyOutcome.FIRST_FAILURE: "failed",
    NotifyOutcome.RECOVERED: "has recovered",
    NotifyOutcome.OVERDUE: "is overdue",
    NotifyOutcome.CANCELLED: "was cancelled",
}

_JobDetails = RunEnding | SkippedInstants | JobOverdue

_SPECIFIC_OUTCOMES: Final[Mapping[NotifyOutcome, Literal["FirstFailure", "Recovered"]]] = {
    NotifyOutcome.FIRST_FAILURE: "FirstFailure",
    NotifyOutcome.RECOVERED: "Recovered",
}

_SLACK_ESCAPES: Final = str.maketrans({"&": "&amp;", "<": "&lt;", ">": "&gt;"})
"""Slack reads `<...>` as a link or a mention, such as `<!channel>`."""

MAX_OUTPUT_CHARACTERS: Final = 3000
"""Lines can be of any length, and a chat message should stay readable."""

_MAX_VALUE_BYTES: Final = MAX_TEXT_BYTES - len(max(NOTIFICATION_VARIABLES, key=len) + "=")


class Message(NamedTuple):
    """A notification in all its forms."""

    subject: str
    """A short sentence that names the job."""
    text: str
    payload: bodies.NotificationBody
    """The JSON of the format `Standard`."""

    def body(self, kind: WebhookFormat) -> bytes:
        """The JSON to post."""
        if kind is WebhookFormat.SLACK:
            return msgspec.json.encode({"text": self.text.translate(_SLACK_ESCAPES), "mrkdwn": False})
        return msgspec.json.encode(self.payload)

    def variables(self) -> tuple[EnvironmentVariable, ...]:
        """The standard JSON and the plain text, for a receiver that is a job. Each fits a variable."""
        body = self.body(WebhookFormat.STANDARD)
        if len(body) > _MAX_VALUE_BYTES and isinstance(self.payload, bodies.FaultsBody):
            body = msgspec.json.encode(replace(self.payload, data=without_details(self.payload.data)))
        values = body.decode(), self.text.encode()[:_MAX_VALUE_BYTES].decode(errors="ignore")
        return tuple(map(EnvironmentVariable, NOTIFICATION_VARIABLES, values, strict=True))


def render(
    notification: Notification,
    links: NotificationLinks,
    outputs: Mapping[RunId, bytes],
    causes: Mapping[RunId, str] = frozendict(),
    parameters: Mapping[str, Mapping[str, str | None]] = frozendict(),
) -> Message:
    """Build the message of a notification. The last three arguments are its `Evidence`."""
    with_error = {*causes, *_ended_by_error(notification)}
    lines = {run: _lines(each, notification.output_lines, has_error=run in with_error) for run, each in outputs.items()}
    details = notification.details
    if isinstance(details, FaultMessageQueued):
        aliases = {each.schedule: each.alias for each in notification.aliases}
        faults = FaultMessage(details, links, lines, causes, notification.parameters_of, parameters, aliases)
        body = bodies.FaultsBody("service.faults", utc_millis(notification.at), faults.data())
        return Message(faults.subject(), faults.text(), body)
    output = None if notification.run is None else lines.get(notification.run)
    link, logs = links.dashboard(notification), links.log_store(notification)
    shown = parameters_line(notification.parameters_of(notification.run))
    may_cover_several = isinstance(details, SkippedInstants) and details.count > 1
    alias = alias_line(_alias(notification), "Last skipped schedule" if may_cover_several else "Schedule")
    cause = None if notification.run is None else causes.get(notification.run)
    parts = (
        "; ".join(filter(None, (_sentence(notification, details), cause))),
        alias,
        shown,
        link,
        logs and f"Logs: {logs}",
        output,
    )
    text = "\n".join(filter(None, parts))
    subject = f"{notification.job} {_SUBJECTS[notification.outcome]}"
    if isinstance(details, RunEnding):
        return Message(subject, text, _run_body(notification, details, link, logs, output, cause))
    if isinstance(details, JobOverdue):
        return Message(subject, text, _overdue_body(notification, details, link))
    return Message(subject, text, _skipped_body(notification, details, link))


def message_headers(key: NotificationId, body: bytes, secrets: Sequence[bytes], seconds: int) -> list[tuple[str, str]]:
    """The headers of an attempt at this Unix time, with one signature for each secret."""
    message_id = f"msg_{run_id_text(RunId(key))}"
    headers = [("Content-Type", "application/json"), ("webhook-id", message_id), ("webhook-timestamp", str(seconds))]
    if secrets:
        signed = f"{message_id}.{seconds}.".encode() + body
        signatures = (f"v1,{b64encode(hmac.digest(secret, signed, 'sha256')).decode()}" for secret in secrets)
        headers.append(("webhook-signature", " ".join(signatures)))
    return headers


def _alias(notification: Notification) -> str:
    return next((each.alias for each in notification.aliases), "")


def _ended_by_error(notification: Notification) -> list[RunId]:
    """The runs whose program has failed by itself. One that was killed has printed only its progress."""
    details = notification.details
    if isinstance(details, FaultMessageQueued):
        return [each.run for each in details.failed_runs if has_own_error(each.reason, each.attempt_reason)]
    if isinstance(details, RunEnding) and has_own_error(notification.reason, details.attempt_reason):
        return [details.run]
    return []


def _lines(output: bytes, count: int, *, has_error: bool) -> str:
    """The error or the end of the output, as plain text. A progress bar counts as one line."""
    if has_error:
        return error_excerpt(output, count, MAX_OUTPUT_CHARACTERS)
    text = plain_text(output.decode(errors="replace")).rstrip()
    return "\n".join(text[-MAX_OUTPUT_CHARACTERS:].splitlines()[-count:])


def _run_body(
    notification: Notification,
    ending: RunEnding,
    link: str | None,
    logs: str | None,
    output: str | None,
    cause: str | None,
) -> bodies.RunBody:
    kind, first = _RUN_TYPES[notification.outcome], notification.first_id
    data = bodies.RunData(
        job=notification.job,
        id=run_id_text(ending.run),
        first_id=None if first is None else run_id_text(first),
        status="Succeeded" if kind == "run.succeeded" else "Deleted" if notification.is_about_deletion else "Failed",
        reason=notification.reason,
        attempts=ending.attempts,
        attempt_reason=ending.attempt_reason,
        exit_code=ending.exit_code,
        in_queue_timestamp=ending.enqueued_at,
        start_timestamp=None if ending.admitted_at < 0 else ending.admitted_at,
        finish_timestamp=notification.at,
        parameters=notification.parameters_of(ending.run),
        outcome=_SPECIFIC_OUTCOMES.get(notification.outcome, UNSET),
        url=link or UNSET,
        logs_url=logs or UNSET,
        cause_detail=cause or UNSET,
        output=output if notification.output_lines else UNSET,
        alias=_alias(notification) or UNSET,
    )
    return bodies.RunBody(kind, utc_millis(notification.at), data)


def _overdue_body(notification: Notification, overdue: JobOverdue, link: str | None) -> bodies.OverdueBody:
    data = bodies.OverdueData(
        job=notification.job,
        no_success_since=overdue.no_success_since,
        expect_success_seconds=overdue.expect_success_seconds,
        url=link or UNSET,
    )
    return bodies.OverdueBody("job.overdue", utc_millis(notification.at), data)


def _skipped_body(notification: Notification, skipped: SkippedInstants, link: str | None) -> bodies.SkippedBody:
    data = bodies.SkippedData(
        job=notification.job,
        schedule=schedule_id_text(skipped.schedule),
        reason=notification.reason,
        count=skipped.count,
        instant=skipped.first,
        until=skipped.last,
        url=link or UNSET,
        alias=_alias(notification) or UNSET,
    )
    return bodies.SkippedBody("schedule.skipped", utc_millis(notification.at), data)


def _sentence(notification: Notification, details: _JobDetails) -> str:
    if isinstance(details, SkippedInstants):
        when = f"at {utc_seconds(details.first)}"
        if details.count > 1:
            when = f"{details.count} times from {utc_seconds(details.first)} to {utc_seconds(details.last)}"
        cause = SKIP_CAUSES.get(SkipReason(notification.reason), "")
        return f"Job {notification.job} did not start on schedule {when}{cause}"
    if isinstance(details, JobOverdue):
        expected = f"ExpectSuccessSeconds is {details.expect_success_seconds}"
        return (
            f"Job {notification.job} is overdue: no success since {utc_seconds(details.no_success_since)} ({expected})"
        )
    run = f"Run {notification.job}/{run_id_text(details.run)}"
    if notification.outcome in (NotifyOutcome.SUCCEEDED, NotifyOutcome.RECOVERED):
        recovery = f"Job {notification.job} has recovered. " if notification.outcome is NotifyOutcome.RECOVERED else ""
        return f"{recovery}{run} succeeded in {max(notification.at - details.admitted_at, 0) / 1000:.0f} s"
    if notification.outcome is NotifyOutcome.CANCELLED:
        return f"{run} was {'deleted before its end' if notification.is_about_deletion else 'cancelled'}"
    tries = f" after {notification.requeues + 1} tries" if notification.requeues else ""
    if notification.reason == "DeadlineExceeded" and details.attempts:
        return f"{run} failed{tries}: {timeout_text(details.admitted_at, notification.at)} ({notification.reason})"
    text = f"{run} failed{tries}: {notification.reason}"
    if details.attempt_reason:
        attempt = "" if tries and details.attempts == 1 else f"attempt {details.attempts}: "
        text += f" ({attempt}{describe_attempt(details.attempt_reason, details.exit_code)})"
    return text
