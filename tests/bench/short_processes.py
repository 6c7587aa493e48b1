"""Runs of `true` per second, beside the last release that neither synced their output nor could enforce limits.

Enforcement needs a delegated cgroup v2, so it is measured in the guest of `make e2e-host`. Forks and system calls are
many times slower there. The processor time is this machine's, and includes the guest's kernel.
"""

from __future__ import annotations

import shutil
import statistics
import subprocess
import sys
import tempfile
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import Final, NamedTuple

from tests.bench.contenders import in_rounds, ratio
from tests.bench.cpu_time import children_seconds
from tests.bench.table import Row, at_least
from tests.e2e.host.support.guest import PROGRAMS, Guest, booted
from tests.e2e.host.support.host import install_package, until
from tests.support.builds import FOURTH_CODE, REPOSITORY, extract_release, from_tree
from tests.support.nodes import Node, configuration

PARALLEL: Final = 8
ROUNDS: Final = 6
RUNS, GUEST_RUNS = 140, 40  # no run expires during the rounds
TITLE: Final = f"Processes that run `true`, {PARALLEL} at a time"
GUEST_TITLE: Final = f"{TITLE}, in user-mode Linux"
RELEASED, PLAIN, ENFORCED = f"release {FOURTH_CODE}", "without enforcement", "with enforcement"
AIMS: Final = {PLAIN: 0.95, ENFORCED: 0.85}
JOB: Final = {
    "Command": ["true"],
    "NumberParallelJob": PARALLEL,
    "TtlSecondsAfterFinished": 86400,
    "Resources": {"Limits": {"cpu": "1", "memory": "64Mi"}},
}
JOBS: Final = configuration({"true": JOB})


class TimedNode(NamedTuple):
    """`time_runs` executes one round, and returns its seconds as text."""

    name: str
    time_runs: Callable[[], str]


def on_this_machine() -> list[Row]:
    timer = REPOSITORY / "tests/e2e/host/support/programs/time_runs.py"
    with tempfile.TemporaryDirectory(dir=".") as folder, ExitStack() as stack:
        directory, nodes = Path(folder).resolve(), []
        release = extract_release(directory / "release", release=FOURTH_CODE)
        for name, build in (RELEASED, release), (PLAIN, from_tree("current", REPOSITORY)):
            settings = {"SlimData__Directory": str(directory / build.name), "SlimFaas__JobsConfiguration": JOBS}
            node = stack.enter_context(Node(settings, build=build))
            stack.callback(node.stop)
            command = [sys.executable, timer, str(node.port), str(RUNS)]
            nodes.append(TimedNode(name, partial(subprocess.check_output, command, text=True)))
        return _compare(nodes, RUNS)


def in_guest() -> list[Row]:
    with tempfile.TemporaryDirectory() as folder, booted(Path(folder)) as guest:
        install_package(guest)
        release = extract_release(Path(folder, "release"), release=FOURTH_CODE)
        for portion in release.tree.glob("*/slimjobs"):
            shutil.copytree(portion, guest.shared / "release/slimjobs", dirs_exist_ok=True)
        guest.sh("cp -r /shared/release /release; python3 -m compileall -q /release")
        assert FOURTH_CODE.version in guest.sh("PYTHONPATH=/release slimjobs --version")
        guest.write("/jobs.json", JOBS)
        nodes = [
            _serve(guest, RELEASED, 5001, "PYTHONPATH=/release"),
            _serve(guest, PLAIN, 5002, "SlimFaas__EnforceResources=false"),
            _serve(guest, ENFORCED, 5003, "SlimFaas__EnforceResources=true"),
        ]
        return _compare(nodes, GUEST_RUNS)


def _serve(guest: Guest, name: str, port: int, variable: str) -> TimedNode:
    serve = f"slimjobs serve /jobs.json --http-port {port} --directory /data-{port}"
    guest.sh(f"systemd-run --unit=node-{port} --property=Delegate=yes --setenv={variable} {serve}")
    until(lambda: '"event": "ready"' in guest.sh(f"journalctl --unit=node-{port}"), "the node is ready")
    return TimedNode(name, partial(guest.sh, f"python3 {PROGRAMS}/time_runs.py {port} {GUEST_RUNS}"))


def _compare(nodes: Sequence[TimedNode], runs: int) -> list[Row]:
    def measure(node: TimedNode) -> tuple[float, float]:
        before = children_seconds()
        return runs / float(node.time_runs()), 1000 * (children_seconds() - before) / runs

    in_rounds(nodes, measure, 1, "warm-up")
    measured = in_rounds(nodes, measure, ROUNDS, "true")
    released_rates, released_costs = zip(*measured[RELEASED], strict=True)
    rows = []
    for name, rounds in measured.items():
        rates, costs = zip(*rounds, strict=True)
        speed, cost = ratio(rates, released_rates), ratio(costs, released_costs)
        aim = at_least(AIMS[name], speed, "as many") if name in AIMS else ""
        rows.append(Row(name, f"{statistics.median(rates):.1f} runs/s: {speed:.2f} times", aim))
        rows.append(Row("  processor time per run", f"{statistics.median(costs):.1f} ms: {cost:.2f} times", ""))
    return rows
