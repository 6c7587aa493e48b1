"""What only a kubelet reports: missing Secrets and ConfigMaps, and sidecars that crash. This takes real minutes."""

import pytest

from tests.cluster.api import by_kubeconfig
from tests.e2e.support.any_cluster import Namespace, serving
from tests.e2e.support.namespaces import temporary_namespace
from tests.e2e.support.unstarted import JOB, blocked, status_of, why, with_pod

SECONDS = 300
PROXY = {
    "name": "proxy",
    "image": "busybox:1",
    "restartPolicy": "Always",
    "command": ["sh", "-c", "exit 3"],
    "startupProbe": {"exec": {"command": ["false"]}},
}


def mounting(**source):
    main = {"name": "main", "volumeMounts": [{"name": "files", "mountPath": "/files"}]}
    return with_pod(containers=[main], volumes=[{"name": "files", **source}])


JOBS = {
    "variable": {**JOB, "Environments": [{"name": "A", "valueFrom": {"secretKeyRef": {"name": "db", "key": "a"}}}]},
    "volume": mounting(secret={"secretName": "db"}),
    "settings": mounting(configMap={"name": "settings"}),
    "meshed": {**with_pod(initContainers=[PROXY]), "RestartPolicy": "Never"},
}
CAUSES = {
    "variable": 'secret "db" not found',
    "volume": 'secret "db" not found',
    "settings": 'configmap "settings" not found',
    "meshed": "container 'proxy': Error with exit code 3",
}


@pytest.fixture
def namespace(kubeconfig):
    with by_kubeconfig(kubeconfig) as admin, temporary_namespace(admin) as name:
        yield Namespace(kubeconfig, admin, name)


def test_obstacle_is_a_fault_until_it_is_removed(namespace, tmp_path):
    with serving(namespace, tmp_path, JOBS) as served:
        runs = {job: served.trigger(job) for job in JOBS}
        served.until(lambda: blocked(served).keys() == JOBS.keys(), "each job has the fault", SECONDS)
        for job, entry in blocked(served).items():
            assert CAUSES[job] in entry["Text"]
            assert CAUSES[job] in why(served, job, runs[job])
        assert status_of(served).stdout.endswith("0 running, 4 not started, 0 queued\n")

        namespace.post("", "secrets", {"metadata": {"name": "db"}, "stringData": {"a": "b"}})
        for job in "variable", "volume":
            served.until_status(job, runs[job], "Succeeded", SECONDS)
        served.until(lambda: blocked(served).keys() == {"settings", "meshed"}, "only the other faults remain")


def test_timeout_keeps_the_obstacle(namespace, tmp_path):
    jobs = {name: {**job, "ActiveDeadlineSeconds": 30} for name, job in JOBS.items()}
    with serving(namespace, tmp_path, jobs) as served:
        runs = {job: served.trigger(job) for job in jobs}
        for job, run in runs.items():
            row = served.until_status(job, run, "Failed", SECONDS)
            assert row["Reason"] == "DeadlineExceeded"
            assert CAUSES[job] in row["Events"][-1]["Detail"].partition("; it never started: ")[2]
