"""A node on a Tuesday morning, after ten jobs have run for eight days. The overview must tell what happened last night:

- `db-dump` and `send-invoices` have failed.
- `transcode` has failed for three videos, and has since succeeded for others.
- `sales-report` took two hours instead of twenty minutes.
- `exchange-rates` skipped one time, and `sync-inventory` failed once among its frequent runs.

`python -m tests.e2e.dashboard.support.morning` serves one until it is interrupted.
"""

import signal
import tempfile
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import NamedTuple

from slimjobs.eventlog.events.actors import Actor, ActorKind
from slimjobs.eventlog.events.schedules import ScheduleSkipped, SkipReason
from tests.e2e.dashboard.support.past import DAY, HOUR, MINUTE, SECOND, START_MS, TOKEN, made_up_past, node_at

ZONE = "Europe/Paris"
MIDNIGHT = START_MS - 15 * HOUR - 5 * MINUTE
"""The start of the last day in `ZONE`."""
NOW = MIDNIGHT + 8 * HOUR + 31 * MINUTE
"""The node's clock starts here. No schedule is due in the next 14 minutes."""
FOUNDED = NOW - 8 * DAY


class Job(NamedTuple):
    description: str
    crons: tuple[str, ...]
    period: int
    took: int


JOBS = {
    "clean-sessions": Job("Deletes expired sessions.", ("0,30 * * * *",), 30 * MINUTE, 4 * SECOND),
    "customer-export": Job(
        "Sends each customer its orders.", tuple(f"20 {hour} * * *" for hour in range(7, 19)), DAY, 3 * MINUTE
    ),
    "db-dump": Job("Dumps the orders database.", ("30 2 * * *",), DAY, 25 * MINUTE),
    "exchange-rates": Job("Fetches the exchange rates.", ("0 */2 * * *",), 2 * HOUR, 8 * SECOND),
    "rotate-logs": Job("Compresses yesterday's logs.", ("15 0 * * *",), DAY, 50 * SECOND),
    "sales-report": Job("Builds the report for the morning.", ("0 4 * * *",), DAY, 20 * MINUTE),
    "send-digest": Job("Mails the newsletter.", ("30 9 * * *",), DAY, 6 * MINUTE),
    "send-invoices": Job("Mails the invoices of the day before.", ("0 6 * * *",), DAY, 9 * MINUTE),
    "sync-inventory": Job("Reads the stock from the warehouse.", ("*/15 * * * *",), 15 * MINUTE, 40 * SECOND),
    "transcode": Job("Converts a video for the web.", (), 0, 14 * MINUTE),
}
SKIPPED_AT = MIDNIGHT + 2 * HOUR
LONG_AT = MIDNIGHT + 4 * HOUR
LONG_MS = 2 * HOUR + 10 * MINUTE
FAILURES = {
    ("db-dump", MIDNIGHT + 150 * MINUTE): b'pg_dump: error: connection to server at "db" failed: Connection refused\n',
    ("send-invoices", MIDNIGHT + 6 * HOUR): b"smtplib.SMTPAuthenticationError: (535, b'5.7.8 Password not accepted')\n",
    ("sync-inventory", MIDNIGHT - 3 * HOUR): b"HTTPError: 502 Server Error: Bad Gateway\n",
    ("sales-report", LONG_AT - 4 * DAY): b"KeyError: 'region'\n",
}
VIDEO_ERROR = b"Invalid data found when processing input\n"
FAILED_VIDEOS = [MIDNIGHT - 11 * HOUR, MIDNIGHT - 7 * HOUR, MIDNIGHT - 2 * HOUR]
WEB = Actor(ActorKind.INTERNAL, "10.42.0.17", pod="web-0")


def configuration(deadlines=()):
    common = {"Command": ["true"], "BackoffLimit": 0, "TtlSecondsAfterFinished": 3600}
    jobs = {name: common | {"Description": job.description} for name, job in JOBS.items()}
    jobs["exchange-rates"] |= {"Visibility": "Public", "AllowedOverrides": []}
    jobs["transcode"] |= {"Command": ["sh", "-c", "sleep 3600"], "NumberParallelJob": 2}
    for name, done_by in deadlines:
        jobs[name]["DoneBy"] = done_by
    schedules = {
        name: [{"Schedule": cron, "TimeZone": ZONE} for cron in job.crons] for name, job in JOBS.items() if job.crons
    }
    return {"Configurations": jobs, "Schedules": schedules}


def add_scheduled_runs(past, name, job):
    schedules = past.state.schedules.of(name)
    due_times = sorted((at, each.schedule) for each in schedules for at in range(each.next_due, NOW, job.period))
    for at, schedule in due_times:
        if (name, at) == ("exchange-rates", SKIPPED_AT):
            skipped = ScheduleSkipped(schedule, at, at, 1, SkipReason.NO_LEADER, at + job.period, job=name)
            past.add(at + 5 * MINUTE, skipped)
            continue
        actor = Actor(ActorKind.SCHEDULE, schedule=schedule, instant=at)
        if (name, at) in FAILURES:
            past.run(name, at, None, actor, 4 * SECOND, errors=[FAILURES[name, at]], period=job.period)
        elif (name, at) == ("sales-report", LONG_AT):
            past.run(name, at, None, actor, LONG_MS, period=job.period, spread=0)
        else:
            past.run(name, at, None, actor, job.took, period=job.period, spread=0.1)


def add_videos(past):
    uploads = [past.random.randrange(FOUNDED + HOUR, NOW - 2 * HOUR) for _ in range(90)]
    for number, at in enumerate(sorted([*uploads, *FAILED_VIDEOS, NOW - HOUR])):
        errors = [VIDEO_ERROR] * (at in FAILED_VIDEOS)
        took = 20 * SECOND if errors else JOBS["transcode"].took
        past.run("transcode", at, (f"uploads/{4100 + number}.mov",), WEB, took, errors=errors, spread=0.2)


@contextmanager
def morning(directory, deadlines=()):
    """Two videos are being converted, and a third is queued. Callers are external unless they send `TOKEN`."""
    with made_up_past(directory, configuration(deadlines), FOUNDED) as past:
        for name, job in JOBS.items():
            add_scheduled_runs(past, name, job)
        add_videos(past)
    with node_at(directory, configuration(deadlines), NOW) as node:
        node.ready().settle()
        runs = [node.trigger("transcode", f"uploads/{4200 + number}.mov") for number in range(3)]
        for run in runs[:2]:
            node.until_status("transcode", run, "Running")
        node.settle()
        yield node


def main():
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with suppress(KeyboardInterrupt), tempfile.TemporaryDirectory() as directory, morning(Path(directory)) as node:
        print(f"{node.url}/ takes the token {TOKEN}", flush=True)  # noqa: T201
        signal.pause()


if __name__ == "__main__":
    main()
