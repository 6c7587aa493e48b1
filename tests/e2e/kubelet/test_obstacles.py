"""What only a kubelet reports: containers and volumes that cannot be set up. This takes real minutes."""

import time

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
    "volumes": with_pod(
        containers=[{"name": "main", "volumeMounts": [{"name": each, "mountPath": f"/{each}"} for each in "abcd"]}],
        volumes=[{"name": each, "secret": {"secretName": "db"}} for each in "abcd"],
    ),
    "root": with_pod(securityContext={"runAsNonRoot": True}),
    "host": mounting(hostPath={"path": "/nowhere", "type": "Directory"}),
    "meshed": {**with_pod(initContainers=[PROXY]), "RestartPolicy": "Never"},
}
CAUSES = {
    "variable": 'secret "db" not found',
    "volume": 'secret "db" not found',
    "settings": 'configmap "settings" not found',
    "volumes": 'secret "db" not found',
    "root": "image will run as root",
    "host": "/nowhere is not a directory",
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
        assert status_of(served).stdout.endswith("0 running, 7 not started, 0 queued\n")

        namespace.post("", "secrets", {"metadata": {"name": "db"}, "stringData": {"a": "b"}})
        for job in "variable", "volume", "volumes":
            served.until_status(job, runs[job], "Succeeded", SECONDS)
        served.until(lambda: blocked(served).keys() == {"settings", "root", "host", "meshed"}, "the others remain")


def test_volume_that_takes_three_minutes_to_provision_is_no_fault(namespace, tmp_path):
    claim = {"storageClassName": namespace.name, "accessModes": ["ReadWriteOnce"]}
    request = {**claim, "resources": {"requests": {"storage": "1Gi"}}}
    namespace.post("", "persistentvolumeclaims", {"metadata": {"name": "new"}, "spec": request})
    with serving(
        namespace, tmp_path / "data", {"work": mounting(persistentVolumeClaim={"claimName": "new"})}
    ) as served:
        run, provisioned_at = served.trigger("work"), time.monotonic() + 180

        def is_quiet():
            assert served.get("/attention") == []
            return True

        served.until(lambda: is_quiet() and time.monotonic() > provisioned_at, "three minutes have passed", SECONDS)
        assert "unbound immediate" in why(served, "work", run)
        volume = {**claim, "capacity": {"storage": "1Gi"}, "hostPath": {"path": str(tmp_path)}}
        written = {"metadata": {"name": namespace.name}, "spec": volume}
        assert namespace.api.post("/api/v1/persistentvolumes", written).status == 201
        served.until(lambda: is_quiet() and served.row("work", run)["Status"] == "Succeeded", "it has run", SECONDS)


def test_timeout_keeps_the_obstacle(namespace, tmp_path):
    jobs = {name: {**job, "ActiveDeadlineSeconds": 30} for name, job in JOBS.items()}
    with serving(namespace, tmp_path, jobs) as served:
        runs = {job: served.trigger(job) for job in jobs}
        for job, run in runs.items():
            row = served.until_status(job, run, "Failed", SECONDS)
            assert row["Reason"] == "DeadlineExceeded"
            assert CAUSES[job] in row["Events"][-1]["Detail"].partition("; it never started: ")[2]
