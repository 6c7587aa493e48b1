"""What the dashboard's overview costs with 1,000 jobs and with 10,000 schedules. It is the last part of `dashboard`.

`GET /jobs/overview` is measured beside the three requests that it has replaced.
"""

import statistics
import sys
import tempfile
import threading
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from urllib.parse import urlsplit

from slimjobs.eventlog.events import runs
from slimjobs.eventlog.events.actors import Actor, ActorKind
from slimjobs.eventlog.events.definitions import Overrides, Source
from slimjobs.eventlog.events.schedules import Plan, ScheduleAdded, ScheduleFired
from tests.bench.cpu_time import processor_seconds
from tests.bench.table import Row, at_most, print_table
from tests.e2e.dashboard.support.cron_jobs import cron_jobs
from tests.e2e.dashboard.support.past import DAY, HOUR, MINUTE, SECOND, START_MS, TOKEN, made_up_past, node_at
from tests.support.processes import memory_mib

REPEATS = 5
MAX_REFRESH_BYTES = 300_000
PERIODS = {"24 hours": (DAY, "1h"), "30 days": (30 * DAY, "1d")}
"""Each with the step of its statistics."""


def add_run(past, schedule, plan, due, *, start, fails):
    """Unlike those of `Past.run`, it has its scheduled time. A run without one is compared with every owed time."""
    run = past.random.randbytes(runs.RUN_ID_BYTES)
    enqueued = runs.RunEnqueued(run, "sync", past.state.current["sync"], plan.overrides, scheduled_at=due)
    actor = Actor(ActorKind.SCHEDULE, schedule=schedule, instant=due)
    past.add(due, enqueued, ScheduleFired(schedule, due, run, due + DAY), actor=actor)
    past.add(start, runs.RunAdmitted(run), runs.RunBound(run, run.hex()), runs.AttemptStarted(run, 1, start))
    end = start + 4 * SECOND
    outcome = runs.RunFailed(run, "BackoffLimitExceeded", "attempt 1 failed") if fails else runs.RunSucceeded(run)
    past.add(end, runs.AttemptEnded(run, 1, end, int(fails), ""), outcome, runs.RunsExpired((run,)))


@contextmanager
def customers(directory, count, *, different):
    """A node whose one job has so many daily schedules. Each has run once, and every twentieth has failed."""
    configuration = {"Configurations": {"sync": {"Command": ["true"], "NumberParallelJob": 50}}}
    yesterday = START_MS // DAY * DAY - DAY
    with made_up_past(directory, configuration, yesterday) as past:
        minutes = sorted(16 * 60 + (number % 480 if different else 0) for number in range(count))
        for number, minute in enumerate(minutes):
            days = f"1-31 * {number % 7},{number // 7 % 7}" if different else "* * *"  # both mean every day
            plan = Plan(f"{minute % 60} {minute // 60} {days}", "UTC", Overrides(args=(f"customer-{number}",)))
            schedule, due = past.random.randbytes(10), yesterday + minute * MINUTE
            past.add(yesterday + HOUR, ScheduleAdded(schedule, "sync", Source.API, plan, due))
            add_run(past, schedule, plan, due, start=due + number * 100, fails=number % 20 == 0)
    with node_at(directory, configuration, START_MS) as node:
        node.ready(900).settle(900)
        yield node


@contextmanager
def anonymous_memory(pid):
    """Yields a list that is filled with samples, in MiB, during the block."""
    samples, ended = [memory_mib(pid, "RssAnon")], threading.Event()

    def sample():
        while not ended.wait(0.005):
            samples.append(memory_mib(pid, "RssAnon"))

    sampler = threading.Thread(target=sample)
    sampler.start()
    try:
        yield samples
    finally:
        ended.set()
        sampler.join()


def measure(node, targets):
    """The processor ms for these requests together, and a description with their size and the node's memory."""
    taken = []
    with anonymous_memory(node.popen.pid) as samples:
        for number in range(REPEATS):
            headers = {"Accept": f"application/json, x/{number}"}  # not from the cache
            used = processor_seconds(node.popen.pid)
            responses = [node.request("GET", target, headers=headers) for target in targets]
            taken.append(1000 * (processor_seconds(node.popen.pid) - used))
    assert all(response.status == 200 for response in responses)
    size = sum(len(response.content) for response in responses)
    ms = statistics.median(taken)
    return ms, f"{size / 1000:,.0f} KB, {ms:.0f} ms of processor, peak {max(samples):.1f} MiB from {samples[0]:.1f}"


def request_rows(node, name):
    """The new route comes first, since a node keeps some of the memory that the other requests have used."""
    new = {
        title: measure(node, [f"/jobs/overview?from={START_MS - period}&to={START_MS + period // 4}"])
        for title, (period, _) in PERIODS.items()
    }
    for order in ("next", "failed"):
        yield Row(f"{name}: /jobs/overview?sort={order}", measure(node, [f"/jobs/overview?sort={order}"])[1], "")
    for title, (period, step) in PERIODS.items():
        stats = f"/stats?sum=steps&step={step}&from={START_MS - period}"
        old_ms, old_text = measure(node, ["/jobs/status?rows=8", "/jobs/recent", stats])
        new_ms, new_text = new[title]
        yield Row(f"{name}, {title}: status, recent and stats", old_text, "")
        yield Row(f"{name}, {title}: /jobs/overview", new_text, at_most(1, new_ms / old_ms, "their time"))


def refresh_bytes(browser, url):
    """The uncompressed responses that a view needs, each once, without the dashboard's own files."""
    from tests.e2e.dashboard.support.browser import WIDE, keep_signed_in, visit

    with browser.new_context(viewport=WIDE) as context:
        page, sizes = context.new_page(), {}

        def note(request):
            if request.resource_type == "fetch":
                sizes.setdefault(urlsplit(request.url)[2:4], len(request.response().body()))

        page.on("requestfinished", note)
        keep_signed_in(page, TOKEN)
        visit(page, url)
        page.wait_for_timeout(500)  # for the requests that follow from the first responses
        return sum(sizes.values())


def measured_rows(jobs, schedules):
    from tests.e2e.dashboard.support.browser import chromium  # the other parts need no Playwright

    nodes = {
        f"{jobs:,} jobs": partial(cron_jobs, count=jobs, past_ms=DAY + HOUR),
        f"{schedules:,} equal schedules": partial(customers, count=schedules, different=False),
        f"{schedules:,} different schedules": partial(customers, count=schedules, different=True),
    }
    with chromium() as browser:
        for name, start in nodes.items():
            with tempfile.TemporaryDirectory() as folder, start(Path(folder)) as node:
                node.stop()  # forget the memory that building the history has taken
                node.start().ready(900).settle(900)
                yield from request_rows(node, name)
                for view, fragment in (("the overview", ""), ("Schedules", "schedules")):
                    size = refresh_bytes(browser, f"{node.url}/#/{fragment}")
                    goal = f"under 300 KB: {'reached' if size < MAX_REFRESH_BYTES else 'NOT REACHED'}"
                    yield Row(f"{name}: a refresh of {view} in Chromium", f"{size / 1000:,.0f} KB", goal)


def main(jobs=1000, schedules=10_000):
    return list(measured_rows(jobs, schedules))


if __name__ == "__main__":
    print_table("The overview", main(*map(int, sys.argv[1:])))
