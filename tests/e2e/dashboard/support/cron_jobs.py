"""A node that has run a company's cron jobs for some days, to look at a change of the dashboard and to measure it.

`python -m tests.e2e.dashboard.support.cron_jobs 200` serves one until it is interrupted.
"""

import argparse
import itertools
import signal
import tempfile
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import NamedTuple

from slimjobs.eventlog.events.actors import Actor, ActorKind
from slimjobs.eventlog.events.schedules import ScheduleSkipped, SkipReason
from tests.e2e.dashboard.support.jobs import post
from tests.e2e.dashboard.support.past import DAY, HOUR, MINUTE, SECOND, START_MS, TOKEN, made_up_past, node_at

PAST_MS = 4 * DAY
PERIODS = {HOUR: "*", 6 * HOUR: "{hour}-23/6", DAY: "{hour}"}
"""The field for the hour of a schedule with each period."""


class Kind(NamedTuple):
    name: str
    period: int
    description: str
    error: str
    is_failing: bool = False
    """Its latest two runs have failed."""


KINDS = [
    Kind("db-dump", DAY, "Dumps the orders database to S3. Runbook: https://wiki.example.com/runbooks/db-dump.",
         'pg_dump: error: connection to server at "db" (10.0.3.7), port 5432 failed: Connection refused', True),
    Kind("sync-inventory", HOUR, "Reads the stock from the warehouse (see http://erp.example.com/api?v=2&lang=en).",
         "requests.exceptions.HTTPError: 502 Server Error: Bad Gateway for url: http://erp.example.com/api/stock"),
    Kind("renew-certificates", DAY, "Renews TLS certificates that expire within 30 days.",
         "certbot: error: too many failed authorizations recently"),
    Kind("rotate-logs", DAY, "", "gzip: /var/log/app.log.1.gz: No space left on device"),
    Kind("send-invoices", DAY, "Mails the invoices of the day before. Ask <billing@example.com> before a retry.",
         "smtplib.SMTPAuthenticationError: (535, b'5.7.8 Username and Password not accepted')"),
    Kind("exchange-rates", 6 * HOUR, "Fetches the exchange rates from https://rates.example.com/daily.xml",
         "curl: (28) Operation timed out after 30001 milliseconds with 0 bytes received", True),
    Kind("clean-sessions", HOUR, "Deletes expired sessions.", "ERROR:  deadlock detected"),
    Kind("sitemap", DAY, "", "Error: ENOENT: no such file or directory, open '/srv/www/sitemap.xml'"),
    Kind("refresh-views", 6 * HOUR, "Refreshes the materialized views of the reports.",
         "ERROR:  canceling statement due to statement timeout"),
    Kind("sales-report", DAY, "Builds the sales report.", "KeyError: 'region'"),
    Kind("prune-images", DAY, "Removes images that no deployment uses.", "unauthorized: authentication required"),
    Kind("warm-cache", HOUR, "", "redis.exceptions.ConnectionError: Error 111 connecting to cache:6379"),
    Kind("vacuum", DAY, "Vacuums and analyzes the large tables.", "ERROR:  could not obtain lock on relation"),
    Kind("mirror-uploads", 6 * HOUR, "Copies uploads to the second site.",
         "rsync error: some files/attrs were not transferred (see previous errors) (code 23) at main.c(1338)"),
    Kind("expire-trials", DAY, "Ends trial accounts after 14 days.", "panic: runtime error: index out of range [0]"),
]  # fmt: skip
REMOVED = Kind("legacy-export", 6 * HOUR, "Uploads orders to the old shop.", "ftp: Login incorrect.", True)
"""This job is removed when the node starts. Its missing work is dismissed, or it would stay a fault."""


def kinds_by_name(count):
    """The kinds in turn. From the second turn on, the names have a number."""
    numbered = ((turn, kind) for turn in itertools.count(1) for kind in KINDS)
    return {kind.name + f"-{turn}" * (turn > 1): kind for turn, kind in itertools.islice(numbered, count)}


def configuration(kinds):
    jobs, schedules = {}, {}
    for number, (name, kind) in enumerate(kinds.items()):
        script = 'echo "$0" >&2; exit 3' if kind.is_failing else "echo done"
        jobs[name] = {"Command": ["sh", "-c", script, *[kind.error] * kind.is_failing], "BackoffLimit": 0}
        jobs[name] |= {"TtlSecondsAfterFinished": 3600}  # no run expires while a test looks at it
        jobs[name] |= {"Description": kind.description} if kind.description else {}
        jobs[name] |= {"Visibility": "Public", "AllowedOverrides": []} if number % 5 == 0 else {}
        # No schedule is due in the first half hour of the node.
        hour = PERIODS[kind.period].format(hour=(number + 2) % 6)
        schedules[name] = [{"Schedule": f"{35 + number * 5 % 21} {hour} * * *", "TimeZone": "UTC"}]
    return {"Configurations": jobs, "Schedules": schedules, "Pools": {"all": {"Slots": 4}}}


def add_runs(past, schedule, kind, is_failing):
    """Of the earlier due times, a few fail, a few are skipped, and a few start late."""
    instants = range(schedule.next_due, START_MS - 5 * MINUTE, kind.period)
    for at in instants:
        luck = past.random.random() if at != instants[-1] else 1
        fails = (is_failing and at in instants[-2:]) or luck < 0.04
        if 0.04 <= luck < 0.07 and not fails:
            next_due = at + kind.period
            skipped = ScheduleSkipped(schedule.schedule, at, at, 1, SkipReason.NO_LEADER, next_due, job=schedule.job)
            past.add(at + 5 * MINUTE, skipped)
            continue
        delay = 3 * MINUTE if 0.07 <= luck < 0.11 else 0
        actor = Actor(ActorKind.SCHEDULE, schedule=schedule.schedule, instant=at)
        errors = [f"starting {schedule.job}\n{kind.error}\n".encode()] * fails
        past.run(schedule.job, at + delay, None, actor, 40 * SECOND, errors=errors, period=kind.period)


@contextmanager
def cron_jobs(directory, count, *, all_failing=False, past_ms=PAST_MS):
    """A node with so many jobs. Every fifth is public, and two in fifteen are failing."""
    kinds = kinds_by_name(count)
    earlier = kinds | {REMOVED.name: REMOVED}
    with made_up_past(directory, configuration(earlier), START_MS - past_ms) as past:
        for job, kind in earlier.items():
            [schedule] = past.state.schedules.of(job)
            add_runs(past, schedule, kind, all_failing or kind.is_failing)
    with node_at(directory, configuration(kinds), START_MS) as node:
        node.ready(900).settle(900)
        post(node, f"/queues/{REMOVED.name}/dismiss")
        yield node


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("jobs", type=int)
    parser.add_argument("--all-failing", action="store_true")
    given = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with (
        suppress(KeyboardInterrupt),
        tempfile.TemporaryDirectory() as directory,
        cron_jobs(Path(directory), given.jobs, all_failing=given.all_failing) as node,
    ):
        print(f"{node.url}/ takes the token {TOKEN}", flush=True)  # noqa: T201
        signal.pause()


if __name__ == "__main__":
    main()
