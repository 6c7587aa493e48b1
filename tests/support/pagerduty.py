"""A stand-in for PagerDuty's Events API v2, which follows the rules in PagerDuty's developer documentation.

A trigger joins the open alert with its `dedup_key`. If none is open, it opens a new one, also after a resolved alert
with that key. A resolve without an open alert is accepted and dropped.
"""

import json
import threading
from dataclasses import dataclass

from tests.support.mock_server import MockHandler, MockServer

ROUTING_KEY = "0123456789abcdef" * 2
MAX_BODY_BYTES = 512 * 1024
MAX_KEY_CHARACTERS = 255
MAX_SUMMARY_CHARACTERS = 1024
EVENTS_PER_MINUTE = 120


@dataclass
class Incident:
    key: str
    summary: str
    is_open: bool = True


def errors_of(event):
    """Why the API responds with 400."""
    if len(event.get("routing_key", "")) != 32:
        yield "invalid routing key"
    if event.get("event_action") not in ("trigger", "acknowledge", "resolve"):
        yield "invalid event_action"
    if len(event.get("dedup_key", "")) > MAX_KEY_CHARACTERS:
        yield "dedup_key is too long"
    if event.get("event_action") != "trigger":
        if not event.get("dedup_key"):
            yield "dedup_key is missing"
        return
    payload = event.get("payload", {})
    if not 0 < len(payload.get("summary", "")) <= MAX_SUMMARY_CHARACTERS:
        yield "summary is missing or too long"
    if not payload.get("source"):
        yield "source is missing"
    if payload.get("severity") not in ("critical", "error", "warning", "info"):
        yield "invalid severity"
    if not isinstance(payload.get("custom_details", {}), dict):
        yield "custom_details is no object"


class _Handler(MockHandler):
    def do_POST(self):
        body = self.read_body()
        if self.path != "/v2/enqueue":
            self.respond(404)
            return
        event = json.loads(body)
        errors = ["the body is too large"] if len(body) > MAX_BODY_BYTES else list(errors_of(event))
        status = 400 if errors else self.server.before_event(event) or self.server.take(event)
        self.server.statuses.append(status)
        self.respond(status, {"status": "success" if status == 202 else "failure", "errors": errors})


class PagerDuty(MockServer):
    """`before_event` may hold an event up, or return a status that refuses it. A minute lasts until `next_minute`."""

    def __init__(self):
        super().__init__(_Handler)
        self.events_url = f"{self.url}/v2/enqueue"
        self.incidents = []
        self.statuses = []
        self.before_event = lambda event: None
        self._events_left = EVENTS_PER_MINUTE
        self._lock = threading.Lock()

    def next_minute(self):
        self._events_left = EVENTS_PER_MINUTE

    def take(self, event):
        with self._lock:
            if not self._events_left:
                return 429
            self._events_left -= 1
            key = event.get("dedup_key")
            incident = next((each for each in self.incidents if key and each.key == key and each.is_open), None)
            if event["event_action"] == "trigger" and incident is None:
                self.incidents.append(Incident(key, event["payload"]["summary"]))
            elif event["event_action"] == "resolve" and incident is not None:
                incident.is_open = False
            return 202

    def jobs(self):
        """For each incident, the beginning of its summary and whether it is open."""
        return [(each.summary.partition(":")[0], each.is_open) for each in self.incidents]
