"""Services that runs depend on, with real nodes: scaled up for a waiting run, and down when idle.

The services are processes that listen on a port. The nodes and their runner are processes too, and are killed.
"""

from __future__ import annotations

import json
import os
import signal
import socket
import sys
import tempfile
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any, Final

import pytest

from tests.core.orchestrators.process.support.service_world import LISTENING, started
from tests.support.nodes import Node, node
from tests.support.ports import free_port, free_ports
from tests.support.processes import alive, assert_orphans_end, descendants, until

# Like LISTENING, but it waits for a file first.
GATED: Final = f"""
import os, sys, time
with open(os.path.join(sys.argv[2], "begun"), "a") as begun:
    begun.write("once\\n")
while not os.path.exists(os.path.join(sys.argv[2], "go")):
    time.sleep(0.02)
{LISTENING}
"""
LONG: Final = 300


def service_definition(
    directory: Path, port: int, program: str = LISTENING, sleep_after: int = LONG
) -> Mapping[str, Any]:
    return {
        "Command": [sys.executable, "-I", "-S", "-c", program, str(port), str(directory)],
        "ReadyPort": port,
        "TimeoutSecondBeforeSetReplicasMin": sleep_after,
    }


def configured(service: Mapping[str, Any]) -> str:
    """The configuration of a job and of the service that it depends on."""
    job = {"Command": ["/bin/echo", "done"], "Visibility": "Public", "DependsOn": ["fibonacci1"]}
    return json.dumps({"Configurations": {"fibonacci": job}, "Dependencies": {"fibonacci1": service}})


@contextmanager
def node_with_service(directory: Path, service: Mapping[str, Any], **settings: str) -> Iterator[Node]:
    given = {"SlimFaas__JobsConfiguration": configured(service), "SlimFaas__BackoffSeconds": "0.05"}
    with node(directory / "data", **{**given, **settings}) as running:
        yield running


def wait_reasons(running: Node, run_id: str) -> list[str]:
    return [reason["Detail"] for reason in running.row("fibonacci", run_id).get("Why", [])]


def until_started(directory: Path, processes: int) -> None:
    until(lambda: len(started(directory)) >= processes, f"{processes} processes were started")


def until_waits(running: Node, run_id: str, reason: str) -> None:
    expected = f"'fibonacci1' is not ready: {reason}"
    until(
        lambda: any(detail.startswith(expected) for detail in wait_reasons(running, run_id)),
        f"{run_id} waits: {reason}",
    )


# Scaling --------------------------------------------------------------------------------------------------------------


@pytest.mark.slow
def test_service_is_scaled_up_for_a_waiting_run(tmp_path: Path) -> None:
    port = free_port()
    with node_with_service(tmp_path, service_definition(tmp_path, port, GATED)) as running:
        running.ready()
        assert not (tmp_path / "begun").exists()
        run_id = running.trigger("fibonacci")
        until_waits(running, run_id, f"nothing answers on port {port} yet")
        assert running.row("fibonacci", run_id)["Status"] == "Queued"
        (tmp_path / "go").touch()
        running.until_status("fibonacci", run_id, "Succeeded")
        assert (tmp_path / "begun").read_text() == "once\n"
        assert running.stop() == 0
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
    service = service_definition(tmp_path, free_port(), GATED)
    with node_with_service(tmp_path, service) as running:
        run_id = running.trigger("fibonacci")
        begun = tmp_path / "begun"
        until(lambda: begun.exists() and begun.read_text(), "it is being started")
        children = descendants(running.pid)
        running.popen.kill()  # `kill` would wait until its descendants have closed stderr
        assert_orphans_end(children)
    (tmp_path / "go").touch()
    with node_with_service(tmp_path, service) as running:
        running.until_status("fibonacci", run_id, "Succeeded")
        assert begun.read_text() == "once\nonce\n"
        assert sum(map(alive, started(tmp_path))) == 1


# A shared runner ------------------------------------------------------------------------------------------------------


@contextmanager
def three_nodes(directory: Path, service: Mapping[str, Any]) -> Iterator[tuple[Node, dict[str, Node]]]:
    """A runner and three nodes that share it, all ready."""
    ports = free_ports(3)
    peers = ",".join(f"node-{number}=127.0.0.1:{port}" for number, port in enumerate(ports))
    with ExitStack() as stack:
        address = f"unix:{stack.enter_context(tempfile.TemporaryDirectory())}/runner.sock"
        shared = {"SlimFaas__Runner": address, "SlimFaas__BackoffSeconds": "0.05"}
        runner = Node({**shared, "SlimData__Directory": str(directory / "runner")}, "runner")
        stack.callback(runner.kill)
        runner.ready()
        nodes = {}
        for name in ("node-0", "node-1", "node-2"):
            own = {"SlimData__Name": name, "SlimData__Peers": peers, **shared}
            nodes[name] = stack.enter_context(node_with_service(directory / name, service, **own))
        for each in nodes.values():
            each.ready()
        yield runner, nodes


def leader(nodes: Mapping[str, Node]) -> str:
    """The leader, as any of these nodes says."""
    found: list[str] = []

    def known() -> bool:
        body = next(iter(nodes.values())).client.request("GET", "/cluster?consistency=stale").body
        found.append(body["Leader"])
        return found[-1] in nodes

    until(known, "one of them leads")
    return found[-1]


@pytest.mark.slow
def test_service_start_survives_a_failover(tmp_path: Path) -> None:
    port = free_port()
    with three_nodes(tmp_path, service_definition(tmp_path, port, GATED, sleep_after=1)) as (runner, nodes):
        lost = leader(nodes)
        run_id = nodes[lost].trigger("fibonacci")
        until(lambda: (tmp_path / "begun").exists(), "it is being started")
        nodes.pop(lost).kill()
        next_leader = nodes[leader(nodes)]
        until_waits(next_leader, run_id, f"nothing answers on port {port} yet")
        (tmp_path / "go").touch()
        next_leader.until_status("fibonacci", run_id, "Succeeded")
        assert (tmp_path / "begun").read_text() == "once\n"
        until(lambda: not any(map(alive, started(tmp_path))), "it is scaled to 0 again")
        children = descendants(runner.pid)
        runner.popen.kill()  # `kill` would wait until its descendants have closed stderr
        assert_orphans_end(children)


@pytest.mark.slow
def test_restarted_runner_restarts_services(tmp_path: Path) -> None:
    with three_nodes(tmp_path, service_definition(tmp_path, free_port(), GATED)) as (runner, nodes):
        some = nodes["node-0"]
        run_id = some.trigger("fibonacci")
        until(lambda: (tmp_path / "begun").exists(), "it is being started")
        runner.kill()
        (tmp_path / "go").touch()
        settings = {"SlimData__Directory": str(tmp_path / "runner"), "SlimFaas__Runner": runner_address(runner)}
        with Node(settings, "runner"):
            some.until_status("fibonacci", run_id, "Succeeded")
            assert len(started(tmp_path)) == 1


def runner_address(runner: Node) -> str:
    return str(runner.logged("ready")[0]["runner"])
