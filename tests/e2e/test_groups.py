"""A group on Kubernetes: its parameters reach the pods of its items, and their termination messages become results."""

from tests.e2e.support.namespaces import new_namespace, ungated_pods
from tests.support.nodes import node

NAMESPACE = "groups"
PODS = f"/api/v1/namespaces/{NAMESPACE}/pods"
SECONDS = 60
CUSTOMER = {"CUSTOMER": {"Required": True}}

# The nodes of this control plane have no mounts. So the pods are left unscheduled, and the test reports their ends.
POD = {
    "nodeSelector": {"no": "node"},
    "containers": [{"name": "main", "env": [{"name": "TO", "value": "$(CUSTOMER)"}]}],
}
JOBS = {
    "quote": {
        "Image": "quote:1",
        "PodTemplate": {"spec": POD},
        "Parameters": {**CUSTOMER, "DAYS": {"Type": "integer", "Default": 30}},
        "NumberParallelJob": 2,
        "KeepResult": True,
    },
    "quotes": {"GroupOf": ["quote"], "Parameters": CUSTOMER},
}


def test_items_get_parameters_and_return_results(plane, admin, tmp_path, request):
    new_namespace(admin, NAMESPACE)
    request.addfinalizer(lambda: admin.request("DELETE", f"/api/v1/namespaces/{NAMESPACE}"))
    settings = {
        "SlimFaas__Orchestrator": "Kubernetes",
        "SlimFaas__Namespace": NAMESPACE,
        "SlimFaas__HttpHost": "127.0.0.1",
        "SlimFaas__TrustedNetworks": "127.0.0.0/8",
        "KUBECONFIG": str(plane.kubeconfig("admin")),
        "no_proxy": "127.0.0.1",
    }
    with node(tmp_path / "data", JOBS, **settings) as running:
        client = running.client
        group = client.trigger("quotes", parameters={"CUSTOMER": "$(DAYS)"}, items=[{}, {"Parameters": {"DAYS": 7}}])
        running.until(lambda: len(ungated_pods(admin, PODS)) == 2, "each item has a pod")
        for pod in admin.get(PODS).body["items"]:
            assert client.get(group).status == "Running"
            variables = {each["name"]: each.get("value") for each in pod["spec"]["containers"][0]["env"]}
            # The kubelet turns `$$` into `$`, and expands a reference only to an earlier variable.
            assert (variables["CUSTOMER"], variables["TO"]) == ("$$(DAYS)", "$(CUSTOMER)")
            assert list(variables).index("CUSTOMER") < list(variables).index("TO")
            ended = {"terminated": {"exitCode": 0, "reason": "Completed", "message": f"{variables['DAYS']} days"}}
            status = {"phase": "Succeeded", "containerStatuses": [{"name": "main", "state": ended}]}
            assert admin.request("PATCH", f"{PODS}/{pod['metadata']['name']}/status", {"status": status}).status == 200
            assert client.wait(variables["SLIMFAAS_JOB_ID"], SECONDS).succeeded
        assert client.wait(group, SECONDS).succeeded
        assert [client.get(item).result for item in client.runs(group=group)] == ["7 days", "30 days"]
        assert len(admin.get(f"/apis/batch/v1/namespaces/{NAMESPACE}/jobs").body["items"]) == 2, "a group has no Job"
