"""The chart's defaults gate pods, and runs go on where a gate cannot be used."""

from tests.e2e.kubelet.support.installation import eventually, new_installation
from tests.e2e.kubelet.support.ledger import Ledger, over_limit
from tests.e2e.kubelet.support.workload import chart_values
from tests.e2e.support.manifests import SLIMFAAS_RULES


def has_chosen_pod(nodes, run):
    return "PodChosen" in [each["Type"] for each in nodes.request("GET", f"/runs/{run}")["LogEvents"]]


def faults(nodes):
    return [each["Kind"] for each in nodes.request("GET", "/attention") if each["Severity"] == "Fault"]


def test_default_gates(cluster, kubeconfig, tmp_path):
    ledger = Ledger(tmp_path)
    values = chart_values(ledger)
    job = values["configuration"]["Configurations"]["exits-zero"] | {"BackoffLimit": 1, "Pool": None}
    quick = {"Image": "busybox:1", "Command": ["true"]}
    pinned = {**quick, "PodTemplate": {"spec": {"nodeName": min(cluster.machines)}}}
    values["configuration"] = {"Configurations": {"exits-zero": job, "quick": quick, "pinned": pinned}}
    with new_installation(kubeconfig) as nodes:
        nodes.create_token()
        nodes.install_chart(replicas=1, **values)
        nodes.until_ready(1)

        # An evicted pod that exits with 0 is repeated, after it has ended.
        ledger.hold("label")
        run = nodes.trigger("exits-zero", "label")
        eventually(lambda: [each.state for each in ledger.attempts(run)] == ["working"], "the first attempt works")
        [name] = (pod["metadata"]["name"] for pod in nodes.pods_of(run))
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}}
        assert nodes.admin.post(f"/api/v1/namespaces/{nodes.namespace}/pods/{name}/eviction", eviction).status == 201
        eventually(lambda: len(ledger.attempts(run)) == 2, "the second attempt starts")
        ledger.release("label")
        assert nodes.result("exits-zero", run)["Status"] == "Succeeded"
        assert [each.state for each in ledger.attempts(run)] == ["stopped", "finished"]
        assert not over_limit(ledger.attempts(run), 1)
        assert has_chosen_pod(nodes, run)

        run = nodes.trigger("pinned")
        assert nodes.result("pinned", run)["Status"] == "Succeeded"
        assert not has_chosen_pod(nodes, run)
        assert faults(nodes) == []

        role = f"/apis/rbac.authorization.k8s.io/v1/namespaces/{nodes.namespace}/roles/slimfaas"
        ours = nodes.admin.get(role).body["rules"]
        for rules, expected in (SLIMFAAS_RULES, ["PodsNotGated"]), (ours, []):
            assert nodes.admin.request("PATCH", role, {"rules": rules}).status == 200
            eventually(lambda wanted=expected: faults(nodes) == wanted, f"the faults are {expected}")
            run = nodes.trigger("quick")
            assert nodes.result("quick", run)["Status"] == "Succeeded"
            assert has_chosen_pod(nodes, run) == (rules is ours)
