"""Stops that arrive after a job has exited with 0, while the kubelet still reports its pod as `Running`."""

import pytest

from slimjobs.client import Conflict
from tests.e2e.kubelet.support.installation import eventually, new_installation
from tests.e2e.kubelet.support.ledger import Ledger
from tests.e2e.kubelet.support.workload import Workload, chart_values

# A pod's phase waits for its native sidecars. This one ignores SIGTERM, so the phase lags for the whole grace period.
SIDECAR = {"name": "sidecar", "image": "busybox:1", "command": ["sleep", "3600"], "restartPolicy": "Always"}
GRACE_SECONDS = 20


def test_finished_work_is_not_repeated(kubeconfig, tmp_path):
    ledger = Ledger(tmp_path)
    values = chart_values(ledger)
    jobs = values["configuration"]["Configurations"]
    jobs["probe"] |= {"OnSuccess": ["report"]}
    jobs["probe"]["PodTemplate"]["spec"] |= {
        "initContainers": [SIDECAR],
        "terminationGracePeriodSeconds": GRACE_SECONDS,
    }
    del values["configuration"]["Schedules"]
    with new_installation(kubeconfig) as nodes:
        nodes.create_token()
        nodes.install_chart(**values)
        nodes.until_ready(3)
        workload = Workload(nodes, ledger)

        def exited_run():
            run = workload.trigger("probe")
            eventually(lambda: workload.get(f"/runs/{run}")["ExitCode"] == 0, "the log has the exit")
            assert [pod["status"]["phase"] for pod in nodes.pods_of(run)] == ["Running"]
            assert workload.get(f"/runs/{run}")["Status"] == "Running"
            return run

        cancelled = exited_run()
        with pytest.raises(Conflict, match="exited with 0"):
            nodes.client().cancel(cancelled)
        deleted = exited_run()
        workload.request("DELETE", f"/job/probe/{deleted}")

        for run in (cancelled, deleted):
            eventually(lambda run=run: workload.has_ended(run), "the run ends")
            assert workload.get(f"/runs/{run}")["Status"] == "Succeeded"
            eventually(lambda run=run: run in {each.label for each in ledger.attempts()}, "its follow-up starts")
        assert workload.request("POST", "/runs/retry?job=probe&status=Failed").body["Count"] == 0
        assert [(each.run, each.state) for each in ledger.attempts() if each.job == "probe"] == [
            (cancelled, "finished"),
            (deleted, "finished"),
        ]


def test_result_survives_a_restart_and_an_eviction(kubeconfig, tmp_path):
    held_sidecar = SIDECAR | {
        "command": ["sh", "-c", "until test -e /test/released; do sleep 1; done"],
        "volumeMounts": [{"name": "test", "mountPath": "/test"}],
    }
    spec = {
        "initContainers": [held_sidecar],
        "volumes": [{"name": "test", "hostPath": {"path": str(tmp_path)}}],
        "terminationGracePeriodSeconds": 3600,
    }
    job = {
        "Image": "busybox:1",
        "Command": ["sh", "-c", 'printf 42 > "$SLIMFAAS_RESULT_FILE"'],
        "KeepResult": True,
        "PodTemplate": {"spec": spec},
    }
    with new_installation(kubeconfig) as nodes:
        nodes.create_token()
        nodes.install_chart(replicas=1, configuration={"Configurations": {"answer": job}}, accessTokensSecret="access")
        nodes.until_ready(1)
        run = nodes.trigger("answer")
        eventually(lambda: nodes.request("GET", f"/runs/{run}")["ExitCode"] == 0, "the log has the exit")
        assert "Result" not in nodes.request("GET", f"/runs/{run}")
        nodes.scale(0)
        eventually(lambda: not nodes.pods(), "the node is down")

        [pod] = nodes.pods_of(run)
        assert pod["status"]["phase"] == "Running"
        name = pod["metadata"]["name"]
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}}
        assert nodes.admin.post(f"/api/v1/namespaces/{nodes.namespace}/pods/{name}/eviction", eviction).status == 201
        (tmp_path / "released").touch()
        # The controller may create another pod, which waits at its gate.
        eventually(lambda: all(each["metadata"]["name"] != name for each in nodes.pods_of(run)), "its pod is gone")
        nodes.scale(1)
        nodes.until_ready(1)

        ended = nodes.result("answer", run)
        assert (ended["Status"], ended["Attempts"]) == ("Succeeded", 1)
        assert ended["Result"] == "42"
        assert "Warnings" not in ended
