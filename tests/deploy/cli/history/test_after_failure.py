"""What followed each failure, from a real node, its data directory and its archive."""

import json
import signal
from types import SimpleNamespace

import pytest

from slimjobs.client import Client
from slimjobs.client.blocking.transport import HttpTransport
from slimjobs.core.audit.archive import selection
from slimjobs.core.audit.archive.stores import DirectoryStore
from slimjobs.eventlog.events import cluster, runs
from slimjobs.eventlog.events.definitions import Definition, Source
from slimjobs.eventlog.events.record import Record
from slimjobs.eventlog.events.schedules import JobDismissed
from slimjobs.testing import Simulation
from tests.core.audit.archive.support.archives import KEY, run_id
from tests.core.audit.archive.support.days import DAY_MS, MIDNIGHT
from tests.core.audit.archive.support.indexes import IndexedArchive
from tests.deploy.cli.support.commands import in_process, slimjobs_in_process
from tests.support.nodes import node, slimjobs

pytestmark = pytest.mark.slow

FAILING = {"Command": ["false"], "BackoffLimit": 0, "Visibility": "Public"}
DOUBT = "a retry or dismissal may be missing"


@pytest.fixture(autouse=True)
def _keep_signal_handler():
    handler = signal.getsignal(signal.SIGTERM)
    yield
    signal.signal(signal.SIGTERM, handler)


def ask(line, **settings):
    done = slimjobs_in_process(*line.split(), "--json", **settings)
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout), done.stderr


def followed(row):
    """The id of the successful retry, and the reason for the dismissal."""
    return row["SucceededRetry"] and row["SucceededRetry"]["Id"], row["Dismissal"] and row["Dismissal"]["Reason"]


@pytest.fixture(scope="module")
def story(tmp_path_factory):
    """`expected` has what followed each failed run. The archive has the first failure in a part of its own."""
    folder, expected = tmp_path_factory.mktemp("story"), {}
    codes = folder / "codes"
    command = ["sh", "-c", f"code=$(head -n 1 {codes}); sed -i 1d {codes}; exit $code"]
    jobs = {name: {"Command": command, "BackoffLimit": 0} for name in ("Default", "pay", "mail", "item")}
    jobs |= {"flaky": {"Command": command, "Requeue": {"Times": 2, "DelaySeconds": 1}}, "all": {"GroupOf": ["item"]}}
    KEY.save(folder / "key")
    with node(folder / "data", jobs) as served:
        client = served.ready().client

        def ended(start, target, *exit_codes, **options):
            codes.write_text("".join(f"{code}\n" for code in exit_codes))
            return client.wait(start(target, **options)).id

        def archive():
            done = slimjobs("archive", f"{folder}/archive", "--key", f"{folder}/key", SLIMJOBS_URL=served.url)
            assert done.returncode == 0, done.stderr

        first = ended(client.trigger, "pay", 1)
        archive()
        second, sibling = ended(client.retry, first, 1), ended(client.retry, first, 1, skip_retried=False)
        archive()
        success = ended(client.retry, second, 0, skip_retried=False)
        client.delete(success)
        expected |= dict.fromkeys((first, second, sibling), (success, None))
        for repeated in (success, first):  # the earlier success did not follow these failures
            expected[ended(client.retry, repeated, 1, skip_retried=False)] = None, None
        ended(client.retry, success, 0)
        ended(client.trigger, "pay", 0)

        last_try = ended(client.trigger, "flaky", 1, 1, 0)
        expected |= {each.id: (last_try, None) for each in client.runs(job="flaky", status="Failed")}

        group = ended(client.trigger, "all", 1, items=[{}])
        again = ended(client.retry, group, 0)
        [item], [repaired] = client.runs(group=group), client.runs(group=again)
        given_up = ended(client.trigger, "all", 1, items=[{}])
        client.dismiss("all", reason="group")
        expected |= {group: (again, "group"), item.id: (repaired.id, None), given_up: (None, "group")}
        expected |= {each.id: (None, None) for each in client.runs(group=given_up)}

        for reason in ("OPS-1 <b>é", ""):
            expected[ended(client.trigger, "mail", 1)] = None, reason
            client.pause_queue("mail", reason="Dismissed")
            client.resume_queue("mail")
            client.dismiss("mail", reason=reason)
        expected[ended(client.trigger, "mail", 1)] = None, None

        expected[ended(client.trigger, "other", 1)] = None, "default"
        expected[ended(client.trigger, "loose", 1)] = None, "loose"
        for job in ("loose", "default"):
            assert slimjobs("dismiss", job, "--reason", job, SLIMJOBS_URL=served.url).returncode == 0
        archive()
        served.settle()
        sources = {"url": served.url, "directory": served.directory, "archive": folder / "archive"}
        yield SimpleNamespace(expected=expected, first=client.get(first), sibling=sibling, sources=sources)


@pytest.mark.parametrize("kind", ["url", "directory", "archive"])
def test_each_source_has_what_followed(story, kind, monkeypatch):
    monkeypatch.setattr(selection, "BATCH_PARTS", 1)
    source = f"--{kind} {story.sources[kind]}"
    rows, warnings = ask(f"history --failed {source}")
    assert {row["Id"]: followed(row) for row in rows} == story.expected
    assert rows == ask(f"history --status Failed --url {story.sources['url']}")[0]
    name = "archive" if kind == "archive" else "data directory"
    assert (f"{DOUBT} for 2 of these runs: the {name} ends at" in warnings) == (kind != "url")
    assert {run: followed(ask(f"show {run} {source}")[0]) for run in story.expected} == story.expected
    [early], warnings = ask(f"history --failed --until {story.first.raw['FinishTimestamp'] + 1} {source}")
    assert (followed(early), DOUBT in warnings) == (story.expected[story.first.id], False)


def test_show_has_it_in_words(story, monkeypatch, capfd):
    command = in_process(story.sources["url"], monkeypatch, capfd)
    retried, dismissed = (command(f"show {run}").out for run in (story.sibling, "loose"))
    assert f"  the retry {story.expected[story.sibling][0]} succeeded at " in retried
    assert "  dismissed at " in dismissed
    assert " by internal 127.0.0.1: loose\n" in dismissed
    assert ("slimjobs retry" in retried, "slimjobs dismiss" in dismissed) == (False, False)


def test_each_role_sees_its_part_and_is_told_about_the_rest():
    tokens = {"dana": "admin", "all": "read", "some": "read pay loose", "app": "trigger"}
    with Simulation({"Configurations": {"Default": FAILING, "pay": FAILING}}, tokens=tokens) as service:
        for job, definition in (("loose", "default"), ("pay", "pay")):
            service.job(job, exit_codes=[1])
            service.client.wait(Client(service.url, token=service.tokens["app"]).trigger(job))
            Client(service.url, token=service.tokens["dana"]).dismiss(definition, reason="why")

        def seen(token):
            rows, warnings = ask(f"history --failed --url {service.url}", SLIMJOBS_TOKEN=token)
            assert all(row.get("NotChecked", "") in warnings for row in rows)
            callers = [row["Dismissal"]["Caller"] for row in rows if row["Dismissal"]]
            names = {each["User"] for each in callers if each}
            return [(followed(row)[1], "NotChecked" in row) for row in rows], names

        assert seen(service.tokens["dana"]) == ([("why", False)] * 2, {"dana"})
        assert seen(service.tokens["all"]) == ([("why", False)] * 2, set())
        assert seen(service.tokens["some"]) == ([("why", False), (None, True)], set())
        assert seen(service.tokens["app"]) == ([(None, True)] * 2, set())
        outside = Client(service.url).request("GET", "/runs?results=true", headers={"Origin": "https://a.example"}).body
        assert [(followed(row)[1], row["Dismissal"]["Caller"], "NotChecked" in row) for row in outside] == [
            ("", None, True)
        ] * 2


def test_one_request_serves_a_hundred_failures(monkeypatch):
    paths, request = [], HttpTransport.request

    def counted(transport, method, path, *arguments, **options):
        paths.append(path)
        return request(transport, method, path, *arguments, **options)

    with Simulation({"Configurations": {"pay": FAILING}}, tokens={"dana": "admin"}) as service:
        service.job("pay", exit_codes=[1])
        service.client.request("POST", "/jobs", [{"Name": "pay"}] * 250)
        service.advance(3600)
        service.client.dismiss("pay", reason="why")
        monkeypatch.setattr(HttpTransport, "request", counted)
        rows, _ = ask(f"history --failed --url {service.url}", SLIMJOBS_TOKEN=service.tokens["dana"])
    assert list(map(followed, rows)) == [(None, "why")] * 250
    assert sum(path.startswith(("/runs/", "/runs?id=")) for path in paths) == 3


def test_gap_is_named_only_for_earlier_failures_and_the_log_orders_one_millisecond(tmp_path):
    def failure(number):
        run = run_id(number)
        return runs.RunEnqueued(run, "pay", 1), runs.RunAdmitted(run), runs.RunFailed(run, "Error")

    declared = cluster.DefinitionDeclared(1, "pay", Source.CONFIGURATION, Definition(command=("pay",)))
    log = [
        (cluster.ClusterFounded("c1"), cluster.LevelRaised(8), declared),
        failure(1),
        (JobDismissed("pay", note="lost"),),
        failure(2),
        (JobDismissed("pay", note="kept"),),
        failure(3),
    ]
    records = [(at, Record(MIDNIGHT + min(at, 4) * DAY_MS, "internal", events)) for at, events in enumerate(log, 1)]
    archive = IndexedArchive(records, *(DirectoryStore(tmp_path / each) for each in ("jobs", "jobs.index")))
    archive.copy(2).log.dropped, archive.log.snapshots = 3, [3]
    archive.copy().add_index()
    rows, warnings = ask(f"history --failed --archive {tmp_path}/jobs")
    assert [(followed(row)[1], "NotChecked" in row) for row in rows] == [(None, False), ("kept", False), ("kept", True)]
    assert f"{DOUBT} for 1 of these runs: the history lacks the time from " in warnings


def test_show_and_bulk_retry_know_a_make_up_and_a_late_dismissal(monkeypatch, capfd):
    with Simulation({"Configurations": {"pay": FAILING}}, start="2026-07-01T00:00Z") as service:
        service.job("pay", exit_codes=[1, 0])
        service.client.set_schedule("pay", "daily", "0 6 * * *", ["wrong"])
        service.advance(9 * 3600)
        service.client.set_schedule("pay", "daily", "0 6 * * *", ["right"])
        command = in_process(service.url, monkeypatch, capfd)
        command("schedule run --from 2026-07-01 --to 2026-07-01 --yes pay/daily")
        service.advance(3600)
        service.client.dismiss("pay", reason="why")
        failed, made_up = (attempt.run_id for attempt in service.attempts)
        for options in ("--dry-run", "--yes"):
            counts = json.loads(command(f"retry --failed --json {options}").out)
            assert counts == {"Count": 0, "SkippedRetried": 1, "SkippedCancelled": 0}
        assert service.client.retry_runs(status="Failed", include_retried=True, dry_run=True) == 1
        shown = command(f"show {failed}").out
    assert f"  the run {made_up} made up for it at " in shown
    assert "  its work was not listed as missing when the job was dismissed at " in shown
    assert "slimjobs retry" not in shown


def test_repair_by_hand_is_named_by_the_service_and_by_its_archive(tmp_path, monkeypatch, capfd):
    KEY.save(tmp_path / "key")
    with Simulation({"Configurations": {"pay": FAILING}}, start="2026-07-01T00:00Z") as service:
        service.job("pay", exit_codes=[1, 0])
        service.client.set_schedule("pay", "daily", "0 6 * * *", ["acme"])
        service.advance(9 * 3600)
        repair = service.client.wait(service.client.trigger("pay", ["acme"]))
        ask(f"archive {tmp_path}/archive --key {tmp_path}/key --url {service.url}")
        for source in (f"--url {service.url}", f"--archive {tmp_path}/archive"):
            [row], warnings = ask(f"history --failed {source}")
            assert row["SettledBy"] == {"Id": repair.id, "FinishTimestamp": repair.raw["FinishTimestamp"]}
            assert DOUBT not in warnings
        command = in_process(service.url, monkeypatch, capfd)
        assert repair.id not in command("history --failed --csv --all-columns").out
        shown = command(f"show {row['Id']}").out
        assert f"  the run {repair.id}, started by hand, did its work at " in shown
        assert shown.endswith(f"to see the run that did its work: slimjobs show {repair.id}\n")


def test_recovery_after_a_failure_is_named(tmp_path):
    KEY.save(tmp_path / "key")
    with node(tmp_path / "data", {"pay": FAILING}) as served:
        served.ready().client.wait(served.client.trigger("pay"))
        served.stop()
    done = slimjobs("cluster", "recover", "--directory", str(served.directory), "--yes")
    assert done.returncode == 0, done.stderr
    with node(tmp_path / "data", {"pay": FAILING}) as served:
        served.ready().client.wait(served.client.trigger("pay"))
        ask(f"archive {tmp_path}/archive --key {tmp_path}/key --url {served.url}")
        for source in (f"--url {served.url}", f"--archive {tmp_path}/archive"):
            rows, warnings = ask(f"history --failed {source}")
            assert ["NotChecked" in row for row in rows] == [False, True]
            assert "restored or recovered afterwards" in warnings


def test_archive_has_single_dismissals(tmp_path):
    KEY.save(tmp_path / "key")
    with node(tmp_path / "data", {"pay": FAILING}) as served:
        client = served.ready().client
        client.set_schedule("pay", "acme", "@yearly")
        scheduled = client.wait(client.run_schedule("pay", "acme"))
        dismissed, other = (client.wait(client.trigger("pay", args=[customer])) for customer in "ab")
        client.dismiss_run(dismissed, reason="one run")
        client.dismiss_schedule("pay", "acme", reason="one schedule")
        ask(f"archive {tmp_path}/archive --key {tmp_path}/key --url {served.url}")
        for source in (f"--url {served.url}", f"--archive {tmp_path}/archive"):
            rows, _ = ask(f"history --failed {source}")
            reasons = {row["Id"]: followed(row)[1] for row in rows}
            assert reasons == {scheduled.id: "one schedule", dismissed.id: "one run", other.id: None}
