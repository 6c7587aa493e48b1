"""Services that runs depend on, with real nodes: scaled up for a waiting run, and down when idle.

The services are processes that listen on a port. The nodes and their runner are processes too, and are killed.
"""

from __future__ import annotations

import json
import os
import signal
import socket
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final

import pytest

from tests.core.orchestrators.process.support.service_world import LISTENING, started
from tests.support.clusters import Cluster
from tests.support.jobs import HeldJob
from tests.support.nodes import Node, node
from tests.support.ports import free_port
from tests.support.processes import alive, assert_orphans_end, descendants, until

LONG: Final = 300


def service_definition(
    directory: Path, port: int, gate: HeldJob | None = None, sleep_after: int = LONG
) -> Mapping[str, Any]:
    """With a gate, the service listens only once that is released."""
    prefix = gate.command('hold; exec "$@"') if gate else []
    return {
        "Command": [*prefix, sys.executable, "-I", "-S", "-c", LISTENING, str(port), str(directory)],
        "ReadyPort": port,
        "TimeoutSecondBeforeSetReplicasMin": sleep_after,
    }


def configured(service: Mapping[str, Any]) -> str:
    """The configuration of a job and of the service that it depends on."""
    job = {"Command": ["/bin/echo", "done"], "Visibility": "Public", "DependsOn": ["fibonacci1"]}
    return json.dumps({"Configurations": {"fibonacci": job}, "Dependencies": {"fibonacci1": service}})


def settings_for(service: Mapping[str, Any]) -> dict[str, str]:
    return {"SlimFaas__JobsConfiguration": configured(service), "SlimFaas__BackoffSeconds": "0.05"}


def node_with_service(directory: Path, service: Mapping[str, Any], **settings: str) -> Node:
    return node(directory / "data", **settings_for(service) | settings)


def wait_reasons(running: Node, run_id: str) -> list[str]:
    """Empty during an election."""
    response = running.request("GET", f"/job/fibonacci/{run_id}")
    assert response.status == 200 or response.is_retryable, response
    return [reason["Detail"] for reason in response.body.get("Why", [])]


def until_started(directory: Path, processes: int) -> None:
    until(lambda: len(started(directory)) >= processes, f"{processes} processes were started")


def until_waits(running: Node, run_id: str, reason: str) -> None:
    expected = f"'fibonacci1' is not ready: {reason}"
    running.until(
        lambda: any(detail.startswith(expected) for detail in wait_reasons(running, run_id)),
        f"{run_id} waits: {reason}",
    )


# Scaling --------------------------------------------------------------------------------------------------------------


@pytest.mark.slow
def test_service_is_scaled_up_for_a_waiting_run(tmp_path: Path) -> None:
    port, gate = free_port(), HeldJob(tmp_path)
    with node_with_service(tmp_path, service_definition(tmp_path, port, gate)) as running:
        running.ready()
        assert not gate.pids()
        run_id = running.trigger("fibonacci")
        until_waits(running, run_id, f"nothing answers on port {port} yet")
        assert running.row("fibonacci", run_id)["Status"] == "Queued"
        gate.release()
        running.until_status("fibonacci", run_id, "Succeeded")
        assert len(gate.pids()) == 1
        running.stop()
        assert not any(map(alive, started(tmp_path)))


@pytest.mark.slow
def test_idle_service_is_scaled_down(tmp_path: Path) -> None:
    with node_with_service(tmp_path, service_definition(tmp_path, free_port(), sleep_after=1)) as running:
        running.until_status("fibonacci", running.trigger("fibonacci"), "Succeeded")
        (pid,) = started(tmp_path)
        until(lambda: not alive(pid), "it is scaled to 0")
        running.until_status("fibonacci", running.trigger("fibonacci"), "Succeeded")
        assert len(started(tmp_path)) == 2


@pytest.mark.slow
def test_running_service_is_reused(tmp_path: Path) -> None:
    with node_with_service(tmp_path, service_definition(tmp_path, free_port())) as running:
        for _ in range(3):
            running.until_status("fibonacci", running.trigger("fibonacci"), "Succeeded")
        assert len(started(tmp_path)) == 1


# Failures -------------------------------------------------------------------------------------------------------------


@pytest.mark.slow
def test_dead_service_is_restarted(tmp_path: Path) -> None:
    with node_with_service(tmp_path, service_definition(tmp_path, free_port())) as running:
        for starts in (1, 2, 3):
            running.until_status("fibonacci", running.trigger("fibonacci"), "Succeeded")
            assert len(started(tmp_path)) == starts
            os.kill(started(tmp_path)[-1], signal.SIGKILL)
            until_started(tmp_path, starts + 1)


@pytest.mark.slow
def test_occupied_port_is_a_wait_reason(tmp_path: Path) -> None:
    port = free_port()
    with node_with_service(tmp_path, service_definition(tmp_path, port)) as running:
        with socket.create_server(("127.0.0.1", port)):
            run_id = running.trigger("fibonacci")
            until_waits(running, run_id, f"port {port} is taken by another process")
            assert started(tmp_path) == []
        running.until_status("fibonacci", run_id, "Succeeded")


@pytest.mark.slow
def test_missing_command_is_a_wait_reason(tmp_path: Path) -> None:
    file, port = tmp_path / "jobs.json", free_port()
    broken = {"Command": ["no-such-program"], "ReadyPort": port}
    file.write_text(configured(broken))
    settings = {"SlimFaas__JobsConfiguration": "", "SlimFaas__JobsConfigurationFile": str(file)}
    with node_with_service(tmp_path, broken, **settings) as running:
        run_id = running.trigger("fibonacci")
        until_waits(running, run_id, "its program cannot be started: No such file or directory")
        file.write_text(configured(service_definition(tmp_path, port)))
        running.until_status("fibonacci", run_id, "Succeeded")


@pytest.mark.slow
def test_changed_command_replaces_the_process(tmp_path: Path) -> None:
    file, port = tmp_path / "jobs.json", free_port()
    (tmp_path / "old").mkdir()
    (tmp_path / "new").mkdir()
    old, new = service_definition(tmp_path / "old", port), service_definition(tmp_path / "new", port)
    file.write_text(configured(old))
    settings = {"SlimFaas__JobsConfiguration": "", "SlimFaas__JobsConfigurationFile": str(file)}
    with node_with_service(tmp_path, old, **settings) as running:
        running.until_status("fibonacci", running.trigger("fibonacci"), "Succeeded")
        file.write_text(configured(new))
        until_started(tmp_path / "new", 1)
        assert not any(map(alive, started(tmp_path / "old")))
        running.until_status("fibonacci", running.trigger("fibonacci"), "Succeeded")


@pytest.mark.slow
def test_service_dies_with_its_node(
    tmp_path: Path,
) -> None:
    gate = HeldJob(tmp_path)
    service = service_definition(tmp_path, free_port(), gate)
    with node_with_service(tmp_path, service) as running:
        run_id = running.trigger("fibonacci")
        gate.ready()
        children = descendants(running.pid)
        running.popen.kill()  # `kill` would wait until its descendants have closed stderr
        assert_orphans_end(children)
    gate.release()
    with node_with_service(tmp_path, service) as running:
        running.until_status("fibonacci", run_id, "Succeeded")
        assert len(gate.pids()) == 2
        assert sum(map(alive, started(tmp_path))) == 1


# A shared runner ------------------------------------------------------------------------------------------------------


@pytest.mark.slow
def test_service_start_survives_a_failover(tmp_path: Path) -> None:
    port, gate = free_port(), HeldJob(tmp_path)
    with Cluster(tmp_path, settings_for(service_definition(tmp_path, port, gate, sleep_after=1))) as nodes:
        run_id = nodes.start().ready().trigger("fibonacci")
        gate.ready()
        nodes.leader().kill()
        next_leader = nodes.leader()
        until_waits(next_leader, run_id, f"nothing answers on port {port} yet")
        gate.release()
        next_leader.until_status("fibonacci", run_id, "Succeeded")
        assert len(gate.pids()) == 1
        until(lambda: not any(map(alive, started(tmp_path))), "it is scaled to 0 again")
        children = descendants(nodes.runner.pid)
        nodes.runner.popen.kill()  # `kill` would wait until its descendants have closed stderr
        assert_orphans_end(children)


@pytest.mark.slow
def test_restarted_runner_restarts_services(tmp_path: Path) -> None:
    gate = HeldJob(tmp_path)
    with Cluster(tmp_path, settings_for(service_definition(tmp_path, free_port(), gate))) as nodes:
        run_id = nodes.start().ready().trigger("fibonacci")
        first = gate.ready()
        nodes.runner.kill()
        assert_orphans_end([first])
        gate.release()
        nodes.runner.start()
        nodes["node-0"].until_status("fibonacci", run_id, "Succeeded")
        assert len(started(tmp_path)) == 1
