"""Commands that list something need no more memory for a long list than for a short one."""

import json
import subprocess
import sys

import pytest

from tests.support.jobs import ENDLESS
from tests.support.nodes import MEASURED, node
from tests.support.processes import environment

GROWTH_MIB = 3

pytestmark = pytest.mark.slow

RUNS = 20_000
JOBS = [f"job{number}" for number in range(8)]
SCHEDULES_PER_JOB = 50
ARGUMENT = "x" * 16_000


def measure(service, *arguments):
    """Run a command. Returns its output and its peak resident memory in MiB."""
    settings = {"SLIMJOBS_URL": service.url, "SlimData__Directory": str(service.directory)}
    command = [sys.executable, "-c", MEASURED, *arguments]
    done = subprocess.run(command, env=environment(settings), capture_output=True, text=True, timeout=120, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout, int(done.stderr.split()[-1]) / 1024


def fill(service, runs, schedules_per_job):
    for done in range(0, runs, 500):
        service.client.request("POST", "/jobs", [{"Name": "waits"}] * min(500, runs - done))
    for number in range(schedules_per_job * len(JOBS)):
        job = JOBS[0] if number % 2 else JOBS[number // 2 % len(JOBS)]
        service.client.request("POST", f"/job-schedules/{job}", {"Schedule": "0 0 29 2 *", "Args": [ARGUMENT]})
    service.until(lambda: service.get("/job/waits?status=Running"), "the first run has started")
    service.settle()


@pytest.fixture(scope="module")
def services(tmp_path_factory):
    """A node with a few runs and schedules, and one with many."""
    definitions = {name: {"Command": ENDLESS} for name in ("waits", *JOBS)}
    with (
        node(tmp_path_factory.mktemp("small"), definitions) as small,
        node(tmp_path_factory.mktemp("large"), definitions) as large,
    ):
        fill(small, 10, 1)
        fill(large, RUNS, SCHEDULES_PER_JOB)
        yield small, large


@pytest.mark.parametrize(
    "command",
    [
        "list waits",
        "list waits --json",
        "list",
        "list --json",
        "schedule list",
        "schedule list --json",
        "schedule list job0",
        "schedule list job0 --json",
        "events",
        "history --since 1h",
        "history --json",
        "history --csv",
        "changes --json",
    ],
)
def test_command_memory_does_not_grow_with_the_list(services, command):
    small, large = (measure(service, *command.split())[1] for service in services)
    assert large - small < GROWTH_MIB


@pytest.mark.usefixtures("local_midday")
def test_long_run_list_has_every_run_once_in_aligned_columns(services):
    rows = json.loads(measure(services[1], "list", "waits", "--json")[0])
    header, _, *lines = measure(services[1], "list", "waits")[0].strip("\n").splitlines()
    assert len({row["Id"] for row in rows}) == len(rows) == RUNS
    assert [line.split()[0] for line in lines] == [row["Id"] for row in rows]
    assert all(line[header.index("QUEUED") - 1 :][:2].lstrip(" ").isdigit() for line in lines)
    assert lines[-1][header.index("STARTED")].isdigit()


@pytest.mark.parametrize(("command", "path"), [("list", "/jobs/status"), ("schedule list job0", "/job-schedules/job0")])
def test_streamed_json_equals_the_whole_response(services, command, path):
    printed, _ = measure(services[1], *command.split(), "--json")
    assert printed == json.dumps(services[1].client.request("GET", path).body) + "\n"
