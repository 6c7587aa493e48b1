"""A node with a made-up day of history, and with runs in every state. It has something to show in each view."""

from contextlib import contextmanager
from dataclasses import dataclass

from slimjobs.eventlog.events import runs as run_events
from slimjobs.eventlog.events.actors import Actor, ActorKind
from slimjobs.eventlog.events.definitions import Overrides, Source
from slimjobs.eventlog.events.schedules import (
    Author,
    Plan,
    ScheduleAdded,
    ScheduleSkipped,
    SkipReason,
    schedule_id_text,
)
from tests.e2e.dashboard.support.jobs import post
from tests.e2e.dashboard.support.past import DAY, HOUR, MINUTE, SECOND, START_MS, made_up_past, node_at
from tests.support.nodes import Node

PAST_MS = 26 * HOUR
NIGHTS = 12

WORKS = 'for part in $(seq 600); do echo "$*: part $part of 600 done"; sleep 5; done'
FAILS = 'echo "exporting $*"; echo "error: the database is locked by another export" >&2; exit 3'
RESIZES = """if [ "$0" = notes.txt ]; then echo "error: $0 is not an image" >&2; exit 1; fi
echo "resized $0" && echo '{"width": 640}' > "$SLIMFAAS_RESULT_FILE" """
KEPT_OUTPUT = b"""connecting to the database, attempt %d
exporting invoices of 'North & West'
\x1b[32m#####\x1b[0m............... 1200 of 4810 rows\r\x1b[32m##########\x1b[0m.......... 2400 of 4810 rows
\x1b[1;31merror:\x1b[0m the database is locked by another export
"""
ERRORS = {
    "transcode": b"[mov,mp4 @ 0x55d0] moov atom not found\nInvalid data found when processing input\n",
    "db-dump": b'pg_dump: error: connection to server at "db", port 5432 failed: Connection refused\n',
}
RESOURCES = {"Requests": {"cpu": "500m", "memory": "256Mi"}, "Limits": {"cpu": "2", "memory": "1Gi"}}
JOBS = {
    "backup": {"Command": ["echo", "saved"]},
    "db-dump": {"Command": ["/opt/jobs/dump", "orders", "--to", "s3://backups/orders"], "BackoffLimit": 0},
    "export-invoices": {"Command": ["sh", "-c", FAILS, "export"], "BackoffLimit": 0, "NumberParallelJob": 2},
    "reindex": {"Command": ["sh", "-c", WORKS, "reindex"], "Pool": "database"},
    "resize": {"Command": ["sh", "-c", RESIZES], "BackoffLimit": 0, "KeepResult": True, "Pool": "database"},
    "resize-album": {"GroupOf": ["resize"]},
    "send-digest": {"Command": ["echo", "sent"], "NumberParallelJob": 2},
    "transcode": {
        "Command": ["sh", "-c", WORKS, "transcode"],
        "NumberParallelJob": 4,
        "Resources": RESOURCES,
        "Visibility": "Public",
        "AllowedOverrides": ["Args", "Resources"],
    },
}
DESCRIPTIONS = {
    "backup": "Copies new uploads to the second site.",
    "db-dump": "Dumps the orders database. Runbook: https://wiki.example.com/db-dump",
    "export-invoices": "Sends a region's invoices to accounting.",
    "reindex": "Rebuilds one index of the search.",
    "resize": "Makes the thumbnail of one image.",
    "resize-album": "Makes all thumbnails of an album.",
    "send-digest": "Mails the newsletter to one list.",
    "transcode": "Converts a video for the web. Formats: https://wiki.example.com/video",
}
# With the default TTL, runs would expire while the tests look at them, sooner on a slow machine.
JOBS = {name: job | {"Description": DESCRIPTIONS[name], "TtlSecondsAfterFinished": 3600} for name, job in JOBS.items()}
POOLS = {"database": {"Slots": 2}}
VIEWS = {
    "overview": "/",
    "job": "/transcode",
    "scheduled-job": "/backup",
    "nightly-job": "/db-dump",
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


def add_day(past, now):
    """Returns the fields of a `Showcase`."""
    chance, first = past.random, (now - PAST_MS) // HOUR * HOUR + HOUR
    schedule, busy_at = chance.randbytes(run_events.RUN_ID_BYTES), now - 6 * HOUR
    plan = Plan("0 * * * *", "UTC", Overrides(args=("--incremental",)))
    past.add(first - 1, ScheduleAdded(schedule, "backup", Source.API, plan, first, author=Author.INTERNAL), actor=WEB)
    for at in range(first, now - 2 * MINUTE, HOUR):
        if at == first + 20 * HOUR:
            skipped = ScheduleSkipped(schedule, at, at, 1, SkipReason.DEADLINE, at + HOUR, job="backup")
            past.add(at + 5 * MINUTE, skipped)
            continue
        actor = Actor(ActorKind.SCHEDULE, schedule=schedule, instant=at)
        past.run("backup", at, plan.overrides.args, actor, 30 * SECOND)

    def triggers(count):
        return [int(chance.triangular(first, now - 40 * MINUTE, now - 5 * HOUR)) for _ in range(count)]

    for at in sorted(triggers(150) + [busy_at - chance.randint(1, 3 * MINUTE) for _ in range(9)]):
        args = (f"uploads/{chance.randint(1000, 9999)}.mov", "--height", chance.choice(["720", "1080"]))
        past.run("transcode", at, args, WEB, 14 * MINUTE, errors=[ERRORS["transcode"]] * (chance.random() < 0.02))
    for at in sorted(triggers(90)):
        past.run("send-digest", at, ("--list", chance.choice(["daily", "weekly"])), WEB, 8 * SECOND)
    failed, errors = "", [KEPT_OUTPUT % 1, KEPT_OUTPUT % 2]
    for at in sorted([*triggers(30), busy_at - 50_000, busy_at - 40_000, busy_at]):
        args = ("--region", "North & West" if at == busy_at else chance.choice(["South", "East", "North & West"]))
        if at == busy_at:
            failed = past.run("export-invoices", at, args, BILLING, MINUTE, errors=errors, pull_ms=25 * SECOND)
        else:
            past.run("export-invoices", at, args, BILLING, 2 * MINUTE, errors=errors[:1] * (chance.random() < 0.15))
    return failed, busy_at, schedule_id_text(schedule)


def add_nights(past, now):
    """Of the nightly dumps, one was skipped, one started late, and the last has failed."""
    [nightly] = past.state.schedules.of("db-dump")
    for night, at in enumerate(range(nightly.next_due, now, DAY), 1):
        if night == 4:
            skipped = ScheduleSkipped(nightly.schedule, at, at, 1, SkipReason.NO_LEADER, at + DAY, job=nightly.job)
            past.add(at + HOUR, skipped)
            continue
        actor = Actor(ActorKind.SCHEDULE, schedule=nightly.schedule, instant=at)
        errors = [ERRORS["db-dump"]] * (night == NIGHTS)
        took = 2 * SECOND if errors else 11 * MINUTE
        past.run("db-dump", at + 3 * MINUTE * (night == 8), None, actor, took, errors=errors, period=DAY)


@contextmanager
def showcase(directory):
    """Callers are external unless they send `TOKEN`, as the requests of `Showcase.node` do."""
    earlier = {
        **JOBS,
        "transcode": {**JOBS["transcode"], "Resources": {**RESOURCES, "Limits": {"cpu": "1", "memory": "1Gi"}}},
    }
    schedules = {"db-dump": [{"Schedule": "30 2 * * *", "TimeZone": "Europe/Paris"}]}
    founded = {"Configurations": earlier, "Schedules": schedules, "Pools": POOLS}
    with made_up_past(directory, founded, START_MS - NIGHTS * DAY) as past:
        fields = add_day(past, START_MS)
        add_nights(past, START_MS)
    digest = {"Schedule": "30 6 * * MON-FRI", "TimeZone": "Europe/Paris", "Args": ["--list", "daily"]}
    configuration = {"Configurations": JOBS, "Schedules": schedules | {"send-digest": [digest]}, "Pools": POOLS}
    with node_at(directory, configuration, START_MS) as node:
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
