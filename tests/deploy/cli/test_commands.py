"""The client commands, as a new user meets them."""

from __future__ import annotations

import json
import os
import re
import signal
import socket
import subprocess
import sys
from collections.abc import Iterator
from datetime import datetime
from pathlib import Path
from typing import ClassVar

import pytest

from slimjobs.client import RequestRefused
from slimjobs.core.configuration.settings.settings import SETTINGS
from slimjobs.deploy.cli.client import command_error
from slimjobs.deploy.cli.printing.tables import local_time
from tests.deploy.cli.support.commands import slimjobs_in_process
from tests.support.jobs import ENDLESS, HeldJob, held_command
from tests.support.mock_server import MockHandler, MockServer
from tests.support.nodes import (
    AT_A_TERMINAL,
    DEFAULT_SIGINT,
    SLIMJOBS,
    TIMEOUT_SECONDS,
    Definitions,
    Node,
    client,
    node,
    slimjobs,
)
from tests.support.ports import free_port
from tests.support.processes import environment

DEFINITIONS: Definitions = {
    "echo": {"Command": ["/bin/echo", "said:"]},
    "fail": {"Command": ["/bin/sh", "-c", "echo oh no; exit 3"], "BackoffLimit": 0},
    "twice": {"Command": ["/bin/sh", "-c", "echo once more; exit 1"], "BackoffLimit": 1},
    "long": {"Command": ["/bin/sh", "-c", "echo begun; exec sleep 86400"]},
    "behind": {"Command": held_command("echo begun; hold")},
    "sleep": {"Command": ENDLESS},
    "image": {"Image": "busybox"},
    "flood": {"Command": ["/bin/sh", "-c", "yes | head -n 100000"]},
}
CLOSED_URL = f"http://127.0.0.1:{free_port()}"


@pytest.fixture(scope="module")
def served(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    directory = tmp_path_factory.mktemp("commands") / "data"
    with node(directory, DEFINITIONS, SlimFaas__BackoffSeconds="0.01", SlimFaas__GraceSeconds="1") as running:
        yield running.ready()


def run_command(served: Node, *arguments: str) -> subprocess.CompletedProcess[str]:
    """Run a client command. The environment tells it where the service is."""
    return slimjobs_in_process(*arguments, SLIMJOBS_URL=served.url)


# run ------------------------------------------------------------------------------------------------------------------


def test_run_prints_name_and_id(served: Node) -> None:
    result = run_command(served, "run", "echo", "a", "b")
    assert (result.returncode, result.stderr) == (0, "")
    run_name = result.stdout.strip()
    served.until(lambda: "succeeded" in run_command(served, "show", run_name).stdout, "it has succeeded")
    assert run_command(served, "logs", run_name).stdout == "said: a b\n"


def test_run_wait_prints_the_outcome(served: Node) -> None:
    result = run_command(served, "run", "echo", "--wait")
    assert result.returncode == 0
    assert result.stdout.splitlines()[0].startswith("echo/")
    assert result.stdout.endswith(" succeeded\n")
    assert "was accepted" in result.stderr


def test_run_wait_exits_1_on_failure(served: Node) -> None:
    result = run_command(served, "run", "fail", "--wait")
    assert result.returncode == 1
    run = result.stdout.split()[0]
    assert result.stdout == f"{run} failed: exit 3\n"
    assert result.stderr.splitlines()[-1] == f"slimjobs: see `slimjobs logs {run}`"


def test_run_wait_omits_logs_hint_without_attempt(served: Node) -> None:
    result = run_command(served, "run", "image", "--wait")
    assert result.returncode == 1
    assert " failed: could not be created (" in result.stdout
    assert "slimjobs logs" not in result.stderr


def test_run_logs_prints_every_attempt(served: Node) -> None:
    result = run_command(served, "run", "twice", "--logs")
    assert result.returncode == 1
    assert result.stdout == "once more\nonce more\n"
    assert run_command(served, "run", "echo", "--logs").stderr.endswith(" succeeded\n")


def test_run_passes_unknown_options_to_the_job(served: Node) -> None:
    assert run_command(served, "run", "echo", "--logs", "--", "-x", "--wait").stdout == "said: -x --wait\n"
    assert run_command(served, "run", "echo", "--logs", "--wiat").stdout == "said: --wiat\n"
    assert "Unknown options are passed on as ARGS" in slimjobs("run", "--help", COLUMNS="120").stdout


def test_run_with_key_is_idempotent(served: Node) -> None:
    first, second = (run_command(served, "run", "echo", "--key", "only-once").stdout for _ in range(2))
    assert first == second


def test_run_wait_json_prints_the_run(served: Node) -> None:
    result = run_command(served, "run", "fail", "--wait", "--json")
    assert result.returncode == 1
    assert json.loads(result.stdout)["Reason"] == "BackoffLimitExceeded"


@pytest.mark.slow
def test_run_wait_survives_a_service_restart(tmp_path: Path, held: HeldJob) -> None:
    jobs = {"patient": {"Command": held.command()}}
    with (
        node(tmp_path / "data", jobs, SlimFaas__HttpPort=free_port(), SlimFaas__BackoffSeconds="0.01") as running,
        client(running.ready().url, "run", "patient", "--wait") as command,
    ):
        wait_for_stderr(command, "is running")
        running.kill()
        wait_for_stderr(command, "; retrying")
        running.start()
        held.release()
        assert command.communicate(timeout=TIMEOUT_SECONDS)[0].endswith(" succeeded\n")
        assert command.returncode == 0


def test_interrupted_run_wait_leaves_the_run(served: Node) -> None:
    with client(served.url, "run", "sleep", "--wait") as command:
        run = wait_for_stderr(command, "was accepted").split()[0]
        wait_for_stderr(command, "is running")
        command.send_signal(signal.SIGINT)
        assert command.communicate(timeout=TIMEOUT_SECONDS) == (
            "",
            f"slimjobs: {run} continues; `slimjobs cancel {run}` stops it\n",
        )
        assert command.returncode == 130
    assert run_command(served, "delete", run).returncode == 0


def wait_for_stderr(command: subprocess.Popen[str], words: str) -> str:
    """The next line on its stderr that contains these words."""
    assert command.stderr is not None
    return next(line for line in command.stderr if words in line)


def test_run_reports_an_invalid_name(served: Node) -> None:
    result = run_command(served, "run", "a_name")
    assert result.returncode == 2
    assert result.stderr.endswith(" (HTTP 400)\n")
    assert "a_name" in result.stderr


# list, show, logs, delete ---------------------------------------------------------------------------------------------


def test_list_shows_definitions_and_runs(served: Node) -> None:
    result = run_command(served, "run", "echo", "--wait").stdout.split()[0].partition("/")[2]
    definitions, runs = run_command(served, "list"), run_command(served, "list", "echo")
    assert definitions.returncode == runs.returncode == 0
    assert all(name in definitions.stdout for name in DEFINITIONS)
    assert result in runs.stdout
    assert {row["Name"] for row in json.loads(run_command(served, "list", "--json").stdout)["Definitions"]} > set(
        DEFINITIONS
    )
    assert result in {row["Id"] for row in json.loads(run_command(served, "list", "echo", "--json").stdout)}
    assert json.loads(run_command(served, "list", "echo", "--status", "Failed", "--json").stdout) == []
    none, hint = run_command(served, "list", "echo", "--status", "Failed").stderr.splitlines()
    assert (none, "`slimjobs history echo`" in hint) == ("no runs of 'echo' with the status Failed", True)


def test_narrow_terminal_keeps_ids_whole(served: Node) -> None:
    run = run_command(served, "run", "echo", "--wait").stdout.split()[0].partition("/")[2]
    assert run in slimjobs("list", "echo", SLIMJOBS_URL=served.url, FORCE_COLOR="1", COLUMNS="60").stdout


@pytest.mark.parametrize("command", ["list", "run", "schedule list"])
@pytest.mark.slow
def test_run_id_as_job_name_is_bad_usage(served: Node, command: str) -> None:
    run = run_command(served, "run", "echo").stdout.strip()
    result = run_command(served, *command.split(), run)
    assert (result.returncode, result.stdout) == (2, "")
    assert result.stderr == f"slimjobs: expected a name alone, not '{run}'\n"


@pytest.mark.parametrize(
    "arguments",
    [
        ["run", "echo", "--key", "\u65e5"],
        ["run", "echo", "--key", "two\nlines"],
        ["run", "\udcff"],
        ["list", "echo", "--status", "\udcff"],
        ["list", "--url", "http://a..b"],
    ],
)
@pytest.mark.slow
@pytest.mark.real_start
def test_unsendable_argument_is_bad_usage(served: Node, arguments: list[str]) -> None:
    result = slimjobs(*arguments, SLIMJOBS_URL=served.url)
    assert (result.returncode, result.stdout) == (2, "")
    assert result.stderr.startswith("slimjobs: ")


def test_list_of_unknown_job_fails(served: Node) -> None:
    listed = run_command(served, "list", "ecko")
    assert (listed.returncode, listed.stdout) == (1, "")
    assert "slimjobs: 'ecko' is not defined; did you mean 'echo'?\n" in listed.stderr


def test_list_reads_all_pages(served: Node) -> None:
    served.client.request("POST", "/jobs", [{"Name": "long"}] * 1200)
    assert len(json.loads(run_command(served, "list", "long", "--json").stdout)) >= 1200


def test_show_says_why_a_run_waits(served: Node) -> None:
    served.trigger("long")
    run_name = run_command(served, "run", "long").stdout.strip()
    shown = run_command(served, "show", run_name).stdout
    assert "/bin/sh -c 'echo begun; exec sleep 86400'" in shown
    assert "queued" in shown
    assert "waiting: The only slot of 'long' is held" in shown
    assert "Cap" in {why["Kind"] for why in json.loads(run_command(served, "show", run_name, "--json").stdout)["Why"]}


@pytest.mark.slow
def test_logs_follow_ends_when_run_is_deleted(served: Node) -> None:
    served.trigger("long")  # takes the slot, unless an earlier test left a run in it
    served.client.delete_runs(job="long", status="Queued")
    (running,) = (row for row in served.get("/job/long") if row["Status"] != "Queued")
    run_name = f"long/{running['Id']}"
    served.until_status("long", running["Id"], "Running")
    following = subprocess.Popen(
        [*SLIMJOBS, "logs", "-f", run_name, "--url", served.url], env=environment({}), stdout=subprocess.PIPE, text=True
    )
    assert following.stdout is not None
    assert following.stdout.readline() == "begun\n"
    deleted = run_command(served, "delete", run_name)
    assert (deleted.returncode, deleted.stdout) == (0, f"{run_name} is deleted\n")
    assert following.communicate(timeout=TIMEOUT_SECONDS)[0] == ""
    assert following.returncode == 0
    assert run_command(served, "show", run_name).stdout.splitlines()[0].endswith("  deleted")


@pytest.mark.slow
def test_logs_follow_waits_for_the_first_output(served: Node, held: HeldJob) -> None:
    running, waiting = (run_command(served, "run", "behind", held.argument).stdout.strip() for _ in range(2))
    with client(served.url, "logs", "-f", waiting) as following:
        assert "is queued, number 1" in wait_for_stderr(following, waiting)
        run_command(served, "delete", running)
        assert following.stdout is not None
        assert following.stdout.readline() == "begun\n"
        run_command(served, "delete", waiting)
        assert following.wait(TIMEOUT_SECONDS) == 0


@pytest.mark.usefixtures("local_midday")
def test_local_time_omits_only_todays_date() -> None:
    today, then = datetime.now().astimezone(), datetime(2026, 3, 1, 6, 30).astimezone()
    assert [local_time(int(at.timestamp() * 1000)) for at in (today, then)] == [
        f"{today:%H:%M:%S %Z}",
        f"2026-03-01 06:30:00 {then:%Z}",
    ]


def test_second_delete_fails(served: Node) -> None:
    run_name = run_command(served, "run", "echo", "--wait").stdout.split()[0]
    assert json.loads(run_command(served, "delete", run_name, "--json").stdout)["Certain"] is True
    again = run_command(served, "delete", run_name)
    assert (again.returncode, again.stdout) == (1, "")
    assert again.stderr.endswith(" (HTTP 404)\n")


def test_run_id_without_job_is_bad_usage(served: Node) -> None:
    for command, advice in {
        "show": "'slimjobs history NAME' shows the ids",
        "logs": "'slimjobs history NAME' shows the ids",
        "wait": "as the name of a job, it has no run",
        "delete": "as the name of a job, it has no run that has not expired",
    }.items():
        result = run_command(served, command, "just-an-id")
        assert result.returncode == 2
        assert result.stderr == f"slimjobs: 'just-an-id' is not NAME/ID; {advice}\n"


@pytest.mark.slow
def test_schedule_without_id_is_bad_usage(served: Node) -> None:
    for action in ("run", "pause", "resume", "remove"):
        result = slimjobs_in_process("schedule", action, "echo", SLIMJOBS_URL=served.url)
        assert result.returncode == 2
        assert result.stderr.startswith("slimjobs: 'echo' is not NAME/ID; ")


def test_single_error_is_printed_once(served: Node) -> None:
    result = run_command(served, "schedule", "add", "echo", "30 6 * *")
    assert (result.returncode, result.stderr.count("expected five fields")) == (2, 1)
    several = run_command(served, "schedule", "add", "echo", "30 6 * *", "--time-zone", "Mars")
    assert [line.split(":")[0] for line in several.stderr.splitlines()[1:]] == ["  /Schedule", "  /TimeZone"]


def test_schedule_commands(served: Node) -> None:
    schedule = run_command(
        served, "schedule", "add", "echo", "30 6 * * MON-FRI", "hi", "--time-zone", "Europe/Paris"
    ).stdout
    schedule = schedule.strip()
    listed = run_command(served, "schedule", "list", "echo").stdout
    assert schedule in listed
    assert "30 6 * * MON-FRI Europe/Paris" in listed
    assert schedule in run_command(served, "schedule", "list").stdout
    assert run_command(served, "schedule", "pause", schedule).stdout == f"{schedule} is paused\n"
    [row] = json.loads(run_command(served, "schedule", "list", "echo", "--json").stdout)
    assert (row["Paused"], row["Args"]) == (True, ["hi"])
    assert run_command(served, "schedule", "resume", schedule).stdout == f"{schedule} is resumed\n"
    run = run_command(served, "schedule", "run", schedule).stdout.strip()
    assert run_command(served, "show", run).returncode == 0
    assert run_command(served, "schedule", "remove", schedule).stdout == f"{schedule} is removed\n"
    again = run_command(served, "schedule", "remove", schedule)
    assert (again.returncode, again.stdout) == (1, "")
    assert run_command(served, "schedule", "list", "echo").stderr == "no schedules of 'echo'\n"
    assert run_command(served, "schedule", "add", "echo", "whenever").returncode == 2


@pytest.mark.slow
def test_output_escapes_control_characters(served: Node) -> None:
    overrides = {"Args": ["\x1b]0;mine\x07\x9b31m\u202e\n"]}
    run = served.client.request("POST", "/job/echo", overrides).body["Id"]
    schedule = served.client.request("POST", "/job-schedules/echo", {"Schedule": "0 0 1 1 *", **overrides}).body["Id"]
    where = ("--directory", str(served.directory))
    for shown in (
        run_command(served, "show", f"echo/{run}"),
        run_command(served, "schedule", "list", "echo"),
        run_command(served, "events", "--job", "echo"),
        run_command(served, "events", "--job", "echo", "--json"),
        slimjobs_in_process("log", "cat", "--job", "echo", *where),
        slimjobs_in_process("explain", f"echo/{run}", *where),
    ):
        assert "mine" in shown.stdout
        assert all(line.isprintable() for line in shown.stdout.split("\n"))
    printed = [
        json.loads(line) for line in run_command(served, "events", "--job", "echo", "--json").stdout.splitlines()
    ]
    assert overrides in [event.get("Overrides") for event in printed]
    served.client.request("DELETE", f"/job-schedules/echo/{schedule}")


@pytest.mark.slow
def test_schedule_add_rejects_unknown_options(served: Node) -> None:
    mistyped = run_command(served, "schedule", "add", "echo", "30 6 * * *", "--timezone", "CET")
    assert (mistyped.returncode, "--time-zone" in mistyped.stderr) == (2, True)
    schedule = run_command(served, "schedule", "add", "echo", "30 6 * * *", "--", "--timezone", "CET").stdout.strip()
    [row] = json.loads(run_command(served, "schedule", "list", "echo", "--json").stdout)
    assert row["Args"] == ["--timezone", "CET"]
    assert run_command(served, "schedule", "remove", schedule).returncode == 0


# Readers that stop early ----------------------------------------------------------------------------------------------


@pytest.mark.slow
@pytest.mark.parametrize(
    "command", ["logs {flood}", "log cat --directory {directory}", "events", "list long --json", "--help"]
)
def test_closed_stdout_is_not_an_error(served: Node, command: str) -> None:
    flood = run_command(served, "run", "flood", "--wait").stdout.split()[0]
    directory = str(served.directory)
    arguments = [word.format(flood=flood, directory=directory) for word in command.split()]
    reading = subprocess.Popen(
        [*SLIMJOBS, *arguments],
        env=environment({"SLIMJOBS_URL": served.url}),
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
    )
    assert reading.stdout is not None
    reading.stdout.close()
    reading.stdout = None
    assert reading.communicate(timeout=TIMEOUT_SECONDS)[1] == b""
    assert reading.returncode == 0


def test_run_logs_keeps_exit_code_if_stdout_closes(served: Node) -> None:
    reading = subprocess.Popen(
        [*SLIMJOBS, "run", "twice", "--logs", "--url", served.url], env=environment({}), stdout=subprocess.PIPE
    )
    assert reading.stdout is not None
    reading.stdout.close()
    assert reading.wait(TIMEOUT_SECONDS) == 1


def test_full_stdout_is_reported_in_one_line(served: Node) -> None:
    with open("/dev/full", "w") as full:
        listed = subprocess.run(
            [*SLIMJOBS, "list", "--url", served.url], stdout=full, stderr=subprocess.PIPE, text=True, check=False
        )
    assert (listed.returncode, listed.stderr) == (1, "slimjobs: [Errno 28] No space left on device\n")


# The log, beside a running node ---------------------------------------------------------------------------------------


@pytest.mark.slow
def test_log_commands_work_beside_a_running_node(served: Node) -> None:
    directory = str(served.directory)
    run_name = run_command(served, "run", "echo", "--wait").stdout.split()[0]
    verified = json.loads(slimjobs_in_process("log", "verify", "--json", "--directory", directory).stdout)
    assert (verified["Usable"], verified["Problems"]) == (True, [])
    node_settings = {"SlimData__Peers": "a=127.0.0.1:3262,b=127.0.0.1:3263"}  # a node's shell may contain these
    stat = json.loads(slimjobs_in_process("log", "stat", "--json", "--directory", directory, **node_settings).stdout)
    assert stat["LastIndex"] >= verified["LastIndex"] > 0
    assert stat["Events"]["RunSucceeded"] >= 1
    cat = slimjobs_in_process("log", "cat", "--json", "--job", "echo", "--directory", directory)
    lines = [json.loads(line) for line in cat.stdout.splitlines()]
    assert [line["Type"] for line in lines if line.get("Id") == run_name.partition("/")[2]] == [
        "RunEnqueued",
        "RunAdmitted",
        "RunBound",
        "AttemptStarted",
        "AttemptEnded",
        "RunSucceeded",
    ]
    for command in ("cat", "verify", "stat"):
        assert slimjobs_in_process("log", command, SlimData__Directory=directory).returncode == 0


@pytest.mark.slow
def test_events_output_equals_log_cat(served: Node) -> None:
    run_command(served, "run", "echo", "--wait")
    for words in ((), ("--json",), ("--job", "echo"), ("--job", "echo", "--json"), ("--from", "3"), ("--from", "4.1")):
        read = slimjobs_in_process("log", "cat", *words, "--directory", str(served.directory)).stdout.splitlines()
        printed = run_command(served, "events", *words).stdout.splitlines()
        assert len(read) > 3
        assert printed[: len(read)] == read
    result = slimjobs_in_process("log", "cat", "--from", "begin", "--directory", str(served.directory))
    assert (result.returncode, result.stderr) == (
        2,
        "slimjobs: --from must be an index such as 17 or 17.2, not 'begin'\n",
    )


@pytest.mark.slow
def test_events_follow_survives_a_restart(tmp_path: Path) -> None:
    with (
        node(tmp_path, {"echo": {"Command": ["/bin/echo"]}}, SlimFaas__HttpPort=free_port()) as running,
        client(running.ready().url, "events", "--follow", "--from", "1", "--json") as following,
    ):
        assert following.stdout is not None
        printed = [json.loads(following.stdout.readline())]
        running.kill()
        run = running.start().ready().trigger("echo")
        while printed[-1].get("Id") != run:
            printed.append(json.loads(following.stdout.readline()))
        read = slimjobs_in_process("log", "cat", "--json", "--directory", str(tmp_path)).stdout.splitlines()
    assert printed == [json.loads(line) for line in read[: len(printed)]]


@pytest.mark.slow
def test_replay_output_equals_live_output(served: Node) -> None:
    directory = str(served.directory)
    ahead = [run_command(served, "run", "long").stdout.strip() for _ in range(2)]
    waits = run_command(served, "run", "long").stdout.strip()
    read = [
        json.loads(line)
        for line in slimjobs_in_process("log", "cat", "--json", "--directory", directory).stdout.splitlines()
    ]
    enqueued = next(each["Index"] for each in read if each.get("Id") == waits.partition("/")[2])
    index = enqueued.partition(".")[0]

    def replay(*arguments: str, at: str = index) -> subprocess.CompletedProcess[str]:
        return slimjobs_in_process("replay", *arguments, "--at", at, "--directory", directory)

    shown = json.loads(replay("--job", waits, "--json").stdout)
    assert shown == json.loads(run_command(served, "show", waits, "--json").stdout)
    for run in (*ahead, waits):
        run_command(served, "delete", run)
    assert json.loads(replay("--job", waits, "--json").stdout) == shown
    assert waits.partition("/")[2] in {row["Id"] for row in json.loads(replay("--job", "long", "--json").stdout)}
    assert {each["Name"] for each in json.loads(replay("--json").stdout)["Definitions"]} > set(DEFINITIONS)
    assert f"at index {index}, " in replay().stderr
    assert replay("--job", waits, at="2020-01-01").returncode == 1
    assert replay(at="2020-01-01").stderr == "slimjobs: state before the log began\nno jobs\n"
    assert "ends at index" in replay(at="1000000").stderr


@pytest.mark.slow
def test_explain_shows_waits_of_a_deleted_run(served: Node) -> None:
    directory = str(served.directory)
    runs = [run_command(served, "run", "long").stdout.strip() for _ in range(3)]
    assert " waits: " in slimjobs_in_process("explain", runs[2], "--directory", directory).stdout
    for run in reversed(runs):
        run_command(served, "delete", run)
    events, _comparison = slimjobs_in_process("explain", runs[2], "--directory", directory).stdout.split("\n\n")
    lines = events.splitlines()
    assert "RunEnqueued" in lines[0]
    assert any("waited " in line and "slot of 'long' is held" in line for line in lines)
    assert "RunDeleted" in lines[-1]
    printed = json.loads(slimjobs_in_process("explain", runs[2], "--json", "--directory", directory).stdout)
    assert {each["Kind"] for each in printed["HeldBack"]} >= {"Cap"}
    unknown = slimjobs_in_process("explain", "long/aaaaaaaaaaaaaaaa", "--directory", directory)
    assert (unknown.returncode, unknown.stdout) == (1, "")
    assert slimjobs_in_process("explain", "long/x", "--directory", directory).returncode == 2


@pytest.mark.slow
def test_log_commands_report_a_missing_log(tmp_path: Path) -> None:
    for command in ("cat", "verify", "stat"):
        result = slimjobs_in_process("log", command, "--directory", str(tmp_path / "none"))
        assert result.returncode == 2
        assert result.stderr == f"slimjobs: the directory {tmp_path}/none holds no event log\n"


def test_unknown_outcome_suggests_show() -> None:
    problem = {"title": "Not known", "detail": "Look it up.", "Location": "/job/greet/aaaaaaaaaaaaaaab"}
    assert str(command_error(RequestRefused(504, problem))).splitlines()[-1] == "  slimjobs show greet/aaaaaaaaaaaaaaab"


# `check`, and other commands without a service ------------------------------------------------------------------------


@pytest.mark.slow
def test_check_prints_summary_or_problems(tmp_path: Path) -> None:
    good = slimjobs("check", "-", stdin='{"Configurations": {"echo": {"Command": ["/bin/echo"],},}} // as people write')
    assert (good.returncode, good.stdout) == (0, "valid: 2 definitions (default, echo), 0 schedules\n")
    bad = slimjobs("check", "-", "--json", stdin='{"Configurations": {"echo": {"Imag": "x", "BackoffLimit": -1}}}')
    assert bad.returncode == 2
    assert json.loads(bad.stdout)["Valid"] is False
    assert len(json.loads(bad.stdout)["Problems"]) == 2
    schedules = (
        '{"Configurations": {"echo": {"Command": ["/bin/echo"]}}, "Schedules": {"ecko": [{"Schedule": "@daily"}]}}'
    )
    [_, warning] = slimjobs("check", "-", stdin=schedules).stdout.splitlines()
    assert warning.startswith(
        "warning: the schedule '@daily' of ecko would never start a run: 'ecko' is not defined; did you"
    )
    (tmp_path / "jobs.json").write_text("{")
    run_name = slimjobs("check", str(tmp_path / "jobs.json"))
    from_environment = slimjobs("check", SlimFaas__JobsConfigurationFile=str(tmp_path / "jobs.json"))
    assert run_name.returncode == from_environment.returncode == 2
    assert run_name.stderr == from_environment.stderr


@pytest.mark.slow
def test_check_escapes_control_characters() -> None:
    given = '{"\\u001b[31m": 1, "Schedules": {"echo": [{"Schedule": "\\u001b[31m * * * *"}]}}'
    printed = slimjobs("check", "-", stdin=given).stderr
    assert printed.count("<U+001B>") == 3
    assert all(line.isprintable() for line in printed.split("\n"))


@pytest.mark.slow
def test_check_warns_of_dependency_on_a_job() -> None:
    jobs = '"one": {"Command": ["true"]}, "two": {"Command": ["true"], "DependsOn": ["one", "site"]}'
    site = '"Dependencies": {"site": {"Command": ["true"], "ReadyPort": 8081}}'
    [_, warning] = slimjobs("check", "-", stdin=f'{{"Configurations": {{{jobs}}}, {site}}}').stdout.splitlines()
    assert warning == (
        "warning: two would wait for a service named 'one', not for the job; to chain jobs, use OnSuccess"
    )


@pytest.mark.parametrize("command", ["serve", "check", "backup", "restore"])
@pytest.mark.slow
def test_empty_file_name_is_bad_usage(command: str, tmp_path: Path) -> None:
    result = slimjobs(command, "", SlimData__Directory=str(tmp_path))
    assert (result.returncode, result.stdout) == (2, "")
    assert "the name of the file is empty" in result.stderr


def test_check_reports_absent_configuration() -> None:
    nothing = slimjobs("check")
    assert (nothing.returncode, nothing.stdout) == (0, "valid: 1 definition (default), 0 schedules\n")
    assert nothing.stderr.startswith("slimjobs: no FILE given and none set in the environment")


@pytest.mark.real_start
def test_version_help_and_completion() -> None:
    assert slimjobs("--version").stdout.startswith("slimjobs, version ")
    for shell in ("bash", "zsh", "fish"):
        assert "_SLIMJOBS_COMPLETE" in slimjobs_in_process("completion", shell).stdout
    assert "Exit codes: 0 success" in slimjobs("--help").stdout


def test_module_runs_and_help_groups_commands():
    printed = subprocess.run(
        [sys.executable, "-m", "slimjobs", "-h"], capture_output=True, text=True, check=True
    ).stdout
    assert printed.startswith("Usage: slimjobs ")
    assert printed.index("Jobs:\n  run ") < printed.index("History:\n") < printed.index("Operations:\n  serve ")


def test_help_of_serve_has_every_setting_under_a_heading() -> None:
    # In its own process: Click caches the help option of a command, and other tests build that without `-h`.
    _, *parts = re.split(r"(?m)^(\w[\w ]*):$", slimjobs("serve", "--help").stdout)
    flags = dict(zip(parts[::2], (re.findall(r"(?m)^  (-[\w-]+)", text) for text in parts[1::2]), strict=True))
    assert flags.pop("Other options") == ["-h"], "add the flag to a section in serve_and_runner.py"
    assert sorted(flag for section in flags.values() for flag in section) == sorted(each.flag for each in SETTINGS)
    assert flags["Log messages"] == ["--log-level", "--log-format"]


@pytest.mark.parametrize(
    ("arguments", "printed"),
    [
        (["frobnicate"], "No such command"),
        (["trigger", "echo", "--wait"], "No such command 'trigger'. Did you mean 'run'?"),
        (["run"], "Missing argument 'NAME'"),
        (["show"], "Missing argument 'NAME|[NAME/]ID'"),
        (["list", "--nonsense"], "No such option"),
        (["completion", "tcsh"], "'tcsh' is not one of"),
        (["run", "echo", "--logs", "--json"], "use --wait --json, then `slimjobs logs`"),
        (["list", "--status", "Failed"], "slimjobs list NAME --status Failed"),
        (["demo", "--port", "-1"], "-1 is not in the range"),
        (["bench", "--seconds", "0"], "0 is not in the range"),
        (["bench", "--directory", "/nowhere"], "does not exist"),
        (["serve", "jobs.json", "--jobs-configuration-file", "jobs.json"], "give only one"),
    ],
)
def test_bad_usage_exits_2(arguments: list[str], printed: str) -> None:
    result = slimjobs_in_process(*arguments)
    assert (result.returncode, result.stdout) == (2, "")
    assert "Usage: slimjobs" in result.stderr
    assert printed in result.stderr


INTERRUPTED_IMPORT = f"""
{DEFAULT_SIGINT}
import sys
class Interrupting:
    def find_spec(self, name, path, target=None):
        if name == "click":
            signal.raise_signal(signal.SIGINT)
sys.meta_path.insert(0, Interrupting())
from slimjobs.deploy.entry import main
main()
"""


def test_ctrl_c_during_import_is_quiet() -> None:
    ended = subprocess.run([sys.executable, "-c", INTERRUPTED_IMPORT], capture_output=True, text=True, check=False)
    assert (ended.returncode, ended.stdout, ended.stderr) == (130, "", "")


INTERRUPTED_FINALIZER = f"""
{DEFAULT_SIGINT}
import sys
class Finalized:
    def __del__(self):
        signal.raise_signal(signal.SIGINT)
class Interrupting:
    def find_spec(self, name, path, target=None):
        if name == "click":
            Finalized()
sys.meta_path.insert(0, Interrupting())
from slimjobs.deploy.entry import main
main()
"""


def test_ctrl_c_in_a_finalizer_is_not_lost():
    command = [sys.executable, "-c", INTERRUPTED_FINALIZER, "--version"]
    ended = subprocess.run(command, capture_output=True, text=True, check=False)
    assert (ended.returncode, ended.stdout, ended.stderr) == (-signal.SIGINT, "", "")


@pytest.mark.parametrize(("open_stderr", "expected"), [(os.pipe, b""), (os.openpty, b"\r\n")], ids=["pipe", "terminal"])
def test_ctrl_c_prints_newline_only_on_a_terminal(open_stderr, expected):
    reading, writing = open_stderr()
    with (
        socket.create_server(("127.0.0.1", 0)) as server,
        open(reading, "rb", buffering=0) as stderr,
        open(writing, "wb", buffering=0) as shared,
    ):
        server.settimeout(TIMEOUT_SECONDS)
        arguments = [*AT_A_TERMINAL, "list", "--url", f"http://127.0.0.1:{server.getsockname()[1]}"]
        with subprocess.Popen(arguments, env=environment({}), stderr=shared) as command, server.accept()[0]:
            command.send_signal(signal.SIGINT)
            assert command.wait(TIMEOUT_SECONDS) == 130
        shared.write(b".")
        assert b"".join(iter(lambda: stderr.read(1), b".")) == expected


@pytest.mark.real_start
def test_completion_offers_matching_commands():
    offered = slimjobs(_SLIMJOBS_COMPLETE="bash_complete", COMP_WORDS="slimjobs ser", COMP_CWORD="1")
    assert (offered.returncode, offered.stdout, offered.stderr) == (0, "plain,serve\n", "")
    offered = slimjobs(_SLIMJOBS_COMPLETE="bash_complete", COMP_WORDS="slimjobs schedule audit --j", COMP_CWORD="3")
    assert offered.stdout.split() == ["plain,--job", "plain,--json"]


CLIENTS = (
    ["list"],
    ["list", "echo"],
    ["run", "echo"],
    ["show", "echo/x"],
    ["logs", "echo/x"],
    ["delete", "echo/x"],
    ["events"],
    ["events", "--follow"],
    ["cluster", "status"],
    ["cluster", "transfer"],
    ["cluster", "remove", "b"],
)


@pytest.mark.slow
@pytest.mark.parametrize("arguments", CLIENTS)
def test_unreachable_service_is_one_line(arguments: list[str]) -> None:
    result = slimjobs(*arguments, "--url", CLOSED_URL)
    assert (result.returncode, result.stdout) == (1, "")
    assert result.stderr.startswith(f"slimjobs: no service answers at {CLOSED_URL} (Connection refused); start ")
    assert len(result.stderr.splitlines()) == 1


def test_command_summaries_are_not_truncated() -> None:
    for group in ((), ("cluster",), ("schedule",), ("log",)):
        listed = slimjobs_in_process(*group, "--help", COLUMNS="80").stdout.partition("Options:\n")[2]
        assert listed
        assert "..." not in listed


def test_client_help_names_the_url_variable() -> None:
    assert "SLIMJOBS_URL" in slimjobs("list", "--help").stdout


@pytest.mark.parametrize(
    "url", ["here", "http://[", "http://127.0.0.1:abc", "ftp://127.0.0.1", "http://127.0.0.1:99999"]
)
@pytest.mark.slow
def test_invalid_url_is_bad_usage(url: str) -> None:
    result = slimjobs("list", "--url", url)
    assert (result.returncode, result.stderr) == (2, f"slimjobs: --url must be http://HOST:PORT, not '{url}'\n")


class _OtherServer(MockHandler):
    """A web server that knows nothing of jobs. It responds to everything, and records the tokens that it gets."""

    tokens: ClassVar[list[str | None]] = []

    def do_GET(self) -> None:
        self.tokens.append(self.headers["Authorization"])
        self.respond(200, b"hello")


@pytest.fixture
def other_server(request: pytest.FixtureRequest) -> Iterator[str]:
    """The URL of a server that is not ours."""
    _OtherServer.tokens.clear()
    with MockServer(getattr(request, "param", _OtherServer)).running() as server:
        yield server.url


@pytest.mark.slow
def test_token_is_validated_and_sent(other_server: str) -> None:
    slimjobs("list", "--url", other_server)
    slimjobs("list", "--url", other_server, SLIMJOBS_TOKEN="of.an.account\n")
    assert _OtherServer.tokens == [None, "Bearer of.an.account"]
    result = slimjobs("list", "--url", other_server, SLIMJOBS_TOKEN="two\nlines")
    assert (result.returncode, result.stderr) == (
        2,
        "slimjobs: SLIMJOBS_TOKEN is not a valid token: it must be one line of ASCII\n",
    )
    assert len(_OtherServer.tokens) == 2


class _WithoutOutputs(_OtherServer):
    """A service behind a proxy. It is down at first, and can never read the output of its only run, which has ended."""

    paths: ClassVar[list[str]] = []

    def do_POST(self) -> None:
        self.read_body()
        self.respond(202, {"Id": "a" * 16})

    def do_GET(self) -> None:
        self.paths.append(self.path)
        if len(self.paths) == 1:
            self.respond(502, "bad gateway", "text/html")
        elif "/logs" in self.path:
            self.respond(503, {"title": "Away", "detail": "its machine is lost"}, "application/problem+json")
        else:
            self.respond(200, {"Status": "Succeeded", "Attempts": 1, "Reason": "", "Events": [], "Why": []})

    def respond(self, status: int, body: object, kind: str = "application/json") -> None:
        super().respond(status, body, {"Content-Type": kind, "X-SlimFaas-Index": "1"})


@pytest.mark.slow
@pytest.mark.parametrize("other_server", [_WithoutOutputs], indirect=True)
def test_run_logs_survives_proxy_and_output_errors(other_server: str) -> None:
    result = slimjobs("run", "echo", "--logs", "--url", other_server)
    assert (result.returncode, result.stdout) == (0, "")
    assert "the service is unavailable (it answered 502); retrying" in result.stderr
    assert "the output of attempt 1 is not available: its machine is lost (HTTP 503)" in result.stderr


class _OtherJson(_OtherServer):
    """Another service that speaks JSON."""

    def send_response(self, code: int, message: str | None = None) -> None:
        super().send_response(code, message)
        self.send_header("Content-Type", "application/json")


@pytest.mark.slow
@pytest.mark.parametrize("other_server", [_OtherServer, _OtherJson], indirect=True)
@pytest.mark.parametrize("arguments", CLIENTS)
def test_other_server_is_reported_in_one_line(arguments: list[str], other_server: str) -> None:
    result = slimjobs(*arguments, "--url", other_server)
    assert (result.returncode, result.stdout) == (1, "")
    assert "is not slimjobs" in result.stderr
    assert len(result.stderr.splitlines()) == 1
