"""Runs that make no progress on the real API server, scheduler and Job controller are a fault after a day."""

from secrets import token_hex

from tests.e2e.support.namespaces import temporary_namespace, ungated_pods
from tests.support.clocks import MovableClock
from tests.support.nodes import node

HOUR = 3600

JOB = {"Image": "none", "Command": ["true"]}
BY_HAND = {"schedulerName": "nobody"}  # the test reports the pod's status in place of a kubelet
SIDECAR = {"containers": [{"name": "main"}, {"name": "proxy", "image": "none"}]}
JOBS = {
    "secretive": {**JOB, "PodTemplate": {"spec": BY_HAND}},
    "homeless": {**JOB, "PodTemplate": {"spec": {"nodeSelector": {"disk": "none"}}}},
    "meshed": {**JOB, "PodTemplate": {"spec": BY_HAND | SIDECAR}},
    "limited": JOB,
}
CAUSES = {
    "secretive": "back-off restarting the container that reads secret db",
    "homeless": "0/1 nodes are available",
    "meshed": "proxy",
    "limited": "exceeded quota: none, requested: pods=1",
}


def report(admin, pod, phase, states):
    """Set the phase of a pod, and the states of its containers in their order."""
    names = [each["name"] for each in pod["spec"]["containers"]]
    statuses = [{"name": name, "image": "none", "state": state} for name, state in zip(names, states, strict=True)]
    path = "/api/v1/namespaces/{namespace}/pods/{name}/status".format(**pod["metadata"])
    response = admin.request("PATCH", path, {"status": {"phase": phase, "containerStatuses": statuses}})
    assert response.status == 200, response


def forbid_new_pods(admin, namespace):
    quotas, hard = f"/api/v1/namespaces/{namespace}/resourcequotas", {"pods": "3"}
    assert admin.post(quotas, {"metadata": {"name": "none"}, "spec": {"hard": hard}}).status == 201
    assert admin.request("PATCH", f"{quotas}/none/status", {"status": {"hard": hard, "used": hard}}).status == 200


def get_stuck(served, admin, namespace):
    """Trigger each job, and return the ids of the runs."""

    def pod_of(job):
        path = f"/api/v1/namespaces/{namespace}/pods?labelSelector=slimfaas-job-element-id%3D{runs[job]}"
        return served.until(lambda: ungated_pods(admin, path), f"{job} has a pod")[0]

    runs = {job: served.trigger(job) for job in JOBS if job != "limited"}
    pods = {job: pod_of(job) for job in runs}
    waiting = {"reason": "CrashLoopBackOff", "message": CAUSES["secretive"]}
    report(admin, pods["secretive"], "Pending", [{"waiting": waiting}])
    since = pods["meshed"]["metadata"]["creationTimestamp"]
    ended = {"exitCode": 0, "reason": "Completed", "startedAt": since, "finishedAt": since}
    report(admin, pods["meshed"], "Running", [{"terminated": ended}, {"running": {"startedAt": since}}])
    forbid_new_pods(admin, namespace)
    return runs | {"limited": served.trigger("limited")}


def test_run_without_progress_is_a_fault_with_its_cause(plane, admin, tmp_path):
    clock, tokens = MovableClock(tmp_path), {"admin": token_hex(32), "read": token_hex(32)}
    (tmp_path / "tokens").write_text("".join(f"{role}:{token} {role}\n" for role, token in tokens.items()))
    settings = {
        "SlimFaas__Orchestrator": "Kubernetes",
        "SlimFaas__HttpHost": "127.0.0.1",
        "SlimFaas__TrustedNetworks": "127.0.0.0/8",
        "SlimFaas__AccessTokenFile": str(tmp_path / "tokens"),
        "KUBECONFIG": str(plane.kubeconfig("admin")),
        "no_proxy": "127.0.0.1",
        **clock.environment,
    }
    with (
        temporary_namespace(admin) as namespace,
        node(tmp_path / "data", JOBS, SlimFaas__Namespace=namespace, **settings) as served,
    ):
        runs = get_stuck(served, admin, namespace)

        def get(role, target):
            return served.get(target, headers={"Authorization": f"Bearer {tokens[role]}"})

        def why(role, job):
            return " ".join(each["Detail"] for each in get(role, f"/job/{job}/{runs[job]}").get("Why", ()))

        def late(role):
            entries = get(role, "/attention")
            return sorted((each for each in entries if each["Kind"] == "WorkLate"), key=lambda each: each["Job"])

        def severities(role):
            return [(each["Job"], each["Severity"]) for each in late(role)]

        served.until(lambda: all(cause in why("admin", job) for job, cause in CAUSES.items()), "each run says why")
        assert late("admin") == []
        for hours, severity in (23, "Notice"), (25, "Fault"):
            clock.shift(hours * HOUR)
            expected = [(job, severity) for job in sorted(JOBS)]
            for role in tokens:  # a node repeats a response for up to a second, separately for each role
                served.until(lambda role=role, wanted=expected: severities(role) == wanted, f"each has a {severity}")
                for entry in late(role):
                    cause = why(role, entry["Job"]).removesuffix(".")  # a role's does not name the Secret
                    assert cause
                    assert cause in entry["Text"], (role, entry)
                    assert runs[entry["Job"]] in entry["Remedy"], (role, entry)
