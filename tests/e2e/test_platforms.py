"""What other software and policies of a cluster do to our objects. Admission policies stand in for that software."""

import pytest

from tests.e2e.support.any_cluster import Namespace, serving
from tests.e2e.support.chart import release
from tests.e2e.support.manifests import apply, one
from tests.e2e.support.namespaces import temporary_namespace
from tests.e2e.support.node_pods import as_mounted, container_environment, only_pod
from tests.e2e.support.platforms import documented, job_policy, mutation, restrict, try_job

JOBS = {"greet": {"Image": "busybox:1", "Command": ["echo", "hello"], "NumberParallelJob": 2}}
KUEUE_QUEUE = "kueue.x-k8s.io/queue-name"


@pytest.fixture
def namespace(plane, admin):
    with temporary_namespace(admin) as name:
        yield Namespace(plane.kubeconfig("admin"), admin, name)


def why(node, run):
    return " ".join(each["Detail"] for each in node.row("greet", run).get("Why", ()))


def test_restricted_namespace_with_quota_admits_helper_pods(admin, namespace):
    restrict(admin, namespace.name)
    archive, backup = {"destination": "s3://evidence", "keySecret": "key"}, {"schedule": "@daily", "claim": "backups"}
    objects = release("slimfaas", namespace.name, archive=archive, backup=backup)
    pods = {
        "archiver": one(objects, "Deployment", "slimfaas-archiver")["spec"]["template"],
        "backup": one(objects, "CronJob", "slimfaas-backup")["spec"]["jobTemplate"]["spec"]["template"],
        "recover": one(documented("kubernetes.md", "Restore a backup"), "Pod", "recover"),
    }
    path = f"{namespace.path('', 'pods')}?dryRun=All&fieldValidation=Strict"
    responses = [admin.post(path, {**pod, "metadata": {"name": name}}) for name, pod in pods.items()]
    assert [each.body["message"] for each in responses if each.status != 201] == []


def test_job_in_a_default_queue_is_left_to_kueue(admin, namespace, tmp_path):
    default_queue = mutation(f"Object{{metadata: Object.metadata{{labels: {{'{KUEUE_QUEUE}': 'default'}}}}}}")
    with job_policy(admin, namespace.name, default_queue, lambda job: KUEUE_QUEUE in job.body["metadata"]["labels"]):
        with serving(namespace, tmp_path, JOBS) as node:
            admitted, waiting = node.trigger("greet"), node.trigger("greet")
            node.until(lambda: all("Kueue" in why(node, run) for run in (admitted, waiting)), "both wait for Kueue")
        with serving(namespace, tmp_path, JOBS) as node:
            path = namespace.path("batch", "jobs", f"greet-slimfaas-job-{admitted}")
            assert admin.request("PATCH", path, {"spec": {"suspend": False}}).status == 200
            node.until_status("greet", admitted, "Succeeded")
            assert namespace.jobs()[f"greet-slimfaas-job-{waiting}"]["spec"]["suspend"]
            node.client.cancel(waiting)
            node.until(lambda: f"greet-slimfaas-job-{waiting}" not in namespace.jobs(), "its Job is gone")


def test_documented_exemption_from_the_annotation_policy(plane, admin, namespace, tmp_path):
    rule = "!has(object.metadata.annotations) || !object.metadata.annotations.exists(key, key.matches('^SlimFaas/'))"
    policy = {"validations": [{"expression": rule, "reason": "Forbidden", "message": "not an editor"}]}
    objects = release("slimfaas", namespace.name, replicas=1, configuration={"Configurations": JOBS})
    apply(admin, objects)
    environment = {**container_environment(objects), **as_mounted(objects, tmp_path)}
    with (
        job_policy(admin, namespace.name, policy, lambda response: response.status == 403) as path,
        only_pod(plane, namespace.name, environment, tmp_path, SlimFaas__TrustedNetworks="127.0.0.0/8") as node,
    ):
        run = node.trigger("greet")
        node.until(lambda: "not an editor" in why(node, run), "the run names the policy")
        [exemption] = documented("migrating.md", "The annotation policy", NAMESPACE=namespace.name)
        assert admin.request("PATCH", path, exemption).status == 200
        node.until_status("greet", run, "Succeeded")
        assert try_job(admin, namespace.name).status == 403, "it still holds for others"
