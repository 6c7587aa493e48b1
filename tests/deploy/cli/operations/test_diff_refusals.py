"""`slimjobs diff` names the schedules that a configuration would stop, and the leader then refuses exactly those."""

import json
from collections import Counter

import pytest
from click.testing import CliRunner

from slimjobs.client import Client
from slimjobs.core.audit.refused_schedules import AuthorRole, ScheduleInput, find_refused
from slimjobs.deploy.cli.operations.diff.command import diff
from slimjobs.deploy.exits import CommandError
from slimjobs.eventlog.events.definitions import Definition, Overrides, Visibility
from slimjobs.testing import Simulation

NEVER = "0 0 29 2 *"
COMMAND = {"Command": ["true"]}
REQUIRED = {"Parameters": {"FORMAT": {"Required": True}}}


def run(configuration, *options, token=None):
    arguments = ["-", *map(str, options)]
    environment = {"SLIMJOBS_TOKEN": token}
    result = CliRunner().invoke(diff, arguments, input=json.dumps(configuration), env=environment)
    assert result.exception is None or isinstance(result.exception, CommandError), result.exc_info
    assert result.exception is None or result.exception.code == 1, result.exception
    return result.stdout


def refusals(output):
    prefix = "would be refused: "
    return [line.removeprefix(prefix) for line in output.splitlines() if line.startswith(prefix)]


def declared(job, *inputs, times=NEVER):
    schedules = [{"Schedule": times, **each} for each in inputs]
    return {"Configurations": {"report": job}, "Schedules": {"report": schedules}}


@pytest.fixture
def compare(tmp_path):
    def compare(before, after, *options):
        (tmp_path / "jobs.json").write_text(json.dumps(before))
        return run(after, "--against", tmp_path / "jobs.json", *options)

    return compare


def test_schedules_are_counted_by_reason_without_their_values(compare):
    inputs = [{"Parameters": {"DAY": value}} for value in ("secret-1", "secret-2", "3", "40")]
    before = declared({**COMMAND, "Parameters": {"DAY": {}}}, *inputs)
    after = declared({**COMMAND, "Parameters": {"DAY": {"Type": "integer", "Maximum": 31}}}, *inputs)
    output = compare(before, after, "--json")
    assert [(each["Count"], each["Reason"]) for each in json.loads(output)["RefusedSchedules"]] == [
        (2, "the parameter 'DAY' must be a whole number (64 bits)"),
        (1, "the parameter 'DAY' must be at most 31"),
    ]
    assert "secret" not in output


def test_schedule_that_is_refused_already_is_not_blamed_on_the_change(compare):
    before = declared({**COMMAND, **REQUIRED}, {})
    after = declared({**COMMAND, **REQUIRED, "NumberParallelJob": 5}, {}, times="0 1 29 2 *")
    assert "RefusedSchedules" not in json.loads(compare(before, after, "--json"))


def test_new_schedule_counts_only_if_it_is_certain_to_be_refused(compare):
    assert refusals(compare({}, declared(COMMAND, {}))) == []
    [line] = refusals(compare({}, declared({**COMMAND, **REQUIRED}, {})))
    assert line.endswith("the parameter 'FORMAT' is required")


def test_missing_image_matters_only_to_containers(compare):
    [line] = refusals(compare(declared({**COMMAND, "Image": "a"}, {}), declared(COMMAND, {})))
    assert ", if jobs run in containers: the job's definition has no Image" in line


def test_many_reasons_share_a_line(compare):
    inputs = [{"Image": f"a:{number}"} for number in range(25)]
    before = declared({"Image": "a", "ImagesWhitelist": ["a:*"]}, *inputs)
    lines = refusals(compare(before, declared({"Image": "a"}, *inputs)))
    assert lines[10:] == ["15 more schedules of report; --json has all reasons"]


PUBLIC = Definition(command=("true",), visibility=Visibility.PUBLIC)
PRIVATE = Definition(command=("true",), visibility=Visibility.PRIVATE)
OF_EACH_ROLE = [ScheduleInput("report", role.name, Overrides(), (role,)) for role in AuthorRole]


def test_external_callers_schedule_needs_a_public_job():
    [refused] = find_refused({"report": PUBLIC}, {"report": PRIVATE}, OF_EACH_ROLE)
    assert (refused.example, refused.count) == ("EXTERNAL", 1)
    assert "is private" in refused.reason


def test_removal_stops_the_schedules_of_every_author():
    [refused] = find_refused({"default": PUBLIC, "report": PUBLIC}, {"default": PUBLIC}, OF_EACH_ROLE)
    assert refused.count == len(AuthorRole)
    assert "was removed" in refused.reason


BEFORE = {
    "Default": COMMAND,
    "required": COMMAND,
    "dropped": {**COMMAND, "Parameters": {"DAY": {}}},
    "retyped": {**COMMAND, "Parameters": {"DAY": {}}},
    "overrides": {**COMMAND, "AllowedOverrides": ["Args"]},
    "resources": {**COMMAND, "Resources": {"Limits": {"memory": "2Gi"}}},
    "removed": COMMAND,
    "group": {"GroupOf": ["item"], "Parameters": {"DAY": {}}},
    "item": {**COMMAND, "Parameters": {"DAY": {"Required": True}}},
    "healthy": {**COMMAND, "Parameters": {"DAY": {"Required": True}}, "Requeue": {"Times": 2}},
}
AFTER = {
    "Default": {**COMMAND, "Parameters": {"DAY": {}}},
    "required": {**COMMAND, **REQUIRED},
    "dropped": COMMAND,
    "retyped": {**COMMAND, "Parameters": {"DAY": {"Type": "integer"}}},
    "overrides": {**COMMAND, "AllowedOverrides": []},
    "resources": {**COMMAND, "Resources": {"Limits": {"memory": "1Gi"}}},
    "group": BEFORE["group"],
    "item": {**COMMAND, "Parameters": {"DAY": {"Enum": ["monday"]}}},
    "healthy": {**COMMAND, "Parameters": {"DAY": {"Required": True}, "FORMAT": {}}},
    "defined": {**COMMAND, **REQUIRED},
}
WITH_DAY = {"Parameters": {"DAY": "secret"}}
ADDED = [
    *[("operate", "required", {})] * 105,  # the status lists only 100
    ("operate", "dropped", WITH_DAY),
    ("operate", "retyped", WITH_DAY),
    ("operate", "overrides", {"Args": ["a"]}),
    ("admin", "resources", {"Resources": {"Limits": {"memory": "2Gi"}}}),
    ("operate", "removed", {}),
    ("operate", "group", WITH_DAY),
    ("operate", "healthy", WITH_DAY),
    ("admin", "defined", {}),
    ("admin", "undefined", {}),
]


@pytest.mark.slow
def test_leader_refuses_the_schedules_that_were_announced():
    after = {"Configurations": AFTER}
    roles = {role: role for role in ("admin", "operate", "read", "trigger")}
    with Simulation({"Configurations": BEFORE}, start="2030-01-07T00:00Z", tokens=roles) as simulation:

        def compare(configuration, *options, role="admin"):
            return run(configuration, "--url", simulation.url, *options, token=simulation.tokens[role])

        clients = {role: Client(simulation.url, token=token) for role, token in simulation.tokens.items()}
        for number, (role, job, body) in enumerate(ADDED):
            clients[role].request("PUT", f"/job-schedules/{job}/customer-{number}", {"Schedule": "1 0 * * *", **body})
        output = {role: compare(after, role=role) for role in ("admin", "read", "trigger")}
        announced = json.loads(compare(after, "--json"))["RefusedSchedules"]

        simulation.reload(after)
        simulation.advance(90)
        refused = Counter()
        for number, (_, job, _) in enumerate(ADDED):
            [fire] = clients["admin"].request("GET", f"/job-schedules/{job}/customer-{number}/fires").body["Fires"]
            if fire["Reason"] == "Refused":
                refused[job] += 1
        assert refusals(compare({"Configurations": {**AFTER, "dropped": {"Command": ["false"]}}})) == []

    assert {each["Job"]: each["Count"] for each in announced} == refused
    lines = refusals(output["admin"])
    assert "105 schedules of required (such as customer-0): the parameter 'FORMAT' is required" in lines
    assert "1 schedule of group (customer-110): item item: the parameter 'DAY' must be \"monday\"" in lines
    assert {each["Job"] for each in announced if each["Condition"]} == {"overrides"}
    assert "whether" not in output["admin"]

    assert {line.split()[3] for line in refusals(output["read"])} == refused.keys() - {"retyped", "group"}
    assert "not compared: whether schedules would be refused because of values" in output["read"]
    assert "not compared: whether added schedules would be refused" in output["trigger"]
    assert "secret" not in "".join(output.values())
