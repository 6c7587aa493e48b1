"""The chart's backup and the manual's restore, in a restricted namespace with a quota."""

from tests.e2e.kubelet.support.images import NODE
from tests.e2e.kubelet.support.installation import eventually, new_installation
from tests.e2e.support.any_cluster import Namespace
from tests.e2e.support.platforms import documented, restrict

RESOURCES = {"Limits": {"cpu": "100m", "memory": "32Mi"}}
GREET = {"Image": "busybox:1", "Command": ["echo", "hello"], "Visibility": "Public", "TtlSecondsAfterFinished": 3600}


def test_backup_is_restored_as_documented(kubeconfig):
    def succeeds(selector):
        def ended():
            return [pod for pod in nodes.pods(selector) if pod["status"]["phase"] in ("Succeeded", "Failed")]

        eventually(ended, f"{selector} ends")
        assert ended()[0]["status"]["phase"] == "Succeeded", nodes.log(ended()[0])

    [restricted] = documented("kubernetes.md", "Pods of jobs")
    claim, recover = documented("kubernetes.md", "Restore a backup")
    claim["spec"]["storageClassName"], recover["spec"]["containers"][0]["image"] = "disk", NODE
    recover["metadata"]["labels"] = {"app": "recover"}
    with new_installation(kubeconfig) as nodes:
        admin, namespace = nodes.admin, Namespace(kubeconfig, nodes.admin, nodes.namespace)
        restrict(admin, nodes.namespace)
        nodes.apply({**claim, "metadata": {"name": "slimfaas-backups"}})
        nodes.install_chart(
            replicas=1,
            resources={"requests": {"cpu": "50m"}},
            configuration={"Configurations": {"greet": {**GREET, **restricted, "Resources": RESOURCES}}},
            backup={"schedule": "@yearly", "claim": "slimfaas-backups"},
        )
        nodes.until_ready(1)
        run = nodes.trigger("greet")
        assert nodes.result("greet", run)["Status"] == "Succeeded"
        backup = admin.get(namespace.path("batch", "cronjobs", "slimfaas-backup")).body["spec"]["jobTemplate"]
        namespace.post("batch", "jobs", {**backup, "metadata": {"name": "backup"}})
        succeeds("app=slimfaas-backup")

        nodes.scale(0)
        eventually(lambda: not nodes.pods(), "the node is gone")
        lost = namespace.path("", "persistentvolumeclaims", claim["metadata"]["name"])
        eventually(lambda: admin.request("DELETE", lost).status == 404, "its volume is gone")
        nodes.apply(claim, recover)
        succeeds("app=recover")
        nodes.scale(1)
        nodes.until_ready(1)
        assert nodes.result("greet", run)["Status"] == "Succeeded"
