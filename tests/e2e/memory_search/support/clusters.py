"""The installations that the search drives. Each node has the control group of a pod to itself."""

import tempfile
from contextlib import suppress

from tests.e2e.support.cgroups import POD_MIB, memory_group
from tests.e2e.support.limited_cluster import NAMES, LimitedCluster
from tests.e2e.support.manifests import NAMESPACE
from tests.support.nodes import Node
from tests.support.ports import free_ports
from tests.support.processes import until

JOBS_MIB = 4096


class ProcessCluster:
    """One node with its own runner, or three with a shared one."""

    def __init__(self, directory, stack, settings, build, size):
        self._directory, self._stack, self._build = directory, stack, build
        self.groups = {name: stack.enter_context(memory_group(POD_MIB)) for name in NAMES[:size]}
        self._jobs = stack.enter_context(memory_group(JOBS_MIB))
        self._settings = {"MALLOC_ARENA_MAX": "2", "SlimFaas__HttpHost": "127.0.0.1", **settings}
        if size > 1:
            peers = zip(self.groups, free_ports(size), strict=True)
            self._settings |= {
                "SlimFaas__Runner": f"unix:{stack.enter_context(tempfile.TemporaryDirectory())}/runner",
                "SlimData__Peers": ",".join(f"{name}=127.0.0.1:{port}" for name, port in peers),
            }
            self._start("runner", "runner", self._jobs).ready()
        self.nodes = {}
        self.start(*self.groups)

    def start(self, *names):
        self.nodes |= {name: self._start(name, "serve", self.groups[name]) for name in names}
        self.wait(lambda: all(self.nodes[name].logged("ready") for name in names), f"{names} are ready")

    def upgrade(self, build):
        """Kill the nodes, and start this code on their directories, in new groups with the same limit."""
        for name in self.groups:
            self.nodes.pop(name).kill()
            self.groups[name] = self._stack.enter_context(memory_group(POD_MIB))
        self._build = build
        self.start(*self.groups)

    def _start(self, name, command, group):
        own = {
            "SlimData__Name": name,
            "SlimData__Directory": str(self._directory / name),
            "SlimData__BackupDirectory": str(self._directory / f"{name}-backup"),
        }
        program = (*group.launcher, *self._build.command(self._directory / "imports"))
        return self._stack.enter_context(Node(self._build.environment(self._settings | own), command, program))

    def check_alive(self):
        """Also moves a node's guard out of its group: the memory of jobs is not the node's."""
        for name, node in self.nodes.items():
            assert self.groups[name].oom_kills == 0, f"{name} was OOM-killed"
            assert node.is_running, node.messages[-5:]
            for pid in set(self.groups[name].pids) - {node.pid}:
                with suppress(ProcessLookupError):
                    (self._jobs.path / "cgroup.procs").write_text(str(pid))

    def wait(self, condition, what):
        until(lambda: self.check_alive() or condition(), what, pause=0.05)


def kubernetes_cluster(directory, stack, settings, plane):
    """Three nodes on this control plane. Their Jobs are deleted afterwards."""
    stack.callback(delete_jobs, plane.api("admin"))
    return LimitedCluster(plane, directory, POD_MIB, stack, **settings)


def delete_jobs(api):
    """Delete them one by one. A single request for hundreds of large Jobs can outlast its timeout."""
    jobs, following = f"/apis/batch/v1/namespaces/{NAMESPACE}/jobs", ""
    while following is not None:
        page = api.get(f"{jobs}?limit=20&continue={following}").body
        for job in page["items"]:
            api.request("DELETE", f"{jobs}/{job['metadata']['name']}?propagationPolicy=Background")
        following = page["metadata"].get("continue") or None
