"""`--param`, and `--schedule` with an alias: at a node, in its data directory and in its archive."""

import csv
import io
import json
import signal
from datetime import timedelta

import pytest

from slimjobs.core.audit.archive.digests import digest_text
from slimjobs.core.audit.archive.stores import DirectoryStore
from slimjobs.eventlog.events import cluster, runs
from slimjobs.eventlog.events.definitions import Definition, Overrides, Parameter, ParameterType, ParameterValue, Source
from slimjobs.eventlog.events.levels import EVENT_LEVEL
from slimjobs.eventlog.events.record import Record
from tests.core.audit.archive.support.archives import KEY, run_id
from tests.core.audit.archive.support.days import MIDNIGHT
from tests.core.audit.archive.support.indexes import IndexedArchive
from tests.deploy.cli.support.commands import slimjobs_in_process
from tests.support.nodes import node

pytestmark = pytest.mark.slow

CUSTOMERS = (17, 170, 1742)
JOB = {"Command": ["true"], "Parameters": {"CUSTOMER": {"Type": "integer"}, "REGION": {"Default": "eu,us"}}}


@pytest.fixture(autouse=True)
def _keep_signal_handler():
    handler = signal.getsignal(signal.SIGTERM)
    yield
    signal.signal(signal.SIGTERM, handler)


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    with node(
        tmp_path_factory.mktemp("filter") / "data", dict.fromkeys(("listed", "stopped", "timed"), JOB)
    ) as running:
        yield running.ready()


def command(line, *source, code=0):
    done = slimjobs_in_process(*line.split(), *map(str, source))
    assert done.returncode == code, done.stderr
    return done


def customers(line, *source):
    return [each["Parameters"]["CUSTOMER"] for each in json.loads(command(f"{line} --json", *source).stdout)]


def queue_for_each_customer(served, job):
    later = timedelta(days=1)
    return [served.client.trigger(job, parameters={"CUSTOMER": each}, not_before=later) for each in CUSTOMERS]


def test_history_lists_one_customer(served):
    first, *_ = queue_for_each_customer(served, "listed")
    for source in (("--url", served.url), ("--directory", served.directory)):
        assert customers("history listed --param CUSTOMER=017 --param REGION=eu,us", *source) == ["17"]
        assert customers("history listed --param REGION=eu", *source) == []
        export = command("history listed --param CUSTOMER=17 --csv", *source).stdout
        assert [each["Id"] for each in csv.DictReader(io.StringIO(export))] == [first.id]
        assert "has the parameter 'CUSTOMR'" in command("history --param CUSTOMR=17", *source, code=2).stderr
        assert "is not NAME=VALUE" in command("history --param CUSTOMER", *source, code=2).stderr
        for pair in ("\udcff=1", "CUSTOMER=\udcff"):
            assert "not valid UTF-8" in command(f"history --param {pair}", *source, code=2).stderr
        assert "given twice" in command("history --param A=1 --param A=2", *source, code=2).stderr


def test_bulk_actions_take_one_customer_and_a_search_warns(served):
    first, *_ = queue_for_each_customer(served, "stopped")
    at = ("--url", served.url)
    for action in ("cancel", "delete", "retry"):
        assert "--param" in command(f"{action} stopped --search CUSTOMER=17 --dry-run", *at).stderr
        assert "--param" not in command(f"{action} stopped --search 17 --dry-run", *at).stderr
        assert "changes no value" in command(f"{action} {first.id} --param CUSTOMER=17", *at, code=2).stderr
    assert command("cancel stopped --search CUSTOMER=17 --dry-run", *at).stdout == "3 runs would be cancelled\n"
    assert command("history stopped --search CUSTOMER=17", *at).stderr == ""
    done = command("cancel stopped --param CUSTOMER=17 --yes", *at)
    assert (done.stdout, done.stderr) == ("1 run cancelled\n", "")
    assert command("delete stopped --param CUSTOMER=170 --yes", *at).stdout == "1 run deleted\n"
    assert command("retry stopped --status Deleted --param CUSTOMER=170 --yes", *at).stdout == "1 run retried\n"
    assert customers("history stopped", *at) == ["170", "1742", "170", "17"]
    assert customers("history stopped --reason Cancelled", *at) == ["17"]
    assert customers("history stopped --status Deleted", *at) == ["170"]


def test_alias_needs_its_job(served, tmp_path):
    for customer in CUSTOMERS:
        path = f"/job-schedules/timed/customer-{customer}"
        served.client.request(
            "PUT", path, {"Schedule": "@yearly", "Paused": True, "Parameters": {"CUSTOMER": customer}}
        )
        served.client.wait(served.client.request("POST", f"{path}/run").body["Id"])
    at = ("--url", served.url)
    command(f"audit keygen {tmp_path}/key")
    command(f"archive {tmp_path}/archive --key {tmp_path}/key --keep-values", *at)
    for source in (at, ("--directory", served.directory), ("--archive", tmp_path / "archive")):
        assert customers("history timed --schedule customer-17", *source) == ["17"]
        assert customers("history --schedule TIMED/customer-170", *source) == ["170"]
        assert "needs its job" in command("history --schedule customer-17", *source, code=2).stderr
        assert "names the job" in command("history listed --schedule timed/customer-17", *source, code=2).stderr
    for selection in ("timed --schedule customer-17", "--schedule timed/customer-17"):
        assert command(f"retry {selection} --status Succeeded --dry-run", *at).stdout == "1 run would be retried\n"


def write_archive(folder, *, is_indexed, keep_values):
    """The last run has no given value, so it has the default 17."""
    definition = Definition(command=("a",), parameters=(Parameter("CUSTOMER", ParameterType.INTEGER, default="17"),))
    events = [
        (cluster.ClusterFounded("c1"), cluster.LevelRaised(EVENT_LEVEL)),
        (cluster.DefinitionDeclared(1, "invoice", Source.CONFIGURATION, definition),),
    ]
    for each in CUSTOMERS:
        given = Overrides(parameters=(ParameterValue("CUSTOMER", str(each)),))
        events.append((runs.RunEnqueued(run_id(each), "invoice", 1, given),))
    events.append((runs.RunEnqueued(run_id(1), "invoice", 1),))
    records = [(index, Record(MIDNIGHT + index, "internal", each)) for index, each in enumerate(events, 1)]
    stores = (DirectoryStore(folder / each) for each in ("jobs", "jobs.index"))
    archive = IndexedArchive(records, *stores, keep_values=keep_values).copy()
    if is_indexed:
        archive.add_index()
    return "--archive", folder / "jobs"


def ids_of(line, *source):
    return [runs.parse_run_id(each["Id"]) for each in json.loads(command(f"{line} --json", *source).stdout)]


@pytest.mark.parametrize("is_indexed", [False, True])
def test_archive_with_values_takes_the_value(tmp_path, is_indexed):
    source = write_archive(tmp_path, is_indexed=is_indexed, keep_values=True)
    assert ids_of("history --param CUSTOMER=17", *source) == [run_id(1), run_id(17)]
    assert ids_of("history --param CUSTOMER=18", *source) == []
    assert "has the parameter 'OTHER'" in command("history --param OTHER=17", *source, code=2).stderr


@pytest.mark.parametrize("is_indexed", [False, True])
def test_archive_with_digests_takes_the_digest(tmp_path, is_indexed):
    source = write_archive(tmp_path, is_indexed=is_indexed, keep_values=False)
    assert ids_of(f"history --param CUSTOMER={digest_text('17', KEY.digest_key)}", *source) == [run_id(1), run_id(17)]
    assert ids_of(f"history --param CUSTOMER={digest_text('18', KEY.digest_key)}", *source) == []
    assert "only digests" in command("history --param CUSTOMER=17", *source, code=1).stderr
