"""A node whose stored state does not fit its pod says so, instead of being killed at every start."""

import pytest

from tests.e2e.support.cgroups import POD_MIB, memory_group
from tests.support.clusters import cluster
from tests.support.nodes import node

JOBS = {"export": {"Command": ["true"], "DependsOn": ["absent"]}}
SETTINGS = {"SlimFaas__MaxQueuedBytes": "100Mi"}
RUNS, ARGUMENT = 800, "x" * 50_000  # 38 MiB
LACKS_MEMORY = "this node lacks the memory to load its jobs, runs and schedules"

pytestmark = pytest.mark.real_start


def fill_queue(leader):
    for _ in range(RUNS // 10):
        leader.client.request("POST", "/jobs", [{"Name": "export", "Args": [ARGUMENT]}] * 10)


def check_start_in_a_pod_ends_by_itself(stopped):
    with memory_group(POD_MIB) as stopped.cgroup:
        code = stopped.start().exit_code()
        assert stopped.cgroup.oom_kills == 0
    stopped.cgroup = None
    assert code == 1
    assert [each["limit_mib"] for each in stopped.logged(LACKS_MEMORY)] == [POD_MIB]


@pytest.mark.parametrize("snapshot_entries", [1_000_000, 20], ids=["log", "snapshot"])
def test_start_after_a_crash_names_the_lack_of_memory_and_loses_nothing(tmp_path, snapshot_entries):
    with node(tmp_path, JOBS, **SETTINGS, SlimData__SnapshotIntervalEntries=snapshot_entries) as single:
        fill_queue(single)
        single.kill()
        check_start_in_a_pod_ends_by_itself(single)
        with memory_group(2 * POD_MIB) as single.cgroup:  # the node exceeds only its setting, as with the chart
            assert single.start(SlimFaas__MaxMemoryBytes=f"{POD_MIB}Mi").client.pools()[0].queued == RUNS
            single.stop()
        single.cgroup = None


def test_member_that_gets_a_large_state_from_its_leader_names_the_lack_of_memory(tmp_path):
    with cluster(tmp_path, JOBS, SETTINGS | {"SlimData__SnapshotIntervalEntries": 20}) as nodes:
        leader = nodes.leader()
        late = next(each for each in nodes if each is not leader)
        late.kill()
        fill_queue(leader)
        check_start_in_a_pod_ends_by_itself(late)
