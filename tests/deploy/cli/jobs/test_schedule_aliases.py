"""`schedule set`, aliases in the other subcommands, and the exact filter of `schedule list`."""

import hashlib
import json

import pytest

from slimjobs.eventlog.events.aliases import ALIAS_RULE
from tests.deploy.cli.support.commands import slimjobs_in_process
from tests.support.nodes import node

pytestmark = pytest.mark.slow

LEAP_DAY, LEAP_NOON = "0 0 29 2 *", "0 12 29 2 *"
JOB = {"Command": ["true"], "Parameters": {"CUSTOMER": {"Shown": True}, "SECRET": {}}}
JOBS = dict.fromkeys(("report", "listed", "piped", "many"), JOB)
TOKEN = hashlib.sha256(b"application").hexdigest()


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    folder = tmp_path_factory.mktemp("aliases")
    (folder / "tokens").write_text(f"application:{TOKEN} operate\n")
    settings = {"SlimFaas__AccessTokenFile": str(folder / "tokens"), "SlimFaas__InternalRole": "admin"}
    with node(folder / "data", JOBS, **settings) as running:
        yield running.ready()


@pytest.fixture
def schedule(served):
    def run(*arguments, code=0, **settings):
        result = slimjobs_in_process("schedule", *arguments, SLIMJOBS_URL=served.url, **settings)
        assert result.returncode == code, result.stderr
        return result

    return run


def test_set_creates_and_replaces_one_schedule(schedule, served):
    options = ["--param", "CUSTOMER=17", "--time-zone", "Asia/Tokyo", "--starting-deadline", "2h", "--priority", "2"]
    named = schedule("set", *options, "--concurrency-key=k", "--paused", "report/c-17", LEAP_DAY, "--", "-v").stdout
    expected = {
        "Alias": "c-17",
        "Args": ["-v"],
        "Parameters": {"CUSTOMER": "17"},
        "TimeZone": "Asia/Tokyo",
        "StartingDeadlineSeconds": 7200,
        "Priority": 2,
        "ConcurrencyKey": "k",
        "Paused": True,
    }
    first = served.get(f"/job-schedules/{named.strip()}")
    assert {key: first[key] for key in expected} == expected
    second = json.loads(schedule("set", "--json", "--replace", "report/c-17", LEAP_NOON).stdout)
    assert [second[key] for key in ("Id", "Schedule", "Args", "Paused")] == [first["Id"], LEAP_NOON, None, True]
    assert schedule("set", "--no-paused", named.strip(), LEAP_NOON).stdout == named
    assert served.get("/job-schedules/report/c-17")["Paused"] is False


@pytest.mark.parametrize(
    ("name", "message"),
    [
        ("report", "is not NAME/ALIAS"),
        ("report/", "is not NAME/ALIAS"),
        ("report/", ALIAS_RULE),
        ("report/a/b", f"alias cannot be 'a/b': {ALIAS_RULE}"),
        ("report/a/", f"alias cannot be 'a/': {ALIAS_RULE}"),
        ("report/..", f"alias cannot be '..': {ALIAS_RULE}"),
        ("report/a b", "an alias has up to 128"),
    ],
)
def test_set_explains_a_wrong_name(schedule, name, message):
    assert message in schedule("set", name, LEAP_DAY, code=2).stderr


@pytest.mark.parametrize("alias", ["a/b", "a/pause", ".", "..", ""])
def test_other_commands_name_the_rule_for_an_invalid_alias(schedule, alias):
    for action in ("pause", "resume", "run", "remove"):
        assert ALIAS_RULE in schedule(action, f"report/{alias}", code=2).stderr


@pytest.mark.parametrize("alias", ["a/b", ".."])
def test_filter_names_the_rule_for_an_invalid_alias(served, alias):
    for command in (["history"], ["cancel", "--dry-run"]):
        result = slimjobs_in_process(*command, "--schedule", f"report/{alias}", SLIMJOBS_URL=served.url)
        assert result.returncode == 2
        assert ALIAS_RULE in result.stderr


def test_alias_works_in_the_place_of_an_id(schedule, served):
    schedule_id = json.loads(schedule("set", "--json", "report/ada@example.com", LEAP_DAY).stdout)["Id"]
    named = "Report/ada@example.com"
    assert schedule("pause", named).stdout == f"{named} is paused\n"
    assert served.get(f"/job-schedules/report/{schedule_id}")["Paused"]
    assert json.loads(schedule("resume", named, "--json").stdout) == {"Id": schedule_id}
    schedule("run", named)
    schedule("run", named, "--for", "2024-02-29")
    for _ in range(2):
        schedule("run", named, "--from", "2020-01-01", "--to", "2024-12-31", "--yes")
    times = [each.get("ScheduledTimestamp") for each in served.get(f"/runs?schedule={schedule_id}")]
    assert times == [1582934400000, 1709164800000, None]
    assert json.loads(schedule("remove", named, "--json").stdout) == {"Id": schedule_id}
    schedule("remove", named, code=1)


def test_audit_selects_one_schedule_by_alias_or_id(schedule, served):
    ids = {alias: served.client.set_schedule("report", alias, LEAP_DAY).id for alias in ("audit-1", "audit-10")}
    for alias in ids:
        schedule("run", f"report/{alias}", "--for", "2024-02-29")
    served.settle()
    audit = ("audit", "--json", f"--directory={served.directory}", "--schedule")
    for name in ("audit-1", "Report/audit-1", ids["audit-1"]):
        assert [json.loads(line)["Schedule"] for line in schedule(*audit, name).stdout.splitlines()] == [ids["audit-1"]]
    assert "takes an id or an alias" in schedule(*audit, "report/audit 1", code=2).stderr
    for unknown in ("audit-2", "listed/audit-1"):
        assert "has no schedule" in schedule(*audit, unknown, code=1).stderr


def test_replacement_warns_of_the_settings_that_it_drops(schedule, served):
    served.client.request("PUT", "/job-schedules/report/rich", {"Schedule": LEAP_DAY, "BackoffLimit": 3, "Priority": 1})
    words = "set", "--json", "--replace", "--concurrency-policy=Forbid", "report/rich", LEAP_DAY
    dropping, again = (schedule(*words) for _ in "12")
    assert (dropping.stderr.count("\n"), "BackoffLimit" in dropping.stderr, again.stderr) == (1, True, "")
    assert json.loads(again.stdout)["ConcurrencyPolicy"] == "Forbid"


def test_list_is_filtered_alike_by_the_service_and_from_its_directory(schedule, served):
    for customer in ("17", "170", "17,170"):
        served.client.set_schedule("listed", f"c{len(customer)}", LEAP_DAY, parameters={"CUSTOMER": customer})
    served.settle()
    for source in ((), (f"--directory={served.directory}",)):
        assert json.loads(schedule("list", "Listed", "--json", *source).stdout) == served.get("/job-schedules/listed")
        found = json.loads(schedule("list", "listed", "--json", "--param", "CUSTOMER=17", *source).stdout)
        assert [each["Alias"] for each in found] == ["c2"]
        assert "with these values" in schedule("list", "listed", "--param", "CUSTOMER=1", *source).stderr
        assert "'customer'" in schedule("list", "listed", "--param", "customer=17", *source, code=2).stderr
        assert "NAME=VALUE" in schedule("list", "listed", "--param", "a b=17", *source, code=2).stderr
        assert "needs the NAME" in schedule("list", "--param", "CUSTOMER=17", *source, code=2).stderr
        assert f"listed/{found[0]['Id']} (c2)" in schedule("list", *source).stdout


def test_role_gets_shown_values_and_only_the_names_of_others(schedule):
    schedule("add", "--param", "CUSTOMER=old", "--param", "SECRET=s", "piped", LEAP_DAY)
    schedule("set", "--param", "CUSTOMER=new", "--param", "SECRET=s", "piped/with-alias", LEAP_DAY)

    def inputs(table):
        return [line.split()[-2:] for line in table.splitlines() if "piped/" in line]

    shown = schedule("list", "piped", SLIMJOBS_TOKEN=TOKEN).stdout
    assert inputs(shown) == [["CUSTOMER=old", "SECRET"], ["CUSTOMER=new", "SECRET"]]
    assert inputs(schedule("list", "piped").stdout) == [["CUSTOMER=old", "SECRET=s"], ["CUSTOMER=new", "SECRET=s"]]


def test_add_warns_of_a_double_on_stderr(schedule):
    first, second = (schedule("add", "report", LEAP_NOON, "double") for _ in range(2))
    assert (first.stderr, "PUT" in second.stderr) == ("", True)
    assert len(second.stdout.split()) == 1


def test_list_of_all_jobs_says_which_job_has_more(schedule, served):
    for number in range(101):
        served.client.set_schedule("many", number, LEAP_DAY)
    listed = schedule("list")
    assert listed.stdout.count("many/") == 100
    assert (
        listed.stderr
        == "slimjobs: 'many' may have more schedules than these; `slimjobs schedule list many` lists all\n"
    )
    assert schedule("list", f"--directory={served.directory}").stdout.count("many/") == 101
