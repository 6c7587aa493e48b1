"""The client commands, as a new user meets them."""

from __future__ import annotations

import json
import os
import signal
import socket
import subprocess
import sys
import threading
from collections.abc import Iterator
from datetime import datetime
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from typing import ClassVar

import pytest

from slimjobs.deploy.cli.client import RequestRefused
from slimjobs.deploy.cli.tables import local_time
from tests.deploy.cluster.support.machines import free_ports
from tests.deploy.support.nodes import (
    AT_A_TERMINAL,
    DEFAULT_SIGINT,
    SLIMJOBS,
    TIMEOUT_SECONDS,
    Definitions,
    Node,
    client,
    environment,
    node,
    slimjobs,
    until,
)
from tests.mock_server import MockServer

DEFINITIONS: Definitions = {
    "echo": {"Command": ["/bin/echo", "said:"]},
    "fail": {"Command": ["/bin/sh", "-c", "echo oh no; exit 3"], "BackoffLimit": 0},
    "twice": {"Command": ["/bin/sh", "-c", "echo once more; exit 1"], "BackoffLimit": 1},
    "long": {"Command": ["/bin/sh", "-c", "echo begun; exec sleep 1000"]},
    "behind": {"Command": ["/bin/sh", "-c", "echo begun; exec sleep 1000"]},
    "sleep": {"Command": ["/bin/sleep", "1000"]},
    "image": {"Image": "busybox"},
    "flood": {"Command": ["/bin/sh", "-c", "yes | head -n 100000"]},
}
NOBODY = "http://127.0.0.1:1"


@pytest.fixture(scope="module")
def served(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    place = tmp_path_factory.mktemp("commands") / "data"
    with node(place, DEFINITIONS, SlimFaas__BackoffSeconds="0.01", SlimFaas__GraceSeconds="1") as running:
        yield running.ready()


def ask(served: Node, *arguments: str) -> subprocess.CompletedProcess[str]:
    """Run a client command. The environment tells it where the service is."""
    return slimjobs(*arguments, SLIMJOBS_URL=served.url)


# run ------------------------------------------------------------------------------------------------------------------


def test_run_prints_what_show_takes(served: Node) -> None:
    ran = ask(served, "run", "echo", "a", "b")
    assert (ran.returncode, ran.stderr) == (0, "")
    named = ran.stdout.strip()
    until(lambda: "succeeded" in ask(served, "show", named).stdout, "it has succeeded")
    assert ask(served, "logs", named).stdout == "said: a b\n"


def test_run_wait_says_how_it_ended_and_messages_are_on_stderr(served: Node) -> None:
    ran = ask(served, "run", "echo", "--wait")
    assert ran.returncode == 0
    assert ran.stdout.splitlines()[0].startswith("echo/")
    assert ran.stdout.endswith(" succeeded\n")
    assert "was accepted" in ran.stderr


def test_run_wait_exits_with_1_for_a_job_that_failed(served: Node) -> None:
    ran = ask(served, "run", "fail", "--wait")
    assert ran.returncode == 1
    run = ran.stdout.split()[0]
    assert ran.stdout.startswith(f"{run} failed: BackoffLimitExceeded: ")
    assert ran.stderr.splitlines()[-1] == f"slimjobs: see `slimjobs logs {run}`"


def test_run_wait_names_no_output_of_a_run_that_was_never_started(served: Node) -> None:
    ran = ask(served, "run", "image", "--wait")
    assert ran.returncode == 1
    assert " failed: CreateRejected: " in ran.stdout
    assert "slimjobs logs" not in ran.stderr


def test_run_logs_shows_the_output_of_every_attempt_and_nothing_else_on_stdout(served: Node) -> None:
    ran = ask(served, "run", "twice", "--logs")
    assert ran.returncode == 1
    assert ran.stdout == "once more\nonce more\n"
    assert ask(served, "run", "echo", "--logs").stderr.endswith(" succeeded\n")


def test_arguments_that_look_like_options_reach_the_job(served: Node) -> None:
    assert ask(served, "run", "echo", "--logs", "--", "-x", "--wait").stdout == "said: -x --wait\n"
    assert ask(served, "run", "echo", "--logs", "--wiat").stdout == "said: --wiat\n"
    assert "Unknown options are passed on as ARGS" in slimjobs("run", "--help", COLUMNS="120").stdout


def test_run_with_a_key_starts_nothing_twice(served: Node) -> None:
    first, second = (ask(served, "run", "echo", "--key", "only-once").stdout for _ in range(2))
    assert first == second


def test_run_wait_with_json_gives_the_whole_run(served: Node) -> None:
    ran = ask(served, "run", "fail", "--wait", "--json")
    assert ran.returncode == 1
    assert json.loads(ran.stdout)["Reason"] == "BackoffLimitExceeded"


@pytest.mark.slow
def test_run_wait_goes_on_though_the_service_is_started_again(tmp_path: Path) -> None:
    [port] = free_ports(1)
    script = f"while ! [ -e {tmp_path}/go ]; do sleep 0.02; done"
    patient = {"patient": {"Command": ["/bin/sh", "-c", script]}}
    settings = {"SlimFaas__HttpPort": str(port), "SlimFaas__BackoffSeconds": "0.01"}
    with (
        node(tmp_path / "data", patient, **settings) as first,
        client(first.url, "run", "patient", "--wait") as command,
    ):
        until_told(command, "is running")
        first.kill()
        until_told(command, "; retrying")
        with node(tmp_path / "data", patient, **settings):
            (tmp_path / "go").touch()
            assert command.communicate(timeout=TIMEOUT_SECONDS)[0].endswith(" succeeded\n")
            assert command.returncode == 0


def test_who_interrupts_run_wait_is_told_that_the_run_goes_on(served: Node) -> None:
    with client(served.url, "run", "sleep", "--wait") as command:
        run = until_told(command, "was accepted").split()[0]
        until_told(command, "is running")
        command.send_signal(signal.SIGINT)
        assert command.communicate(timeout=TIMEOUT_SECONDS) == (
            "",
            f"slimjobs: {run} continues; `slimjobs delete {run}` stops it\n",
        )
        assert command.returncode == 130
    assert ask(served, "delete", run).returncode == 0


def until_told(command: subprocess.Popen[str], words: str) -> str:
    """The next line on its stderr that contains these words."""
    assert command.stderr is not None
    return next(line for line in command.stderr if words in line)


def test_a_request_that_the_service_refuses_is_told_with_every_reason(served: Node) -> None:
    ran = ask(served, "run", "a_name")
    assert ran.returncode == 2
    assert ran.stderr.startswith("slimjobs: 400 ")
    assert "a_name" in ran.stderr


# list, show, logs, delete ---------------------------------------------------------------------------------------------


def test_list_shows_definitions_and_the_runs_of_one(served: Node) -> None:
    ran = ask(served, "run", "echo", "--wait").stdout.split()[0].partition("/")[2]
    definitions, runs = ask(served, "list"), ask(served, "list", "echo")
    assert definitions.returncode == runs.returncode == 0
    assert all(name in definitions.stdout for name in DEFINITIONS)
    assert ran in runs.stdout
    assert {row["Name"] for row in json.loads(ask(served, "list", "--json").stdout)["Definitions"]} > set(DEFINITIONS)
    assert ran in {row["Id"] for row in json.loads(ask(served, "list", "echo", "--json").stdout)}
    assert json.loads(ask(served, "list", "echo", "--status", "Failed", "--json").stdout) == []
    none, hint = ask(served, "list", "echo", "--status", "Failed").stderr.splitlines()
    assert (none, "`slimjobs history echo`" in hint) == ("no runs of 'echo' with the status Failed", True)


def test_a_narrow_terminal_cuts_off_nothing_that_one_has_to_type(served: Node) -> None:
    run = ask(served, "run", "echo", "--wait").stdout.split()[0].partition("/")[2]
    assert run in slimjobs("list", "echo", SLIMJOBS_URL=served.url, FORCE_COLOR="1", COLUMNS="60").stdout


@pytest.mark.parametrize("command", ["list", "run", "schedule list"])
@pytest.mark.slow
def test_a_run_where_a_job_belongs_is_refused(served: Node, command: str) -> None:
    run = ask(served, "run", "echo").stdout.strip()
    asked = ask(served, *command.split(), run)
    assert (asked.returncode, asked.stdout) == (2, "")
    assert asked.stderr == f"slimjobs: expected a name alone, not '{run}'\n"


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
def test_what_no_request_can_hold_is_bad_usage(served: Node, arguments: list[str]) -> None:
    asked = ask(served, *arguments)
    assert (asked.returncode, asked.stdout) == (2, "")
    assert asked.stderr.startswith("slimjobs: ")


def test_list_of_a_name_that_nobody_used_says_so_and_is_no_error(served: Node) -> None:
    listed = ask(served, "list", "nobody")
    assert (listed.returncode, listed.stdout, listed.stderr) == (0, "", "no runs of 'nobody'\n")
    assert ask(served, "list", "ecko").stderr.endswith("slimjobs: 'ecko' is not defined; did you mean 'echo'?\n")


def test_list_goes_through_all_pages(served: Node) -> None:
    served.client.request("POST", "/jobs", [{"Name": "long"}] * 1200)
    assert len(json.loads(ask(served, "list", "long", "--json").stdout)) >= 1200


def test_show_says_why_a_run_waits(served: Node) -> None:
    served.trigger("long")
    named = ask(served, "run", "long").stdout.strip()
    shown = ask(served, "show", named).stdout
    assert "/bin/sh -c 'echo begun; exec sleep 1000'" in shown
    assert "queued" in shown
    assert "waiting (Cap)" in shown
    assert "Cap" in {why["Kind"] for why in json.loads(ask(served, "show", named, "--json").stdout)["Why"]}


@pytest.mark.slow
def test_logs_follow_goes_on_until_the_run_is_deleted(served: Node) -> None:
    served.trigger("long")  # takes the slot, unless an earlier test left a run in it
    for row in served.client.request("GET", "/job/long?status=Queued").body:
        served.client.request("DELETE", f"/job/long/{row['Id']}")
    (running,) = (row for row in served.client.request("GET", "/job/long").body if row["Status"] != "Queued")
    named = f"long/{running['Id']}"
    served.until_status("long", running["Id"], "Running")
    following = subprocess.Popen(
        [*SLIMJOBS, "logs", "-f", named, "--url", served.url], env=environment({}), stdout=subprocess.PIPE, text=True
    )
    assert following.stdout is not None
    assert following.stdout.readline() == "begun\n"
    deleted = ask(served, "delete", named)
    assert (deleted.returncode, deleted.stdout) == (0, f"{named} is deleted\n")
    assert following.communicate(timeout=10)[0] == ""
    assert following.returncode == 0
    assert ask(served, "show", named).stdout.splitlines()[0].endswith("  deleted")


@pytest.mark.slow
def test_logs_follow_waits_for_the_first_output(served: Node) -> None:
    running, waiting = (ask(served, "run", "behind").stdout.strip() for _ in range(2))
    with client(served.url, "logs", "-f", waiting) as following:
        assert "is queued, number 1" in until_told(following, waiting)
        ask(served, "delete", running)
        assert following.stdout is not None
        assert following.stdout.readline() == "begun\n"
        ask(served, "delete", waiting)
        assert following.wait(TIMEOUT_SECONDS) == 0


def test_a_day_that_is_not_today_is_named() -> None:
    today, then = datetime.now().astimezone(), datetime(2026, 3, 1, 6, 30).astimezone()
    assert [local_time(int(at.timestamp() * 1000)) for at in (today, then)] == [
        f"{today:%H:%M:%S %Z}",
        f"2026-03-01 06:30:00 {then:%Z}",
    ]


def test_delete_twice_is_a_no(served: Node) -> None:
    named = ask(served, "run", "echo", "--wait").stdout.split()[0]
    assert json.loads(ask(served, "delete", named, "--json").stdout)["Certain"] is True
    again = ask(served, "delete", named)
    assert (again.returncode, again.stdout) == (1, "")
    assert again.stderr.startswith("slimjobs: 404 ")


def test_a_run_that_is_not_named_as_list_shows_it_is_bad_usage(served: Node) -> None:
    for command in ("show", "logs", "delete"):
        asked = ask(served, command, "just-an-id")
        assert asked.returncode == 2
        assert asked.stderr == "slimjobs: 'just-an-id' is not NAME/ID; 'slimjobs list NAME' shows the ids\n"


@pytest.mark.slow
def test_a_schedule_that_is_not_named_as_its_list_shows_it_is_bad_usage() -> None:
    for deed in ("run", "pause", "resume", "remove"):
        asked = slimjobs("schedule", deed, "echo")
        said = "slimjobs: 'echo' is not NAME/ID; 'slimjobs schedule list NAME' shows the ids\n"
        assert (asked.returncode, asked.stderr) == (2, said)


def test_a_refusal_with_one_reason_tells_it_once(served: Node) -> None:
    asked = ask(served, "schedule", "add", "echo", "30 6 * *")
    assert (asked.returncode, asked.stderr.count("expected five fields")) == (2, 1)
    several = ask(served, "schedule", "add", "echo", "30 6 * *", "--time-zone", "Mars")
    assert [line.split(":")[0] for line in several.stderr.splitlines()[1:]] == ["  /Schedule", "  /TimeZone"]


def test_a_schedule_is_made_listed_paused_run_and_removed(served: Node) -> None:
    schedule = ask(served, "schedule", "add", "echo", "30 6 * * MON-FRI", "hi", "--time-zone", "Europe/Paris").stdout
    schedule = schedule.strip()
    listed = ask(served, "schedule", "list", "echo").stdout
    assert schedule in listed
    assert "30 6 * * MON-FRI Europe/Paris" in listed
    assert schedule in ask(served, "schedule", "list").stdout
    assert ask(served, "schedule", "pause", schedule).stdout == f"{schedule} is paused\n"
    [row] = json.loads(ask(served, "schedule", "list", "echo", "--json").stdout)
    assert (row["Paused"], row["Args"]) == (True, ["hi"])
    assert ask(served, "schedule", "resume", schedule).stdout == f"{schedule} is resumed\n"
    run = ask(served, "schedule", "run", schedule).stdout.strip()
    assert ask(served, "show", run).returncode == 0
    assert ask(served, "schedule", "remove", schedule).stdout == f"{schedule} is removed\n"
    again = ask(served, "schedule", "remove", schedule)
    assert (again.returncode, again.stdout) == (1, "")
    assert ask(served, "schedule", "list", "echo").stderr == "no schedules of 'echo'\n"
    assert ask(served, "schedule", "add", "echo", "whenever").returncode == 2


@pytest.mark.slow
def test_what_callers_chose_is_no_command_to_the_terminal_that_shows_it(served: Node) -> None:
    chosen = {"Args": ["\x1b]0;mine\x07\x9b31m\u202e\n"]}
    run = served.client.request("POST", "/job/echo", chosen).body["Id"]
    schedule = served.client.request("POST", "/job-schedules/echo", {"Schedule": "0 0 1 1 *", **chosen}).body["Id"]
    where = ("--directory", str(served.directory))
    for shown in (
        ask(served, "show", f"echo/{run}"),
        ask(served, "schedule", "list", "echo"),
        ask(served, "events", "--job", "echo"),
        ask(served, "events", "--job", "echo", "--json"),
        slimjobs("log", "cat", "--job", "echo", *where),
        slimjobs("explain", f"echo/{run}", *where),
    ):
        assert "mine" in shown.stdout
        assert all(line.isprintable() for line in shown.stdout.split("\n"))
    told = [json.loads(line) for line in ask(served, "events", "--job", "echo", "--json").stdout.splitlines()]
    assert chosen in [event.get("Overrides") for event in told]
    served.client.request("DELETE", f"/job-schedules/echo/{schedule}")


@pytest.mark.slow
def test_a_mistyped_option_of_a_schedule_is_no_argument_of_its_job(served: Node) -> None:
    mistyped = ask(served, "schedule", "add", "echo", "30 6 * * *", "--timezone", "CET")
    assert (mistyped.returncode, "--time-zone" in mistyped.stderr) == (2, True)
    schedule = ask(served, "schedule", "add", "echo", "30 6 * * *", "--", "--timezone", "CET").stdout.strip()
    [row] = json.loads(ask(served, "schedule", "list", "echo", "--json").stdout)
    assert row["Args"] == ["--timezone", "CET"]
    assert ask(served, "schedule", "remove", schedule).returncode == 0


# Readers that stop early ----------------------------------------------------------------------------------------------


@pytest.mark.slow
@pytest.mark.parametrize(
    "command", ["logs {flood}", "log cat --directory {directory}", "events", "list long --json", "--help"]
)
def test_a_reader_that_leaves_early_is_no_error(served: Node, command: str) -> None:
    flood = ask(served, "run", "flood", "--wait").stdout.split()[0]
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
    assert reading.communicate(timeout=20)[1] == b""
    assert reading.returncode == 0


def test_run_logs_still_says_whether_the_job_failed_when_its_reader_leaves(served: Node) -> None:
    reading = subprocess.Popen(
        [*SLIMJOBS, "run", "twice", "--logs", "--url", served.url], env=environment({}), stdout=subprocess.PIPE
    )
    assert reading.stdout is not None
    reading.stdout.close()
    assert reading.wait(20) == 1


def test_output_to_a_full_disk_is_told_in_one_line(served: Node) -> None:
    with open("/dev/full", "w") as full:
        listed = subprocess.run(
            [*SLIMJOBS, "list", "--url", served.url], stdout=full, stderr=subprocess.PIPE, text=True, check=False
        )
    assert (listed.returncode, listed.stderr) == (1, "slimjobs: [Errno 28] No space left on device\n")


# The log, beside a running node ---------------------------------------------------------------------------------------


def test_log_commands_read_beside_the_running_node(served: Node) -> None:
    directory = str(served.directory)
    named = ask(served, "run", "echo", "--wait").stdout.split()[0]
    verified = json.loads(slimjobs("log", "verify", "--json", "--directory", directory).stdout)
    assert (verified["Usable"], verified["Problems"]) == (True, [])
    of_nodes = {"SlimData__Peers": "a=127.0.0.1:3262,b=127.0.0.1:3263"}  # a node's shell may contain these
    stat = json.loads(slimjobs("log", "stat", "--json", "--directory", directory, **of_nodes).stdout)
    assert stat["LastIndex"] >= verified["LastIndex"] > 0
    assert stat["Events"]["RunSucceeded"] >= 1
    cat = slimjobs("log", "cat", "--json", "--job", "echo", "--directory", directory)
    lines = [json.loads(line) for line in cat.stdout.splitlines()]
    assert [line["Type"] for line in lines if line.get("Id") == named.partition("/")[2]] == [
        "RunEnqueued",
        "RunAdmitted",
        "RunBound",
        "AttemptStarted",
        "AttemptEnded",
        "RunSucceeded",
    ]
    for command in ("cat", "verify", "stat"):
        assert slimjobs("log", command, SlimData__Directory=directory).returncode == 0


@pytest.mark.slow
def test_events_are_told_by_the_service_in_the_words_of_its_log(served: Node) -> None:
    ask(served, "run", "echo", "--wait")
    for words in ((), ("--json",), ("--job", "echo"), ("--job", "echo", "--json"), ("--from", "3"), ("--from", "4.1")):
        read = slimjobs("log", "cat", *words, "--directory", str(served.directory)).stdout.splitlines()
        told = ask(served, "events", *words).stdout.splitlines()
        assert len(read) > 3
        assert told[: len(read)] == read
    asked = slimjobs("log", "cat", "--from", "begin", "--directory", str(served.directory))
    assert (asked.returncode, asked.stderr) == (
        2,
        "slimjobs: --from must be an index such as 17 or 17.2, not 'begin'\n",
    )


@pytest.mark.slow
def test_who_follows_a_service_is_told_what_happens_though_it_is_started_again(tmp_path: Path) -> None:
    [port] = free_ports(1)
    echo = {"echo": {"Command": ["/bin/echo"]}}
    with node(tmp_path, echo, SlimFaas__HttpPort=str(port)) as first:
        first.ready()
        following = subprocess.Popen(
            [*SLIMJOBS, "events", "--follow", "--from", "1", "--json", "--url", first.url],
            env=environment({}),
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
        )
        try:
            assert following.stdout is not None
            told = [json.loads(following.stdout.readline())]
            first.kill()
            with node(tmp_path, echo, SlimFaas__HttpPort=str(port)) as second:
                run = second.trigger("echo")
                while told[-1].get("Id") != run:
                    told.append(json.loads(following.stdout.readline()))
                read = slimjobs("log", "cat", "--json", "--directory", str(tmp_path)).stdout.splitlines()
        finally:
            following.kill()
            following.communicate()
    assert told == [json.loads(line) for line in read[: len(told)]]


@pytest.mark.slow
def test_the_past_is_shown_as_the_service_shows_the_present(served: Node) -> None:
    directory = str(served.directory)
    ahead = [ask(served, "run", "long").stdout.strip() for _ in range(2)]
    waits = ask(served, "run", "long").stdout.strip()
    read = [json.loads(line) for line in slimjobs("log", "cat", "--json", "--directory", directory).stdout.splitlines()]
    enqueued = next(each["Index"] for each in read if each.get("Id") == waits.partition("/")[2])
    index = enqueued.partition(".")[0]

    def replay(*arguments: str, at: str = index) -> subprocess.CompletedProcess[str]:
        return slimjobs("replay", *arguments, "--at", at, "--directory", directory)

    shown = json.loads(replay("--job", waits, "--json").stdout)
    assert shown == json.loads(ask(served, "show", waits, "--json").stdout)
    for run in (*ahead, waits):
        ask(served, "delete", run)
    assert json.loads(replay("--job", waits, "--json").stdout) == shown
    assert waits.partition("/")[2] in {row["Id"] for row in json.loads(replay("--job", "long", "--json").stdout)}
    assert {each["Name"] for each in json.loads(replay("--json").stdout)["Definitions"]} > set(DEFINITIONS)
    assert f"at index {index}, " in replay().stderr
    assert replay("--job", waits, at="2020-01-01").returncode == 1
    assert replay(at="2020-01-01").stderr == "slimjobs: state before the log began\nno definitions\n"
    assert "ends at index" in replay(at="1000000").stderr


@pytest.mark.slow
def test_what_held_a_run_back_is_told_also_when_the_service_shows_it_no_more(served: Node) -> None:
    directory = str(served.directory)
    runs = [ask(served, "run", "long").stdout.strip() for _ in range(3)]
    assert " waits: " in slimjobs("explain", runs[2], "--directory", directory).stdout
    for run in reversed(runs):
        ask(served, "delete", run)
    lines = slimjobs("explain", runs[2], "--directory", directory).stdout.splitlines()
    assert "RunEnqueued" in lines[0]
    assert any("waited " in line and "slots of 'long' are held" in line for line in lines)
    assert "RunDeleted" in lines[-1]
    told = json.loads(slimjobs("explain", runs[2], "--json", "--directory", directory).stdout)
    assert {each["Kind"] for each in told["HeldBack"]} >= {"Cap"}
    nobody = slimjobs("explain", "long/aaaaaaaaaaaaaaaa", "--directory", directory)
    assert (nobody.returncode, nobody.stdout) == (1, "")
    assert slimjobs("explain", "long/x", "--directory", directory).returncode == 2


@pytest.mark.slow
def test_log_commands_say_where_there_is_no_log(tmp_path: Path) -> None:
    for command in ("cat", "verify", "stat"):
        asked = slimjobs("log", command, "--directory", str(tmp_path / "none"))
        assert asked.returncode == 2
        assert asked.stderr == f"slimjobs: the directory {tmp_path}/none holds no event log\n"


def test_where_it_is_not_known_whether_something_was_done_it_is_said_where_to_look() -> None:
    problem = {"title": "Not known", "detail": "Look it up.", "Location": "/job/greet/aaaaaaaaaaaaaaab"}
    assert str(RequestRefused(504, problem)).splitlines()[-1] == "  slimjobs show greet/aaaaaaaaaaaaaaab"


# `check`, and other commands without a service ------------------------------------------------------------------------


def test_check_says_what_a_configuration_holds_or_every_problem_of_it(tmp_path: Path) -> None:
    good = slimjobs("check", "-", given='{"Configurations": {"echo": {"Command": ["/bin/echo"],},}} // as people write')
    assert (good.returncode, good.stdout) == (0, "valid: 2 definitions (default, echo), 0 schedules\n")
    bad = slimjobs("check", "-", "--json", given='{"Configurations": {"echo": {"Imag": "x", "BackoffLimit": -1}}}')
    assert bad.returncode == 2
    assert json.loads(bad.stdout)["Valid"] is False
    assert len(json.loads(bad.stdout)["Problems"]) == 2
    schedules = (
        '{"Configurations": {"echo": {"Command": ["/bin/echo"]}}, "Schedules": {"ecko": [{"Schedule": "@daily"}]}}'
    )
    [_, warning] = slimjobs("check", "-", given=schedules).stdout.splitlines()
    assert warning.startswith(
        "warning: the schedule '@daily' of ecko would never start a run: 'ecko' is not defined (did you"
    )
    (tmp_path / "jobs.json").write_text("{")
    named = slimjobs("check", str(tmp_path / "jobs.json"))
    from_environment = slimjobs("check", SlimFaas__JobsConfigurationFile=str(tmp_path / "jobs.json"))
    assert named.returncode == from_environment.returncode == 2
    assert named.stderr == from_environment.stderr


def test_what_a_configuration_holds_is_no_command_to_the_terminal_that_shows_its_mistakes() -> None:
    given = '{"\\u001b[31m": 1, "Schedules": {"echo": [{"Schedule": "\\u001b[31m * * * *"}]}}'
    told = slimjobs("check", "-", given=given).stderr
    assert told.count("\\u001b[31m") == 3
    assert all(line.isprintable() for line in told.split("\n"))


def test_check_warns_of_a_job_that_would_wait_for_another() -> None:
    jobs = '"one": {"Command": ["true"]}, "two": {"Command": ["true"], "DependsOn": ["one", "site"]}'
    site = '"Dependencies": {"site": {"Command": ["true"], "ReadyPort": 8081}}'
    [_, warning] = slimjobs("check", "-", given=f'{{"Configurations": {{{jobs}}}, {site}}}').stdout.splitlines()
    assert warning == (
        "warning: two would wait for a service named 'one', not for the job; to chain jobs, let the first one trigger "
        "the next"
    )


@pytest.mark.parametrize("command", ["serve", "check", "backup", "restore"])
@pytest.mark.slow
def test_an_empty_name_of_a_file_is_not_taken_for_none(command: str, tmp_path: Path) -> None:
    asked = slimjobs(command, "", SlimData__Directory=str(tmp_path))
    assert (asked.returncode, asked.stdout) == (2, "")
    assert "the name of the file is empty" in asked.stderr


def test_check_says_that_it_was_given_nothing() -> None:
    nothing = slimjobs("check")
    assert (nothing.returncode, nothing.stdout) == (0, "valid: 1 definition (default), 0 schedules\n")
    assert nothing.stderr.startswith("slimjobs: no FILE given and none set in the environment")


def test_version_help_and_completion_need_nothing() -> None:
    assert slimjobs("--version").stdout.startswith("slimjobs, version ")
    for shell in ("bash", "zsh", "fish"):
        assert "_SLIMJOBS_COMPLETE" in slimjobs("completion", shell).stdout
    assert "Exit codes: 0 success" in slimjobs("--help").stdout


def test_module_runs_and_help_groups_commands():
    printed = subprocess.run(
        [sys.executable, "-m", "slimjobs", "-h"], capture_output=True, text=True, check=True
    ).stdout
    assert printed.startswith("Usage: slimjobs ")
    assert printed.index("Jobs:\n  run ") < printed.index("History:\n") < printed.index("Operations:\n  serve ")


@pytest.mark.parametrize(
    ("arguments", "told"),
    [
        (["frobnicate"], "No such command"),
        (["run"], "Missing argument 'NAME'"),
        (["show"], "Missing argument 'NAME/ID'"),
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
def test_bad_usage_is_told_on_stderr_with_exit_code_2(arguments: list[str], told: str) -> None:
    asked = slimjobs(*arguments)
    assert (asked.returncode, asked.stdout) == (2, "")
    assert "Usage: slimjobs" in asked.stderr
    assert told in asked.stderr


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


def test_ctrl_c_ends_a_command_quietly_that_is_still_being_imported() -> None:
    ended = subprocess.run([sys.executable, "-c", INTERRUPTED_IMPORT], capture_output=True, text=True, check=False)
    assert (ended.returncode, ended.stdout, ended.stderr) == (130, "", "")


@pytest.mark.parametrize(("open_stderr", "expected"), [(os.pipe, b""), (os.openpty, b"\r\n")], ids=["pipe", "terminal"])
def test_ctrl_c_writes_an_empty_line_only_to_a_terminal(open_stderr, expected):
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
def test_a_service_that_cannot_be_reached_is_told_in_one_line(arguments: list[str]) -> None:
    asked = slimjobs(*arguments, "--url", NOBODY)
    assert (asked.returncode, asked.stdout) == (1, "")
    assert asked.stderr.startswith(f"slimjobs: no service answers at {NOBODY} (Connection refused); start ")
    assert len(asked.stderr.splitlines()) == 1


def test_what_a_command_is_for_is_said_in_a_line_that_is_not_cut_off() -> None:
    for group in ((), ("cluster",), ("schedule",), ("log",)):
        listed = slimjobs(*group, "--help", COLUMNS="80").stdout.partition("Options:\n")[2]
        assert listed
        assert "..." not in listed


def test_the_help_of_a_client_names_the_variable_that_spares_its_url() -> None:
    assert "SLIMJOBS_URL" in slimjobs("list", "--help").stdout


@pytest.mark.parametrize(
    "url", ["here", "http://[", "http://127.0.0.1:abc", "ftp://127.0.0.1", "http://127.0.0.1:99999"]
)
@pytest.mark.slow
def test_a_url_that_is_none_is_bad_usage(url: str) -> None:
    asked = slimjobs("list", "--url", url)
    assert (asked.returncode, asked.stderr) == (2, f"slimjobs: --url must be http://HOST:PORT, not '{url}'\n")


class _SomebodyElse(BaseHTTPRequestHandler):
    """A web server that knows nothing of jobs. It answers everything, and records the tokens that it gets."""

    shown: ClassVar[list[str | None]] = []

    def do_GET(self) -> None:
        self.shown.append(self.headers["Authorization"])
        self.send_response(200)
        self.send_header("Content-Length", "5")
        self.end_headers()
        self.wfile.write(b"hello")

    def log_message(self, format: str, *args: object) -> None:
        """Say nothing."""


@pytest.fixture
def elsewhere(request: pytest.FixtureRequest) -> Iterator[str]:
    """The URL of a server that is not ours."""
    _SomebodyElse.shown.clear()
    with MockServer(getattr(request, "param", _SomebodyElse)) as server:
        thread = threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.01})
        thread.start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()
        thread.join()


@pytest.mark.slow
def test_a_token_is_shown_to_the_service_and_one_that_is_none_is_not(elsewhere: str) -> None:
    slimjobs("list", "--url", elsewhere)
    slimjobs("list", "--url", elsewhere, SLIMJOBS_TOKEN="of.an.account\n")
    assert _SomebodyElse.shown == [None, "Bearer of.an.account"]
    asked = slimjobs("list", "--url", elsewhere, SLIMJOBS_TOKEN="two\nlines")
    assert (asked.returncode, asked.stderr) == (
        2,
        "slimjobs: SLIMJOBS_TOKEN is not a valid token: it must be one line of ASCII\n",
    )
    assert len(_SomebodyElse.shown) == 2


class _WithoutOutputs(_SomebodyElse):
    """A service behind a proxy. It is down at first, and can never read the output of its only run, which has ended."""

    asked: ClassVar[list[str]] = []

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        self.say(202, {"Id": "a" * 16})

    def do_GET(self) -> None:
        self.asked.append(self.path)
        if len(self.asked) == 1:
            self.say(502, "bad gateway", "text/html")
        elif "/logs" in self.path:
            self.say(503, {"title": "Away", "detail": "its machine is lost"}, "application/problem+json")
        else:
            self.say(200, {"Status": "Succeeded", "Attempts": 1, "Reason": "", "Events": [], "Why": []})

    def say(self, status: int, body: object, kind: str = "application/json") -> None:
        content = json.dumps(body).encode()
        self.send_response(status)
        self.send_header("Content-Type", kind)
        self.send_header("Content-Length", str(len(content)))
        self.send_header("X-SlimFaas-Index", "1")
        self.end_headers()
        self.wfile.write(content)


@pytest.mark.slow
@pytest.mark.parametrize("elsewhere", [_WithoutOutputs], indirect=True)
def test_who_waits_for_a_run_outlasts_a_proxy_and_an_output_that_is_not_to_be_had(elsewhere: str) -> None:
    ran = slimjobs("run", "echo", "--logs", "--url", elsewhere)
    assert (ran.returncode, ran.stdout) == (0, "")
    assert "(it answered 502); check --url; retrying" in ran.stderr
    assert "the output of attempt 1 is not available: 503 Away: its machine is lost" in ran.stderr


class _OtherJson(_SomebodyElse):
    """Another service that speaks JSON."""

    def send_response(self, code: int, message: str | None = None) -> None:
        super().send_response(code, message)
        self.send_header("Content-Type", "application/json")


@pytest.mark.slow
@pytest.mark.parametrize("elsewhere", [_SomebodyElse, _OtherJson], indirect=True)
@pytest.mark.parametrize("arguments", CLIENTS)
def test_somebody_else_at_the_address_is_told_in_one_line(arguments: list[str], elsewhere: str) -> None:
    asked = slimjobs(*arguments, "--url", elsewhere)
    assert (asked.returncode, asked.stdout) == (1, "")
    assert "is not slimjobs" in asked.stderr
    assert len(asked.stderr.splitlines()) == 1
