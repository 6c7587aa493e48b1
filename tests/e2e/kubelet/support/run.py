"""`make e2e-kubelet`: builds the images, starts a real cluster apart from the host, and runs the tests in it.

    python -m tests.e2e.kubelet.support.run PROGRAMS [ARGUMENTS OF PYTEST]

PROGRAMS is a folder with kubelet, kube-proxy, kubectl and coredns. If a test fails, the logs of the components and of
the remaining pods, and the jobs' ledgers, are kept in build/kubelet.
"""

from __future__ import annotations

import os
import shutil
import signal
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Final

import pytest

from tests.cluster.binary import HELM, built
from tests.e2e.kubelet.support import images, isolation
from tests.e2e.kubelet.support.cluster import RealCluster, real_cluster
from tests.e2e.kubelet.support.machine import PLUGINS
from tests.e2e.support.image import PROJECT_ROOT

TESTS: Final = ("tests/e2e/kubelet", "tests/e2e/test_any_cluster.py")
LOGS: Final = PROJECT_ROOT / "build" / "kubelet"
PACKAGES: Final = {  # by a program that each contains
    "chromium": "chromium",
    "containerd": "containerd",
    "runc": "runc",
    str(PLUGINS / "bridge"): "containernetworking-plugins",
    "busybox": "busybox-static",
    "iptables": "iptables",
    "ip": "iproute2",
    "podman": "podman",
}
INSIDE: Final = "from tests.e2e.kubelet.support.run import inside; import sys; sys.exit(inside(*sys.argv[1:]))"


def main(programs: str, *arguments: str) -> int | str:
    if missing := [package for program, package in PACKAGES.items() if shutil.which(program) is None]:
        return f"some programs are missing; on Debian: apt-get install --no-install-recommends {' '.join(missing)}"
    if os.geteuid() != 0:
        return "a kubelet must run as root"
    if not any(each.controllers == "memory" for each in isolation.hierarchies()):
        return "these tests need cgroup v1; boot with systemd.unified_cgroup_hierarchy=0"
    for number in isolation.INTERRUPTS:
        signal.signal(number, _interrupt_once)
    try:
        built()  # inside, no module could be fetched
        built(HELM)
        with tempfile.TemporaryDirectory(prefix="slimjobs-kubelet-") as directory:
            build = ["env", f"TMPDIR={directory}", sys.executable, "-m", images.__name__, directory]
            if isolation.run_isolated(build, isolation.BUILD_NAMESPACES) != 0:
                return "the images could not be built"
            code = isolation.run_isolated([sys.executable, "-c", INSIDE, directory, programs, *arguments])
            if code != 0:
                _keep_logs(Path(directory))
            return code
    except KeyboardInterrupt:
        return "interrupted"


def inside(directory: str, programs: str, *arguments: str) -> int:
    """The first process in the namespaces."""
    root = Path(directory)
    isolation.enter(root)
    # Orphans, such as the first process of a killed machine, become children of this one, which must reap them.
    if child := os.fork():
        signal.signal(signal.SIGINT, signal.SIG_IGN)  # `main` ends the namespaces
        while (ended := os.wait())[0] != child:
            pass
        return os.waitstatus_to_exitcode(ended[1])
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    os.environ["PATH"] = f"{programs}:{os.environ['PATH']}"  # for kubectl
    with real_cluster(root / "cluster", Path(programs), sorted(root.glob("*.tar"))) as cluster:
        options = [f"--kubeconfig={cluster.plane.kubeconfig('admin')}", f"--basetemp={root}/pytest"]
        return int(pytest.main([*TESTS, *options, *arguments], [ClusterPlugin(cluster)]))


class ClusterPlugin:
    """Hands the cluster to the tests. They run in this process and one at a time, since some of them break it."""

    def __init__(self, cluster: RealCluster) -> None:
        self._cluster = cluster

    @pytest.fixture
    def cluster(self) -> Iterator[RealCluster]:
        yield self._cluster
        self._cluster.repair()


def _interrupt_once(*_: object) -> None:
    for number in isolation.INTERRUPTS:
        signal.signal(number, signal.SIG_IGN)
    raise KeyboardInterrupt


def _keep_logs(directory: Path) -> None:
    shutil.rmtree(LOGS, ignore_errors=True)
    LOGS.mkdir(parents=True)
    for log in directory.glob("cluster/*.log"):
        shutil.copy(log, LOGS)
    for log in directory.glob("cluster/machine-*/*.log"):
        shutil.copy(log, LOGS / f"{log.parent.name}-{log.name}")
    for ledger in directory.glob("pytest/*[0-9]/**/ledger"):
        shutil.copy(ledger, LOGS / f"{ledger.parent.name}.ledger")
    for pod in directory.glob("cluster/machine-*/var/log/pods/*"):
        shutil.copytree(pod, LOGS / "pods" / pod.name)
    sys.stderr.write(f"the logs are in {LOGS}\n")


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
