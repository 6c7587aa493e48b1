"""The ways to stop a pod. Each treats the pods of slimjobs and those of the plain Jobs alike."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Final

from tests.e2e.kubelet.support.ledger import MOUNT
from tests.e2e.kubelet.support.network import LINKS
from tests.e2e.kubelet.support.trials import TAINT, Trials, Way, job_of
from tests.e2e.support.manifests import Manifest

Pods = Sequence[Manifest]

HOSTNAME: Final = "kubernetes.io/hostname"
DRAINED, TAINTED = (link.name for link in LINKS[:2])
LISTENS: Final = {"tcpSocket": {"port": 8080}, "periodSeconds": 2, "timeoutSeconds": 10}
PROBES: Final = {"startupProbe": {**LISTENS, "failureThreshold": 1000}, "livenessProbe": LISTENS}


@contextmanager
def _evict(trials: Trials, pods: Pods) -> Iterator[None]:
    for name in (pod["metadata"]["name"] for pod in pods):
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}}
        trials.send("POST", f"pods/{name}/eviction", eviction)
    trials.release_when_counted(pods)
    yield


@contextmanager
def _drain(trials: Trials, pods: Pods) -> Iterator[None]:
    """Like `kubectl drain --pod-selector`, which leaves the pods of the other ways alone."""
    trials.cluster.patch(DRAINED, {"spec": {"unschedulable": True}})
    with _evict(trials, pods):
        yield
    trials.cluster.patch(DRAINED, {"spec": {"unschedulable": None}})


@contextmanager
def _evict_unobserved(trials: Trials, pods: Pods) -> Iterator[None]:
    trials.until(lambda: all(trials.workload.get(f"/runs/{run}")["Attempts"] for run in trials.runs()), "runs start")
    trials.nodes.scale(0)
    trials.until(lambda: not trials.nodes.pods(), "the node is down")
    with _evict(trials, pods):
        yield
    trials.nodes.scale(1)


@contextmanager
def _evict_after_exit(trials: Trials, pods: Pods) -> Iterator[None]:
    def has_first_exited(pod: Manifest) -> bool:
        [first] = (each for each in pod["status"]["containerStatuses"] if each["name"] == "first")
        return "terminated" in first["state"]

    trials.until(lambda: all(map(has_first_exited, trials.current(pods))), "the first containers exit")
    with _evict(trials, pods):
        yield


@contextmanager
def _delete(trials: Trials, pods: Pods) -> Iterator[None]:
    for pod in pods:
        trials.send("DELETE", f"pods/{pod['metadata']['name']}")
    trials.release_when_counted(pods)
    yield


@contextmanager
def _force(trials: Trials, pods: Pods) -> Iterator[None]:
    for pod in pods:
        trials.send("DELETE", f"pods/{pod['metadata']['name']}?gracePeriodSeconds=0")
    trials.release_when_counted(pods)
    yield


@contextmanager
def _preempt(trials: Trials, pods: Pods) -> Iterator[None]:
    """For each pod, a more important one needs its machine, and cannot share that with it."""
    for pod in pods:
        labels = {"victim": pod["metadata"]["uid"]}  # a label of its Job would preempt the replacement too
        trials.send("PATCH", f"pods/{pod['metadata']['name']}", {"metadata": {"labels": labels}})
        victim = {"labelSelector": {"matchLabels": labels}, "topologyKey": HOSTNAME}
        spec = {
            "priorityClassName": "system-cluster-critical",
            "nodeSelector": {HOSTNAME: pod["spec"]["nodeName"]},
            "affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [victim]}},
            "tolerations": [{"operator": "Exists"}],
            "restartPolicy": "Never",
            "containers": [{"name": "important", "image": "busybox:1", "command": ["true"]}],
        }
        trials.send("POST", "pods", {"metadata": {"generateName": "important-"}, "spec": spec})
    trials.release_when_counted(pods)
    yield


@contextmanager
def _taint(trials: Trials, pods: Pods) -> Iterator[None]:
    trials.cluster.patch(TAINTED, {"spec": {"taints": [TAINT]}})
    trials.release_when_counted(pods)
    yield
    trials.cluster.patch(TAINTED, {"spec": {"taints": None}})


@contextmanager
def _time_out(trials: Trials, pods: Pods) -> Iterator[None]:
    """The deadline is brought forward, since a short one could pass before the programs have started."""
    for pod in pods:
        trials.send("PATCH", f"jobs/{job_of(pod)}", {"spec": {"activeDeadlineSeconds": 1}})
    trials.release_when_counted(pods)
    yield


@contextmanager
def _cancel(trials: Trials, pods: Pods) -> Iterator[None]:
    for run in trials.runs():
        trials.client().request("POST", f"/runs/{run}/cancel")
    for job in (job for job in map(job_of, pods) if job.startswith("plain-")):
        trials.send("DELETE", f"jobs/{job}?propagationPolicy=Background")
    trials.release_when_counted(pods)
    yield


@contextmanager
def _provoke(trials: Trials, pods: Pods) -> Iterator[None]:
    """The programs cause their own stop. No pod is deleted, so the controller counts nothing before they exit."""
    trials.tell("release", pods)
    trials.tell("provoke", pods)
    yield


@contextmanager
def _fail_probe(trials: Trials, pods: Pods) -> Iterator[None]:
    trials.until(
        lambda: all(pod["status"]["containerStatuses"][0]["started"] for pod in trials.current(pods)),
        "the startup probes pass",
    )
    with _provoke(trials, pods):
        yield


@contextmanager
def _exhaust_memory(trials: Trials, pods: Pods) -> Iterator[None]:
    """On a busy machine, containerd can handle the exit before the kill, and would then report `Completed`."""

    def is_noticed(pod: Manifest) -> bool:
        machine = trials.cluster.machines[pod["spec"]["nodeName"]]
        return machine.has_noticed_oom_kill(pod["status"]["containerStatuses"][0]["containerID"])

    trials.tell("provoke", pods)
    trials.until(lambda: all(map(is_noticed, pods)), "containerd notices the kills")
    trials.tell("release", pods)
    yield


def _with_scratch(container: Manifest) -> Manifest:
    """Without a network of its own the pod ends sooner, which makes it likelier to be called `Succeeded`."""
    mounts = [*container["volumeMounts"], {"name": "scratch", "mountPath": "/scratch"}]
    volume = {"name": "scratch", "emptyDir": {"sizeLimit": "1Mi"}}
    return {"containers": [{**container, "volumeMounts": mounts}], "volumes": [volume], "hostNetwork": True}


def _as_second(container: Manifest) -> Manifest:
    return {"containers": [{"name": "first", "image": "busybox:1", "command": ["true"]}, container]}


def _with_sidecar(container: Manifest, script: str, **keys: object) -> Manifest:
    sidecar = {**container, "name": "sidecar", "command": ["sh", "-c", script], "restartPolicy": "Always", **keys}
    return {"initContainers": [sidecar], "containers": [container]}


def _held_by_sidecar(container: Manifest) -> Manifest:
    """The program finishes at once, and the sidecar of its first pod ignores SIGTERM until it is released."""
    *command, name, program, _, _ = container["command"]
    script = f"""
        cd {MOUNT}; trap is_stopped=1 TERM
        mkdir sidecar-{name} || touch release-$POD
        until [ "$is_stopped" ] && [ -e release-$POD ]; do sleep 1; done
    """
    has_trap = {"exec": {"command": ["test", "-e", f"{MOUNT}/sidecar-{name}"]}, "periodSeconds": 2}
    first = {**container, "name": "first", "command": [*command, name, program, "0", ""]}
    return _with_sidecar(first, script, startupProbe={**has_trap, "timeoutSeconds": 60, "failureThreshold": 100})


def _only_on(machine: str, container: Manifest) -> Manifest:
    return {"containers": [container], "nodeSelector": {HOSTNAME: machine}}


_SERVER: Final = "trap 'exit 0' TERM; httpd -f -p 8080 & wait"

EVICTION: Final = Way(_evict)
DRAIN: Final = Way(_drain, lambda container: _only_on(DRAINED, container))
UNOBSERVED_EVICTION: Final = Way(_evict_unobserved, installation="absent")
DELETION: Final = Way(_delete)
FORCED_DELETION: Final = Way(_force)
PREEMPTION: Final = Way(_preempt)
NO_EXECUTE: Final = Way(_taint, lambda container: _only_on(TAINTED, container) | {"tolerations": []})
DEADLINE: Final = Way(_time_out, keys={"ActiveDeadlineSeconds": 3600})
CANCEL: Final = Way(_cancel)
SECOND_CONTAINER: Final = Way(_evict_after_exit, _as_second)
EVICTION_AFTER_EXIT: Final = Way(_evict_after_exit, _held_by_sidecar)
FULL_EMPTY_DIR: Final = Way(_provoke, _with_scratch, "head -c 3000000 /dev/zero > /scratch/file")
LIVENESS: Final = Way(_fail_probe, lambda container: {"containers": [container | PROBES]}, "kill $server")
OUT_OF_MEMORY: Final = Way(
    _exhaust_memory,
    lambda container: {"containers": [container | {"resources": {"limits": {"memory": "32Mi"}}}]},
    "tail /dev/zero | cat; is_stopped=1",
)
NO_STOP: Final = Way(_provoke, stops=0)
SIDECAR: Final = NO_STOP._replace(pod=lambda container: _with_sidecar(container, _SERVER, **PROBES))
