"""The restrictions that platforms put on a namespace, and the manual's YAML for them."""

import re
from contextlib import contextmanager
from pathlib import Path

import yaml

from tests.support.processes import until

MANUAL = Path(__file__).parents[3] / "docs" / "operations"
QUOTA = {"limits.cpu": "10", "limits.memory": "10Gi", "requests.cpu": "10", "requests.memory": "10Gi"}


def documented(page, heading, **placeholders):
    """The documents of the first YAML block under a heading."""
    text = re.search(rf"# {heading}\n.*?```yaml\n(.*?)```", (MANUAL / page).read_text(), re.S)[1]
    for name, value in placeholders.items():
        text = text.replace(name, value)
    return [*yaml.safe_load_all(text)]


def restrict(admin, namespace):
    """Enforce the Pod Security Standard `restricted`, and a quota, which refuses pods without requests and limits."""
    path, labels = f"/api/v1/namespaces/{namespace}", {"pod-security.kubernetes.io/enforce": "restricted"}
    assert admin.request("PATCH", path, {"metadata": {"labels": labels}}).status == 200
    assert admin.post(f"{path}/resourcequotas", {"metadata": {"name": "all"}, "spec": {"hard": QUOTA}}).status == 201
    until(
        lambda: admin.get(f"{path}/resourcequotas/all").body["status"].get("used"), "the quota is in force", pause=0.1
    )


@contextmanager
def job_policy(admin, namespace, spec, is_in_force):
    """An admission policy for the namespace's Jobs. `is_in_force` gets the response to a trial. Yields its path."""
    kind, actions = ("mutating", {}) if "mutations" in spec else ("validating", {"validationActions": ["Deny"]})
    root, metadata = f"/apis/admissionregistration.k8s.io/v1/{kind}admission", {"name": namespace}
    rule = {"apiGroups": ["batch"], "apiVersions": ["v1"], "operations": ["CREATE", "UPDATE"], "resources": ["jobs"]}
    here = {"matchLabels": {"kubernetes.io/metadata.name": namespace}}
    specs = {
        f"{root}policies": {"matchConstraints": {"resourceRules": [rule], "namespaceSelector": here}, **spec},
        f"{root}policybindings": {"policyName": namespace, **actions},
    }
    try:
        for path, each in specs.items():
            response = admin.post(path, {"metadata": metadata, "spec": each})
            assert response.status == 201, response
        until(lambda: is_in_force(try_job(admin, namespace)), "the policy is in force", pause=0.1)
        yield f"{root}policies/{namespace}"
    finally:
        for path in reversed(specs):
            admin.request("DELETE", f"{path}/{namespace}")


def mutation(expression):
    """The `spec` of a policy that merges this CEL object into a Job."""
    patch = {"patchType": "ApplyConfiguration", "applyConfiguration": {"expression": expression}}
    return {"reinvocationPolicy": "Never", "mutations": [patch]}


def try_job(admin, namespace):
    """The response to a dry run of creating a Job that has an annotation of SlimFaas."""
    pod = {"restartPolicy": "Never", "containers": [{"name": "main", "image": "busybox:1"}]}
    job = {"metadata": {"name": "trial", "annotations": {"SlimFaas/Trial": ""}}, "spec": {"template": {"spec": pod}}}
    return admin.post(f"/apis/batch/v1/namespaces/{namespace}/jobs?dryRun=All", job)
