"""The memory of a whole node: idle, with 50,000 queued runs, while it writes snapshots, and after a restart."""

from __future__ import annotations

import re
import tempfile
from pathlib import Path

from slimjobs.client import Client
from tests.bench.served import served_node
from tests.bench.table import Row
from tests.bench.three_nodes import JOB, three_nodes
from tests.eventlog.transport.support.certificates import Authority
from tests.support.nodes import node as start_node
from tests.support.processes import alive, descendants, memory_mib

QUEUED = 50_000
BATCH = 100
RUNNING = 30


def main() -> list[Row]:
    """Measure with default settings and limits, except for more frequent snapshots."""
    with tempfile.TemporaryDirectory(dir=".") as folder:
        directory = Path(folder) / "data"
        # A snapshot every 25 batches: several are written while the queue fills, the last with nearly all of it.
        frequent = {"SlimData__SnapshotIntervalEntries": "25"}
        with served_node(directory, **frequent) as node:
            idle, children = memory_mib(node.pid), sum(map(memory_mib, filter(alive, descendants(node.pid))))
            assert b"".join(node.client.stream("/metrics"))
            watched = memory_mib(node.pid) - idle
            _fill(node.client, "fibonacci")
            full, peak = memory_mib(node.pid), memory_mib(node.pid, "VmHWM")
        with served_node(directory) as again:
            assert len(again.client.request("GET", "/job/fibonacci").body) == 1000
            restarted, restarted_peak = memory_mib(again.pid), memory_mib(again.pid, "VmHWM")
    return [
        Row("resident, idle", f"{idle:.1f} MiB (and its guard {children:.1f})", "at most 54"),
        Row("more, once /metrics is read", f"{watched:.1f} MiB", "at most 1.5"),
        Row(f"resident, {QUEUED:,} queued", f"{full:.1f} MiB", "at most 68"),
        Row("most ever, snapshots written meanwhile", f"{peak:.1f} MiB", "at most 68"),
        Row("after a restart from a snapshot", f"{restarted:.1f} MiB, most {restarted_peak:.1f}", "at most 68"),
        Row(
            f"one of three, with TLS, /metrics read and {QUEUED:,} queued",
            f"most {_most_of_three():.1f} MiB",
            "at most 74",
        ),
        Row("a keeper, for each running process", f"{keeper_mib():.1f} MiB", "at most 2"),
    ]


def keeper_mib() -> float:
    """The mean memory that a keeper shares with no other process."""
    with tempfile.TemporaryDirectory(dir=".") as folder:
        (started := Path(folder, "started").resolve()).touch()
        job = {"Command": ["/bin/sh", "-c", f"echo >> {started}; exec sleep 3600"], "NumberParallelJob": RUNNING}
        with start_node(Path(folder, "data"), {"sleep": job}) as served:
            served.client.request("POST", "/jobs", [{"Name": "sleep"}] * RUNNING)
            served.until(lambda: started.stat().st_size == RUNNING, "all have started")
            keepers = [pid for pid in descendants(served.pid) if len(descendants(pid)) == 1]
            rollups = "".join(Path(f"/proc/{pid}/smaps_rollup").read_text() for pid in keepers)
            return sum(map(int, re.findall(r"^Private_Dirty: +(\d+) kB", rollups, re.M))) / 1024 / len(keepers)


def _most_of_three() -> float:
    """The highest memory use of any of three nodes that are connected with mutual TLS (MiB)."""
    with tempfile.TemporaryDirectory(dir=".") as directory, Authority.temporary() as authority:
        files = authority.files("node-0", "node-1", "node-2")
        tls = {"Certificate": files.certificate, "Key": files.key, "Authority": files.authority}
        with three_nodes(Path(directory), **{f"SlimData__Tls{name}": str(path) for name, path in tls.items()}) as nodes:
            clients = [member.client for member in nodes.leader_first()]
            _fill(clients[0], JOB)
            assert all(b"".join(client.stream("/metrics")) for client in clients)
            return max(memory_mib(member.pid, "VmHWM") for member in nodes)


def _fill(client: Client, job: str) -> None:
    for _ in range(QUEUED // BATCH):
        client.request("POST", "/jobs", [{"Name": job, "Args": ["42"]}] * BATCH)
