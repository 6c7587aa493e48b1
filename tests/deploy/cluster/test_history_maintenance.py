"""The history of three real nodes while volumes are replaced, and while the only node with old rows is away."""

import shutil
import sys
import time
import urllib.request

import pytest

from slimjobs.core.node.history.store.schema import STORE_NAME, remove_store
from slimjobs.eventlog.storage.log_reader import read_log
from tests.deploy.cluster.support.machines import cluster
from tests.support.nodes import slimjobs
from tests.support.processes import until
from tests.timing import HANG_SECONDS

pytestmark = pytest.mark.slow

JOBS = {"asleep": {"Command": ["/bin/true"], "DependsOn": ["nobody"]}}
SHORT_LOG = {"SlimData__SnapshotIntervalEntries": "10", "SlimData__RetentionBytes": "0"}
NEVER_COPYING = (
    sys.executable,
    "-c",
    "from slimjobs.core.node.history.copies import backfill; backfill.POLL_SECONDS = 1e6;"
    "from slimjobs.deploy.entry import main; main()",
)


def trigger(machine, size=0):
    status, body, _ = machine.request("POST", "/job/asleep", {"Args": ["x" * size or "small"]})
    assert status == 202, body
    return body["Id"]


def add_past_runs(machine, count, size=0):
    """Runs that only the history has."""
    runs = set()
    for _ in range(count):
        runs.add(run := trigger(machine, size))
        assert machine.request("DELETE", f"/job/asleep/{run}")[0] in (200, 204)
    return runs


def runs_of(machine):
    status, rows, _ = machine.request("GET", "/runs?limit=1000&q=small")
    return {row["Id"] for row in rows} if status == 200 else None


def cluster_status(machine):
    return slimjobs("cluster", "status", "--url", f"http://127.0.0.1:{machine.port}")


def until_conditions(nodes, condition):
    nodes.until_ready()
    until(lambda: {row["History"] for row in nodes.rows().values()} == {condition}, f"all histories: {condition}", 30)


def metrics(machine):
    with urllib.request.urlopen(f"http://127.0.0.1:{machine.port}/metrics", timeout=HANG_SECONDS) as response:
        return response.read().decode()


def problems(machine):
    return " ".join(machine.request("GET", "/jobs/status")[1]["Problems"])


def test_replacing_all_volumes_in_turn_loses_no_row(tmp_path):
    with cluster(tmp_path, JOBS, **SHORT_LOG) as nodes:
        leader = nodes.until_ready()
        queued = trigger(leader)
        runs = add_past_runs(leader, 20) | {queued}
        copying = nodes.followers()[0]
        copying.kill()
        shutil.rmtree(copying.directory)
        copying.start(NEVER_COPYING)
        nodes.until_ready()
        until(lambda: "it is copying the time before" in problems(copying), "the copy is listed")
        until(lambda: nodes.rows()[copying.name]["History"] == "Copying", "the leader knows of the copy")

        status = cluster_status(leader)
        assert (status.returncode, f"the history of {copying.name} is incomplete" in status.stderr) == (1, True)
        assert "slimfaas_jobs_history_incomplete 1" in metrics(copying)
        for path in (
            "/runs/retry?status=Deleted",
            "/runs/cancel?caller=Internal",
            f"/runs/{min(runs - {queued})}/retry",
        ):
            code, body, _ = copying.request("POST", path)
            assert (code, "still copying history" in body["detail"]) == (503, True), path
        assert copying.request("POST", f"/runs/retry?status=Deleted&from={int(time.time() * 1000) + 1}")[0] == 200

        for machine in (copying, *(each for each in nodes.machines if each is not copying)):
            machine.stop()
            shutil.rmtree(machine.directory)
            machine.start()
            nodes.until_ready()
            until(lambda machine=machine: cluster_status(machine).returncode == 0, "the cluster is healthy", 60)
            assert runs_of(machine) == runs
        assert [problems(machine) for machine in nodes.machines] == [""] * 3
        assert copying.request("POST", "/runs/cancel?caller=Internal")[1]["Count"] == 1


def test_node_that_gets_a_snapshot_keeps_its_rows_and_shares_them(tmp_path):
    with cluster(tmp_path, JOBS, **SHORT_LOG) as nodes:
        leader = nodes.until_ready()
        holder = nodes.followers()[0]
        old, ends_in_gap = add_past_runs(leader, 5), trigger(leader)
        until(lambda: runs_of(holder) == old | {ends_in_gap}, "the holder has the old runs")
        holder.stop()

        assert leader.request("DELETE", f"/job/asleep/{ends_in_gap}")[0] in (200, 204)
        in_gap_ms = int(time.time() * 1000)
        lost = add_past_runs(leader, 1)
        add_past_runs(leader, 25, 100_000)  # the log is dropped in whole segments
        others = [machine for machine in nodes.machines if machine is not holder]
        until(lambda: all(read_log(each.directory).start().first_index > 50 for each in others), "the log is dropped")
        for machine in others:
            machine.kill()
            remove_store(machine.directory / STORE_NAME)
        for machine in (*others, holder):
            machine.start()
        until_conditions(nodes, "Gaps")

        for machine in nodes.machines:
            assert (runs_of(machine) >= old, runs_of(machine) & lost) == (True, set())
            _, run, headers = machine.request("GET", f"/runs/{ends_in_gap}")
            assert (run["Reason"], run["Partial"]) == ("OutcomeUnknown", True)
            first, last = map(int, headers["x-slimfaas-history-gaps"].split("-"))
            assert 0 < first <= in_gap_ms < last == int(headers["x-slimfaas-history-from"])
            assert "has a gap that it cannot fill" in problems(machine)
        status = cluster_status(holder)
        assert (status.returncode, "has gaps" in status.stderr) == (0, True)
        for source in (("--url", f"http://127.0.0.1:{holder.port}"), ("--directory", str(holder.directory))):
            listed = slimjobs("history", "--since", "1h", *source)
            assert (listed.returncode, "the history lacks the time from" in listed.stderr) == (1, True)
            assert min(old) in listed.stdout

        remove_store(others[0].directory / STORE_NAME)
        until(lambda: (runs_of(others[0]) or set()) >= old, "a running node asks its peers again for a new store")
