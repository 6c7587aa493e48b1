"""A node migrates a large history, and a new node copies it, each within the memory of its pod."""

import sqlite3
from contextlib import ExitStack, closing, suppress

from slimjobs.client import ClientError
from slimjobs.core.node.history.store.migrations import FIRST_VERSION
from slimjobs.core.node.history.store.schema import STORE_NAME, open_for_reading
from tests.core.node.history.support.month import JOBS, NODE, write_month
from tests.e2e.support.cgroups import POD_MIB, memory_group
from tests.support.nodes import SLIMJOBS, Node, configuration
from tests.support.ports import free_ports
from tests.support.processes import until
from tests.timing import HANG_SECONDS

RUNS = 100_000
SECONDS = 15 * HANG_SECONDS


def read_store(directory, select):
    with suppress(sqlite3.Error), closing(open_for_reading(directory / STORE_NAME)) as connection:
        return connection.execute(select).fetchone()[0]
    return None


def conditions(node):
    assert node.is_running, node.messages[-5:]
    with suppress(ClientError):
        return [member["History"] for member in node.client.request("GET", "/cluster").body["Members"]]
    return None


def test_migration_and_copy_fit_the_pod(tmp_path, record_property):
    write_month(tmp_path / NODE, RUNS, level=2)
    ports = dict(zip((NODE, "new"), free_ports(2), strict=True))
    shared = {
        "SlimFaas__Runner": f"unix:{tmp_path}/runner.sock",
        "SlimFaas__JobsConfiguration": configuration({JOBS[0]: {"Command": ["/bin/true"]}}),
        "SlimData__SnapshotIntervalEntries": "10",
        "MALLOC_ARENA_MAX": "2",
    }
    with ExitStack() as stack:
        pods = {name: stack.enter_context(memory_group(POD_MIB)) for name in ports}
        stack.callback(Node(shared | {"SlimData__Directory": str(tmp_path / "runner")}, "runner").kill)

        def start(name, **settings):
            own = {"SlimData__Directory": str(tmp_path / name), "SlimData__Name": name}
            stack.callback((node := Node(shared | own | settings, program=(*pods[name].launcher, *SLIMJOBS))).kill)
            return node

        old = start(NODE, SlimData__HoldEventLevel="true").ready()
        until(lambda: conditions(old) == ["Complete"], "the history is built", SECONDS, pause=0.5)
        assert read_store(tmp_path / NODE, "PRAGMA user_version") == FIRST_VERSION
        old.kill()

        old = start(NODE).ready()
        pods[NODE].take_peak_mib()
        triggered = [old.trigger(JOBS[0]) for _ in range(30)]  # for snapshots at the new level
        until(
            lambda: read_store(tmp_path / NODE, "PRAGMA user_version") > FIRST_VERSION, "the store is migrated", SECONDS
        )
        record_property("MiB in the migration", pods[NODE].take_peak_mib())
        old.kill()

        peers = ",".join(f"{name}=127.0.0.1:{port}" for name, port in ports.items())
        old, new = (start(name, SlimData__Peers=peers) for name in ports)
        new.ready()
        until(lambda: conditions(old) == ["Complete"] * 2, "the history is copied", SECONDS, pause=0.5)
        for name, pod in pods.items():
            record_property(f"MiB of {name} in the copy", pod.take_peak_mib())
            assert pod.oom_kills == 0
        until(lambda: new.logged("fetched older history"), "the end of the copy is logged")
        assert read_store(tmp_path / "new", "SELECT count(*) FROM runs") == RUNS + len(triggered)
