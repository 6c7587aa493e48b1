"""The operations whose cost once grew faster than their work. Each function measures one size."""

from __future__ import annotations

import ctypes
import json
import os
import tempfile
from contextlib import suppress
from pathlib import Path
from typing import Final

from tests.bench.cpu_time import children_seconds
from tests.bench.growth.costs import Costs, NotWorking, cost_of, get, or_failure, run_command
from tests.bench.growth.installations import POOL_SLOTS, SETTLE_SECONDS, ended_group, hourly_jobs, job_names
from tests.support.builds import Build
from tests.support.nodes import node

PR_SET_CHILD_SUBREAPER: Final = 36


def status(build: Build, jobs: int) -> Costs:
    with hourly_jobs(build, jobs) as served:

        def show_status() -> None:
            if "FailuresUnknown" in run_command(build, "status", "--json", codes=(0, 1), SLIMJOBS_URL=served.url):
                raise NotWorking("FailuresUnknown")

        def node_seconds(target: str) -> float | str:
            return or_failure(lambda: cost_of(served, lambda: get(served, target)).node)

        return {
            "`status`, in the node": or_failure(lambda: cost_of(served, show_status).node),
            "`/jobs/recent`": node_seconds("/jobs/recent"),
            "`/stats?sum=jobs`": node_seconds("/stats?sum=jobs"),
            "`/stats?sum=steps`": node_seconds("/stats?sum=steps"),
        }


def results(build: Build, items: int) -> Costs:
    with ended_group(build, items) as served:

        def print_results() -> None:
            if (found := run_command(build, "result", "album", SLIMJOBS_URL=served.url).count("width")) != items:
                raise NotWorking(f"{found} results")

        return {"`result GROUP`, with a pool": or_failure(lambda: cost_of(served, print_results).total)}


def clean_up(build: Build, processes: int) -> Costs:
    """From the kill until the guard and all keepers have ended, which unlocks the directory."""
    with tempfile.TemporaryDirectory() as folder:
        started = Path(folder, "started")
        started.touch()
        job = {"Command": ["/bin/sh", "-c", f"echo >> {started}; exec sleep 3600"], "NumberParallelJob": processes}
        with node(Path(folder, "data"), {"sleep": job}, build=build) as served:
            served.client.request("POST", "/jobs", [{"Name": "sleep"}] * processes)
            served.until(lambda: started.stat().st_size == processes, "all have started", SETTLE_SECONDS)
            served.settle()
            _adopt_orphans(True)  # the time of a process counts only for the one that reaps it
            before = children_seconds()
            served.kill()
            with suppress(ChildProcessError):
                while True:
                    os.wait()
            _adopt_orphans(False)
            return {"the clean-up after `kill -9`": children_seconds() - before}


def _adopt_orphans(is_on: bool) -> None:
    assert ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, int(is_on), 0, 0, 0) == 0


def simulate(build: Build, jobs: int) -> Costs:
    """All jobs are due at the same time of one night, and take a minute each."""

    def seconds(**pool: str) -> float:
        names = job_names(jobs)
        configuration = {
            "Pools": {name: {"Slots": POOL_SLOTS} for name in pool.values()},
            "Configurations": {name: {"Command": ["/bin/true"], **pool} for name in names},
            "Schedules": {name: [{"Schedule": "0 2 * * *"}] for name in names},
        }
        with tempfile.TemporaryDirectory() as folder:
            (file := Path(folder, "jobs.json")).write_text(json.dumps(configuration))
            before = children_seconds()
            takes = (f"--takes={name}=1m" for name in names)
            run_command(build, "simulate", file, "--from=2027-01-04T00:00:00Z", "--for=1d", *takes)
            return children_seconds() - before

    return {
        "`simulate`, one night in a pool": or_failure(lambda: seconds(Pool="all")),
        "the same without a pool": or_failure(seconds),
    }
