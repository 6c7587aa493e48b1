"""Nomad as a contender: three servers, where a trigger is the dispatch of a parameterized batch job.

An agent is only started where loopback is the only network, and with everything switched off that looks for other
services. Its limits on connections are lifted and it logs only errors, so that neither slows it down.
"""

from __future__ import annotations

import base64
import json
import shutil
import tempfile
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any, Final, NamedTuple

from tests.bench.contenders import PAGE_SIZE, PARALLEL_RUNS, PAYLOAD_BYTES, LeaderApi, RunsOfTrue
from tests.bench.loopback_only import require_loopback_only
from tests.bench.wrk import HOST, KEY, HttpRequest, LoadError
from tests.cluster.components import Component
from tests.support.ports import free_ports

DISPATCH: Final = json.dumps({"Payload": base64.b64encode(b"x" * PAYLOAD_BYTES).decode()})
TASK_MIB: Final = 128
"""Nomad has no cap on the runs of a job, so the client offers the memory for `PARALLEL_RUNS` of them."""

CLIENT: Final = {
    "enabled": True,
    "network_interface": "lo",
    "cpu_total_compute": 100_000,
    "memory_total_mb": PARALLEL_RUNS * TASK_MIB,
    "gc_max_allocs": 1000,  # as many ended runs as slimjobs keeps
    "options": {
        "driver.allowlist": "raw_exec",
        "fingerprint.denylist": "env_aws,env_gce,env_azure,env_digitalocean,consul,vault",
    },
}


class AgentPorts(NamedTuple):
    http: int
    rpc: int
    serf: int


class Nomad:
    """Its files stay in the directory: a client leaves mounts there, which only end with the namespace."""

    name = "Nomad"

    def __init__(self, directory: Path) -> None:
        self._directory = directory

    @contextmanager
    def accepting(self) -> Iterator[LeaderApi]:
        """Servers without schedulers, so that all their time goes to requests."""
        with self._servers(num_schedulers=0) as (leader, ports):
            # A dispatch with a token scans all earlier ones of its job, so those get a job of their own.
            trigger, keyed = _register(ports.http, "bench"), _register(ports.http, "keyed")
            runs = [trigger.send()["DispatchedJobID"] for _ in range(PAGE_SIZE)]
            read_page = HttpRequest(ports.http, "GET", f"/v1/jobs?prefix=bench/&per_page={PAGE_SIZE}")
            assert len(read_page.send()) == PAGE_SIZE
            keyed = keyed._replace(path=f"{keyed.path}?idempotency_token={KEY}")
            assert keyed.send()["DispatchedJobID"] != keyed.send()["DispatchedJobID"]
            yield LeaderApi(leader.pid, trigger, keyed, HttpRequest(ports.http, "GET", f"/v1/job/{runs[0]}"), read_page)

    @contextmanager
    def running(self) -> Iterator[RunsOfTrue]:
        """Servers with their default schedulers, and one client that starts processes without isolation."""
        with self._servers() as (_, ports):
            role = {
                "client": {**CLIENT, "servers": [f"{HOST}:{ports.rpc}"]},
                "plugin": [{"raw_exec": {"config": {"enabled": True}}}],
            }
            with self._agent("client", AgentPorts(*free_ports(3)), role) as client:
                _until(client, ports.http, "/v1/nodes", lambda nodes: any(each["Status"] == "ready" for each in nodes))
                allocations = HttpRequest(ports.http, "GET", "/v1/allocations?task_states=false")
                yield RunsOfTrue(
                    _register(ports.http, "true"),
                    lambda: sum(each["ClientStatus"] == "complete" for each in allocations.send()),
                )

    @contextmanager
    def _servers(self, **settings: object) -> Iterator[tuple[Component, AgentPorts]]:
        """Three voters. Yields their leader."""
        free = free_ports(9)
        ports = {f"server-{number}": AgentPorts(*free[number::3]) for number in range(3)}
        join = {"retry_join": [f"{HOST}:{each.serf}" for each in ports.values()], "retry_interval": "1s"}
        role = {"server": {"enabled": True, "bootstrap_expect": 3, "server_join": join, **settings}}
        with ExitStack() as stack:
            agents = {name: stack.enter_context(self._agent(name, own, role)) for name, own in ports.items()}
            agent, port, path = agents["server-0"], ports["server-0"].http, "/v1/operator/raft/configuration"
            _until(agent, port, path, lambda raft: sum(each["Voter"] for each in raft["Servers"]) == len(agents))
            members = HttpRequest(port, "GET", path).send()["Servers"]
            [leader] = (each["Node"].removesuffix(".global") for each in members if each["Leader"])
            yield agents[leader], ports[leader]

    @contextmanager
    def _agent(self, name: str, ports: AgentPorts, role: Mapping[str, object]) -> Iterator[Component]:
        require_loopback_only()
        directory = Path(tempfile.mkdtemp(dir=self._directory)).resolve()
        configuration = {
            "name": name,
            "data_dir": str(directory / "data"),
            "bind_addr": HOST,
            "advertise": dict.fromkeys(ports._fields, HOST),
            "ports": ports._asdict(),
            "disable_update_check": True,
            "consul": {"auto_advertise": False, "server_auto_join": False, "client_auto_join": False},
            "limits": {"http_max_conns_per_client": 0, "rpc_max_conns_per_client": 0},
            "log_level": "ERROR",
            **role,
        }
        file = directory / "agent.json"
        file.write_text(json.dumps(configuration))
        with Component(["nomad", "agent", f"-config={file}"], directory / f"{name}.log", is_compiled=False) as agent:
            yield agent


def require_nomad() -> None:
    if shutil.which("nomad") is None:
        raise SystemExit("this benchmark needs nomad on the PATH; `make bench` installs it")


def _register(port: int, name: str) -> HttpRequest:
    """Register a parameterized job that runs `true`. Returns its dispatch."""
    task = {
        "Name": "main",
        "Driver": "raw_exec",
        "Config": {"command": "/bin/true"},
        "Resources": {"MemoryMB": TASK_MIB},
    }
    job = {"ID": name, "Type": "batch", "ParameterizedJob": {}, "TaskGroups": [{"Name": "main", "Tasks": [task]}]}
    HttpRequest(port, "POST", "/v1/jobs", json.dumps({"Job": job})).send()
    return HttpRequest(port, "POST", f"/v1/job/{name}/dispatch", DISPATCH)


def _until(agent: Component, port: int, path: str, holds: Callable[[Any], bool]) -> None:
    """Wait until the response to this path satisfies the condition. Fails with the agent's log."""

    def is_ready() -> bool:
        try:
            return holds(HttpRequest(port, "GET", path).send())
        except OSError, LoadError:
            return False

    agent.until(is_ready, "ready")
