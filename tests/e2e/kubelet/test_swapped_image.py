"""SlimFaas' own manifests, in which only the images are replaced."""

import re
import secrets
from pathlib import Path

import pytest
import yaml

from slimjobs.client import Client
from tests.e2e.kubelet.support.images import FIBONACCI, NODE
from tests.e2e.kubelet.support.installation import eventually, new_installation
from tests.e2e.kubelet.support.terminal import Terminal
from tests.e2e.support.manifests import DEMO, built, one, path_of

PRINTED = Path(__file__).parents[1] / "specification.yaml"


@pytest.fixture
def nodes(kubeconfig):
    """A namespace with what the manifests mention but do not print: the account with our Role, and a dependency."""
    ours = built(DEMO)
    dependency = one(ours, "Deployment", "fibonacci1")
    [container] = dependency["spec"]["template"]["spec"]["containers"]
    container.update(image="busybox:1", command=["sh", "-c", "trap exit TERM; sleep 3600 & wait"])
    with new_installation(kubeconfig) as installation:
        installation.apply(
            dependency, *(one(ours, kind, "slimfaas") for kind in ("ServiceAccount", "Role", "RoleBinding"))
        )
        yield installation


def printed():
    text = PRINTED.read_text().replace("axaguildev/slimfaas:latest", NODE)
    objects = yaml.safe_load_all(text.replace("axaguildev/fibonacci-batch:latest", FIBONACCI))
    return [each for each in objects if each["kind"] != "Namespace"]


def assert_runs_job(nodes):
    run = nodes.trigger("fibonacci", "30")
    assert nodes.result("fibonacci", run)["Status"] == "Succeeded"
    assert nodes.output("fibonacci", run) == "832040\n"
    return run


def test_printed_stateful_set_starts_and_restarts(nodes):
    nodes.apply(*printed())
    old = nodes.until_ready(1)
    assert_runs_job(nodes)
    nodes.delete_pods()
    nodes.until_ready(1, without=old)
    assert_runs_job(nodes)


def apply_remedy(nodes, objects, status):
    """Add the lines of the fault in this output of `status`, and wait for the new pod."""
    stateful_set, old = one(objects, "StatefulSet", "slimfaas"), nodes.pods()
    lines = yaml.safe_load("\n".join(re.findall("`(.*?)`", status)))
    pod = stateful_set["spec"]["template"]["spec"]
    pod["containers"][0]["volumeMounts"] = lines.pop("volumeMounts")
    if claims := lines.pop("volumeClaimTemplates", None):
        claims[0]["spec"]["storageClassName"] = "disk"  # this cluster has no default
        stateful_set["spec"]["volumeClaimTemplates"] = claims
    pod.update(lines)
    assert nodes.admin.request("DELETE", f"{path_of(stateful_set)}/slimfaas").status == 200
    eventually(lambda: not nodes.pods(), "the pod is gone")
    nodes.apply(stateful_set)
    nodes.until_ready(1, without=old)


@pytest.mark.parametrize("has_empty_dir", [True, False], ids=["as printed", "without volumes"])
def test_remedy_for_data_on_no_volume_keeps_the_data(nodes, kubeconfig, tmp_path, has_empty_dir):
    terminal, kubectl = Terminal(kubeconfig, tmp_path), f"kubectl -n {nodes.namespace}"
    in_pod, objects = f"{kubectl} exec slimfaas-0 --", printed()
    if not has_empty_dir:
        del one(objects, "StatefulSet", "slimfaas")["spec"]["template"]["spec"]["volumes"]
    nodes.apply(*objects)
    nodes.until_ready(1)
    status = terminal.run(f"{in_pod} slimjobs status", exit_code=1)
    assert "is on no volume" in status
    run = assert_runs_job(nodes)
    terminal.run(f"{kubectl} delete job fibonacci-slimfaas-job-{run}")  # the next node would report it as left behind

    apply_remedy(nodes, objects, status)
    assert "nothing needs attention" in terminal.run(f"{in_pod} slimjobs status")
    terminal.run(f"{in_pod} slimjobs queue pause fibonacci")
    queued = nodes.trigger("fibonacci", "30")
    if has_empty_dir:
        with terminal.forwarding(f"{kubectl} port-forward pod/slimfaas-0 5000"):
            administrator = Client("http://localhost:5000", token=terminal.run(f"{in_pod} cat /database/local-token"))
            for _ in range(300):  # three times the sizeLimit
                run = administrator.request("POST", "/job/fibonacci", {"Args": [secrets.token_hex(50_000)]}).body["Id"]
                administrator.request("DELETE", f"/job/fibonacci/{run}")
        used = terminal.run(f"{in_pod} du --summarize --block-size=1 /database")  # as the kubelet measures it
        assert int(used.split()[0]) <= 10 << 20

    terminal.run(f"{in_pod} sh -c 'kill 1'")
    eventually(lambda: nodes.pods()[0]["status"]["containerStatuses"][0]["restartCount"], "the container has restarted")
    eventually(nodes.serves, "the node serves")
    assert nodes.request("GET", f"/job/fibonacci/{queued}")["Status"] == "Queued"


def test_ordered_stateful_set_starts_restarts_and_rolls(nodes):
    # What SlimFaas' demonstration adds to the printed manifests.
    objects = printed()
    one(objects, "Service", "slimfaas")["spec"].update(clusterIP="None", publishNotReadyAddresses=True)
    spec = one(objects, "StatefulSet", "slimfaas")["spec"]
    claim = {
        "accessModes": ["ReadWriteOnce"],
        "storageClassName": "folder",
        "resources": {"requests": {"storage": "2Gi"}},
    }
    claims = [{"metadata": {"name": "slimfaas-volume"}, "spec": claim}]
    spec.update(podManagementPolicy="OrderedReady", replicas=3, volumeClaimTemplates=claims)
    del spec["template"]["spec"]["volumes"]
    [container] = spec["template"]["spec"]["containers"]
    container["readinessProbe"] = {"httpGet": {"path": "/ready", "port": 5000}, "periodSeconds": 2, "timeoutSeconds": 8}
    container["env"].append({"name": "SlimData__Directory", "value": "/database"})
    container["volumeMounts"] = [{"name": "slimfaas-volume", "mountPath": "/database"}]
    nodes.apply(*objects)
    nodes.until_ready(3)
    run = assert_runs_job(nodes)

    nodes.scale(0)
    eventually(lambda: not nodes.pods(), "all pods are gone")
    nodes.scale(3)
    old = nodes.until_ready(3)
    assert nodes.result("fibonacci", run)["Status"] == "Succeeded"

    nodes.delete_pods()
    old = nodes.until_ready(3, without=old)
    assert nodes.result("fibonacci", run)["Status"] == "Succeeded"

    nodes.roll_out()
    nodes.until_ready(3, without=old)
    assert nodes.result("fibonacci", run)["Status"] == "Succeeded"
    assert_runs_job(nodes)
