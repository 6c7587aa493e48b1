"""The history of three real nodes on small volumes."""

from contextlib import suppress

import pytest

from slimjobs.client import RequestRefused
from slimjobs.core.node.history.store.limits import ballast_of
from slimjobs.core.node.history.store.schema import STORE_NAME
from tests.deploy.cluster.support.machines import NAMES, cluster
from tests.deploy.support.volumes import MIB, tmpfs
from tests.support.nodes import SLIMJOBS, slimjobs
from tests.support.processes import until

pytestmark = pytest.mark.slow

JOBS = {"asleep": {"Command": ["/bin/true"], "DependsOn": ["nobody"]}}
SHORT_LOG = {"SlimData__SnapshotIntervalEntries": "20", "SlimData__RetentionBytes": "0"}
VOLUME_BYTES = 24 * MIB
"""Holds a store that is well above the 2 MiB that the log demands. A smaller store could be removed whole."""


def add_past_runs(machine, count, size):
    """Runs that only the history has."""
    status, body, _ = machine.request("POST", "/jobs", [{"Name": "asleep", "Args": ["x" * size]}] * count)
    assert status == 202, body
    assert machine.request("POST", "/runs/delete?job=asleep&status=Queued")[1]["Count"] == count
    return {row["Id"] for row in body}


def runs_of(machine):
    """Empty while the history is unavailable."""
    with suppress(RequestRefused):
        return {row["Id"] for row in machine.node.client.transport.pages("/runs?limit=1000")}
    return set()


def problems(machine):
    return " ".join(machine.request("GET", "/jobs/status")[1]["Problems"])


def run_against(machine, *arguments):
    return slimjobs(*arguments, "--url", f"http://127.0.0.1:{machine.port}")


def until_complete(nodes):
    until(lambda: {row["History"] for row in nodes.rows().values()} == {"Complete"}, "all histories are complete")


def test_rows_dropped_for_space_are_refilled_from_peers(tmp_path):
    with tmpfs(*(tmp_path / name for name in NAMES), size=VOLUME_BYTES) as volumes:
        programs = dict.fromkeys(NAMES, (*volumes.prefix, *SLIMJOBS))
        with cluster(tmp_path, JOBS, programs=programs, **SHORT_LOG) as nodes:
            leader, full = nodes.until_ready(), nodes.followers()[0]
            runs = set().union(*(add_past_runs(leader, 6, 20_000) for _ in range(11)))
            other = volumes.path(full.directory) / "other"
            until(lambda: runs_of(full) == runs, "the node has all runs")
            until(ballast_of(other.with_name(STORE_NAME)).exists, "the store is prepared")

            with pytest.raises(OSError, match="No space left"):
                other.write_bytes(bytes(VOLUME_BYTES))
            for _ in range(40):
                runs |= add_past_runs(leader, 1, 20_000)
                if "dropped its oldest history" in problems(full):
                    break
            until(lambda: "dropped its oldest history" in problems(full), "the loss is listed")
            until(lambda: set() < runs_of(full) < runs, "the node has only the newer runs")
            until(lambda: nodes.rows()[full.name]["History"] != "Complete", "the node has reported its gap")
            backup = run_against(full, "cluster", "backup", str(tmp_path / "all.backup"))
            assert (backup.returncode, "lacks the runs that ended before" in backup.stderr) == (0, True), backup.stderr

            other.unlink()
            until_complete(nodes)
            assert runs_of(full) == runs
            assert "dropped its oldest history" in problems(full)
