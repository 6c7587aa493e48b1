"""Every other reading command, and every page of the dashboard, in front of a node with hourly jobs."""

from __future__ import annotations

import statistics
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Any, Final

from tests.bench.growth.costs import MAX_ROUNDS, Cost, Costs, NotWorking, cost_of, or_failure, run_command
from tests.bench.growth.installations import hourly_jobs
from tests.support.builds import Build
from tests.support.nodes import Node
from tests.support.processes import until

COMMANDS: Final = (
    "list",
    "list {job}",
    "show {job}",
    "show {run}",
    "logs {run}",
    "explain {run}",
    "result {run}",
    "pool list",
    "schedule list",
    "history",
    "history --failed",
    "history --since 2d --csv",
    "changes",
    "changes --since 2d",
    "events",
    "events --job {job}",
    "cluster status",
    "diff {file}",
    "check {file}",
    "simulate {file} --for 1m --durations-from-history",
    "cluster backup {new}",
    "history --directory {directory}",
    "replay --directory {directory}",
    "replay --directory {directory} --what-if {file}",
    "schedule audit --directory {directory}",
    "log cat --directory {directory}",
    "log stat --directory {directory}",
    "log verify --directory {directory}",
    "backup --directory {directory} {new}",
)

PAGES: Final = (
    "#/?period=1h",
    "#/?period=7d",
    "#/?period=30d",
    "#runs",
    "#schedules",
    "#at",
    "#changes",
    "#events",
    "#api",
    "#/{job}",
    "#/{job}/{run}",
    "#/{job}/schedules/{schedule}",
)

IS_LOADED: Final = "document.querySelector('main[data-loaded]')?.textContent.includes('Loading…') === false"


def _subjects(node: Node) -> dict[str, str]:
    """A job, its schedule, and a run of it that has output and a result."""
    job = "report-0"
    node.until_status(job, run := node.trigger(job), "Succeeded")
    return {"job": job, "run": run, "schedule": node.get(f"/job-schedules/{job}")[0]["Id"]}


def commands(build: Build, jobs: int) -> Costs:
    """The time of the command and of the node."""
    with hourly_jobs(build, jobs) as node:
        file = node.settings["SlimFaas__JobsConfigurationFile"]
        values = {**_subjects(node), "file": file, "directory": node.directory}

        def run(command: str) -> None:
            with tempfile.TemporaryDirectory() as folder:
                arguments = command.format(**values, new=Path(folder, "new")).split()
                run_command(build, *arguments, SLIMJOBS_URL=node.url)

        def seconds(command: str) -> float:
            return cost_of(node, partial(run, command)).total

        return {f"`{command}`": or_failure(partial(seconds, command)) for command in COMMANDS}


def pages(build: Build, jobs: int) -> Costs:
    """The time of the browser and of the node for each page."""
    with _page_costs(build, jobs) as load:

        def seconds(page: str) -> float:
            return load(page).total

        return {f"`{page}`": or_failure(partial(seconds, page)) for page in PAGES}


def overview(build: Build, jobs: int) -> Costs:
    """The same for the overview, more exactly. The first load does not count, since it includes the browser's start."""
    with _page_costs(build, jobs) as load:
        _, *loads = (load("#/") for _ in range(1 + MAX_ROUNDS))
    return {
        "the overview, in Chromium and the node": statistics.median(each.total for each in loads),
        "the overview, in the node": statistics.median(each.node for each in loads),
    }


@contextmanager
def _page_costs(build: Build, jobs: int) -> Iterator[Callable[[str], Cost]]:
    """A function that loads a page until it shows all its parts.

    The page's clock stands still. Otherwise it would be drawn again every second, and more often on a slow machine.
    """
    from tests.e2e.dashboard.support.browser import chromium  # the other parts need no Playwright

    with hourly_jobs(build, jobs) as node, chromium() as browser:
        values, tab, refused = _subjects(node), browser.new_page(), list[Any]()
        tab.clock.install(time=time.time() - 3600)
        tab.clock.pause_at(time.time())
        tab.on("response", lambda response: response.status >= 400 and refused.append(response))

        def show(page: str) -> None:
            refused.clear()
            tab.goto(f"{node.url}/{page.format(**values)}")
            until(lambda: tab.evaluate(IS_LOADED), f"{page} is loaded", pause=0.2)
            tab.goto("about:blank")
            if refused:
                raise NotWorking(f"{refused[0].status} for {refused[0].url.removeprefix(node.url)}")

        yield lambda page: cost_of(node, partial(show, page))
