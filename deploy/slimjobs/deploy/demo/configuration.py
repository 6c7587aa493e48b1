"""The configuration of a demonstration: jobs that record what they do, and a service that they depend on."""

from __future__ import annotations

import sys
from pathlib import Path
from typing import Final

from slimjobs.deploy.demo.local_cluster import NODES, PORT_RANGE, LocalCluster, free_ports, node_ports
from slimjobs.deploy.demo.showcase import DEFINITIONS, SCHEDULES
from slimjobs.deploy.server.peering import RAFT_PORT

RUNNER: Final = "runner"
JOB: Final = "fibonacci"
SERVICE: Final = "fibonacci1"
SERVICE_PORT_OFFSET: Final = 3081
SERVICE_IDLE_SECONDS: Final = 60
SLOTS: Final = 3
PROCESS_LOG: Final = "witnessed"

# A short backoff, so that a user who kills a run soon sees its next attempt.
SETTINGS: Final = {"SlimFaas__BackoffSeconds": "1"}

# Each process of a job records its start and end in a file, independently of the service.
FIBONACCI: Final = """\
import os, sys, time
def record(event):
    with open(sys.argv[1], "a") as file:
        file.write(f"{os.environ['SLIMFAAS_JOB_ID']} {event}\\n")
record("began")
n, a, b = int(sys.argv[2]), 0, 1
for _ in range(n):
    a, b = b, a + b
time.sleep(2)
print(f"fibonacci({n}) = {a}")
record("ended")
"""

# The service that the jobs depend on. It only has to accept connections.
FIBONACCI1: Final = """\
import socket, sys
with socket.create_server(("127.0.0.1", int(sys.argv[1]))) as server:
    while True:
        server.accept()[0].close()
"""


class DemoCluster(LocalCluster, frozen=True):
    """The cluster of a demonstration, with the port of the service that its jobs depend on."""

    service_port: int

    @property
    def process_log(self) -> Path:
        """The file in which the jobs' processes record their starts and ends."""
        return _process_log(self.directory)


def _process_log(directory: Path) -> Path:
    return directory.absolute() / PROCESS_LOG


async def cluster_with_free_ports(directory: Path, http_port: int) -> DemoCluster:
    """Take the first free ports from `http_port` and from the default peer port on. Raises `CommandError`."""
    http_ports, raft_ports = await node_ports(http_port), await node_ports(RAFT_PORT)
    # The service's port is unbound while it is scaled to zero, so another demo could pick it too. Derive it from the
    # first node's port, which stays bound.
    first = http_ports[NODES[0]] + SERVICE_PORT_OFFSET
    (service_port,) = await free_ports(first if first + PORT_RANGE < 65536 else first - 2 * SERVICE_PORT_OFFSET, 1)
    definition = {
        "DependsOn": [SERVICE],
        "Command": [sys.executable, "-I", "-c", FIBONACCI, str(_process_log(directory))],
        "NumberParallelJob": SLOTS,
        "Visibility": "Public",
        "BackoffLimit": 6,  # how often the demonstration may be killed during one run
        "TtlSecondsAfterFinished": 3600,
    }
    service = {
        "Command": [sys.executable, "-I", "-S", "-c", FIBONACCI1, str(service_port)],
        "ReadyPort": service_port,
        "TimeoutSecondBeforeSetReplicasMin": SERVICE_IDLE_SECONDS,
    }
    jobs = {
        "Configurations": {JOB: definition, **DEFINITIONS},
        "Schedules": SCHEDULES,
        "Dependencies": {SERVICE: service},
    }
    return DemoCluster(directory, http_ports, raft_ports, jobs, SETTINGS, service_port)
