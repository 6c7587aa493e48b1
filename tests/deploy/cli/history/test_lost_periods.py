"""A restore or a recovery names the period that it has lost, and fails a request if a schedule was due in it."""

import shlex
import shutil
from datetime import UTC, date, datetime, timedelta
from secrets import token_hex
from unittest import mock
from urllib.request import Request, urlopen

import pytest

from slimjobs.client import Client
from slimjobs.deploy.cli.sources import offline_history
from slimjobs.eventlog.storage.errors import StorageError
from slimjobs.testing import Simulation
from tests.client.support.proxy import recording_proxy
from tests.client.support.relay import foreign
from tests.core.node.backups.support import slimfaas
from tests.deploy.cli.support.commands import slimjobs_in_process
from tests.deploy.cli.support.exports import split_summary
from tests.support.nodes import node

pytestmark = pytest.mark.slow

RENAMED = shutil.ignore_patterns("generation-*")  # a running node may rename this file during a copy

NIGHTLY = {"Schedule": "0 3 * * *"}
SCHEDULES = {
    "dump": NIGHTLY,
    "paused": NIGHTLY,
    "ended": NIGHTLY | {"NotAfter": "2024-07-03"},
    "monthly": {"Schedule": "0 3 1 * *"},
}
FOLLOW_UPS = {"dump": ["send"], "send": ["file"], "file": [], "paused": ["after-paused"], "after-paused": []}
JOBS = {
    "Configurations": {
        name: {"Command": ["true"], "OnSuccess": FOLLOW_UPS.get(name, [])}
        for name in (*SCHEDULES, *FOLLOW_UPS, "manual")
    }
}
TOKENS = {"admin": "admin", "reader": "read dump monthly", "sender": "read send manual", "shop": "trigger"}
SECRETS = {name: token_hex(32) for name in TOKENS}

LOST = "the service was restored or recovered at 2024-07-06 09:00:00 UTC, so the events from 2024-07-03 0"
LOST_DAYS = "--since 2024-07-04 --until 2024-07-06"


def command(line, code=0, **settings):
    done = slimjobs_in_process(*shlex.split(line), TZ="UTC", **settings)
    assert done.returncode == code, (line, done.stderr)
    return done


def recover(options, day, hour=9):
    at_ns = int(datetime(2024, 7, day, hour, tzinfo=UTC).timestamp()) * 10**9
    with mock.patch("time.time_ns", return_value=at_ns):
        command(f"cluster recover {options}")


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    """Has the backups, and the data directory `survivor`, of a service as it was on 3 July at 04:00."""
    folder = tmp_path_factory.mktemp("lost")
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("tempfile.tempdir", str(folder))
        with Simulation(JOBS, start="2024-07-01T00:00Z", tokens={"admin": "admin"}) as sim:
            admin = {"SLIMJOBS_URL": sim.url, "SLIMJOBS_TOKEN": sim.tokens["admin"]}
            for job, schedule in SCHEDULES.items():
                sim.client.request("PUT", f"/job-schedules/{job}/main", schedule)
            command("schedule pause paused/main", **admin)
            sim.advance(timedelta(days=2, hours=4))
            command(f"cluster backup {folder}/full.backup", **admin)
            [data] = folder.glob("*/data")
            shutil.copytree(data, folder / "survivor", ignore=RENAMED)
    command(f"backup --directory {folder}/survivor {folder}/schedules.json")
    command(f"audit keygen {folder}/key")
    (folder / "tokens").write_text("".join(f"{name}:{SECRETS[name]} {role}\n" for name, role in TOKENS.items()))
    (folder / "tokens").chmod(0o600)
    return folder


def serve(folder, directory):
    definitions = JOBS["Configurations"]
    return node(directory, definitions, SlimData__RetentionDays="36500", SlimFaas__AccessTokenFile=folder / "tokens")


def as_caller(served, name="admin"):
    return {"SLIMJOBS_URL": served.url, "SLIMJOBS_TOKEN": SECRETS[name]}


@pytest.fixture(scope="module", params=["restore", "forced"])
def recovered(request, folder):
    """A service that was recovered on 6 July at 09:00. Every schedule has been changed since then."""
    data = folder / request.param
    if request.param == "restore":
        recover(f"--from {folder}/full.backup --directory {data}", day=6)
    else:
        shutil.copytree(folder / "survivor", data)
        recover(f"--yes --directory {data}", day=6)
    with serve(folder, data) as served:
        admin = as_caller(served)
        command("schedule pause dump/main", **admin)
        command("schedule remove paused/main", **admin)
        command("schedule set monthly/main '0 3 * * *'", **admin)
        command("schedule set manual/main '0 3 * * *'", **admin)
        command(f"archive {data}-archive --key {folder}/key --accept-gap", **admin)
        yield served, {"service": "", "directory": f"--directory {data}", "archive": f"--archive {data}-archive"}


@pytest.fixture
def ask(recovered):
    served, sources = recovered

    def ask(line, code=0, source="service", caller="admin"):
        return command(f"{line} {sources[source]}", code, **as_caller(served, caller)).stderr

    return ask


each_source = pytest.mark.parametrize("source", ["service", "directory", "archive"])


@each_source
def test_lost_days_fail_and_are_not_covered(ask, source):
    notes, summary = split_summary(ask(f"history --failed --csv {LOST_DAYS}", 1, source))
    assert notes[-1].startswith(f"incomplete: {LOST}")
    assert notes[-1].endswith("a schedule was due for 'dump' in that time")
    assert summary["covers"] == "no part of the period"
    _, summary = split_summary(ask("history --json --since 2024-07-04 --until 2024-07-08", 1, source))
    assert summary["covers"] == "from 2024-07-06T09:00:00Z to 2024-07-08T00:00:00Z"


@pytest.mark.parametrize("source", ["service", "directory"])
def test_export_of_another_period_is_silent(ask, source):
    assert ask("history --csv --quiet --since 2024-07-01 --until 2024-07-03", 0, source) == ""
    assert ask("history --csv --quiet --since 2024-07-06T09:00 --until 2024-07-08", 0, source) == ""
    assert ask("changes --csv --quiet --until 2024-07-03", 0, source) == ""


@each_source
@pytest.mark.parametrize(
    ("line", "code"),
    [
        ("history --since 2024-07-05", 1),
        ("history --until 2024-07-05", 1),
        ("history --until 2024-07-07", 0),
        ("history --json", 0),
        ("history --active-at 2024-07-04T03:00:30", 1),
        ("history --since 2024-07-04T04:00 --until 2024-07-05T03:00", 0),
        (f"history dump {LOST_DAYS}", 1),
        (f"history --schedule dump/main {LOST_DAYS}", 1),
        (f"history --schedule dump/other {LOST_DAYS}", 0),
        *((f"history {job} {LOST_DAYS}", 0) for job in ("paused", "after-paused", "ended", "monthly", "manual")),
        *((f"history {job} {LOST_DAYS}", 1) for job in ("send", "file")),
        (f"history --caller alice {LOST_DAYS}", 0),
        (f"changes {LOST_DAYS}", 1),
        (f"changes --kind pool {LOST_DAYS}", 0),
    ],
)
def test_request_fails_only_if_it_could_show_a_schedule_that_was_due(ask, source, line, code):
    assert ask(line, code, source).count(LOST) == 1


@pytest.mark.parametrize(("job", "code"), [("send", 1), ("manual", 0)])
def test_role_that_cannot_see_the_parent_gets_no_complete_list_of_its_follow_up(ask, job, code):
    assert LOST in ask(f"history {job} {LOST_DAYS}", code, caller="sender")


def test_events_name_the_lost_period(ask):
    assert LOST in ask(f"events {LOST_DAYS}", 1)
    assert LOST in ask(f"events --type queuepaused,runfailed {LOST_DAYS}", 1)
    for option in "--type QueuePaused", "--job manual", "--caller alice":
        assert LOST in ask(f"events {option} {LOST_DAYS}")
    assert ask("events --since 2024-07-06T09:00") == ""


def test_follower_of_events_is_told_before_the_first_event(ask):
    with mock.patch("slimjobs.deploy.cli.history.events.print_line", side_effect=KeyboardInterrupt):
        assert LOST in ask("events --follow --since 2024-07-04", 130)
        assert ask("events --follow --since 2024-07-06T09:00", 130).strip() == ""


def test_events_without_a_start_name_only_a_lost_end(ask):
    assert LOST not in ask("events --until 2024-07-08")
    assert LOST in ask("events --until 2024-07-05", 1)


@pytest.mark.parametrize(
    ("route", "line", "warning"),
    [
        ("/changes", "events --since 2024-07-06T09:00", ""),
        ("/changes", f"events --caller alice {LOST_DAYS}", "could not check whether the service was restored"),
        ("/runs", "changes --since 2024-07-02", "could not check whether the service was restored"),
        ("/jobs/status", f"history {LOST_DAYS}", "it is unknown whether a schedule was due"),
        ("/events", f"history manual {LOST_DAYS}", LOST),
    ],
)
def test_route_that_a_proxy_forbids_fails_no_request(recovered, route, line, warning):
    served, _ = recovered
    with recording_proxy(served) as proxy:
        proxy.replace = lambda request: foreign(403) if request.target.startswith(route) else None
        stderr = command(line, **as_caller(proxy)).stderr
    assert warning in stderr
    assert bool(stderr) == bool(warning)


def test_unreadable_log_does_not_fail_a_list_from_the_history(ask):
    with mock.patch.object(offline_history, "last_state_without_runs", side_effect=StorageError("unreadable")):
        stderr = ask("history --since 2024-07-04", 0, "directory")
    assert "it is unknown whether a schedule was due in that time: unreadable" in stderr


def test_schedule_that_was_removed_since_was_still_due(folder, tmp_path):
    recover(f"--from {folder}/full.backup --directory {tmp_path}/data", day=6)
    with serve(folder, tmp_path / "data") as served:
        command("schedule remove dump/main", **as_caller(served))
        for caller in "admin", "reader":
            assert "was due for 'dump'" in command(f"history {LOST_DAYS}", 1, **as_caller(served, caller)).stderr


@pytest.mark.parametrize("kind", ["restore", "forced"])
def test_times_that_were_skipped_before_the_backup_are_not_lost(folder, tmp_path, monkeypatch, kind):
    """A run lasts from 01:00 on, so the times up to 08:00 are skipped. The history has no rows for them."""
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))
    data = tmp_path / "recovered"
    with Simulation(JOBS, start="2024-07-06T00:30Z", tokens={"admin": "admin"}) as sim:
        sim.job("dump", takes=timedelta(hours=12))
        sim.client.request("PUT", "/job-schedules/dump/main", {"Schedule": "0 * * * *", "ConcurrencyPolicy": "Forbid"})
        sim.advance(timedelta(hours=8))
        command(f"cluster backup {tmp_path}/full.backup", SLIMJOBS_URL=sim.url, SLIMJOBS_TOKEN=sim.tokens["admin"])
        if kind == "forced":
            shutil.copytree(next(tmp_path.glob("*/data")), data, ignore=RENAMED)
    source = "--yes" if kind == "forced" else f"--from {tmp_path}/full.backup"
    recover(f"{source} --directory {data}", day=6)
    with serve(folder, data) as served:
        for source in "", f"--directory {data}":
            stderr = command(
                f"history --since 2024-07-06 --until 2024-07-06T09:00 {source}", **as_caller(served)
            ).stderr
            assert "so the events from 2024-07-06 08:" in stderr


@pytest.mark.parametrize("source", ["directory", "archive"])
def test_audit_of_schedules_does_not_take_lost_times_for_skipped(ask, source):
    assert LOST in ask("schedule audit --from 2024-07-04 --to 2024-07-06", 1, source)
    for job in "paused", "monthly":
        assert LOST in ask(f"schedule audit --job {job} --from 2024-07-04 --to 2024-07-06", 0, source)
    assert LOST in ask("schedule audit --to 2024-07-08", 0, source)
    assert "restored or recovered" not in ask("schedule audit --from 2024-07-07 --to 2024-07-08", 0, source)


def test_role_sees_a_restore_and_a_recovery_of_schedules(ask):
    stderr = ask(f"history {LOST_DAYS}", 1, caller="reader")
    assert LOST in stderr
    assert "only administrators see whether" in stderr
    ask(f"history monthly {LOST_DAYS}", caller="reader")
    assert LOST not in ask(f"history {LOST_DAYS}", caller="shop")


def test_each_recovery_has_its_own_period(folder, tmp_path):
    data = f"--directory {tmp_path}/data"
    recover(f"--from {folder}/full.backup {data}", day=3, hour=5)
    recover(f"--yes {data}", day=6)
    first, second = command(f"history --since 2024-07-02 --until 2024-07-06T09:00 {data}", 1).stderr.splitlines()
    assert first.endswith(
        "at 2024-07-03 05:00:00 UTC, so the events from 2024-07-03 03:01:03 UTC until then may be lost"
    )
    assert "at 2024-07-06 09:00:00 UTC, so the events from 2024-07-03 05:00:00 UTC until then" in second
    assert command(f"history --since 2024-07-02 --until 2024-07-03T05:00 {data}").stderr.splitlines() == [first]


def test_backup_of_schedules_leaves_out_all_time_before_the_new_cluster(folder, tmp_path):
    with serve(folder, tmp_path / "data") as served:
        admin = as_caller(served)
        command(f"history {LOST_DAYS}", **admin)
        command(f"restore {folder}/schedules.json", **admin)
        for source in "", f"--directory {tmp_path}/data":
            assert "so the events before 20" in command(f"history {LOST_DAYS} {source}", 1, **admin).stderr
            command(f"history manual {LOST_DAYS} {source}", **admin)
        [(start, _)] = gaps_for_client(served, "reader", since=datetime(2024, 7, 4, tzinfo=UTC))
        assert start.year == 1970
        audit = command(f"schedule audit --from 2024-07-04 --to 2024-07-06 --directory {tmp_path}/data", 1)
        assert "so the events before 20" in audit.stderr


def test_restoring_a_removed_schedule_loses_no_history(tmp_path, monkeypatch):
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))
    with Simulation(JOBS, start="2024-07-01T00:00Z", tokens={"admin": "admin", "reader": "read"}) as sim:
        admin = {"SLIMJOBS_URL": sim.url, "SLIMJOBS_TOKEN": sim.tokens["admin"]}
        command("schedule set dump/main '0 3 * * *'", **admin)
        [data] = tmp_path.glob("*/data")
        command(f"backup --directory {data} {tmp_path}/schedules.json")
        command("schedule remove dump/main", **admin)
        sim.advance(timedelta(days=2))
        command(f"restore {tmp_path}/schedules.json", **admin)
        assert command("history --csv --quiet --since 2024-06-01", **admin).stderr == ""
        assert list(sim.client.runs(since=timedelta(days=30), on_gap=lambda *gap: pytest.fail(str(gap)))) == []
        command("history --since 2024-06-01", SLIMJOBS_URL=sim.url, SLIMJOBS_TOKEN=sim.tokens["reader"])


def test_migration_from_slimfaas_fails_no_request(tmp_path):
    (tmp_path / "backup.json").write_bytes(slimfaas.backup_file(slimfaas.DAILY))
    jobs = {"Configurations": {"report": {"Command": ["true"]}}}
    with Simulation(jobs, start="2024-07-06T09:00Z", tokens={"admin": "admin", "reader": "read"}) as sim:
        admin = {"SLIMJOBS_URL": sim.url, "SLIMJOBS_TOKEN": sim.tokens["admin"]}
        command(f"restore {tmp_path}/backup.json", **admin)
        sim.advance(timedelta(days=1))
        assert command("history --csv --quiet --since 2024-07-01", **admin).stderr == ""
        command("history --since 2024-07-01", SLIMJOBS_URL=sim.url, SLIMJOBS_TOKEN=sim.tokens["reader"])


def test_role_is_told_of_schedules_that_a_new_cluster_has_restored(folder):
    """The request does not fail, since a role cannot tell this from a migration from SlimFaas."""
    with Simulation(JOBS, start="2024-07-06T09:00Z", tokens=TOKENS) as sim:
        command(f"restore {folder}/schedules.json", SLIMJOBS_URL=sim.url, SLIMJOBS_TOKEN=sim.tokens["admin"])
        done = command(f"history {LOST_DAYS}", SLIMJOBS_URL=sim.url, SLIMJOBS_TOKEN=sim.tokens["reader"])
    assert "so the events before 2024-07-06 09:00:00 UTC may be lost" in done.stderr


def gaps_for_client(served, caller, **filters):
    gaps = []
    list(Client(served.url, token=SECRETS[caller]).runs(on_gap=lambda *gap: gaps.append(gap), **filters))
    return gaps


@pytest.mark.parametrize("caller", ["admin", "reader", "shop"])
def test_client_names_the_lost_period_as_a_gap(recovered, caller):
    served, _ = recovered
    [(start, end)] = gaps_for_client(served, caller, since=datetime(2024, 7, 4, tzinfo=UTC))
    assert datetime(2024, 7, 3, 3, tzinfo=UTC) < start <= datetime(2024, 7, 3, 4, tzinfo=UTC)
    assert end == datetime(2024, 7, 6, 9, tzinfo=UTC)
    assert gaps_for_client(served, caller, since=end) == []
    assert gaps_for_client(served, caller, until=start) == []


@pytest.mark.parametrize("path", ["/runs", "/runs?format=csv", "/changes", "/stats", "/jobs/overview"])
def test_lists_and_statistics_name_the_lost_period(recovered, path):
    served, _ = recovered
    with urlopen(Request(served.url + path, headers={"Authorization": f"Bearer {SECRETS['admin']}"})) as response:
        start, end = map(int, response.headers["X-SlimFaas-History-Lost"].split("-"))
    assert datetime.fromtimestamp(end / 1000, UTC) == datetime(2024, 7, 6, 9, tzinfo=UTC)
    assert datetime.fromtimestamp(start / 1000, UTC).date() == date(2024, 7, 3)
