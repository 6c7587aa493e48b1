"""A node rebuilds its history, exports all of it and backs it up within the memory of its pod."""

import csv
import io
import json
import subprocess
import urllib.error
import urllib.request

from tests.core.node.history.support.month import JOBS, NODE, write_month
from tests.e2e.support.cgroups import POD_MIB, memory_group
from tests.support.nodes import SLIMJOBS, Node, configuration
from tests.support.processes import environment, until
from tests.timing import HANG_SECONDS

RUNS = 100_000
SECONDS = 15 * HANG_SECONDS


def is_rebuilt(node):
    try:
        with urllib.request.urlopen(f"{node.url}/runs?limit=1", timeout=SECONDS):
            return True
    except urllib.error.HTTPError as refusal:
        with refusal:
            assert (refusal.code, "being rebuilt" in json.load(refusal)["detail"]) == (503, True)  # noqa: PT017
        return False


def test_rebuild_export_and_backup_fit_the_pod(tmp_path, record_property):
    directory, backup = tmp_path / "data", tmp_path / "all.backup"
    write_month(directory, RUNS)
    settings = {
        "SlimData__Directory": str(directory),
        "SlimData__Name": NODE,
        "SlimFaas__JobsConfiguration": configuration({JOBS[0]: {"Command": ["/bin/true"]}}),
        "MALLOC_ARENA_MAX": "2",
    }
    with memory_group(POD_MIB) as pod, Node(settings, program=(*pod.launcher, *SLIMJOBS)) as node:
        node.ready()
        record_property("MiB at the start", at_start := pod.take_peak_mib())
        during_rebuild = node.trigger(JOBS[0])
        until(lambda: is_rebuilt(node), "the history is rebuilt", SECONDS, pause=0.5)
        record_property("MiB in the rebuild", pod.take_peak_mib())
        request = urllib.request.Request(f"{node.url}/runs", headers={"Accept": "text/csv"})
        with urllib.request.urlopen(request, timeout=SECONDS) as response:
            ids = [row["Id"] for row in csv.DictReader(io.TextIOWrapper(response, "utf-8-sig", newline=""))]
        record_property("MiB in the export", in_export := pod.take_peak_mib())
        command = [*pod.launcher, *SLIMJOBS, "cluster", "backup", backup, "--url", node.url]
        subprocess.run(command, env=environment(settings), check=True, timeout=SECONDS)
        record_property("MiB in the backup, with its command", pod.take_peak_mib())
        assert (pod.oom_kills, node.popen.poll()) == (0, None)
    assert (ids[0], len(ids), len(set(ids))) == (during_rebuild, RUNS + 1, RUNS + 1)
    assert backup.stat().st_size > 100 * RUNS
    assert in_export - at_start < 12, "an export takes constant memory"
