"""Nodes and runners survive while the system refuses them threads, forks or descriptors.

The tests lower the limits of running processes, so nothing has to be used up.
"""

import http.client
import json
import os
import resource
import subprocess
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from itertools import takewhile

import pytest

from tests.support.builds import CURRENT
from tests.support.clusters import cluster
from tests.support.jobs import ENDLESS
from tests.support.processes import descendants
from tests.timing import HANG_SECONDS

pytestmark = [pytest.mark.slow, pytest.mark.real_start]

# Root has no limit on its processes. This user keeps only root's access to files.
UNPRIVILEGED = (
    []
    if os.getuid()
    else [
        "setpriv",
        "--reuid=54321",
        "--securebits=+no_setuid_fixup",
        "--inh-caps=+dac_override",
        "--ambient-caps=+dac_override",
    ]
)
JOBS = {
    # A `HeldJob` forks while it waits, which the limit on processes would refuse.
    "long": {"Command": ["sh", "-c", 'echo started; exec "$@"', "sh", *ENDLESS], "BackoffLimit": 0},
    "short": {"Command": ["true"], "BackoffLimit": 0, "NumberParallelJob": 16},
}


@pytest.fixture(params=["own runner", "shared runner"])
def service(request, tmp_path):
    """A node, and all processes that were started for it. The first of them runs the jobs."""
    settings, is_shared = {"SlimData__SnapshotIntervalEntries": "20"}, request.param == "shared runner"
    build = CURRENT.under(*UNPRIVILEGED)
    with cluster(tmp_path, JOBS, settings, names=["node"], build=build, shared_runner=is_shared) as nodes:
        [node] = nodes
        yield node, [nodes.runner, node] if is_shared else [node]


@contextmanager
def limited(pids, name, value):
    def set_limit(value, check):
        for pid in pids:
            subprocess.run([*UNPRIVILEGED, "prlimit", f"--pid={pid}", f"--{name}={value}:"], check=check)

    set_limit(value, check=True)
    yield
    set_limit(resource.getrlimit(getattr(resource, f"RLIMIT_{name.upper()}"))[0], check=False)  # keepers may be gone


def output(node, job, run):
    return node.request("GET", f"/job/{job}/{run}/logs").content


def run_short(node):
    return node.request("POST", "/job/short?wait=120", {}).json()


def start_long(node):
    run = node.trigger("long")
    node.until(lambda: output(node, "long", run) == b"started\n", "the job has started")
    return run


def survive_without_tasks(node, started):
    long = start_long(node)
    with limited({each.pid for each in started} | descendants(started[0].pid), "nproc", 1):
        assert b"cannot fork a helper process" in output(node, "short", run_short(node)["Id"])
        with ThreadPoolExecutor(16) as clients:
            assert {each["Status"] for each in clients.map(run_short, [node] * 16)} == {"Failed"}
            assert set(clients.map(lambda _: output(node, "long", long), range(32))) == {b"started\n"}
        node.client.cancel(long)
        node.until_status("long", long, "Failed")


def survive_without_descriptors(node, started):
    long = start_long(node)
    with closing(http.client.HTTPConnection("127.0.0.1", node.port, timeout=HANG_SECONDS)) as connection:

        def send(method, path):
            connection.request(method, path)
            return connection.getresponse().read()

        send("POST", "/job/short?wait=120")
        with limited([each.pid for each in started], "nofile", 3):
            send("GET", f"/job/long/{long}/logs")
            send("GET", "/runs")
            # A snapshot becomes due. If the log is waiting for a new file, triggers time out.
            accepted = [*takewhile(bool, (json.loads(send("POST", "/job/short")).get("Id") for _ in range(25)))]
    for run in [*accepted, node.trigger("short")]:
        node.until_status("short", run, "Succeeded")
    assert node.row("long", long)["Status"] == "Running"


def test_service_survives_refusals(service):
    node, started = service
    with node:  # adds its last messages to a failure
        survive_without_tasks(node, started)
        survive_without_descriptors(node, started)
        for each in reversed(started):
            each.stop()
