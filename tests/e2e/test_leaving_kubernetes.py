"""A node whose jobs ran on Kubernetes starts again with KUBECONFIG, but without an orchestrator."""

from tests.e2e.support.namespaces import temporary_namespace
from tests.support.nodes import node

UNSCHEDULABLE = {"spec": {"nodeSelector": {"disk": "none"}}}


def test_no_run_of_the_cluster_executes_on_the_host(plane, admin, tmp_path):
    """No pod is ever scheduled, so only a process on the host could create the file."""
    ran = tmp_path / "ran"
    job = {
        "Image": "none",
        "Command": ["touch", str(ran)],
        "PodTemplate": UNSCHEDULABLE,
        "NumberParallelJob": 1,
        "Requeue": {"Times": 1, "DelaySeconds": 1},
    }
    with temporary_namespace(admin) as namespace:
        settings = {
            "SlimFaas__Namespace": namespace,
            "SlimFaas__HttpHost": "127.0.0.1",
            "SlimFaas__TrustedNetworks": "127.0.0.0/8",
            "KUBECONFIG": str(plane.kubeconfig("admin")),
            "no_proxy": "127.0.0.1",
        }

        def listed(path):
            return [each["metadata"]["uid"] for each in admin.get(path).body["items"]]

        with node(tmp_path / "data", {"clean": job}, SlimFaas__Orchestrator="Kubernetes", **settings) as served:
            active, queued = served.trigger("clean"), served.trigger("clean")
            served.until(lambda: listed(f"/api/v1/namespaces/{namespace}/pods"), "the first run has a pod")
        jobs = listed(f"/apis/batch/v1/namespaces/{namespace}/jobs")

        with node(tmp_path / "data", {"clean": job}, SlimFaas__Orchestrator=None, **settings) as served:
            assert served.until_status("clean", active, "Failed")["Reason"] == "JobVanished"
            assert served.until_status("clean", queued, "Failed")["Reason"] == "CreateRejected"
            served.until(lambda: {row["Status"] for row in served.get("/job/clean")} == {"Failed"}, "all tries end")
            assert len(served.get("/job/clean")) > 2
        assert not ran.exists()
        assert listed(f"/apis/batch/v1/namespaces/{namespace}/jobs") == jobs
