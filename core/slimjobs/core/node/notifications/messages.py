"""What a receiver gets: the body and headers of a request, or the variables of a run.

Requests follow version 1.0.0 of Standard Webhooks (https://www.standardwebhooks.com).
"""

from __future__ import annotations

import hmac
from base64 import b64encode
from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

import msgspec

from slimjobs.core.configuration.fields.webhooks import WebhookFormat
from slimjobs.core.job_context import NOTIFICATION_VARIABLES
from slimjobs.core.node.notifications.links import NotificationLinks
from slimjobs.core.retries import describe_attempt
from slimjobs.core.terminal_text import plain_text
from slimjobs.eventlog.events.definitions import EnvironmentVariable, NotifyOutcome
from slimjobs.eventlog.events.faults import FaultMessageQueued
from slimjobs.eventlog.events.notifications import JobOverdue, NotificationId
from slimjobs.eventlog.events.runs import RunId, run_id_text
from slimjobs.eventlog.events.schedules import schedule_id_text
from slimjobs.eventlog.utc import utc_millis, utc_seconds
from slimjobs.projections.notifications.tables import Notification, RunEnding, SkippedInstants

_TYPES: Final = {
    NotifyOutcome.FAILED: "run.failed",
    NotifyOutcome.SUCCEEDED: "run.succeeded",
    NotifyOutcome.SCHEDULE_SKIPPED: "schedule.skipped",
    NotifyOutcome.FIRST_FAILURE: "run.failed",
    NotifyOutcome.RECOVERED: "run.succeeded",
    NotifyOutcome.OVERDUE: "job.overdue",
    NotifyOutcome.FAULTS: "service.faults",
}

_SUBJECTS: Final = {
    NotifyOutcome.FAILED: "failed",
    NotifyOutcome.SUCCEEDED: "succeeded",
    NotifyOutcome.SCHEDULE_SKIPPED: "missed a scheduled time",
    NotifyOutcome.FIRST_FAILURE: "failed",
    NotifyOutcome.RECOVERED: "has recovered",
    NotifyOutcome.OVERDUE: "is overdue",
}

_JobDetails = RunEnding | SkippedInstants | JobOverdue

_STATUSES: Final = {NotifyOutcome.FIRST_FAILURE: NotifyOutcome.FAILED, NotifyOutcome.RECOVERED: NotifyOutcome.SUCCEEDED}
"""The run's status for the outcomes that are more specific: a first failure is a failure, and a recovery a success."""

_SLACK_ESCAPES: Final = str.maketrans({"&": "&amp;", "<": "&lt;", ">": "&gt;"})
"""Slack reads `<...>` as a link or a mention, such as `<!channel>`."""

MAX_OUTPUT_CHARACTERS: Final = 3000
"""Lines can be of any length, and a chat message should stay readable."""


class Message(NamedTuple):
    """A notification in all its forms."""

    subject: str
    """A short sentence that names the job."""
    text: str
    payload: Mapping[str, object]
    """The JSON of the format `Standard`."""

    def body(self, kind: WebhookFormat) -> bytes:
        """The JSON to post."""
        if kind is WebhookFormat.SLACK:
            return msgspec.json.encode({"text": self.text.translate(_SLACK_ESCAPES), "mrkdwn": False})
        return msgspec.json.encode(self.payload)

    def variables(self) -> tuple[EnvironmentVariable, ...]:
        """The standard JSON and the plain text, for a receiver that is a job."""
        values = self.body(WebhookFormat.STANDARD).decode(), self.text
        return tuple(map(EnvironmentVariable, NOTIFICATION_VARIABLES, values))


def render(notification: Notification, links: NotificationLinks, outputs: Mapping[RunId, bytes]) -> Message:
    """Build the message of a notification. `outputs` has the kept output of its runs' last attempts, if any."""
    lines = {run: _last_lines(output, notification.output_lines) for run, output in outputs.items()}
    details = notification.details
    if isinstance(details, FaultMessageQueued):
        from slimjobs.core.node.notifications.fault_messages import FaultMessage  # most nodes never need it

        faults = FaultMessage(details, links, lines)
        return Message(faults.subject(), faults.text(), _payload(notification, faults.data()))
    output = None if notification.run is None else lines.get(notification.run)
    link, logs, data = links.dashboard(notification), links.log_store(notification), _data(notification, details)
    if notification.outcome in _STATUSES:
        data["Outcome"] = notification.outcome
    if link:
        data["Url"] = link
    if logs:
        data["LogsUrl"] = logs
    if notification.output_lines:
        data["Output"] = output
    text = "\n".join(filter(None, (_sentence(notification, details), link, logs and f"Logs: {logs}", output)))
    return Message(f"{notification.job} {_SUBJECTS[notification.outcome]}", text, _payload(notification, data))


def message_headers(key: NotificationId, body: bytes, secrets: Sequence[bytes], seconds: int) -> list[tuple[str, str]]:
    """The headers of an attempt at this Unix time, with one signature for each secret."""
    message_id = f"msg_{run_id_text(RunId(key))}"
    headers = [("Content-Type", "application/json"), ("webhook-id", message_id), ("webhook-timestamp", str(seconds))]
    if secrets:
        signed = f"{message_id}.{seconds}.".encode() + body
        signatures = (f"v1,{b64encode(hmac.digest(secret, signed, 'sha256')).decode()}" for secret in secrets)
        headers.append(("webhook-signature", " ".join(signatures)))
    return headers


def _payload(notification: Notification, data: Mapping[str, object]) -> dict[str, object]:
    return {"type": _TYPES[notification.outcome], "timestamp": utc_millis(notification.at), "data": data}


def _last_lines(output: bytes, count: int) -> str:
    """The end of the output as plain text. A progress bar counts as one line."""
    text = plain_text(output.decode(errors="replace")).rstrip()
    return "\n".join(text[-MAX_OUTPUT_CHARACTERS:].splitlines()[-count:])


def _data(notification: Notification, details: _JobDetails) -> dict[str, object]:
    if isinstance(details, JobOverdue):
        return {
            "Job": notification.job,
            "NoSuccessSince": details.no_success_since,
            "ExpectSuccessSeconds": details.expect_success_seconds,
        }
    if isinstance(details, SkippedInstants):
        return {
            "Job": notification.job,
            "Schedule": schedule_id_text(details.schedule),
            "Reason": notification.reason,
            "Count": details.count,
            "Instant": details.first,
            "Until": details.last,
        }
    return {
        "Job": notification.job,
        "Id": run_id_text(details.run),
        "Status": _STATUSES.get(notification.outcome, notification.outcome),
        "Reason": notification.reason,
        "Attempts": details.attempts,
        "AttemptReason": details.attempt_reason,
        "ExitCode": details.exit_code,
        "InQueueTimestamp": details.enqueued_at,
        "StartTimestamp": details.admitted_at,
        "FinishTimestamp": notification.at,
    }


def _sentence(notification: Notification, details: _JobDetails) -> str:
    if isinstance(details, SkippedInstants):
        when = f"at {utc_seconds(details.first)}"
        if details.count > 1:
            when = f"{details.count} times from {utc_seconds(details.first)} to {utc_seconds(details.last)}"
        return f"Job {notification.job} did not start on schedule {when}: {notification.reason}"
    if isinstance(details, JobOverdue):
        expected = f"ExpectSuccessSeconds is {details.expect_success_seconds}"
        return (
            f"Job {notification.job} is overdue: no success since {utc_seconds(details.no_success_since)} ({expected})"
        )
    run = f"Run {notification.job}/{run_id_text(details.run)}"
    if notification.outcome in (NotifyOutcome.SUCCEEDED, NotifyOutcome.RECOVERED):
        recovery = f"Job {notification.job} has recovered. " if notification.outcome is NotifyOutcome.RECOVERED else ""
        return f"{recovery}{run} succeeded in {max(notification.at - details.admitted_at, 0) / 1000:.0f} s"
    tries = f" after {notification.requeues + 1} tries" if notification.requeues else ""
    text = f"{run} failed{tries}: {notification.reason}"
    if details.attempt_reason:
        attempt = "" if tries and details.attempts == 1 else f"attempt {details.attempts}: "
        text += f" ({attempt}{describe_attempt(details.attempt_reason, details.exit_code)})"
    return text
