"""The memory of a whole node: idle, with 50,000 queued runs, while it writes snapshots, and after a restart."""

from __future__ import annotations

import tempfile
from pathlib import Path

from slimjobs.client import Client
from tests.bench.served import served_node
from tests.bench.table import Row
from tests.bench.three_nodes import JOB, three_nodes
from tests.eventlog.transport.support.certificates import Authority
from tests.support.processes import alive, descendants, memory_mib

QUEUED = 50_000
BATCH = 100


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
    ]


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
