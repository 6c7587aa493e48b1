"""What every route, the everyday commands, the dashboard's views and the leader's own work cost with many jobs.

    python -m tests.bench.many_jobs.run [JOBS ...]

Each cell has three processor times in milliseconds: the node's, the longest step of its event loop, and the command's
or the page's. Everything is measured on a quiet node, and again while the runs of all schedules are queued.
"""

import resource
import sys
import tempfile
import time
from collections import defaultdict
from pathlib import Path

from tests.bench.many_jobs.installation import DEADLINE_MS, DUE_MS, installation, job_name
from tests.bench.many_jobs.routes import JOB, REFUSED, Requests, route_names
from tests.bench.table import Row, print_table
from tests.e2e.dashboard.support.past import SECOND, TOKEN
from tests.support.builds import CURRENT

TITLE = "Many scheduled jobs: processor ms of the node / its longest step / the client"
SIZES = (50, 500, 5000)
MAX_STEP_MS = 30
NOISE = 2
"""A cost counts as growing faster than the jobs if it does so by more than this factor."""
CHECKPOINT_ENTRIES = 200
LOOK_SECONDS = 12
"""The leader looks for faults every ten seconds."""

COMMANDS = (
    "status",
    "list",
    f"list {JOB}",
    "schedule list",
    "missing",
    "history",
    "history --failed",
    "changes",
    "pool list",
    f"show {job_name(0)}",
    f"run {JOB}",
    f"retry --missing {job_name(5)} --dry-run",
    "diff {file}",
)
VIEWS = ("/", "runs", "runs/{run}", "schedules", f"at?time={DUE_MS}", "changes", "events", f"/{JOB}")


def route_costs(site):
    requests = Requests(site)
    for name in route_names():
        method, target, body = requests.prepare(name)
        with site.meter.measure() as cost:
            response = site.node.request(method, target, body)
        cost.was_overloaded = response.is_retryable
        assert response.status < 400 or cost.was_overloaded or name in REFUSED, (name, response)
        yield name, cost


def command_costs(site):
    def children_ms():
        usage = resource.getrusage(resource.RUSAGE_CHILDREN)
        return 1000 * (usage.ru_utime + usage.ru_stime)

    for command in COMMANDS:
        began = children_ms()
        with site.meter.measure() as cost:
            arguments = command.format(file=site.file).split()
            result = CURRENT.run(*arguments, timeout=900, SLIMJOBS_URL=site.node.url, SLIMJOBS_TOKEN=TOKEN)
        assert result.returncode in (0, 1), result
        cost.client_ms = children_ms() - began
        yield f"slimjobs {command}", cost


def view_costs(site):
    from tests.e2e.dashboard.support.browser import WIDE, chromium, keep_signed_in, visit  # it needs Playwright

    with chromium() as browser:
        for view in VIEWS:
            with browser.new_context(viewport=WIDE) as context:
                page = context.new_page()
                keep_signed_in(page, TOKEN)
                session = context.new_cdp_session(page)
                session.send("Performance.enable", {"timeDomain": "threadTicks"})
                with site.meter.measure() as cost:
                    visit(page, f"{site.node.url}/#{view.format(run=site.failed_runs[0])}")
                metrics = {each["name"]: each["value"] for each in session.send("Performance.getMetrics")["metrics"]}
            cost.client_ms = 1000 * metrics["TaskDuration"]
            yield f"view #{view}", cost


def waiting_cost(site, action=lambda: None):
    with site.meter.measure() as cost:
        action()
        time.sleep(LOOK_SECONDS)
    return cost


def costs(site, parts=(route_costs, command_costs, view_costs)):
    def of_users(state):
        return ((f"{state}: {name}", cost) for part in parts for name, cost in part(site))

    yield "the first alerts", waiting_cost(site)
    yield "an idle node", waiting_cost(site)
    yield from of_users("quiet")
    yield "a reload", waiting_cost(site, site.change_configuration)
    yield "all schedules fire", waiting_cost(site, lambda: site.clock.set(DUE_MS / SECOND))
    yield from of_users("queued")
    yield "the deadline passes", waiting_cost(site, lambda: site.clock.set(DEADLINE_MS / SECOND))
    site.node.stop()
    site.node.start(SlimData__SnapshotIntervalEntries=CHECKPOINT_ENTRIES).ready(900).settle(900)
    yield "checkpoints", waiting_cost(site, lambda: [site.node.trigger(JOB) for _ in range(CHECKPOINT_ENTRIES)])


def _cell(cost):
    client = f" / {cost.client_ms:.0f}" if cost.client_ms else ""
    return f"{cost.node_ms:.0f} / {cost.longest_step_ms:.0f}{client}".rjust(20)


def _missed_aims(by_size):
    *_, (size, cost) = by_size.items()
    if cost.was_overloaded:
        yield "NOT ANSWERED in time"
    if cost.longest_step_ms > MAX_STEP_MS:
        yield f"a step over {MAX_STEP_MS} ms"
    for smaller, other in by_size.items():
        if cost.node_ms + cost.client_ms > NOISE * size / smaller * (other.node_ms + other.client_ms):
            yield f"grows faster than the jobs from {smaller:,}"


def main(sizes=SIZES):
    measured = defaultdict(dict)
    for size in sizes:
        with tempfile.TemporaryDirectory() as folder, installation(Path(folder), size) as site:
            for name, cost in costs(site):
                measured[name][size] = cost
    rows = [Row("", "".join(f"{size:,} jobs".rjust(20) for size in sizes), "")]
    for name, by_size in measured.items():
        rows.append(Row(name, "".join(map(_cell, by_size.values())), "; ".join(_missed_aims(by_size))))
    return rows


if __name__ == "__main__":
    print_table(TITLE, main(sorted(map(int, sys.argv[1:])) or SIZES))
