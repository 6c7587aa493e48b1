"""The body and the headers of a request, by version 1.0.0 of Standard Webhooks (https://www.standardwebhooks.com)."""

from __future__ import annotations

import hmac
from base64 import b64encode
from collections.abc import Sequence
from datetime import UTC, datetime
from typing import Final

import msgspec

from slimjobs.core.configuration.webhooks import WebhookFormat
from slimjobs.eventlog.events.definitions import NotifyOutcome
from slimjobs.eventlog.events.notifications import NotificationId
from slimjobs.eventlog.events.runs import RunId, run_id_text
from slimjobs.eventlog.events.schedules import schedule_id_text
from slimjobs.projections.notifications.tables import Notification, SkippedInstants

_TYPES: Final = {
    NotifyOutcome.FAILED: "run.failed",
    NotifyOutcome.SUCCEEDED: "run.succeeded",
    NotifyOutcome.SCHEDULE_SKIPPED: "schedule.skipped",
}

_SLACK_ESCAPES: Final = str.maketrans({"&": "&amp;", "<": "&lt;", ">": "&gt;"})
"""Slack reads `<...>` as a link or a mention, such as `<!channel>`."""


def message_body(notification: Notification, kind: WebhookFormat) -> bytes:
    """The JSON to post. It is the same for every attempt."""
    if kind is WebhookFormat.SLACK:
        return msgspec.json.encode({"text": _sentence(notification).translate(_SLACK_ESCAPES), "mrkdwn": False})
    timestamp = _time(notification.at, "milliseconds")
    return msgspec.json.encode(
        {"type": _TYPES[notification.outcome], "timestamp": timestamp, "data": _data(notification)}
    )


def message_headers(key: NotificationId, body: bytes, secrets: Sequence[bytes], seconds: int) -> list[tuple[str, str]]:
    """The headers of an attempt at this Unix time, with one signature for each secret."""
    message_id = f"msg_{run_id_text(RunId(key))}"
    headers = [("Content-Type", "application/json"), ("webhook-id", message_id), ("webhook-timestamp", str(seconds))]
    if secrets:
        signed = f"{message_id}.{seconds}.".encode() + body
        signatures = (f"v1,{b64encode(hmac.digest(secret, signed, 'sha256')).decode()}" for secret in secrets)
        headers.append(("webhook-signature", " ".join(signatures)))
    return headers


def _data(notification: Notification) -> dict[str, object]:
    details = notification.details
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
        "Status": notification.outcome,
        "Reason": notification.reason,
        "Attempts": details.attempts,
        "AttemptReason": details.attempt_reason,
        "ExitCode": details.exit_code,
        "InQueueTimestamp": details.enqueued_at,
        "StartTimestamp": details.admitted_at,
        "FinishTimestamp": notification.at,
    }


def _sentence(notification: Notification) -> str:
    details = notification.details
    if isinstance(details, SkippedInstants):
        when = f"at {_time(details.first)}"
        if details.count > 1:
            when = f"{details.count} times from {_time(details.first)} to {_time(details.last)}"
        return f"Job {notification.job} did not start on schedule {when}: {notification.reason}"
    run = f"Run {notification.job}/{run_id_text(details.run)}"
    if notification.outcome is NotifyOutcome.SUCCEEDED:
        return f"{run} succeeded in {max(notification.at - details.admitted_at, 0) / 1000:.0f} s"
    text = f"{run} failed: {notification.reason}"
    if details.attempt_reason:
        exit_code = "" if details.exit_code is None else f" with exit code {details.exit_code}"
        text += f" (attempt {details.attempts}: {details.attempt_reason}{exit_code})"
    return text


def _time(at: int, timespec: str = "seconds") -> str:
    return datetime.fromtimestamp(at / 1000, UTC).isoformat(timespec=timespec).replace("+00:00", "Z")
