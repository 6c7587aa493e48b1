"""Ids and digests that are computed from encodings, by the label of their line in golden/derived.txt.

They are stored in the log and computed again later, perhaps by another version. If one changed, a repeated request
would be refused or run twice, and a declared schedule would be replaced or fire twice.
"""

import trio

from slimjobs.core.decide.errors import Unavailable
from slimjobs.core.decide.schedules.management import decide_declared, run_id_for_instant
from slimjobs.core.machine.leader.timetable_cache import TimetableCache
from slimjobs.core.node.service import Reply
from slimjobs.eventlog.events.definitions import Source
from slimjobs.eventlog.events.roles import ADMINISTRATOR, EXTERNAL
from slimjobs.eventlog.events.runs import RUN_ID_BYTES, ids_of_batch, pack_ids
from slimjobs.http.context import ApiContext, ApiSettings, RequestContext
from slimjobs.http.metrics.process import ProcessMetrics
from slimjobs.http.middleware.caller import Caller
from slimjobs.http.middleware.tracing import trace_of
from slimjobs.http.routes.parameters import RawRequest
from slimjobs.http.routes.table import ROUTES
from slimjobs.projections.state import State
from tests.compatibility.samples.common import AT, DAILY, EXCLUSIVE, PLAN, RUN, SCHEDULE

KEY = b"order-17"
OVERRIDES_JSON = b"""
    "Args": ["42"], "Image": "image:2", "Resources": {"Requests": {"cpu": "0.4"}, "Limits": {"memory": "400Mi",
    "cpu": "1"}}, "Environments": [{"name": "A", "value": "1"}, {"name": "B", "valueFrom": {"secretKeyRef":
    {"name": "s", "key": "k"}}}], "DependsOn": ["db"], "BackoffLimit": 3, "TtlSecondsAfterFinished": 100,
    "RestartPolicy": "OnFailure"
"""
PLAN_JSON = b"""
    "Schedule": "0 0 * * 1", "TimeZone": "Europe/Paris", "ConcurrencyPolicy": "Replace", "StartingDeadlineSeconds": 60,
    "Paused": true
"""


class RecordingService:
    """Keeps the last command, and refuses it."""

    def new_run_ids(self, count):
        return ids_of_batch(bytes(RUN_ID_BYTES), count)

    async def command(self, command, actor=None):
        self.last = command
        return Reply(0, Unavailable())


def key_digests(name, body=b"", *, rights=EXTERNAL, id=""):
    """The digests of the key and of the body, as this route puts them into its command."""
    service = RecordingService()
    surface = ApiContext(service, ApiSettings(), trio.Event(), ProcessMetrics())
    request = RequestContext(Caller("127.0.0.1", rights), "/", trace_of({}))
    [route] = [each for each in ROUTES if each.name == name]
    trio.run(
        route.respond,
        surface,
        request,
        RawRequest("POST", {"name": "fib", "id": id}, {}, {b"idempotency-key": KEY}, body),
    )
    return service.last.key.key + service.last.key.body


def declared_ids(source, *plans):
    """The ids that these schedules get when they are declared for one job."""
    return b"".join(added.schedule for added in decide_declared(State(), source, {"fib": plans}, TimetableCache(), AT))


DERIVED = {
    "key/trigger": lambda: key_digests("triggerRunWithPath"),
    "key/trigger/internal": lambda: key_digests("triggerRunWithPath", rights=ADMINISTRATOR),
    "key/trigger/overrides": lambda: key_digests("triggerRunWithPath", id="a/path", body=b"{%b}" % OVERRIDES_JSON),
    "key/batch": lambda: key_digests("triggerRuns", body=b'[{"Name": "fib"}, {"Name": "other", %b}]' % OVERRIDES_JSON),
    "key/schedule": lambda: key_digests("addSchedule", body=b'{"Schedule": "@daily"}'),
    "key/schedule/overrides": lambda: key_digests("addSchedule", body=b"{%b, %b}" % (PLAN_JSON, OVERRIDES_JSON)),
    "key/run-schedule": lambda: key_digests("runSchedule", id="mfrggzdfmztwq2lk"),
    "schedule-id/configuration": lambda: declared_ids(Source.CONFIGURATION, DAILY, EXCLUSIVE, PLAN),
    "schedule-id/annotation": lambda: declared_ids(Source.ANNOTATION, DAILY),
    "schedule-id/identical-entries": lambda: declared_ids(Source.CONFIGURATION, DAILY, DAILY),
    "run-id/scheduled": lambda: run_id_for_instant("c1", SCHEDULE, AT),
    "run-id/batch": lambda: b"".join(ids_of_batch(RUN, 3)),
    "run-id/batch/packed": lambda: pack_ids(ids_of_batch(RUN, 3)),
}
