"""A node and a command that `kubectl exec` runs beside it share the memory limit of one pod."""

import json
import subprocess

from tests.e2e.support.cgroups import POD_MIB, memory_group
from tests.support.nodes import SLIMJOBS, Node, configuration
from tests.support.processes import environment

RUNS = 3000
COMMANDS = ("list waits", "list waits --json", "list", "schedule list", "events", "cluster status")


def test_node_survives_listing_commands_in_its_pod(tmp_path, record_property):
    jobs = configuration({"waits": {"Command": ["/bin/sleep", "3600"]}})
    settings = {"SlimData__Directory": str(tmp_path), "SlimFaas__JobsConfiguration": jobs, "MALLOC_ARENA_MAX": "2"}
    with memory_group(POD_MIB) as pod, Node(settings, program=(*pod.launcher, *SLIMJOBS)) as node:
        for _ in range(RUNS // 500):
            node.client.request("POST", "/jobs", [{"Name": "waits"}] * 500)
        record_property("MiB alone", pod.take_peak_mib())
        printed = {}
        for command in COMMANDS:
            done = subprocess.run(
                [*pod.launcher, *SLIMJOBS, *command.split(), "--url", node.url],
                env=environment(settings),
                capture_output=True,
                text=True,
                timeout=60,
                check=False,
            )
            assert (pod.oom_kills, node.popen.poll(), done.returncode) == (0, None, 0), (command, done.stderr)
            printed[command] = done.stdout
            record_property(f"MiB with {command}", pod.take_peak_mib())
    assert len(printed["list waits"].strip().splitlines()) == 2 + RUNS
    assert len(json.loads(printed["list waits --json"])) == RUNS
