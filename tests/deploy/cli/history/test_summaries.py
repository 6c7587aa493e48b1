"""When a command omits the line on stderr that says what its result covers."""

import csv
import json
import os
import pty
import subprocess
import sys
from datetime import timedelta

import pytest

from slimjobs.testing import Simulation
from tests.deploy.cli.support.commands import slimjobs_in_process
from tests.deploy.cli.support.exports import split_summary
from tests.support.processes import environment
from tests.timing import HANG_SECONDS

pytestmark = pytest.mark.slow

JOBS = {
    "Configurations": {"billing": {"Command": ["./billing"]}},
    "Schedules": {"billing": [{"Schedule": "0 2 * * *"}]},
}
JSON_COMMANDS = [
    "history --json --since 2024-07-01T01:00",
    "changes --json --since 2024-07-01T01:00",
    "audit verify archive --key key.pub --json",
]
INCOMPLETE = "history --csv --until 2024-07-04 --archive archive"
FROM_ARCHIVE = "--since 2024-07-01T01:00 --until 2024-07-02 --archive archive --public-key key.pub"


@pytest.fixture(scope="module")
def sim(tmp_path_factory):
    """A service whose nightly job has run on 1 and 2 July. Its archive is in the working directory."""
    with pytest.MonkeyPatch.context() as patch, Simulation(JOBS, start="2024-07-01T00:00Z") as sim:
        patch.chdir(tmp_path_factory.mktemp("summaries"))
        sim.advance(timedelta(hours=27))
        for line in "audit keygen key", "archive archive --key key":
            assert separate(sim, line).returncode == 0
        yield sim


def separate(sim, line):
    return slimjobs_in_process(*line.split(), SLIMJOBS_URL=sim.url)


def merged(sim, line, target=subprocess.PIPE):
    """Runs a command as with `2>&1`."""
    words = [sys.executable, "-c", "from slimjobs.deploy.cli.main import main; main()", *line.split()]
    variables = environment({"SLIMJOBS_URL": sim.url})
    return subprocess.run(
        words, env=variables, stdout=target, stderr=subprocess.STDOUT, text=True, timeout=HANG_SECONDS, check=False
    )


@pytest.mark.parametrize("line", JSON_COMMANDS)
def test_json_parses_if_both_streams_are_one_pipe(sim, line):
    assert json.loads(merged(sim, line).stdout) == json.loads(separate(sim, line).stdout)


def test_csv_has_no_extra_row_if_both_streams_are_one_file(sim, tmp_path):
    with (tmp_path / "runs.csv").open("w+") as file:
        merged(sim, "history --csv --since 2024-07-01T01:00", file)
        file.seek(0)
        assert [row["Job"] for row in csv.DictReader(file)] == ["billing", "billing"]


def test_terminal_keeps_the_summary(sim):
    screen, terminal = pty.openpty()
    with open(screen, "rb", buffering=0) as shown:
        merged(sim, "history --csv --since 2024-07-01T01:00", terminal)
        os.write(terminal, b"the end\n")
        lines = list(iter(shown.readline, b"the end\r\n"))
        os.close(terminal)
    assert b"slimjobs: exported 2 runs;" in lines[-1]


@pytest.mark.parametrize("line", JSON_COMMANDS)
def test_quiet_omits_only_the_summary(sim, line):
    usual = separate(sim, line)
    quiet = separate(sim, f"{line} --quiet")
    assert len(usual.stderr.splitlines()) == 1
    assert quiet.stderr == ""
    assert quiet.stdout == usual.stdout


def test_warnings_stay(sim):
    line = "history --csv --limit 1"
    warning = "slimjobs: the list stops at --limit 1, so older runs may be missing\n"
    assert separate(sim, f"{line} --quiet").stderr == warning
    assert merged(sim, line).stdout.endswith(warning)


def test_incomplete_list_keeps_its_summary(sim):
    done = merged(sim, f"{INCOMPLETE} --quiet")
    assert done.returncode == 1
    assert split_summary(done.stdout)[1]["incomplete"]


@pytest.mark.parametrize("listing", ["history --csv", "history --json", "changes --csv"])
def test_quiet_export_from_a_verified_archive_is_silent(sim, listing):
    usual = separate(sim, f"{listing} {FROM_ARCHIVE}")
    quiet = separate(sim, f"{listing} {FROM_ARCHIVE} --quiet")
    assert "verifying against the checkpoint" in usual.stderr
    assert quiet.stderr == ""
    assert quiet.stdout == usual.stdout


def test_export_from_a_verified_archive_parses_if_both_streams_are_one_pipe(sim):
    assert len(json.loads(merged(sim, f"history --json {FROM_ARCHIVE}").stdout)) == 1


def test_warnings_about_a_verified_archive_stay(sim):
    done = separate(sim, f"history --csv {FROM_ARCHIVE} --index missing --quiet")
    assert done.stderr == "slimjobs: missing has no usable index of this archive, so all parts were read\n"
