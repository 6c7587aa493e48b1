"""SlimFaas' own manifests, in which only the images are replaced."""

from pathlib import Path

import pytest
import yaml

from tests.e2e.kubelet.support.images import FIBONACCI, NODE
from tests.e2e.kubelet.support.installation import eventually, new_installation
from tests.e2e.support.manifests import DEMO, built, one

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
