"""An installation of the chart under its workload, with the steps that the scenarios of faults share."""

from __future__ import annotations

import secrets
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, NamedTuple

from tests.e2e.kubelet.support import judge
from tests.e2e.kubelet.support.cluster import RealCluster
from tests.e2e.kubelet.support.installation import Installation, eventually, new_installation
from tests.e2e.kubelet.support.ledger import Ledger
from tests.e2e.kubelet.support.workload import ENDED, PREFERRED, Workload, chart_values


class LongRuns(NamedTuple):
    """Three runs that fill the pool `long` until their label is released, and two that are queued behind them."""

    label: str
    retried: str
    once: str
    exits_zero: str
    queued: tuple[str, ...]

    @property
    def active(self) -> tuple[str, str, str]:
        return self.retried, self.once, self.exits_zero


class Scene:
    """Three ready nodes, and their callers."""

    def __init__(self, cluster: RealCluster, nodes: Installation, ledger: Ledger) -> None:
        self.cluster, self.nodes, self.ledger = cluster, nodes, ledger
        self.workload = Workload(nodes, ledger)
        [self._schedule] = self.workload.get("/job-schedules/scheduled")

    def placement(self) -> dict[str, str]:
        """The machine of each node."""
        return {pod["metadata"]["name"]: pod["spec"]["nodeName"] for pod in self.nodes.pods()}

    def machine_of_leader(self) -> str:
        return self.placement()[eventually(lambda: self.workload.get("/cluster")["Leader"], "there is a leader")]

    def start_long_runs(self, machine: str) -> LongRuns:
        def all_run() -> bool:
            working = {each.run for each in self.ledger.attempts() if each.state == "working"}
            return all(run in working and self._status(run) == "Running" for run in active)

        label = secrets.token_hex(4)
        self.ledger.hold(label)
        self.cluster.patch(machine, {"metadata": {"labels": {PREFERRED: ""}}})
        active = [self.workload.trigger(job, {"Args": [label]}) for job in ("retried", "once", "exits-zero")]
        eventually(all_run, "the long runs have started")
        self.cluster.patch(machine, {"metadata": {"labels": {PREFERRED: None}}})
        assert [each.machine for run in active for each in self.ledger.attempts(run)] == [machine] * 3
        return LongRuns(label, *active, tuple(map(self.workload.trigger, ("retried", "waiting"))))

    def until_retried(self, runs: LongRuns) -> None:
        eventually(lambda: len(self.ledger.attempts(runs.retried)) > 1, "the second attempt has started")

    def finish(self, runs: LongRuns) -> list[tuple[str, str, list[str]]]:
        """Release them. Returns for each active one its status and reason, and how its attempts ended by the ledger."""
        self.ledger.release(runs.label)
        assert [self.workload.result(run)["Status"] for run in runs.queued] == ["Succeeded"] * 2
        rows = map(self.workload.result, runs.active)
        return [
            (row["Status"], row["Reason"], [each.state for each in self.ledger.attempts(row["Id"])]) for row in rows
        ]

    def stuck_runs(self) -> dict[str, str]:
        """The remedy that `/attention` gives, by run."""
        entries = self.workload.get("/attention")
        return {each["Subject"]: each["Remedy"] for each in entries if each["Kind"] == "RunStuck"}

    def assert_stuck(self, runs: LongRuns) -> None:
        """Wait until `/attention` names the active runs. They must have kept their slots, and other jobs must run."""

        # A second request could reach another node, whose response may be a second old.
        def remedy() -> str | None:
            stuck = self.stuck_runs()
            return stuck[runs.retried] if stuck.keys() >= {*runs.active} else None

        assert "switch it off, and only then delete" in eventually(remedy, "/attention names the stuck runs")
        assert [*map(self._status, (*runs.active, *runs.queued))] == ["Running"] * 3 + ["Queued"] * 2
        self.assert_runs_job()

    def assert_runs_job(self) -> None:
        assert self.workload.result(self.workload.trigger("probe"))["Status"] == "Succeeded"

    def violations(self) -> dict[str, object]:
        """Show that all kinds of work succeed again, let everything end, and judge the whole ledger."""

        def until_idle() -> None:
            eventually(lambda: all(row["Status"] in ENDED for row in self.workload.runs()), "all runs have ended")

        until_idle()
        last = self.workload.trigger("serial"), self.workload.trigger_group()
        assert [self.workload.result(run)["Status"] for run in last] == ["Succeeded"] * 2
        path, now_ms = f"/job-schedules/scheduled/{self._schedule['Id']}", round(1000 * time.time())
        eventually(lambda: self.workload.get(path)["NextExecutionTimestamp"] > now_ms, "the schedule is up to date")
        self.workload.request("POST", f"{path}/pause")
        until_idle()
        eventually(lambda: not self.stuck_runs(), "/attention names no stuck run")
        runs = {row["Id"]: self.workload.get(f"/runs/{row['Id']}") for row in self.workload.runs()}
        due_ms = range(self._schedule["NextExecutionTimestamp"], now_ms, judge.MINUTE_MS)
        return judge.violations(self.ledger, runs, due_ms)

    def _status(self, run: str) -> str:
        return self.workload.get(f"/runs/{run}")["Status"]


@contextmanager
def new_scene(cluster: RealCluster, directory: Path, settings: dict[str, str], **release: Any) -> Iterator[Scene]:
    """A new installation with a node on each machine. `release` goes to `Installation.install_chart`."""
    ledger = Ledger(directory)
    with new_installation(cluster.plane.kubeconfig("admin")) as nodes:
        nodes.create_token()
        nodes.install_chart(**release, **chart_values(ledger, **settings))
        nodes.until_ready(3)
        scene = Scene(cluster, nodes, ledger)
        assert sorted(scene.placement().values()) == sorted(cluster.machines)
        try:
            yield scene
        finally:
            cluster.repair()  # or the nodes' logs could not be read
