"""A node rebuilds its history, exports all of it and backs it up within the memory of its pod."""

import csv
import io
import re
import urllib.request

import pytest

from tests.core.node.history.support.month import JOBS, NODE, write_month
from tests.e2e.support.limited_pods import limited_node
from tests.support.builds import CURRENT
from tests.timing import HANG_SECONDS

RUNS = 100_000
SECONDS = 15 * HANG_SECONDS

pytestmark = pytest.mark.real_start


def is_rebuilt(node):
    response = node.request("GET", "/runs?limit=1", seconds=SECONDS)
    if response.status != 200:
        assert response.status == 503, response
        # After the rebuild, the history catches up with the records that were written meanwhile.
        assert re.search("is (being rebuilt from|catching up with) the log", response.body["detail"]), response
    return response.status == 200


def test_rebuild_export_and_backup_fit_the_pod(tmp_path, record_property):
    directory, backup = tmp_path / "data", tmp_path / "all.backup"
    write_month(directory, RUNS)
    with limited_node(directory, {JOBS[0]: {"Command": ["/bin/true"]}}, SlimData__Name=NODE) as node:
        node.ready()
        record_property("MiB at the start", at_start := node.cgroup.take_peak_mib())
        during_rebuild = node.trigger(JOBS[0])
        node.until(lambda: is_rebuilt(node), "the history is rebuilt", SECONDS, pause=0.5)
        record_property("MiB in the rebuild", node.cgroup.take_peak_mib())
        request = urllib.request.Request(f"{node.url}/runs", headers={"Accept": "text/csv"})
        with urllib.request.urlopen(request, timeout=SECONDS) as response:
            ids = [row["Id"] for row in csv.DictReader(io.TextIOWrapper(response, "utf-8-sig", newline=""))]
        record_property("MiB in the export", in_export := node.cgroup.take_peak_mib())
        in_pod = CURRENT.under(*node.cgroup.launcher)
        done = in_pod.run("cluster", "backup", backup, "--url", node.url, timeout=SECONDS, **node.settings)
        assert done.returncode == 0, done.stderr
        record_property("MiB in the backup, with its command", node.cgroup.take_peak_mib())
        assert (node.cgroup.oom_kills, node.popen.poll()) == (0, None)
    assert (ids[0], len(ids), len(set(ids))) == (during_rebuild, RUNS + 1, RUNS + 1)
    assert backup.stat().st_size > 100 * RUNS
    assert in_export - at_start < 12, "an export takes constant memory"
