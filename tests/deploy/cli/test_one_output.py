"""A pipe gets the same facts and words as a terminal, each on the same stream."""

import json
import os
import subprocess
import termios
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.deploy.cli.support.commands import in_process
from tests.support.nodes import SLIMJOBS, configuration, node, slimjobs
from tests.support.processes import environment
from tests.support.shell import read_screen
from tests.timing import HANG_SECONDS

pytestmark = pytest.mark.slow

NEVER = "0 3 29 2 *"
ERROR = "the database refuses the password"
HOSTILE = "two\nlines \x1b]0;title\x07"
LONG = " ".join(f"word-{number}" for number in range(60))
JOBS = {
    "dump": {"Command": ["sh", "-c", f'echo "{ERROR}"; test "$0" = fine || exit 3'], "BackoffLimit": 0},
    "absent": {"Command": ["/no/such/program"], "BackoffLimit": 0},
    "slow": {"Command": ["sleep", "600"], "ActiveDeadlineSeconds": 1},
    "answer": {"Command": ["sh", "-c", 'echo 42 > "$SLIMFAAS_RESULT_FILE"'], "KeepResult": True},
    "held": {"Command": ["true"]},
    "report": {"Command": ["true"]},
    "wide": {"Command": ["true"], "NumberParallelJob": 3},
}
UNEXPIRING_JOBS = {name: {**job, "TtlSecondsAfterFinished": 86_400} for name, job in JOBS.items()}


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    with node(tmp_path_factory.mktemp("outputs") / "data", UNEXPIRING_JOBS) as running:
        yield running.ready()


@pytest.fixture(scope="module")
def names(served):
    """Fills the node with runs and schedules that no longer change. Returns the names that the commands use."""
    client = served.client
    client.wait(client.trigger("dump", args=["fine"]))
    runs = {job: client.trigger(job) for job in ("absent", "slow", "answer")}
    runs["dump"] = client.trigger("dump", args=[HOSTILE])
    for run in runs.values():
        client.wait(run)
    failed = "/runs?status=Failed&tail=1"
    served.until(lambda: all("Output" in run for run in served.get(failed) if run["Attempts"]), "the output is kept")
    client.pause_queue("held", reason="OPS-142")
    runs["queued"] = client.trigger("held")
    runs["cancelled"] = client.trigger("held")
    client.cancel(runs["cancelled"])
    client.set_schedule("report", "leap", NEVER, [LONG, HOSTILE], not_after="8000-01-01", paused=True)
    jobs = served.directory.parent / "jobs.json"
    weekly = {"Schedules": {"report": [{"Schedule": "0 3 * * MON"}]}}
    jobs.write_text(json.dumps(json.loads(configuration(UNEXPIRING_JOBS)) | weekly))
    served.until(lambda: served.get("/jobs/overview")["Totals"]["Occupied"] == 0, "all slots are free")
    served.settle()
    return {**runs, "directory": served.directory, "jobs": jobs}


@pytest.fixture
def command(served, monkeypatch, capfd):
    return in_process(served.url, monkeypatch, capfd)


def on_terminals(arguments, **settings):
    """Like `slimjobs`, but stdout and stderr are terminals, which are wide enough for every row."""
    screens, terminals = zip(os.openpty(), os.openpty(), strict=True)
    termios.tcsetwinsize(terminals[0], (50, 2000))
    stdout, stderr = terminals
    words = [*SLIMJOBS, *arguments]
    with (
        subprocess.Popen(
            words, env=environment(settings), stdin=subprocess.DEVNULL, stdout=stdout, stderr=stderr
        ) as process,
        ThreadPoolExecutor() as readers,
    ):
        for terminal in terminals:
            os.close(terminal)
        try:
            shown = list(readers.map(read_screen, screens))
            return subprocess.CompletedProcess(words, process.wait(HANG_SECONDS), *shown)
        finally:
            process.kill()
            for screen in screens:
                os.close(screen)


def words_by_line(text):
    """`read_screen` has removed the colours and the lines of progress. This removes the widths."""
    return [line.split() for line in text.splitlines()]


@pytest.mark.usefixtures("local_midday")
@pytest.mark.parametrize(
    ("line", "code"),
    [
        ("status", 1),
        ("status --json", 1),
        ("list", 0),
        ("list dump", 0),
        ("list slow", 0),
        ("list held", 0),
        ("show dump", 0),
        ("show {absent}", 0),
        ("show {slow}", 0),
        ("show {answer}", 0),
        ("show {queued}", 0),
        ("show {cancelled}", 0),
        ("show {dump} --directory {directory}", 0),
        ("wait {dump} {slow} {answer} {cancelled}", 1),
        ("logs dump", 0),
        ("result answer", 0),
        ("result dump", 1),
        ("explain {dump}", 0),
        ("history", 0),
        ("history --failed", 0),
        ("history --reason evicted", 0),
        ("changes", 0),
        ("retry dump", 2),
        ("dismiss report", 0),
        ("queue resume wide", 0),
        ("queue limit wide --remove", 0),
        ("pool resume all", 0),
        ("pool list", 0),
        ("schedule list", 0),
        ("schedule pause report", 0),
        ("schedule remove report", 2),
        ("check {jobs}", 0),
        ("diff {jobs}", 1),
        ("simulate {jobs} --from 2030-01-07 --for 1d", 0),
    ],
)
def test_pipe_and_terminal_get_the_same_words(served, names, line, code):
    arguments = [word.format(**names) for word in line.split()]
    settings = {"SLIMJOBS_URL": served.url, "TZ": os.environ["TZ"]}
    if line.startswith("simulate"):
        settings["COLUMNS"] = "200"  # its chart has a character for each column
    piped = slimjobs(*arguments, **settings)
    shown = on_terminals(arguments, **settings)
    assert piped.returncode == code, piped.stderr
    assert shown.returncode == code
    assert piped.stdout or piped.stderr
    assert words_by_line(piped.stdout) == words_by_line(shown.stdout)
    assert words_by_line(piped.stderr) == words_by_line(shown.stderr)
    assert (piped.stdout + piped.stderr).replace("\n", "").isprintable()


def test_piped_show_has_the_error_and_the_remedy(names, command):
    lines = command("show dump").out.splitlines()
    assert lines[0] == f"{names['dump']}  failed: exit 3"
    assert f"  | {ERROR}" in lines
    assert f"to run it again: slimjobs retry {names['dump']}" in lines


@pytest.mark.usefixtures("names")
def test_piped_status_has_the_cause(command):
    assert f"  exit 3: {ERROR}" in command("status", 1).out.splitlines()


def test_piped_status_does_not_count_runs_that_have_not_started_as_running(tmp_path):
    jobs = {"work": {"Command": ["true"], "NumberParallelJob": 4}}
    with node(tmp_path / "data", jobs, SlimFaas__Runner=f"unix:{tmp_path}/absent") as served:
        runs = [served.ready().trigger("work") for _ in range(4)]
        for run in runs:
            served.until_status("work", run, "Pending")
        lines = slimjobs("status", "--url", served.url).stdout.splitlines()
    assert lines[-1] == "0 running, 4 not started, 0 queued"


@pytest.mark.usefixtures("names")
def test_long_row_stays_whole_and_on_one_line(command):
    _, _, _, row, _ = command("schedule list report").out.splitlines()
    assert row.endswith(rf"{LONG} two\nlines \u001b]0;title\u0007")


@pytest.mark.parametrize("listing", ["list", "history"])
def test_columns_have_the_names_of_the_api_before_the_cause(names, command, listing):
    (row,) = (line for line in command(f"{listing} absent").out.splitlines() if names["absent"].id in line)
    assert row.split()[1] == "Failed"
    assert " BackoffLimitExceeded (could not start)" in row
