"""The history of three real nodes on small volumes."""

from contextlib import suppress

import pytest

from slimjobs.client import RequestRefused
from slimjobs.core.node.history.store.limits import ballast_of
from slimjobs.core.node.history.store.schema import STORE_NAME
from tests.deploy.cluster.support.problems import problems
from tests.deploy.support.volumes import MIB, tmpfs
from tests.support.builds import CURRENT
from tests.support.clusters import NAMES, cluster
from tests.support.nodes import slimjobs

pytestmark = pytest.mark.slow

JOBS = {"asleep": {"Command": ["/bin/true"], "DependsOn": ["nobody"]}}
SHORT_LOG = {"SlimData__SnapshotIntervalEntries": "20", "SlimData__RetentionBytes": "0"}
VOLUME_BYTES = 24 * MIB
"""Holds a store that is well above the 2 MiB that the log demands. A smaller store could be removed whole."""


def add_past_runs(member, count, size):
    """Runs that only the history has."""
    response = member.request("POST", "/jobs", [{"Name": "asleep", "Args": ["x" * size]}] * count)
    assert response.status == 202, response
    assert member.request("POST", "/runs/delete?job=asleep&status=Queued").body["Count"] == count
    return {row["Id"] for row in response.body}


def runs_of(member):
    """Empty while the history is unavailable."""
    with suppress(RequestRefused):
        return {row["Id"] for row in member.client.transport.pages("/runs?limit=1000")}
    return set()


def test_rows_dropped_for_space_are_refilled_from_peers(tmp_path):
    with tmpfs(*(tmp_path / name for name in NAMES), size=VOLUME_BYTES) as volumes:
        build = CURRENT.under(*volumes.prefix)
        with cluster(tmp_path, JOBS, SHORT_LOG, build=build) as nodes:
            leader, full, _ = nodes.leader_first()
            runs = set().union(*(add_past_runs(leader, 6, 20_000) for _ in range(11)))
            other = volumes.path(full.directory) / "other"
            nodes.until(lambda: runs_of(full) == runs, "the node has all runs")
            nodes.until(ballast_of(other.with_name(STORE_NAME)).exists, "the store is prepared")

            with pytest.raises(OSError, match="No space left"):
                other.write_bytes(bytes(VOLUME_BYTES))
            for _ in range(40):
                runs |= add_past_runs(leader, 1, 20_000)
                if "dropped its oldest history" in problems(full):
                    break
            nodes.until(lambda: "dropped its oldest history" in problems(full), "the loss is listed")
            nodes.until(lambda: set() < runs_of(full) < runs, "the node has only the newer runs")
            nodes.until(lambda: nodes.members()[full.name]["History"] != "Complete", "the node has reported its gap")
            backup = slimjobs("cluster", "backup", str(tmp_path / "all.backup"), "--url", full.url)
            assert (backup.returncode, "lacks the runs that ended before" in backup.stderr) == (0, True), backup.stderr

            other.unlink()
            nodes.until(lambda: {row["History"] for row in nodes.members().values()} == {"Complete"}, "none has gaps")
            assert runs_of(full) == runs
            assert "dropped its oldest history" in problems(full)
