import pytest

from slimjobs.core.configuration.settings.settings import read_settings
from slimjobs.core.node.host import detect_environment
from slimjobs.core.node.memory.budget import CgroupLimit
from slimjobs.deploy.server import heap

V1, V2 = "memory.limit_in_bytes", "memory.max"


@pytest.mark.parametrize(
    ("file", "environment", "mebibytes"),
    [
        (V2, {}, 70),
        (V2, {"SlimFaas__Runner": "unix:runner.sock"}, 76),
        (V2, {"SlimFaas__Orchestrator": "Kubernetes"}, 76),
        (V2, {"SlimFaas__MaxMemoryBytes": "74Mi"}, 74),
        (V1, {}, 76),
    ],
)
def test_budget_leaves_room_for_the_guard_where_sockets_count(tmp_path, monkeypatch, file, environment, mebibytes):
    (tmp_path / file).touch()
    monkeypatch.setattr(heap, "cgroup_limit", lambda: CgroupLimit(76 << 20, tmp_path))
    budget = heap.memory_budget(read_settings(environment, {}, detect_environment({})).settings)
    assert (budget.limit, budget.counts_sockets) == (mebibytes << 20, file == V2)


@pytest.mark.parametrize(
    ("file", "environment", "mebibytes"),
    [
        (V1, {}, 6),
        (V1, {"SlimFaas__Runner": "unix:runner.sock"}, 0),
        (V1, {"SlimFaas__MaxMemoryBytes": "70Mi"}, 0),
        (V2, {}, 0),
    ],
)
async def test_machine_learns_of_a_guard_that_shares_the_reserve(tmp_path, monkeypatch, file, environment, mebibytes):
    (tmp_path / file).touch()
    monkeypatch.setattr(heap, "cgroup_limit", lambda: CgroupLimit(1 << 40, tmp_path))
    budget = heap.memory_budget(read_settings(environment, {}, detect_environment({})).settings)
    assert budget.measure().guard_bytes == mebibytes << 20
