"""Every node reads the progress of a pod, and responds without it while the pod's log hangs."""

from tests.e2e.support.fault_world import world
from tests.e2e.support.proxy import Hold
from tests.support.clusters import NAMES


def test_progress_of_a_pod(plane, tmp_path):
    def until_progress(node, *expected):
        def is_reached():
            status = node.client.status(run, progress=True)
            return (status.status, status.percent, status.progress_text) == ("Running", *expected)

        service.cluster.until(is_reached, f"the progress is {expected}")

    with world(plane, tmp_path, NAMES) as service:
        run = service.add_run("reporting")
        for node in service.cluster.started:
            until_progress(node, 40, "page 200")
        held = service.proxy.rule(Hold(), "GET", "/log")
        until_progress(service.node, None, None)
        held.release()
        until_progress(service.node, 40, "page 200")
        service.finish(run)
