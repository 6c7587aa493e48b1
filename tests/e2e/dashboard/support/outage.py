"""A node on the morning after a night's outage, from 01:51 to 05:02 in Paris. It has ten cron jobs.

- `db-dump` and `renew-certificates` have skipped their time. Their last runs were successes.
- `poll-orders` and `clean-sessions` have skipped many times, and have since succeeded.
- `sales-report` has `CatchUpSeconds`, and has made up its time.
"""

from contextlib import contextmanager
from datetime import UTC, datetime, timedelta

from slimjobs.testing import Simulation
from tests.e2e.dashboard.support.browser import visit

ZONE = "Europe/Paris"
START = datetime(2030, 1, 6, 23, tzinfo=UTC)
"""Midnight in `ZONE`."""

JOBS = {
    "clean-sessions": ("0,30 * * * *", 4),
    "db-dump": ("30 2 * * *", 1500),
    "exchange-rates": ("0 7 * * *", 8),
    "poll-orders": ("*/10 * * * *", 3),
    "renew-certificates": ("15 3 * * *", 20),
    "rotate-logs": ("15 0 * * *", 50),
    "sales-report": ("0 3 * * *", 1200),
    "send-digest": ("30 9 * * *", 360),
    "send-invoices": ("0 6 * * *", 540),
    "update-search-index": ("0 22 * * *", 400),
}
"""The expression of each job, and the seconds that a run takes."""


@contextmanager
def after_outage():
    """A simulation at 08:05. Every caller is an administrator."""
    jobs = {name: {"Command": [name], "BackoffLimit": 0} for name in JOBS}
    jobs["sales-report"]["CatchUpSeconds"] = 604_800
    schedules = {name: [{"Schedule": cron, "TimeZone": ZONE}] for name, (cron, _) in JOBS.items()}
    with Simulation({"Configurations": jobs, "Schedules": schedules}, start=START) as simulation:
        for name, (_, seconds) in JOBS.items():
            simulation.job(name, takes=seconds)
        simulation.advance(timedelta(days=1, hours=1, minutes=51))
        simulation.outage(timedelta(hours=3, minutes=11))
        simulation.advance(timedelta(hours=3, minutes=3))
        yield simulation


def visit_at_its_time(page, simulation, view=""):
    """The page takes its time from the header `Date`, in which a simulation sends the real time."""
    page.add_init_script(f"""{{
      const header = Headers.prototype.get;
      window.simulatedTime = "{simulation.now.isoformat()}";
      Headers.prototype.get = function (name) {{ return name === "Date" ? simulatedTime : header.call(this, name) }};
    }}""")
    visit(page, f"{simulation.url}/{view}")
