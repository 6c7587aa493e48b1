"""A node reads the volumes of its own pod with the rights of our Role, in the specification's StatefulSet."""

import re
from contextlib import ExitStack

import pytest
import yaml

from tests.e2e.support.manifests import DEMO, NAMESPACE, PRINTED, apply, built, one, read
from tests.e2e.support.namespaces import await_account, remove_namespace
from tests.e2e.support.node_pods import PODS, pod_by_name
from tests.support.nodes import configuration, slimjobs
from tests.support.processes import until

ENVIRONMENT = {
    "SlimFaas__JobsConfiguration": configuration({"greet": {"Image": "none", "Command": ["true"]}}),
    "SlimFaas__HttpPort": "0",
    "SlimFaas__TrustedNetworks": "127.0.0.0/8",
}


@pytest.fixture
def start(plane, admin, tmp_path):
    """Applies the StatefulSet, whose container gets these keys, and returns its nodes. They run in `tmp_path`."""

    def start(stack, replicas=1, **added):
        ours, printed = built(DEMO), read(PRINTED)
        spec = one(printed, "StatefulSet", "slimfaas")["spec"]
        spec["replicas"] = replicas
        spec["template"]["spec"]["containers"][0].update(added)
        apply(admin, [each for each in printed if each["kind"] == "Namespace"])
        apply(admin, [one(ours, kind, "slimfaas") for kind in ("ServiceAccount", "Role", "RoleBinding")])
        await_account(admin, NAMESPACE)
        apply(admin, [each for each in printed if each["kind"] != "Namespace"])
        pods = f"/api/v1/namespaces/{NAMESPACE}/pods?labelSelector=app=slimfaas"
        until(lambda: len(admin.get(pods).body["items"]) == replicas, "the pods exist")
        nodes = [pod_by_name(plane, NAMESPACE, name, ENVIRONMENT, tmp_path / name) for name in PODS[:replicas]]
        for node in nodes:
            stack.enter_context(node)
        return [node.ready() for node in nodes]

    yield start
    remove_namespace(admin, NAMESPACE)


def mount_at(path):
    return [{"name": "slimfaas-volume", "mountPath": str(path)}]


def test_data_on_no_volume_is_a_fault_and_jobs_still_run(start):
    with ExitStack() as stack:
        [node] = start(stack)
        status = slimjobs("status", "--url", node.url)
        assert status.returncode == 1
        [lines] = re.findall("`(.*?)`", status.stdout)
        assert yaml.safe_load(lines) == {"volumeMounts": mount_at(node.directory.resolve())}
        node.until_status("greet", node.trigger("greet"), "Succeeded")


@pytest.mark.parametrize(("limits", "mib"), [({}, 10), ({"ephemeral-storage": "24Mi"}, 6)])
def test_limit_follows_from_the_size_limit_and_ephemeral_storage(start, tmp_path, limits, mib):
    with ExitStack() as stack:
        [node] = start(stack, volumeMounts=mount_at(tmp_path), resources={"limits": limits})
        assert "nothing needs attention" in slimjobs("status", "--url", node.url).stdout
        [limit] = re.findall(r'slimfaas_jobs_limit{limit="disk"} (\S+)', node.request("GET", "/metrics").text)
        assert float(limit) == mib << 20


def test_every_node_lists_the_fault_of_one_member(start, tmp_path):
    with ExitStack() as stack:
        nodes = start(stack, 3, volumeMounts=[*mount_at(tmp_path / PODS[0]), *mount_at(tmp_path / PODS[1])])
        for node in nodes:

            def faults(node=node):
                return [each["Nodes"] for each in node.get("/attention") if each["Kind"] == "NoVolume"]

            node.until(lambda: faults() == [[PODS[2]]], "the fault names its node")
            assert slimjobs("status", "--url", node.url).returncode == 1
