"""An idle node has not grown. Nearly all of it is imported code, and each MiB is missing at the limits.

If this fails, first look for a new import that most nodes do not need. If the growth is worth its price, check the
margin as docs/development/testing.md describes, and record the figure that the failure names.
"""

import platform
import sys

import pytest

from tests.e2e.support.cgroups import POD_MIB, memory_group
from tests.e2e.support.limit_filling import CONFIGURATION
from tests.e2e.support.limited_pods import limited_node, limited_pods
from tests.support.nodes import node as single_node
from tests.support.processes import until

RECORDED_MIB = {
    "Python 3.15 of conda-forge on x86_64": {"processes": 45.3, "kubernetes": 43.1, "processes with pip": 50.8},
}
"""The anonymous memory of a leader's pod, by build of Python. With processes, it includes the guard.

A figure holds only for its build, since builds of one version differ by some tenths of a MiB.
"""

MAX_GROWTH_MIB = 1


def build_of_python():
    origin = "conda-forge" if "conda-forge" in sys.version else sys.base_prefix
    return f"Python {sys.version_info.major}.{sys.version_info.minor} of {origin} on {platform.machine()}"


BUILD = build_of_python()

pytestmark = [
    pytest.mark.real_start,
    pytest.mark.skipif(BUILD not in RECORDED_MIB, reason=f"no figure is recorded for {BUILD}"),
]


def check_size(node, orchestrator):
    node.settle()
    for path in ("/metrics", "/attention"):  # monitoring reads these from every node, which then keeps their code
        assert node.request("GET", path).status == 200
    limit = RECORDED_MIB[BUILD][orchestrator] + MAX_GROWTH_MIB
    size = f"the node has {node.cgroup.anonymous_mib:.1f} MiB"
    # The node returns its free heap only every few seconds.
    until(lambda: node.cgroup.anonymous_mib < limit, f"{size}, and shrinks below {limit:.1f} MiB", pause=0.1)


def test_node_with_processes_has_not_grown(tmp_path):
    with limited_node(tmp_path, {"report": {"Command": ["true"]}}) as node:
        check_size(node.ready(), "processes")


def test_node_without_the_images_bytecode_has_not_grown(tmp_path):
    jobs = {"report": {"Command": ["true"]}}
    with single_node(tmp_path / "first", jobs) as first:  # writes the ordinary bytecode, as pip does
        first.ready()
    with memory_group(POD_MIB) as pod, single_node(tmp_path / "second", jobs, cgroup=pod) as node:
        check_size(node.ready(), "processes with pip")


def test_node_on_kubernetes_has_not_grown(quiet_plane, tmp_path):
    with limited_pods(quiet_plane, tmp_path, {"SlimFaas__JobsConfiguration": CONFIGURATION}) as cluster:
        check_size(cluster.leader(), "kubernetes")
