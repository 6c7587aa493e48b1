"""`history` and `changes` say what a list covers. tests/deploy/test_auditor_recipe.py tries them on a whole quarter."""

import fcntl
import json
import os
import shlex
import subprocess
import sys
from datetime import UTC, datetime, timedelta

import pytest

from slimjobs.client import Client, ServiceUnreachable
from slimjobs.deploy.cli.arguments.filters import HistoryFilter
from slimjobs.deploy.cli.sources import remote_history
from slimjobs.testing import Simulation
from tests.deploy.cli.support.commands import slimjobs_in_process
from tests.deploy.cli.support.exports import split_summary
from tests.support.nodes import node
from tests.support.processes import environment

pytestmark = pytest.mark.slow

BILLING = {"Command": ["./billing"], "Parameters": {"WHO": {"Default": "all"}}}
JOBS = {"Configurations": {"billing": BILLING}, "Schedules": {"billing": [{"Schedule": "0 2 * * *"}]}}
TOKENS = {"admin": "admin", "reader": "read", "shop": "trigger"}


def command(line, code=0, **settings):
    done = slimjobs_in_process(*shlex.split(line), **settings)
    assert done.returncode == code, done.stderr
    return done


def as_caller(sim, name):
    return {"SLIMJOBS_URL": sim.url, "SLIMJOBS_TOKEN": sim.tokens[name]}


def archive(sim):
    command("audit keygen key")
    command("archive archive --key key", **as_caller(sim, "admin"))


@pytest.fixture
def sim(tmp_path, monkeypatch):
    """A service whose nightly job has run on 1 and 2 July."""
    monkeypatch.chdir(tmp_path)
    with Simulation(JOBS, start="2024-07-01T00:00Z", tokens=TOKENS) as sim:
        sim.advance(timedelta(hours=27))
        yield sim


@pytest.mark.parametrize("listing", ["history --failed", "history --csv", "changes billing --json"])
def test_period_past_the_end_fails_only_if_a_schedule_was_due_in_it(sim, listing):
    archive(sim)
    for period, code in (
        ("", 0),
        ("--since 2024-07-01", 0),
        ("--until 2024-07-03T02:00", 0),
        ("--until 2024-07-03T02:00:00.001", 1),
        ("--since 2024-07-03", 1),
        ("--since 2024-08-01T03:00 --until 2024-08-01T04:00", 0),
        ("--since 2024-08-01T02:00 --until 2024-08-01T04:00", 1),
    ):
        stderr = command(f"{listing} {period} --archive archive", code).stderr
        assert ("ends at 2024-07-0" in stderr, "a schedule was due" in stderr) == (True, bool(code))
    assert "ends at" not in command(f"{listing} --until 2024-07-02 --archive archive").stderr


def test_archive_lists_a_day_and_fails_for_one_after_its_end(sim):
    archive(sim)
    for day in ("2024-07-01", "2024-07-02"):
        listed = json.loads(command(f"history --day {day} --json --archive archive").stdout)
        assert [run["ScheduledDate"] for run in listed] == [day]
    assert "a schedule was due" in command("history --day 2024-07-03 --archive archive", 1).stderr


def test_moment_after_a_missing_run_fails(sim):
    archive(sim)
    command("history --active-at 2024-07-03T01:59 --archive archive")
    command("history --active-at 2024-07-03T02:01 --archive archive", 1)


def test_time_that_has_not_passed_is_not_missing(sim, monkeypatch):
    archive(sim)
    for minute, code in (0, 0), (1, 1):
        now_ns = int(datetime(2024, 7, 3, 2, minute, tzinfo=UTC).timestamp()) * 10**9
        monkeypatch.setattr("time.time_ns", lambda now_ns=now_ns: now_ns)
        command("history --until 2024-10-01 --archive archive", code)


def test_paused_schedule_is_not_due(sim):
    [schedule] = sim.client.request("GET", "/job-schedules/billing").body
    command(f"schedule pause billing/{schedule['Id']}", **as_caller(sim, "admin"))
    archive(sim)
    assert "the archive ends at" in command("history --until 2024-10-01 --archive archive").stderr


def test_verify_names_the_first_and_last_time(sim):
    sim.client.pause_queue("billing")
    archive(sim)
    period = "first event is at 2024-07-01T00:00:00.000+00:00, and its last at 2024-07-02T03:00:00.000+00:00"
    for option in "", "--json":
        verified = command(f"audit verify archive --key key.pub {option}")
        assert verified.stderr.endswith(f"slimjobs: the archive's {period}\n")
    assert json.loads(verified.stdout)["LastAt"] == sim.now.timestamp() * 1000
    assert split_summary(command("history --csv --archive archive").stderr)[1]["signatures"].startswith("not checked")


@pytest.mark.parametrize("listing", ["history --csv", "history --json", "changes billing --csv"])
def test_limit_that_is_reached_is_named(sim, listing):
    notes, summary = split_summary(command(f"{listing} --limit 1", **as_caller(sim, "admin")).stderr)
    assert ("stops at --limit 1" in notes[0], summary["covers"].startswith("only the newest 1 from")) == (True, True)
    notes, summary = split_summary(command(f"{listing} --limit 3", **as_caller(sim, "admin")).stderr)
    assert (notes, summary["count"], summary["covers"].startswith("from 2024-07-01T00:00:00Z")) == ([], "2", True)


def test_summary_names_every_filter_in_one_line(sim):
    of_runs = (
        "billing --status Failed --since 2024-07-01T00:00:00Z --until 2024-07-02T00:00:00.500Z "
        "--active-at 2024-07-01T02:00:00Z --day 2024-07-01 --caller bob --reason Cancelled --schedule nightly "
        "--group mfrggzdfmztwq2lk --search 'a; b' --concurrency-key acme --param WHO=acme"
    )
    assert of_runs.count(" --") + len(["job", "jobs", "kind"]) == len(HistoryFilter._fields)
    for listing, filters in ("history", of_runs), ("history", "'billing*'"), ("changes", "--kind Queue"):
        _, summary = split_summary(command(f"{listing} {filters} --json", **as_caller(sim, "admin")).stderr)
        assert summary["filters"] == filters
    stderr = command("history --json --search 'a\n\x1b[2J'", **as_caller(sim, "admin")).stderr
    assert stderr.removesuffix("\n").isprintable()


def test_service_does_not_cover_the_time_before_its_first_start(sim):
    def covered(name, since):
        done = command(f"history --csv --since {since} --until 2024-07-02", **as_caller(sim, name))
        return split_summary(done.stderr)[1]["covers"]

    assert covered("admin", "2024-06-01") == "from 2024-07-01T00:00:00Z to 2024-07-02T00:00:00Z"
    assert "unless the service first started or was recovered since" in covered("reader", "2024-06-01")
    events = command("events --caller bob --since 2024-06-01 --until 2024-07-02", **as_caller(sim, "admin"))
    assert "first started" in events.stderr
    for name in "admin", "reader":
        assert (
            "first started" in command("history --since 2024-06-01 --until 2024-07-02", **as_caller(sim, name)).stderr
        )


def test_run_that_may_still_fail_after_the_end_is_named(sim):
    sim.job("billing", takes=timedelta(hours=5), exit_codes=[1])
    sim.client.trigger("billing")
    sim.advance(timedelta(hours=2))
    sim.client.pause_queue("billing")
    archive(sim)
    for until, is_named in ("03:00", False), ("04:00", True):
        stderr = command(f"history --failed --until 2024-07-02T{until} --archive archive").stderr
        assert ("the outcome of 1 run of this period is unknown: the archive ends at" in stderr) == is_named


def test_failures_among_other_statuses_have_what_followed(sim):
    sim.client.cancel(sim.client.trigger("billing"))
    sim.advance(60)
    rows = json.loads(command("history --status Failed --status Succeeded --json", **as_caller(sim, "admin")).stdout)
    assert {(row["Status"], "Dismissal" in row) for row in rows} == {("Failed", True), ("Succeeded", False)}


def test_unknown_role_is_not_taken_for_all_jobs(sim, monkeypatch):
    request = Client.request

    def without_whoami(client, method, path, *arguments, **options):
        if path == "/whoami":
            raise ServiceUnreachable(sim.url, "refused")
        return request(client, method, path, *arguments, **options)

    monkeypatch.setattr(Client, "request", without_whoami)
    notes, summary = split_summary(command("history --csv", **as_caller(sim, "shop")).stderr)
    assert (summary["sees"].startswith("unknown"), notes[0].startswith("could not check")) == (True, True)


def test_each_export_is_logged_once(tmp_path, monkeypatch):
    monkeypatch.setattr(remote_history, "PAGE_ROWS", 1)
    with node(tmp_path / "data", {"billing": {"Command": ["true"]}}) as served:
        for _ in range(3):
            served.trigger("billing")
        for line in "history --json", "history --csv", "history", "changes --json", "changes --csv", "changes":
            command(line, SLIMJOBS_URL=served.url)
        served.stop()
        reads = [(each["what"], each["path"]) for each in served.messages if each["event"] == "read"]
    assert reads == [("export", "/runs")] * 2 + [("export", "/changes")] * 2


def test_summary_waits_for_a_slow_reader_of_stderr(sim):
    reading, writing = os.pipe()
    os.write(writing, b"\n" * fcntl.fcntl(writing, fcntl.F_GETPIPE_SZ))
    words = [sys.executable, "-c", "from slimjobs.deploy.cli.main import main; main()", "history", "--json"]
    variables = environment(as_caller(sim, "admin"))
    with open(reading) as stderr, subprocess.Popen(words, env=variables, stdout=subprocess.PIPE, stderr=writing) as cli:
        os.close(writing)
        assert len(json.loads(cli.stdout.readline())) == 2
        with pytest.raises(subprocess.TimeoutExpired):
            cli.wait(2)
        assert split_summary(stderr.read())[1]["count"] == "2"


def test_old_gap_is_not_named_for_a_later_period_or_run(sim):
    sim.advance(timedelta(days=38))
    archive(sim)
    sim.advance(timedelta(days=3))
    command("archive archive --key key", **as_caller(sim, "admin"))
    export = command("history --since 2024-08-10 --until 2024-08-11 --json --quiet --archive archive")
    assert export.stderr == ""
    [run] = json.loads(export.stdout)
    assert command(f"show {run['Id']} --archive archive").stderr == ""
    assert "lacks" not in command("schedule audit --from 2024-08-10 --to 2024-08-11 --archive archive").stderr
    for line in "history --since 2024-07-01", "show aaaaaaaaaaaaaaaa":
        assert "lacks the entries 1 to" in command(f"{line} --archive archive", 1).stderr
