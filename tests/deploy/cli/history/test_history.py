"""`history`, `changes`, and `show`, `logs` and `explain` for expired runs: from a node, and from its directory."""

import csv
import io
import json
import os
import pty
import re
import shutil
import subprocess
import sys
import time
from contextlib import suppress
from types import SimpleNamespace

import pytest

from slimjobs.deploy.cli.arguments.options import TimeParameter
from tests.compatibility.releases import FIRST_RELEASE, Archive
from tests.deploy.cli.support.commands import slimjobs_in_process
from tests.support.nodes import SLIMJOBS, TIMEOUT_SECONDS, node, slimjobs
from tests.support.processes import copy_while_paused, environment

HOSTILE = "=1+1\x1b]0;mine\x07\x9b31m\u202e"
EXPIRES = {"TtlSecondsAfterFinished": 0, "BackoffLimit": 0}
JOBS = {
    "report": {
        "Command": ["sh", "-c", 'echo "loading $1"; echo "table is locked" >&2; exit 3', "report"],
        **EXPIRES,
    },
    "greet": {"Command": ["echo"], **EXPIRES},
    "asleep": {"Command": ["true"], "DependsOn": ["absent"]},
}


@pytest.fixture(scope="module")
def past(tmp_path_factory):
    """A node on which two runs have failed and one has succeeded, and one was deleted."""
    settings = {"SlimFaas__TrustedProxies": "127.0.0.1", "SlimFaas__TrustedProxyUserHeader": "X-User"}
    with node(tmp_path_factory.mktemp("history"), JOBS, **settings) as running:
        running.headers = {"X-User": "alice"}
        failed = "report/" + running.trigger("report", "orders", headers={"Idempotency-Key": "orders"})
        hostile = "report/" + running.trigger("report", HOSTILE, headers={"X-User": "bob"})
        succeeded, deleted = "greet/" + running.trigger("greet", "100%"), "asleep/" + running.trigger("asleep")
        running.client.request("DELETE", f"/job/{deleted}", None, {"X-User": "carol"})
        ended = running.client.wait_all([succeeded, failed, hostile], TIMEOUT_SECONDS)  # also if they have expired
        assert [run.status for run in ended] == ["Succeeded", "Failed", "Failed"]
        running.until(
            lambda: all(running.get(f"/runs/{run.id}")["AttemptList"][0]["OutputKept"] for run in ended[1:]),
            "the output of the failed runs is kept",
        )
        yield SimpleNamespace(node=running, failed=failed, hostile=hostile, succeeded=succeeded, deleted=deleted)


@pytest.fixture(scope="module")
def expired(past):
    """The same, once its runs have left the lists. That takes 10 s at least."""
    past.node.until(lambda: not any(past.node.get(f"/job/{job}") for job in JOBS), "the runs have expired", pause=0.2)
    return past


@pytest.fixture(params=["--url", pytest.param("--directory", marks=pytest.mark.slow)])
def command(request, past):
    source = past.node.url if request.param == "--url" else str(past.node.directory)

    def run(*arguments, **settings):
        start = slimjobs if "TZ" in settings else slimjobs_in_process  # a process reads its time zone only once
        return start(*arguments, request.param, source, **settings)

    return run


def names(result):
    assert result.returncode == 0, result.stderr
    return [f"{row['Job']}/{row['Id']}" for row in json.loads(result.stdout)]


@pytest.mark.slow
def test_failed_shows_reason_caller_and_output(command, past):
    result = command("history", "--failed", "--since", "12h", TZ="Asia/Tokyo")
    assert result.returncode == 0
    assert re.fullmatch("slimjobs: the data directory ends at .* JST\n" * ("--directory" in result.args), result.stderr)
    _, oldest = result.stdout.split("\n\n")
    title, reason, caller, *rest = oldest.splitlines()
    assert re.fullmatch(rf"{past.failed} failed at \d+-\d\d-\d\d \d\d:\d\d:\d\d JST, after [\d.]+s", title)
    assert reason == "  reason: exit 3"
    assert "alice" in caller
    assert rest == ["  args:   orders", "  | loading orders", "  | table is locked"]


def test_failed_json_has_output_on_request(command):
    rows = json.loads(command("history", "--failed", "--tail", "1", "--json").stdout)
    assert [row["Output"] for row in rows] == ["table is locked\n"] * 2


@pytest.mark.slow
def test_filters_select_runs(command, past):
    detail = json.loads(command("show", past.succeeded, "--json").stdout)
    for filters, expected in [
        ([], [past.deleted, past.succeeded, past.hostile, past.failed]),
        (["REPORT", "--limit", "1"], [past.hostile]),
        (["--status", "deleted", "--status", "Succeeded"], [past.deleted, past.succeeded]),
        (["--caller", "bob"], [past.hostile]),
        (["-q", "%"], [past.succeeded]),
        (["--reason", "BackoffLimitExceeded"], [past.hostile, past.failed]),
        (["greet", "--active-at", str(detail["StartTimestamp"])], [past.succeeded]),
        (["--until", "1h"], []),
        (["--schedule", "greet/aaaaaaaaaaaaaaaa"], []),
    ]:
        assert names(command("history", *filters, "--json")) == expected, filters


def test_show_names_who_deleted_a_run(command, past):
    assert "  deleted  by carol (internal 127.0.0.1)\n" in command("show", past.deleted).stdout


def test_csv_has_every_run(command):
    rows = list(csv.DictReader(io.StringIO(command("history", "--since", "1d", "--csv").stdout)))
    assert [row["Status"] for row in rows] == ["Deleted", "Succeeded", "Failed", "Failed"]
    assert [row["CallerUser"] for row in rows] == ["alice", "alice", "bob", "alice"]


@pytest.mark.slow
@pytest.mark.usefixtures("expired")
def test_expired_run_has_status_and_output(command, past):
    shown = command("show", past.failed).stdout
    assert shown.splitlines()[0] == f"{past.failed}  failed: exit 3"
    assert "triggered by alice" in shown
    assert command("logs", past.failed).stdout == "loading orders\ntable is locked\n"


@pytest.mark.slow
@pytest.mark.usefixtures("expired")
def test_missing_run_or_output_exits_with_1(command, past):
    other_job = past.failed.replace("report", "greet")
    for arguments in (
        ["logs", past.succeeded],
        ["logs", past.failed, "--attempt", "2"],
        *([name, run] for name in ("show", "logs", "explain") for run in ("greet/aaaaaaaaaaaaaaaa", other_job)),
    ):
        result = command(*arguments)
        assert (result.returncode, result.stdout) == (1, ""), arguments
        assert result.stderr.startswith("slimjobs: ")


@pytest.mark.slow
@pytest.mark.usefixtures("expired", "local_midday")
def test_service_and_directory_print_the_same(past):
    for arguments in (
        ["history"],
        ["history", "--csv"],
        ["history", "--csv", "--all-columns"],
        ["changes"],
        ["changes", "--csv"],
        ["changes", "greet", "--kind", "definition", "--json"],
        ["show", past.failed, "--json"],
        ["explain", past.deleted],
        ["explain", past.failed, "--json"],
    ):
        online = slimjobs(*arguments, "--url", past.node.url)
        is_export = arguments[0] in ("history", "changes") and len(arguments) > 1
        assert online.returncode == 0
        assert re.fullmatch("slimjobs: exported .*\n" * is_export, online.stderr)
        assert online.stdout == slimjobs(*arguments, "--directory", str(past.node.directory)).stdout != ""


@pytest.mark.slow
def test_explain_asks_the_service_although_a_local_log_exists(past, tmp_path):
    other = Archive(FIRST_RELEASE, "stopped.tar.gz").unpack(tmp_path / "other") / "slimfaas-0"
    asked = slimjobs("explain", past.failed, SLIMJOBS_URL=past.node.url, SlimData__Directory=str(other))
    assert "RunFailed" in asked.stdout
    unusable = slimjobs("explain", past.failed, SLIMJOBS_URL="no url", SlimData__Directory=str(past.node.directory))
    assert unusable.returncode == 2


@pytest.mark.slow
@pytest.mark.usefixtures("expired")
def test_wait_reports_a_run_that_has_expired(past):
    result = slimjobs("run", "report", "orders", "--key", "orders", "--wait", "--url", past.node.url)
    assert result.returncode == 1
    assert result.stdout.startswith(f"{past.failed} failed: exit 3\n")


def on_terminal(arguments, stream):
    """What a program writes to this stream, if it is a terminal."""
    leader, follower = pty.openpty()
    streams = {"stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL, stream: follower}
    with subprocess.Popen(arguments, env=environment({}), **streams), open(leader, "rb", buffering=0) as terminal:
        os.close(follower)
        printed = b""
        with suppress(OSError):  # EIO once the program has ended
            while block := terminal.read(4096):
                printed += block
    return printed.decode()


@pytest.mark.slow
@pytest.mark.usefixtures("expired")
def test_users_text_cannot_control_the_terminal(past):
    past.node.client.request("POST", "/job-schedules/greet", {"Schedule": "0 0 29 2 *", "Args": [HOSTILE]})
    for arguments in (
        *(["history", *flags] for flags in ([], ["--failed"], ["--csv"], ["--json"])),
        *(["changes", *flags] for flags in ([], ["--csv"])),
        *([name, past.hostile, *flags] for name in ("show", "explain") for flags in ([], ["--json"])),
    ):
        printed = on_terminal([*SLIMJOBS, *arguments, "--url", past.node.url], "stdout")
        assert "mine" in printed
        assert re.sub(r"\x1b\[[012]m|\r\n", "", printed).isprintable(), arguments


@pytest.mark.slow
@pytest.mark.parametrize("arguments", [["log", "verify"], ["replay"], ["history"]])
def test_progress_is_shown_on_a_terminal_and_erased(past, tmp_path, arguments):
    left_out = shutil.ignore_patterns("history.*", "runner")
    copy_while_paused(past.node.pid, past.node.directory, tmp_path / "copy", ignore=left_out)
    program = "from slimjobs.deploy import entry, streams; streams.PROGRESS_SECONDS = 0; entry.main()"
    line = [sys.executable, "-c", program, *arguments, "--directory", tmp_path / "copy"]
    printed = on_terminal(line, "stderr")
    assert re.search(r"\rreading log entries: \d+ of \d+ \(\d+%\)", printed)
    assert "\r\x1b[K" in printed.rpartition("reading")[2]
    assert "reading" not in subprocess.run(line, capture_output=True, text=True, check=True).stderr


@pytest.mark.slow
def test_changes_show_old_and_new_values(tmp_path):
    for slots in (1, 4):
        with node(tmp_path, {"greet": {"Command": ["true"], "NumberParallelJob": slots}}) as running:
            running.trigger("greet")
            running.stop()
    title, field = slimjobs("changes", "greet", "--limit", "1", "--directory", str(tmp_path)).stdout.splitlines()
    assert "definition greet: Changed by " in title
    assert field == "  NumberParallelJob: 1 -> 4"


@pytest.mark.slow
def test_long_history_is_capped_only_in_tables(tmp_path):
    with node(tmp_path, JOBS) as running:
        for _ in range(3):
            running.client.request("POST", "/jobs", [{"Name": "asleep"}] * 400)
        for source in (["--url", running.url], ["--directory", str(tmp_path)]):
            table = slimjobs("history", *source)
            assert (table.stdout.count("asleep/"), table.returncode) == (50, 0)
            assert "newest 50" in table.stderr
            assert len(set(names(slimjobs("history", "--json", *source)))) == 1200
            assert len(names(slimjobs("history", "--json", "--limit", "501", *source))) == 501
            assert slimjobs("history", "--csv", "--limit", "501", *source).stdout.count("\n") == 502


@pytest.mark.slow
def test_period_before_the_history_exits_with_1(tmp_path):
    retention = {
        "SlimData__SnapshotIntervalEntries": "10",
        "SlimData__RetentionDays": "0",
        "SlimData__RetentionBytes": "0",
    }
    with node(tmp_path, JOBS, **retention) as running:
        running.ready()
        while (tmp_path / "segment-000000000001.log").exists():
            running.client.request("DELETE", f"/job/asleep/{running.trigger('asleep', 'x' * 130_000)}")
        running.stop()
    for file in tmp_path.glob("history.sqlite*"):
        file.unlink()
    with node(tmp_path, JOBS) as running:
        since = str(int(time.time() * 1000))
        run = f"asleep/{running.trigger('asleep')}"
        for source in (["--url", running.url], ["--directory", str(tmp_path)]):
            for arguments in (
                ["history", "--since", "1h", "--csv"],
                ["history", "--active-at", "1h"],
                ["history", "--day", "2020-01-01"],
                ["changes", "--until", "1h"],
            ):
                result = slimjobs(*arguments, *source)
                assert result.returncode == 1, arguments
                assert "incomplete: the history begins at 20" in result.stderr
            assert names(slimjobs("history", "--since", since, "--json", *source)) == [run]
            unbounded = slimjobs("history", "--status", "Queued", *source)
            assert (unbounded.returncode, "the history begins at" in unbounded.stderr) == (0, True)
        for period, code in (
            (["--since", "1h"], 1),
            (["--until", "1h"], 1),
            (["--since", since], 0),
            (["--until", since], 0),
            ([], 0),
        ):
            assert slimjobs("events", *period, "--url", running.url).returncode == code, period


@pytest.mark.slow
@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["--since", "yesterday"], "such as 12h"),
        (["--since", "1h", "--until", "2h"], "earlier than"),
        (["--csv", "--json"], "only one of"),
        (["--tail", "3"], "needs --failed"),
        (["--caller", ""], "must not be empty"),
        (["-q", "\udcff"], "UTF-8"),
        (["no job"], "no job"),
        (["--schedule", "x"], "schedule"),
    ],
)
def test_bad_usage_exits_with_2(command, arguments, message):
    result = command("history", *arguments)
    assert (result.returncode, result.stdout) == (2, "")
    assert message in result.stderr


def test_duration_means_before_now():
    before = int(time.time() * 1000)
    assert before <= TimeParameter().convert("1d2h30m", None, None) + 95_400_000 <= time.time() * 1000
