"""A node and a command that `kubectl exec` runs beside it share the memory limit of one pod."""

import json

import pytest

from tests.e2e.support.limited_pods import limited_node
from tests.support.builds import CURRENT
from tests.support.jobs import ENDLESS

RUNS = 3000
COMMANDS = ("list waits", "list waits --json", "list", "schedule list", "events", "cluster status")

pytestmark = pytest.mark.real_start


def test_node_survives_listing_commands_in_its_pod(tmp_path, record_property):
    with limited_node(tmp_path, {"waits": {"Command": ENDLESS}}) as node:
        for _ in range(RUNS // 500):
            node.client.request("POST", "/jobs", [{"Name": "waits"}] * 500)
        record_property("MiB alone", node.cgroup.take_peak_mib())
        printed = {}
        for command in COMMANDS:
            done = CURRENT.under(*node.cgroup.launcher).run(*command.split(), "--url", node.url, **node.settings)
            assert (node.cgroup.oom_kills, node.popen.poll(), done.returncode) == (0, None, 0), (command, done.stderr)
            printed[command] = done.stdout
            record_property(f"MiB with {command}", node.cgroup.take_peak_mib())
    assert len(printed["list waits"].strip().splitlines()) == 2 + RUNS
    assert len(json.loads(printed["list waits --json"])) == RUNS
