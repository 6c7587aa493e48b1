"""A node with a made-up day of history, and with runs in every state. It has something to show in each view."""

import json
import random
import secrets
import time
from contextlib import contextmanager
from dataclasses import dataclass

from slimjobs.eventlog.events import runs as run_events
from slimjobs.eventlog.events.actors import Actor, ActorKind
from slimjobs.eventlog.events.definitions import Overrides, Source
from slimjobs.eventlog.events.record import Record, decode_record, encode_record
from slimjobs.eventlog.events.schedules import (
    Author,
    Plan,
    ScheduleAdded,
    ScheduleFired,
    ScheduleSkipped,
    SkipReason,
    schedule_id_text,
)
from slimjobs.eventlog.raft.types import Entry, EntryKind
from slimjobs.eventlog.storage.files import DirectoryOnDisk
from slimjobs.eventlog.storage.store import Storage
from slimjobs.projections.fold import apply
from slimjobs.projections.snapshot import restore
from tests.e2e.dashboard.support.jobs import post
from tests.support.clocks import shifted_clock
from tests.support.nodes import Node

SECOND, MINUTE, HOUR = 1000, 60_000, 3_600_000
PAST_MS = 26 * HOUR
START_MS = 1_768_313_100_000
"""The node's clock starts at 2026-01-13 14:05 UTC. So its history is always the same, and no schedule is due soon."""
TOKEN = "showcase-token-0123456789abcdefghij"

WORKS = 'for part in $(seq 600); do echo "$0: part $part of 600 done"; sleep 5; done'
FAILS = 'echo "exporting $*"; echo "error: the database is locked by another export" >&2; exit 3'
RESIZES = """[ "$0" != notes.txt ] && echo "resized $0" && echo '{"width": 640}' > "$SLIMFAAS_RESULT_FILE" """
KEPT_OUTPUT = b"""connecting to the database, attempt %d
exporting invoices of 'North & West'
\x1b[32m#####\x1b[0m............... 1200 of 4810 rows\r\x1b[32m##########\x1b[0m.......... 2400 of 4810 rows
\x1b[1;31merror:\x1b[0m the database is locked by another export
"""
RESOURCES = {"Requests": {"cpu": "500m", "memory": "256Mi"}, "Limits": {"cpu": "2", "memory": "1Gi"}}
JOBS = {
    "backup": {"Command": ["sh", "-c", "echo saved"]},
    "export-invoices": {"Command": ["sh", "-c", FAILS, "export"], "BackoffLimit": 0, "NumberParallelJob": 2},
    "reindex": {"Command": ["sh", "-c", WORKS, "reindex"], "Pool": "database"},
    "resize": {"Command": ["sh", "-c", RESIZES], "BackoffLimit": 0, "KeepResult": True, "Pool": "database"},
    "resize-album": {"GroupOf": ["resize"]},
    "send-digest": {"Command": ["sh", "-c", "echo sent"], "NumberParallelJob": 2},
    "transcode": {
        "Command": ["sh", "-c", WORKS],
        "NumberParallelJob": 4,
        "Resources": RESOURCES,
        "Visibility": "Public",
        "AllowedOverrides": ["Args", "Resources"],
    },
}
# With the default TTL, runs would expire while the tests look at them, sooner on a slow machine.
JOBS = {name: job | {"TtlSecondsAfterFinished": 3600} for name, job in JOBS.items()}
POOLS = {"database": {"Slots": 2}}
VIEWS = {
    "overview": "/",
    "job": "/transcode",
    "scheduled-job": "/backup",
    "runs": "runs",
    "run": "/export-invoices/{failed}",
    "running-run": "/transcode/{running}",
    "queued-run": "/transcode/{queued}",
    "result": "/resize/{item}",
    "group": "/resize-album/{group}",
    "schedules": "schedules",
    "schedule": "/backup/schedules/{schedule}",
    "time-travel": "at?time={busy_at}",
    "changes": "changes",
    "events": "events",
    "api": "api",
    "missing-run": "/backup/aaaaaaaaaaaaaaaa",
}
WEB = Actor(ActorKind.INTERNAL, "10.42.0.17", pod="web-0")
BILLING = Actor(ActorKind.INTERNAL, "10.42.0.23", pod="billing-1")


@dataclass
class Showcase:
    node: Node
    failed: str
    """An expired run of `export-invoices` that waited for a slot and for its image, and failed twice."""
    busy_at: int
    """A time at which runs were queued and running."""
    schedule: str
    running: str = ""
    queued: str = ""
    group: str = ""
    item: str = ""

    def views(self):
        """The URL of each view, by a name for it."""
        return {name: f"{self.node.url}/#{fragment.format_map(vars(self))}" for name, fragment in VIEWS.items()}


class PastDay:
    """The records of runs that have ended and expired."""

    def __init__(self, state):
        self.records, self._versions, self._random = [], state.current, random.Random(7)
        self._free_at = {job: [0] * each.get("NumberParallelJob", 1) for job, each in JOBS.items()}

    def add(self, at, *events, actor=None):
        cause = "orchestrator" if actor is None else actor.kind.lower()
        self.records.append(Record(at, cause, events, ((0, actor),) if actor else ()))

    def run(self, job, at, args, actor, took, *, failures=0, pull_ms=0):
        """Add a run. Those of one job must come in the order of their triggers."""
        run, slots = self._random.randbytes(run_events.RUN_ID_BYTES), self._free_at[job]
        fired = [ScheduleFired(actor.schedule, at, run, at + HOUR)] if actor.schedule else []
        self.add(at, run_events.RunEnqueued(run, job, self._versions[job], Overrides(args=args)), *fired, actor=actor)
        at = max(at, slots.pop(slots.index(min(slots))))
        self.add(at, run_events.RunAdmitted(run), run_events.RunBound(run, self._random.randbytes(8).hex()))
        if pull_ms:
            self.add(at + SECOND, run_events.ImageNotPulled(run, "ErrImagePull: the registry did not respond"))
            self.add(at := at + pull_ms, run_events.ImageWaitEnded(run))
        for attempt in range(1, max(1, failures) + 1):
            at += self._random.randint(900, 2500) if attempt == 1 else 10 * SECOND
            self.add(at, run_events.AttemptStarted(run, attempt, at))
            at += int(took * self._random.uniform(0.6, 1.4))
            self.add(at, run_events.AttemptEnded(run, attempt, at, *((3, "Error") if failures else (0, "Completed"))))
            if failures:
                self.add(at, run_events.OutputKept(run, job, attempt, KEPT_OUTPUT % attempt))
        detail = f"attempt {failures} failed: Error with exit code 3"
        self.add(
            at, run_events.RunFailed(run, "BackoffLimitExceeded", detail) if failures else run_events.RunSucceeded(run)
        )
        self.add(at + MINUTE, run_events.RunsExpired((run,)))
        slots.append(at)
        return run_events.run_id_text(run)

    def fill(self, now):
        """Returns the fields of a `Showcase`."""
        chance, first = self._random, (now - PAST_MS) // HOUR * HOUR + HOUR
        schedule, busy_at = chance.randbytes(run_events.RUN_ID_BYTES), now - 6 * HOUR
        plan = Plan("0 * * * *", "UTC", Overrides(args=("--incremental",)))
        self.add(
            first - 1, ScheduleAdded(schedule, "backup", Source.API, plan, first, author=Author.INTERNAL), actor=WEB
        )
        for at in range(first, now - 2 * MINUTE, HOUR):
            if at == first + 20 * HOUR:
                self.add(at + 5 * MINUTE, ScheduleSkipped(schedule, at, at, 1, SkipReason.DEADLINE, at + HOUR))
                continue
            self.run(
                "backup", at, plan.overrides.args, Actor(ActorKind.SCHEDULE, schedule=schedule, instant=at), 30 * SECOND
            )

        def triggers(count):
            return [int(chance.triangular(first, now - 40 * MINUTE, now - 5 * HOUR)) for _ in range(count)]

        for at in sorted(triggers(150) + [busy_at - chance.randint(1, 3 * MINUTE) for _ in range(9)]):
            args = (f"uploads/{chance.randint(1000, 9999)}.mov", "--height", chance.choice(["720", "1080"]))
            self.run("transcode", at, args, WEB, 14 * MINUTE, failures=int(chance.random() < 0.02))
        for at in sorted(triggers(90)):
            self.run("send-digest", at, ("--list", chance.choice(["daily", "weekly"])), WEB, 8 * SECOND)
        failed = ""
        for at in sorted([*triggers(30), busy_at - 50_000, busy_at - 40_000, busy_at]):
            args = ("--region", "North & West" if at == busy_at else chance.choice(["South", "East", "North & West"]))
            if at == busy_at:
                failed = self.run("export-invoices", at, args, BILLING, MINUTE, failures=2, pull_ms=25 * SECOND)
            else:
                self.run("export-invoices", at, args, BILLING, 2 * MINUTE, failures=int(chance.random() < 0.15))
        return failed, busy_at, schedule_id_text(schedule)


def append_past_day(directory):
    storage = Storage.open(DirectoryOnDisk(directory), secrets.token_hex(16))
    try:
        state = restore(storage.snapshot_frames())
        for entry in storage.entries(max(storage.first_index, state.index + 1)):
            if entry.kind is EntryKind.RECORD:
                apply(state, entry.index, entry.payload, decode_record(entry.payload))
        day, term = PastDay(state), storage.hard_state.term
        fields = day.fill(START_MS)
        for record in sorted(day.records, key=lambda each: each.at):
            storage.append(None, [Entry(storage.last_index + 1, term, EntryKind.RECORD, encode_record(record))])
        storage.sync()
    finally:
        storage.close()
    return fields


def node_at(settings, configuration, at_ms):
    clock = shifted_clock(at_ms / SECOND - time.time())
    return Node({**settings, **clock, "SlimFaas__JobsConfiguration": json.dumps(configuration)})


@contextmanager
def showcase(directory):
    """Callers are external unless they send `TOKEN`, as the requests of `Showcase.node` do."""
    (directory / "tokens").write_text(f"on-call:{TOKEN}\n")
    settings = {
        "SlimData__Directory": str(directory / "data"),
        "SlimData__Name": "slimfaas-0",
        "SlimFaas__AccessTokenFile": str(directory / "tokens"),
        "SlimFaas__TrustedNetworks": "192.0.2.0/24",
    }
    earlier = {
        **JOBS,
        "transcode": {**JOBS["transcode"], "Resources": {**RESOURCES, "Limits": {"cpu": "1", "memory": "1Gi"}}},
    }
    with node_at(settings, {"Configurations": earlier, "Pools": POOLS}, START_MS - PAST_MS - HOUR) as founder:
        founder.ready().stop()
    fields = append_past_day(directory / "data")
    schedules = {
        "send-digest": [{"Schedule": "30 6 * * MON-FRI", "TimeZone": "Europe/Paris", "Args": ["--list", "daily"]}]
    }
    configuration = {"Configurations": JOBS, "Schedules": schedules, "Pools": POOLS}
    with node_at(settings, configuration, START_MS) as node:
        node.headers = {"Authorization": f"Bearer {TOKEN}"}
        shown = Showcase(node, *fields)
        node.settle()
        post(node, "/queues/reindex/pause", {"Reason": "the search cluster is being upgraded"})
        post(node, "/jobs", [{"Name": "reindex", "Args": [index]} for index in ("products", "orders")])
        node.trigger("send-digest", "--list", "weekly", NotBefore=START_MS + HOUR)
        items = [{"Args": [name]} for name in ("beach.jpg", "notes.txt", "harbour.jpg", "market.jpg")]
        shown.group = node.trigger("resize-album", Items=items)
        node.until_status("resize-album", shown.group, "Failed")
        shown.item = node.get(f"/runs?group={shown.group}&status=Succeeded")[0]["Id"]
        runs = [node.trigger("transcode", f"uploads/{5120 + n}.mov", "--height", "1080") for n in range(7)]
        shown.running, shown.queued = runs[0], runs[-1]
        node.until_status("export-invoices", node.trigger("export-invoices", "--region", "North & West"), "Failed")
        for run in runs[: JOBS["transcode"]["NumberParallelJob"]]:
            node.until_status("transcode", run, "Running")
        node.settle()
        yield shown
