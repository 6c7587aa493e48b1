"""A schedule that will start nothing says so, and its changes are found by its alias."""

import json
from datetime import timedelta

import pytest

from slimjobs.client import Client
from slimjobs.testing import Simulation
from tests.deploy.cli.support.commands import slimjobs_in_process
from tests.support.nodes import node

pytestmark = pytest.mark.slow

LEAP_DAY = "0 0 29 2 *"


def jobs(*regions):
    sync = {"Command": ["true"], "Visibility": "Public", "Parameters": {"REGION": {"Enum": list(regions)}}}
    return {"sync": sync, "other": {"Command": ["true"]}}


def run(served, *arguments):
    result = slimjobs_in_process(*arguments, SLIMJOBS_URL=served.url)
    assert result.returncode == 0, result.stderr
    return result


def test_only_administrators_get_the_details_of_why_a_schedule_cannot_run():
    with Simulation({"Configurations": jobs("east", "west")}, tokens={"reader": "read"}) as simulation:
        admin, reader = simulation.client, Client(simulation.url, token=simulation.tokens["reader"])
        admin.set_schedule("sync", "east", "0 3 * * *", parameters={"REGION": "east"})
        admin.set_schedule("sync", "west", "0 2 * * *", parameters={"REGION": "west"})
        simulation.reload({"Configurations": jobs("east")})
        assert "REGION" in admin.get_schedule("sync", "west").raw["CannotRun"]
        assert "CannotRun" not in admin.get_schedule("sync", "east").raw
        assert reader.get_schedule("sync", "west").raw["CannotRun"] == "Its job no longer accepts its input."
        page = reader.request("GET", "/jobs/schedules?job=sync").body
        east, west = page["Schedules"]
        assert west["CannotRun"] == "Its job no longer accepts its input."
        assert page["NextTimestamp"] == east["NextExecutionTimestamp"]

        repaired = admin.get_schedule("sync", "west").raw | {"Parameters": {"REGION": "east"}}
        admin.request("PUT", "/job-schedules/sync/west", repaired)
        assert "CannotRun" not in admin.get_schedule("sync", "west").raw

        simulation.reload({"Configurations": {"other": {"Command": ["true"]}}})
        simulation.advance(timedelta(seconds=1))
        assert "The job 'sync' was removed" in reader.get_schedule("sync", "east").raw["CannotRun"]


def test_list_and_resume_say_that_a_schedule_starts_nothing(tmp_path):
    with node(tmp_path, jobs("east", "west")) as served:
        client = served.ready().client
        client.set_schedule("sync", "east", LEAP_DAY, parameters={"REGION": "east"}, paused=True)
        client.set_schedule("sync", "west", LEAP_DAY, parameters={"REGION": "west"}, paused=True)
        client.set_schedule("other", "old", LEAP_DAY, paused=True)
        client.request("PATCH", "/job-schedules/other/old", {"NotAfter": "2020-03-01"})
    with node(tmp_path, jobs("east")) as served:
        served.until(lambda: "CannotRun" in served.get("/job-schedules/sync/west"), "the new definition is in force")
        assert run(served, "schedule", "resume", "sync/east").stderr == ""
        assert "the schedule cannot run: " in run(served, "schedule", "resume", "sync/west").stderr
        assert "the schedule has ended" in run(served, "schedule", "resume", "other/old").stderr
        [unable] = (line for line in run(served, "schedule", "list").stdout.splitlines() if "cannot run" in line)
        assert "west" in unable


def test_changes_name_the_alias_and_select_one_schedule(tmp_path):
    with node(tmp_path, jobs("east")) as served:
        client = served.ready().client
        birch = client.set_schedule("sync", "birch", LEAP_DAY).id
        client.set_schedule("sync", "acme", LEAP_DAY, args=["Schedule", birch])  # as birch's rows begin
        client.pause_schedule("sync", "birch")
        newest = run(served, "changes", "--limit", "1").stdout
        assert "schedule sync/birch: Paused" in newest
        client.remove_schedule("sync", "birch")
        online = json.loads(run(served, "changes", "--json", "--schedule", "sync/birch").stdout)
        assert [each["Action"] for each in online] == ["Removed", "Paused", "Added"]
        assert {(each["Name"], each["Alias"]) for each in online} == {(birch, "birch")}
        assert "no schedule 'brich'" in run(served, "changes", "--schedule", "sync/brich").stderr
        directory = served.directory
    offline = slimjobs_in_process("changes", "--json", "--schedule", birch, "--directory", str(directory))
    assert json.loads(offline.stdout) == online


@pytest.fixture
def narrowed():
    """A simulation in which the job `sync` no longer accepts its hourly schedule `west`."""
    with Simulation({"Configurations": jobs("east", "west")}, tokens={"reader": "read"}) as simulation:
        simulation.client.set_schedule("sync", "west", "0 * * * *", parameters={"REGION": "west"})
        simulation.reload({"Configurations": jobs("east")})
        assert "CannotRun" in simulation.client.get_schedule("sync", "west").raw
        yield simulation


@pytest.mark.parametrize(
    "edits",
    [[{"Schedule": "0 4 * * *"}], [{"NotAfter": "2020-03-01"}, {"NotAfter": None}]],
    ids=["moved", "ended and continued"],
)
def test_edit_of_the_times_does_not_hide_that_a_schedule_cannot_run(narrowed, edits):
    for edit in edits:
        narrowed.client.request("PATCH", "/job-schedules/sync/west", edit)
        read = narrowed.client.get_schedule("sync", "west").raw
    assert "CannotRun" in read
    assert slimjobs_in_process("status", SLIMJOBS_URL=narrowed.url).returncode == 1


def test_fault_of_a_schedule_has_its_alias(narrowed):
    reader = Client(narrowed.url, token=narrowed.tokens["reader"])
    assert "(west) of job 'sync' cannot fire" in json.dumps(narrowed.client.request("GET", "/attention").body)
    assert "one of its schedules (west) cannot fire" in json.dumps(reader.request("GET", "/attention").body)


def test_overview_has_no_coming_time_of_a_schedule_that_cannot_run(narrowed):
    [job] = narrowed.client.request("GET", "/jobs/overview?q=sync").body["Jobs"]
    assert job["NextTimestamp"] is None
    assert not job["Lane"]
    assert job["CannotRun"]
    east = narrowed.client.set_schedule("sync", "east", LEAP_DAY, parameters={"REGION": "east"})
    [job] = narrowed.client.request("GET", "/jobs/overview?q=sync").body["Jobs"]
    assert job["NextTimestamp"] == east.raw["NextExecutionTimestamp"]


def test_refused_time_is_not_said_to_be_under_way(narrowed):
    narrowed.advance(timedelta(minutes=61))
    [item] = (line for line in run(narrowed, "missing").stdout.splitlines() if "west" in line)
    assert " waiting " in item
    status = slimjobs_in_process("status", SLIMJOBS_URL=narrowed.url).stdout
    assert "it waits until its trigger is accepted" in status
    assert "under way" not in status
    assert "slimjobs schedule list sync" in status
    assert "cannot run" in run(narrowed, "schedule", "list", "sync").stdout


@pytest.mark.parametrize("text", ["sync/west", "sync%20/%20west"])
def test_search_finds_a_schedule_as_the_dashboard_names_it(narrowed, text):
    assert narrowed.client.request("GET", f"/jobs/schedules?q={text}").body["Total"] == 1
