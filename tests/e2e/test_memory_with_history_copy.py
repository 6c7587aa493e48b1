"""A node migrates a large history, and a new node copies it, each within the memory of its pod."""

import sqlite3
from contextlib import closing, suppress
from functools import partial

import pytest

from slimjobs.core.node.history.store.migrations import FIRST_VERSION
from slimjobs.core.node.history.store.schema import STORE_NAME, open_for_reading
from tests.core.node.history.support.month import JOBS, NODE, write_month
from tests.e2e.support.cgroups import POD_MIB, memory_group
from tests.e2e.support.image_environment import image_environment
from tests.support.clusters import Cluster
from tests.support.nodes import configuration
from tests.support.processes import until
from tests.timing import HANG_SECONDS

RUNS = 100_000
SECONDS = 15 * HANG_SECONDS

NO_SNAPSHOT = {"SlimData__SnapshotIntervalEntries": 10**9, "SlimData__SnapshotIntervalBytes": 10**12}
"""The migration waits for a snapshot."""

pytestmark = pytest.mark.real_start


def read_store(directory, select):
    with suppress(sqlite3.Error), closing(open_for_reading(directory / STORE_NAME)) as connection:
        return connection.execute(select).fetchone()[0]
    return None


def store_version(node):
    return read_store(node.directory, "PRAGMA user_version") or 0


def conditions(node):
    response = node.try_request("GET", "/cluster")
    return [member["History"] for member in response.body["Members"]] if response.status == 200 else None


def test_migration_and_copy_fit_the_pod(tmp_path, record_property):
    write_month(tmp_path / NODE, RUNS, level=2)
    settings = {
        "SlimFaas__JobsConfiguration": configuration({JOBS[0]: {"Command": ["/bin/true"]}}),
        "SlimData__SnapshotIntervalEntries": "10",
        **image_environment(),
    }
    with Cluster(tmp_path, settings, names=(NODE, "new"), cgroup=partial(memory_group, POD_MIB)) as cluster:
        old, new = cluster
        cluster.runner.start().ready()
        old.start(SlimData__Peers=None, **NO_SNAPSHOT).ready()
        old.until(lambda: conditions(old) == ["Complete"], "the history is built", SECONDS, pause=0.5)
        assert store_version(old) == FIRST_VERSION
        old.kill()

        old.start(SlimData__Peers=None).ready()
        old.cgroup.take_peak_mib()
        triggered = [old.trigger(JOBS[0]) for _ in range(30)]  # for snapshots at the new level
        cluster.until(lambda: store_version(old) > FIRST_VERSION, "the store is migrated", SECONDS)
        record_property("MiB in the migration", old.cgroup.take_peak_mib())
        old.kill()

        cluster.start().ready()
        until(lambda: cluster.check() or conditions(old) == ["Complete"] * 2, "it is copied", SECONDS, pause=0.5)
        for node in cluster:
            record_property(f"MiB of {node.name} in the copy", node.cgroup.take_peak_mib())
            assert node.cgroup.oom_kills == 0
        new.expect_log("fetched older history")
        cluster.settle()
        assert read_store(new.directory, "SELECT count(*) FROM runs") == RUNS + len(triggered)
