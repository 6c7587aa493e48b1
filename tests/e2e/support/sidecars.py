"""The kubelet's part for a pod with a sidecar. The tests' node runs only a pod's first container, and has no deadlines.

So the first container writes its output and sleeps, and these functions report the rest.
"""

from __future__ import annotations

from tests.support.jobs import ENDLESS
from tests.support.processes import until

WITH_SIDECAR = {
    "Image": "none",
    "Command": ["sh", "-c", f'echo "$SLIMFAAS_JOB_NAME $SLIMJOBS_URL"; {ENDLESS[-1]}'],
    "PodTemplate": {"spec": {"containers": [{"name": "main"}, {"name": "proxy", "image": "none"}]}},
    "StopSidecars": True,
    "TtlSecondsAfterFinished": 600,
}


def end_main_container(admin, namespace, run, exit_code):
    """Report the end of the main container in the run's running pod. Once the pod has a deadline, enforce that."""
    pods = f"/api/v1/namespaces/{namespace}/pods"
    running = f"{pods}?labelSelector=slimfaas-job-element-id%3D{run}&fieldSelector=status.phase%3DRunning"
    [pod] = until(lambda: admin.get(running).body["items"], "a pod runs", pause=0.1)
    path, since = f"{pods}/{pod['metadata']['name']}", pod["status"]["startTime"]

    def ended(code):
        reason = "Error" if code else "Completed"
        return {"terminated": {"exitCode": code, "reason": reason, "startedAt": since, "finishedAt": since}}

    def report(proxy, **status):
        states = {"main": ended(exit_code), "proxy": proxy}
        status["containerStatuses"] = [{"name": name, "image": "none", "state": each} for name, each in states.items()]
        response = admin.request("PATCH", f"{path}/status", {"status": status})
        assert response.status == 200, response

    def has_written():
        response = admin.get(f"{path}/log?container=main")
        return response.status == 200 and response.body

    until(has_written, "the main container has written its output", pause=0.1)
    report({"running": {"startedAt": since}})
    until(lambda: admin.get(path).body["spec"].get("activeDeadlineSeconds") == 1, "the pod has a deadline", pause=0.1)
    report(ended(143), phase="Failed", reason="DeadlineExceeded")
