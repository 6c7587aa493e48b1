"""The digests of a restarted container's images, from the API server to `show`, across a crash of the node."""

from tests.cluster.api import by_kubeconfig
from tests.core.orchestrators.kubernetes.support.objects import container, ended, running
from tests.e2e.support.any_cluster import Namespace, serving
from tests.e2e.support.namespaces import temporary_namespace, ungated_pods
from tests.support.nodes import slimjobs
from tests.support.processes import until

OLD, NEW = (f"sha256:{digit * 64}" for digit in "ab")
UNSCHEDULED = {"spec": {"schedulerName": "nobody"}}  # the test reports the pod's status in place of a kubelet
JOBS = {"report": {"Image": "report", "RestartPolicy": "OnFailure", "BackoffLimit": 3, "PodTemplate": UNSCHEDULED}}


def test_each_attempt_keeps_its_own_digest(kubeconfig, tmp_path):
    def report(digest, status):
        [pod] = until(lambda: ungated_pods(api, namespace.path("", "pods")), "the run has a pod")
        status |= {"name": pod["spec"]["containers"][0]["name"], "imageID": f"docker.io/library/report@{digest}"}
        path = f"{namespace.path('', 'pods', pod['metadata']['name'])}/status"
        assert api.request("PATCH", path, {"status": {"phase": "Running", "containerStatuses": [status]}}).status == 200
        until(lambda: node.client.get(run).image_digest == digest, "the digest is recorded")

    with by_kubeconfig(kubeconfig) as api, temporary_namespace(api) as name:
        namespace = Namespace(kubeconfig, api, name)
        with serving(namespace, tmp_path, JOBS) as node:
            run = node.trigger("report")
            report(OLD, container(running()))
        with serving(namespace, tmp_path, JOBS) as node:
            report(NEW, container(running(20), ended(1), restarts=1))
            shown = slimjobs("show", run, "--url", node.url).stdout
    assert f"  image {OLD} in attempt 1\n  image {NEW} in attempt 2\n" in shown
