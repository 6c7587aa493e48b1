"""Containers per second through a node, beside a client that makes the same requests to the engine itself."""

from __future__ import annotations

import time
from concurrent.futures import ThreadPoolExecutor
from typing import Final

from tests.bench.table import Row
from tests.e2e.containers.support.engines import BUSYBOX, RealEngine, real_engine
from tests.e2e.containers.support.worlds import node_on
from tests.support.nodes import Node
from tests.support.processes import memory_mib, until

RUNS: Final = 20
PARALLEL: Final = 4
ROUNDS: Final = 3
TITLE: Final = f"Containers that run `true`, {PARALLEL} at a time"


def main() -> list[Row]:
    rows = []
    jobs = {"true": {"Image": BUSYBOX, "Command": ["true"], "NumberParallelJob": PARALLEL}}
    for kind in ("docker", "podman"):
        with real_engine(kind) as engine, node_on(engine, engine.directory / "node", jobs) as node:
            node.ready()
            rounds = [(_through_node(engine, node), _directly(engine)) for _ in range(ROUNDS)]
            ours, direct = (ROUNDS * RUNS / sum(seconds) for seconds in zip(*rounds, strict=True))
            rows.append(Row(f"{kind}: containers per second", f"{ours:.1f}; a direct client {direct:.1f}", ""))
            rows.append(Row(f"{kind}: peak memory of the node", f"{memory_mib(node.pid, 'VmHWM'):.1f} MiB", "76 MiB"))
    return rows


def _through_node(engine: RealEngine, node: Node) -> float:
    began = time.monotonic()
    for run in [node.trigger("true") for _ in range(RUNS)]:
        until(lambda run=run: node.row("true", run)["Status"] == "Succeeded", "the run succeeds", pause=0.1)
    until(engine.has_none, "the containers are removed", pause=0.05)
    return time.monotonic() - began


def _directly(engine: RealEngine) -> float:
    def run(_: int) -> None:
        request = {"Image": BUSYBOX, "Entrypoint": ["true"], "HostConfig": {"NetworkMode": "bridge"}}
        path = f"/containers/{engine.call('POST', '/containers/create', request)['Id']}"
        engine.call("POST", f"{path}/start")
        assert engine.call("POST", f"{path}/wait")["StatusCode"] == 0
        engine.call("GET", f"{path}/logs?stdout=1&stderr=1")
        engine.call("DELETE", f"{path}?force=1&v=1")

    began = time.monotonic()
    with ThreadPoolExecutor(PARALLEL) as pool:
        list(pool.map(run, range(RUNS)))
    return time.monotonic() - began
