"""The configuration of a demonstration: jobs that record what they do, and a service that they depend on."""

from __future__ import annotations

import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from slimjobs.deploy.demo.local_cluster import NODES, PORT_RANGE, LocalCluster, free_ports, node_ports
from slimjobs.deploy.server.peering import RAFT_PORT

RUNNER: Final = "runner"
JOB: Final = "fibonacci"
SERVICE: Final = "fibonacci1"
SERVICE_PORT_OFFSET: Final = 3081
SERVICE_IDLE_SECONDS: Final = 60
SLOTS: Final = 3
PROCESS_LOG: Final = "witnessed"

# Retry soon: whoever has just killed a run wants to see it start again.
SETTINGS: Final = {"SlimFaas__BackoffSeconds": "1"}

# Each process of a job records its start and end in a file, independently of the service.
FIBONACCI: Final = """\
import os, sys, time
def witness(word):
    with open(sys.argv[1], "a") as witnessed:
        witnessed.write(f"{os.environ['SLIMFAAS_JOB_ID']} {word}\\n")
witness("began")
n, a, b = int(sys.argv[2]), 0, 1
for _ in range(n):
    a, b = b, a + b
time.sleep(2)
print(f"fibonacci({n}) = {a}")
witness("ended")
"""

# The service that the jobs depend on. It only has to accept connections.
FIBONACCI1: Final = """\
import socket, sys
with socket.create_server(("127.0.0.1", int(sys.argv[1]))) as server:
    while True:
        server.accept()[0].close()
"""


class DemoCluster(LocalCluster, frozen=True):
    """The place of a demonstration, with the port of the service that its jobs depend on."""

    service_port: int

    @property
    def process_log(self) -> Path:
        """The file in which the jobs' processes record their starts and ends."""
        return _process_log(self.directory)


def _process_log(directory: Path) -> Path:
    return directory.absolute() / PROCESS_LOG


async def cluster_with_free_ports(directory: Path, http_port: int) -> DemoCluster:
    """A stage with the first free ports from `http_port` on, and from the default ones for peers. Raises
    `CommandError`.
    """
    http_ports, raft_ports = await node_ports(http_port), await node_ports(RAFT_PORT)
    # While the service sleeps, nothing listens on its port. So it is derived from the first node's port, which no other
    # demonstration can have.
    first = http_ports[NODES[0]] + SERVICE_PORT_OFFSET
    (service_port,) = await free_ports(first if first + PORT_RANGE < 65536 else first - 2 * SERVICE_PORT_OFFSET, 1)
    jobs = {
        "Configurations": {JOB: _definition(_process_log(directory))},
        "Dependencies": {SERVICE: _service(service_port)},
    }
    return DemoCluster(directory, http_ports, raft_ports, jobs, SETTINGS, service_port)


def _service(port: int) -> Mapping[str, object]:
    return {
        "Command": [sys.executable, "-I", "-S", "-c", FIBONACCI1, str(port)],
        "ReadyPort": port,
        "TimeoutSecondBeforeSetReplicasMin": SERVICE_IDLE_SECONDS,
    }


def _definition(process_log: Path) -> Mapping[str, object]:
    return {
        "DependsOn": [SERVICE],
        "Command": [sys.executable, "-I", "-c", FIBONACCI, str(process_log)],
        "NumberParallelJob": SLOTS,
        "Visibility": "Public",
        "BackoffLimit": 6,  # how often the demonstration may be killed during one run
        "TtlSecondsAfterFinished": 3600,
    }
