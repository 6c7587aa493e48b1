"""What somebody who writes jobs meets first: `status`, `wait`, a job's latest run, and readable output."""

import json
import re
import sys

import pytest

from slimjobs.client import InvalidArgument, WaitTimeout
from slimjobs.deploy.cli import main
from tests.support.nodes import node

ECHO = {"Command": ["echo"]}
EXIT = {"Command": ["sh", "-c", "exit $0"], "BackoffLimit": 0}
COLOURS = r"printf '\033[31mdisk is full\033[0m\r\n10%%\r50%%\r100%%\r\033[K\n'; exit 1"
DEFINITIONS = {
    **dict.fromkeys(("greet", "sixteenlettersok", "later", "unused"), ECHO),
    **dict.fromkeys(("exit", "nightly"), EXIT),
    "flaky": {"Command": ["sh", "-c", "echo boom; exit 1"], "Requeue": {"Times": 1, "DelaySeconds": 3000}},
    "again": {"Command": ["false"], "Requeue": {"Times": 1, "DelaySeconds": 3000}},
    "colours": {"Command": ["sh", "-c", COLOURS], "BackoffLimit": 0},
    "python": {"Command": [sys.executable, "-c", "import os; print('begun'); os._exit(0)"]},
}


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    with node(tmp_path_factory.mktemp("everyday") / "data", DEFINITIONS) as running:
        yield running.ready()


@pytest.fixture
def command(served, monkeypatch, capfd):
    monkeypatch.setenv("SLIMJOBS_URL", served.url)

    def run(*arguments, code=0):
        monkeypatch.setattr("sys.argv", ["slimjobs", *map(str, arguments)])
        with pytest.raises(SystemExit) as ended:
            main.main()
        printed = capfd.readouterr()
        assert ended.value.code == code, printed
        return printed

    return run


@pytest.mark.parametrize("job", ["greet", "sixteenlettersok"])
def test_job_name_means_its_latest_run(served, command, job):
    _, last = served.client.wait_all([served.client.trigger(job, [word]) for word in ("first", "last")])
    assert command("logs", job) == ("last\n", f"slimjobs: the latest run is {last.ref}\n")
    for source in ((), ("--directory", served.directory)):
        assert json.loads(command("show", job, "--json", *source).out)["Id"] == last.id


def test_outcomes_and_events_are_in_words(served, command):
    run = command("run", "--in", "1h", "later").out.strip()
    command("cancel", run)
    assert "SLOTS HELD" in command("list").out
    assert command("wait", run, code=1).out.startswith(f"{run} cancelled")
    shown = command("show", served.client.wait(served.client.trigger("greet")).ref).out
    assert "ended  attempt 1, exit code 0" in shown
    assert "Run" not in shown


def test_terminal_shows_a_run_by_the_name_that_commands_take(served, command, monkeypatch):
    run = served.client.wait(served.client.trigger("greet")).ref
    monkeypatch.setattr(sys.stdout, "isatty", lambda: True)
    for words in (("show",), ("replay", "--directory", served.directory, "--job")):
        assert command(*words, run).out.startswith(f"{run}  ")


def test_logs_of_a_job_between_two_tries_are_those_of_the_failed_one(served, command):
    run = served.client.trigger("flaky")
    served.until_status(*run, "Failed")
    assert command("logs", "flaky").out == "boom\n"
    assert json.loads(command("show", "flaky", "--json").out)["RetryOf"] == run.id


def test_mistyped_job_gets_the_right_name(command):
    assert command("logs", "gret", code=2).err == "slimjobs: no runs of 'gret'; did you mean 'greet'?\n"
    assert command("show", "unused", code=1).err == "slimjobs: no runs of 'unused'\n"
    assert command("run", "gret", code=2).err == "slimjobs: 'gret' is not defined; did you mean 'greet'? (HTTP 400)\n"


def test_wait_reports_every_run(served, command):
    bad, good = (served.client.trigger("exit", [code]) for code in (3, 0))
    first, second = command("wait", bad, good.id, code=1).out.splitlines()
    assert first.startswith(f"{bad} failed")
    assert second == f"{good} succeeded"
    assert [run["Id"] for run in json.loads(command("wait", "--json", good).out)] == [good.id]
    assert [run.exit_code for run in served.client.wait_all([bad, good.id])] == [3, 0]
    assert [run.exit_code for run in served.client.runs(ids=bad)] == [3]


def test_waiting_ends_at_a_wrong_id_or_the_timeout(served, command):
    run = served.client.get(command("run", "--in", "1h", "later").out.strip())
    assert run.exit_code is None
    assert "a" * 16 in command("wait", run.ref, "a" * 16, code=1).err
    with pytest.raises(WaitTimeout):
        served.client.wait_all([run], timeout=0)
    with pytest.raises(InvalidArgument, match="list of runs"):
        served.client.wait_all(run.ref)


def test_status_lists_a_failure_despite_a_success_of_other_input(served, command):
    served.client.pause_queue("later", reason="repairs")
    failed = served.client.wait(served.client.trigger("nightly", [1]))
    assert f"; slimjobs show {failed.id}\n" in command("status", code=1).out
    command("run", "--wait", "nightly", 0)
    assert f"  if you do not need this work: slimjobs dismiss {failed.ref}\n" in command("status", code=1).out
    command("dismiss", failed.ref)
    jobs = json.loads(command("status", "--json", code=1).out)["Jobs"]
    assert (jobs["later"], jobs.get("nightly")) == (["paused: repairs"], None)


def test_status_has_no_fault_while_a_try_follows(served, command):
    run = served.client.trigger("again")
    served.until_status(*run, "Failed")
    served.client.pause_queue("again")
    assert re.findall(r"(?m)^again: (.*)", command("status", code=1).out) == ["paused"]


def test_failure_list_drops_colours_and_overwritten_text(command):
    command("run", "--wait", "colours", code=1)
    assert command("history", "colours", "--failed").out.endswith("  | disk is full\n  | 100%\n")


@pytest.mark.usefixtures("local_midday")
def test_tables_fit_80_columns_and_say_cancelled(command, monkeypatch):
    monkeypatch.setenv("COLUMNS", "80")
    run = command("run", "--in", "1h", "later", "word " * 30).out.strip()
    command("cancel", run)
    for listing in (("history", "later"), ("list", "later"), ("list",)):
        table = command(*listing).out
        assert max(map(len, table.splitlines())) <= 80
        assert any("Cancelled" in line and "Failed" not in line for line in table.splitlines())
    assert "args: 'word word" in command("history", "later").out
    for form in ("--json", "--csv"):
        assert "Failed" in command("history", "later", form).out


def test_python_output_is_not_buffered(command):
    assert command("run", "--logs", "python").out == "begun\n"


@pytest.mark.parametrize("path", ["/ready", "/jobs/status", "/job/greet", "/runs", "/job-schedules/greet"])
def test_json_ends_in_one_newline(served, path):
    assert b"".join(served.client.stream(path))[-2:] in (b"}\n", b"]\n")


@pytest.mark.parametrize(
    ("key", "meant"),
    [
        ("Timeout", "'ActiveDeadlineSeconds'"),
        ("Retries", "'BackoffLimit'"),
        ("Env", "'Environments'"),
        ("Schedule", '"Schedules"'),
    ],
)
def test_usual_name_of_a_key_suggests_ours(command, tmp_path, key, meant):
    (tmp_path / "jobs.json").write_text(json.dumps({"Configurations": {"greet": {**ECHO, key: 1}}}))
    assert meant in command("check", tmp_path / "jobs.json", code=2).err
