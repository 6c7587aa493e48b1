"""The installations that the search drives. Each node has the control group of a pod to itself."""

from contextlib import contextmanager, suppress
from functools import partial

from tests.e2e.support.cgroups import POD_MIB, memory_group
from tests.e2e.support.image_environment import image_environment
from tests.e2e.support.limited_pods import enable_backups, limited_pods
from tests.e2e.support.manifests import NAMESPACE
from tests.e2e.support.node_pods import PODS
from tests.support.clusters import Cluster

JOBS_MIB = 4096


@contextmanager
def process_cluster(directory, settings, build, size):
    """A ready `Cluster`: one node with its own runner, or three with a shared one."""
    settings = {**image_environment(), "SlimFaas__HttpHost": "127.0.0.1", **settings}
    with (
        memory_group(JOBS_MIB) as jobs,
        Cluster(directory, settings, names=PODS[:size], build=build, cgroup=partial(memory_group, POD_MIB)) as cluster,
    ):
        if cluster.runner:
            cluster.runner.cgroup = jobs
        cluster.checks.append(partial(_move_guards, cluster, jobs))
        enable_backups(cluster)
        yield cluster.start().ready()


def _move_guards(cluster, jobs):
    """Move each node's guard out of the node's group: the memory of jobs is not the node's."""
    for node in cluster.started:
        for pid in set(node.cgroup.pids) - {node.pid}:
            with suppress(ProcessLookupError):
                (jobs.path / "cgroup.procs").write_text(str(pid))


@contextmanager
def kubernetes_cluster(directory, settings, plane):
    """Three nodes on this control plane. Their Jobs are deleted afterwards."""
    try:
        with limited_pods(plane, directory, settings) as cluster:
            yield cluster
    finally:
        delete_jobs(plane.api("admin"))


def delete_jobs(api):
    """Delete them one by one. A single request for hundreds of large Jobs can outlast its timeout."""
    jobs, following = f"/apis/batch/v1/namespaces/{NAMESPACE}/jobs", ""
    while following is not None:
        page = api.get(f"{jobs}?limit=20&continue={following}").body
        for job in page["items"]:
            api.request("DELETE", f"{jobs}/{job['metadata']['name']}?propagationPolicy=Background")
        following = page["metadata"].get("continue") or None
