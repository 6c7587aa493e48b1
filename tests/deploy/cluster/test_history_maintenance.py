"""The history of three real nodes while volumes are replaced, and while the only node with old rows is away."""

import shutil
import time

import pytest

from slimjobs.core.node.history.store.schema import STORE_NAME, remove_store
from slimjobs.eventlog.storage.log_reader import read_log
from tests.deploy.cluster.support.problems import problems
from tests.support.builds import CURRENT, patched
from tests.support.clusters import cluster
from tests.support.nodes import slimjobs

pytestmark = pytest.mark.slow

JOBS = {"asleep": {"Command": ["/bin/true"], "DependsOn": ["nobody"]}}
SHORT_LOG = {"SlimData__SnapshotIntervalEntries": "10", "SlimData__RetentionBytes": "0"}
NEVER_COPYING = patched("from slimjobs.core.node.history.copies import backfill; backfill.POLL_SECONDS = 1e6")


def add_past_runs(nodes, count, argument="small"):
    """Runs that only the history has."""
    runs = set()
    for _ in range(count):
        runs.add(run := nodes.trigger("asleep", argument))
        assert nodes.request("DELETE", f"/job/asleep/{run}").status in (200, 204)
    return runs


def runs_of(member):
    response = member.request("GET", "/runs?limit=1000&q=small")
    return {row["Id"] for row in response.body} if response.status == 200 else None


def cluster_status(member):
    return slimjobs("cluster", "status", "--url", member.url)


def until_conditions(nodes, condition):
    nodes.ready()
    nodes.until(
        lambda: {row["History"] for row in nodes.members().values()} == {condition}, f"all histories: {condition}", 30
    )


def wipe_follower_and_stall_copy(nodes):
    copying = nodes.leader_first()[1]
    copying.kill()
    shutil.rmtree(copying.directory)
    copying.start(NEVER_COPYING)
    nodes.ready()
    nodes.until(lambda: "it is copying the time before" in problems(copying), "the copy is listed")
    return copying


def test_replacing_all_volumes_in_turn_loses_no_row(tmp_path):
    with cluster(tmp_path, JOBS, SHORT_LOG) as nodes:
        queued = nodes.trigger("asleep", "small")
        [oldest] = add_past_runs(nodes, 1)  # the newest are still in the log, so the new volume gets them at once
        runs = add_past_runs(nodes, 19) | {oldest, queued}
        copying = wipe_follower_and_stall_copy(nodes)
        nodes.until(lambda: nodes.members()[copying.name]["History"] == "Copying", "the leader knows of the copy")

        status = cluster_status(nodes.leader())
        assert (status.returncode, f"the history of {copying.name} is incomplete" in status.stderr) == (1, True)
        assert "slimfaas_jobs_history_incomplete 1" in copying.get("/metrics")
        for path in (
            "/runs/retry?status=Deleted",
            "/runs/cancel?caller=Internal",
            f"/runs/{oldest}/retry",
        ):
            response = copying.request("POST", path)
            assert (response.status, "still copying history" in response.body["detail"]) == (503, True), path
        assert copying.request("POST", f"/runs/retry?status=Deleted&from={int(time.time() * 1000) + 1}").status == 200

        for member in (copying, *(each for each in nodes if each is not copying)):
            member.stop()
            shutil.rmtree(member.directory)
            member.start(CURRENT)
            nodes.ready()
            nodes.until(lambda member=member: cluster_status(member).returncode == 0, "the cluster is healthy")
            assert runs_of(member) == runs
        assert [problems(member) for member in nodes] == [""] * 3
        assert copying.request("POST", "/runs/cancel?caller=Internal").body["Count"] == 1


def test_node_that_loses_its_peers_before_the_copy_does_not_deny_old_runs(tmp_path):
    with cluster(tmp_path, JOBS, SHORT_LOG) as nodes:
        [oldest] = add_past_runs(nodes, 1)
        add_past_runs(nodes, 19)
        copying = wipe_follower_and_stall_copy(nodes)
        others = [member for member in nodes if member is not copying]
        for member in others:
            member.kill()
        unreachable = f"not reachable: {', '.join(sorted(member.name for member in others))}"
        nodes.until(lambda: unreachable in str(copying.request("GET", "/ready").body), "it has no peer")

        for path in (f"/runs/{oldest}/status?consistency=stale", f"/runs/status?id={oldest}&consistency=stale"):
            response = copying.request("GET", path)
            assert response.status == 503, response.body
            assert "does not have the latest state of this work yet" in response.body["detail"]


def test_node_that_gets_a_snapshot_keeps_its_rows_and_shares_them(tmp_path):
    with cluster(tmp_path, JOBS, SHORT_LOG) as nodes:
        holder = nodes.leader_first()[1]
        old, ends_in_gap = add_past_runs(nodes, 5), nodes.trigger("asleep", "small")
        nodes.until(lambda: runs_of(holder) == old | {ends_in_gap}, "the holder has the old runs")
        holder.stop()

        assert nodes.request("DELETE", f"/job/asleep/{ends_in_gap}").status in (200, 204)
        in_gap_ms = int(time.time() * 1000)
        lost = add_past_runs(nodes, 1)
        add_past_runs(nodes, 25, "x" * 100_000)  # the log is dropped in whole segments
        others = [member for member in nodes if member is not holder]
        nodes.until(
            lambda: all(read_log(each.directory).start().first_index > 50 for each in others), "the log is dropped"
        )
        for member in others:
            member.kill()
            remove_store(member.directory / STORE_NAME)
        for member in (*others, holder):
            member.start()
        until_conditions(nodes, "Gaps")

        for member in nodes:
            assert (runs_of(member) >= old, runs_of(member) & lost) == (True, set())
            response = nodes.request("GET", f"/runs/{ends_in_gap}", via=member)
            run, headers = response.body, response.headers
            assert (run["Reason"], run["Partial"]) == ("OutcomeUnknown", True)
            first, last = map(int, headers["x-slimfaas-history-gaps"].split("-"))
            assert 0 < first <= in_gap_ms < last == int(headers["x-slimfaas-history-from"])
            assert "has a gap that it cannot fill" in problems(member)
        status = cluster_status(holder)
        assert (status.returncode, "has gaps" in status.stderr) == (0, True)
        for source in (("--url", holder.url), ("--directory", str(holder.directory))):
            listed = slimjobs("history", "--since", "1h", *source)
            assert (listed.returncode, "the history lacks the time from" in listed.stderr) == (1, True)
            assert min(old) in listed.stdout

        remove_store(others[0].directory / STORE_NAME)
        nodes.until(lambda: (runs_of(others[0]) or set()) >= old, "a running node asks its peers again for a new store")
