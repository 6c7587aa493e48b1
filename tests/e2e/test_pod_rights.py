"""What real pods and service accounts may do by default, and which of them get the role `backup`."""

import json

import pytest

from slimjobs.core.orchestrators.kubernetes.callers.tokens import AUDIENCE
from tests.e2e.support.callers import ALLOWED, EXTERNAL_ADDRESS, FORBIDDEN, VALUE, callers_namespace
from tests.e2e.support.chart import release
from tests.e2e.support.manifests import one
from tests.support.jobs import ENDLESS
from tests.support.nodes import configuration

BACKUP = {"annotations": {"SlimFaas/Role": "backup"}}
PASSWORD = [{"name": "PASSWORD", "value": VALUE}]


@pytest.fixture
def cluster(plane, tmp_path):
    with callers_namespace(plane, tmp_path) as namespace:
        yield namespace


def request(cluster, method, path, body=None, *, address=EXTERNAL_ADDRESS, token=""):
    headers = {"Authorization": f"Bearer {token}"} if token else {}
    return cluster.node.request(method, path, body, headers=headers, source=address)


def until_role(cluster, role, **caller):
    cluster.node.until(lambda: request(cluster, "GET", "/whoami", **caller).body.get("Role") == role, f"it has {role}")


def backup_status(cluster, **caller):
    return request(cluster, "GET", "/cluster/backup", **caller).status


def token_bound_to(cluster, pod):
    bound = {"apiVersion": "v1", "kind": "Pod", "name": pod}
    spec = {"audiences": [AUDIENCE], "expirationSeconds": 600, "boundObjectRef": bound}
    issued = cluster.admin.post(f"/api/v1/namespaces/{cluster.name}/serviceaccounts/default/token", {"spec": spec})
    return issued.body["status"]["token"]


def restart(cluster, **settings):
    cluster.node.stop()
    cluster.node.start(**settings).ready()


def test_pod_and_service_account_trigger_with_overrides_but_read_no_secret(cluster):
    run = cluster.node.trigger("closed", Environments=PASSWORD)
    assert VALUE in json.dumps(cluster.node.row("closed", run))
    for caller in ({"address": cluster.start("caller")}, {"token": cluster.token()}):
        until_role(cluster, "operate", **caller)
        assert request(cluster, "POST", "/job/closed", {"Environments": PASSWORD}, **caller).status == 202
        shown = request(cluster, "GET", f"/job/closed/{run}", **caller)
        assert shown.status == ALLOWED
        assert VALUE not in json.dumps(shown.body)
        assert request(cluster, "GET", "/metrics", **caller).status == ALLOWED
        assert request(cluster, "GET", "/cluster", **caller).status == FORBIDDEN
        refusal = request(cluster, "GET", "/cluster/backup", **caller)
        assert refusal.status == FORBIDDEN
        assert "SlimFaas/Role: backup" in json.dumps(refusal.body)


def test_pods_of_the_chart_make_backups_and_nothing_else(cluster):
    values = {"backup": {"schedule": "@daily", "claim": "b"}, "archive": {"destination": "s3://a/b", "keySecret": "k"}}
    objects = release("jobs", cluster.name, **values)
    workloads = {
        "backup": one(objects, "CronJob", "jobs-slimfaas-backup")["spec"]["jobTemplate"],
        "archiver": one(objects, "Deployment", "jobs-slimfaas-archiver"),
    }
    for name, workload in workloads.items():
        address = cluster.start(name, metadata=workload["spec"]["template"]["metadata"])
        for caller in ({"address": address}, {"token": token_bound_to(cluster, name)}):
            until_role(cluster, "backup", **caller)
            assert backup_status(cluster, **caller) == ALLOWED
            assert request(cluster, "POST", "/job/closed", **caller).status == FORBIDDEN
            assert request(cluster, "GET", "/cluster", **caller).status == FORBIDDEN
    assert backup_status(cluster, token=cluster.token()) == FORBIDDEN, "they share that service account"


def test_annotation_works_with_every_explicit_role(cluster):
    ordinary, annotated = cluster.start("ordinary"), cluster.start("annotated", metadata=BACKUP)
    for role, status, role_of_annotated in (("read", FORBIDDEN, "backup"), ("admin", ALLOWED, "admin")):
        restart(cluster, SlimFaas__InternalRole=role)
        until_role(cluster, role, address=ordinary)
        until_role(cluster, role_of_annotated, address=annotated)
        assert backup_status(cluster, address=ordinary) == status
        assert backup_status(cluster, address=annotated) == ALLOWED


def test_pod_of_a_run_gets_no_role_from_the_annotation(cluster):
    job = {"Image": "none", "Command": ENDLESS, "Visibility": "Private", "PodTemplate": {"metadata": BACKUP}}
    restart(cluster, SlimFaas__JobsConfiguration=configuration({"greedy": job}))
    cluster.node.until_status("greedy", cluster.node.trigger("greedy"), "Running")
    [pod] = cluster.admin.get(cluster.pods).body["items"]
    assert pod["metadata"]["annotations"]["SlimFaas/Role"] == "backup"
    for caller in ({"address": pod["status"]["podIP"]}, {"token": token_bound_to(cluster, pod["metadata"]["name"])}):
        until_role(cluster, "operate", **caller)
        assert backup_status(cluster, **caller) == FORBIDDEN
