"""Pods that are stopped, and the output that a service keeps of them.

The test node removes a pod as soon as its process has ended, which is sooner than a kubelet does.
"""

import re
from contextlib import contextmanager

from tests.support.processes import paused, until

_OPEN_LOGS = re.compile(r'^apiserver_longrunning_requests\{.*subresource="log".*\} (\d+)$', re.MULTILINE)


def open_logs(admin):
    """How many logs the API server is serving, by its own metrics."""
    return sum(map(int, _OPEN_LOGS.findall(admin.get("/metrics").body)))


@contextmanager
def signal_delayed(plane, logs=1):
    """Pods that are deleted in this block get their signal only when so many logs are being read."""
    admin = plane.api("admin")
    with paused(plane.components["node-0"].popen.pid):
        yield
        until(lambda: open_logs(admin) >= logs, f"{logs} logs are being read")


def evict(admin, namespace, pod):
    eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod}}
    assert admin.post(f"/api/v1/namespaces/{namespace}/pods/{pod}/eviction", eviction).status == 201


def pods_by_run(admin, namespace):
    """The name of each run's pod. Each must have only one."""
    pods = (each["metadata"] for each in admin.get(f"/api/v1/namespaces/{namespace}/pods").body["items"])
    return {each["labels"]["slimfaas-job-element-id"]: each["name"] for each in pods}


def kept_output(node, run):
    """The kept output of the run's first attempt. None while its live output exists, or if there is none."""

    def answered():
        response = node.try_request("GET", f"/runs/{run}/logs?attempt=1")
        return None if response.is_retryable else response

    response = until(answered, "the node answers")
    return response.body if response.status == 200 and response.headers["X-SlimFaas-Output"] == "kept" else None
