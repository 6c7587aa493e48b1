"""A trigger or new schedule whose job would ignore an option is refused. Other ignored arguments get a warning."""

import json

import pytest

from slimjobs.client import RequestRefused
from slimjobs.eventlog.events.definitions import Definition
from slimjobs.testing import Simulation
from tests.http.support.client import TRUSTING, running
from tests.http.support.live_node import FakeOrchestrator, node_with_history

UNREAD = "the job's shell script does not read all of its arguments"
TEMPLATE = json.dumps({"spec": {"containers": [{"name": "job", "command": ["sh", "-c", "./purge"]}]}}).encode()


@pytest.fixture
async def client(tmp_path):
    definitions = [
        ("default", Definition(image="a:1")),
        ("purge", Definition(image="a:1", command=("sh", "-c", "./purge"))),
        ("passes", Definition(image="a:1", command=("sh", "-c", './purge "$@"', "sh"))),
        ("pod", Definition(image="a:1", pod_template=TEMPLATE)),
        ("all", Definition(group_of=("purge",))),
    ]
    async with (
        node_with_history(tmp_path / "data", definitions, FakeOrchestrator()) as node,
        running(node, TRUSTING) as started,
    ):
        yield started


async def post(client, path, body):
    return await client.post(path, json.dumps(body).encode())


@pytest.mark.parametrize(
    ("path", "body"),
    [
        ("/job/purge", {"Args": ["--dry-run"]}),
        ("/dry-run/purge", {"Args": ["--dry-run"]}),
        ("/jobs", [{"Name": "purge"}, {"Name": "purge", "Args": ["acme", "-n"]}]),
        ("/job/all", {"Items": [{"Args": ["--dry-run"]}]}),
        ("/job/pod", {"Args": ["--dry-run"]}),
        ("/job-schedules/purge", {"Schedule": "@daily", "Args": ["--dry-run"]}),
    ],
)
async def test_option_is_refused(client, path, body):
    response = await post(client, path, body)
    assert response.status == 400
    assert UNREAD in json.dumps(response.json)
    assert (await client.get("/job/purge")).json == []


@pytest.mark.parametrize(
    ("path", "body"),
    [
        ("/job/purge", {"Args": ["acme"]}),
        ("/job/all", {"Items": [{"Args": ["acme"]}]}),
        ("/job/pod", {"Args": ["acme"]}),
        ("/job-schedules/purge", {"Schedule": "@daily", "Args": ["acme"]}),
    ],
)
async def test_other_argument_gets_a_warning(client, path, body):
    response = await post(client, path, body)
    assert response.status < 300
    assert [each for each in response.json["Warnings"] if each.startswith((f"purge: {UNREAD}", f"pod: {UNREAD}"))]


async def test_script_that_reads_its_arguments_gets_them(client):
    response = await post(client, "/job/passes", {"Args": ["--dry-run"]})
    assert response.status == 202
    assert "Warnings" not in response.json


@pytest.mark.slow
def test_schedule_keeps_an_option_that_was_accepted_but_gets_no_new_one():
    def jobs(script):
        return {"Configurations": {"purge": {"Command": ["sh", "-c", script, "sh"]}}}

    with Simulation(jobs('./purge "$@"')) as sim:
        sim.client.set_schedule("purge", "acme", "@daily", args=["-v"])
        sim.reload(jobs("./purge"))
        sim.client.set_schedule("purge", "acme", "@weekly", args=["-v"])
        for alias in "acme", "new":
            with pytest.raises(RequestRefused, match=UNREAD):
                sim.client.set_schedule("purge", alias, "@weekly", args=["--dry-run"])
        with pytest.raises(RequestRefused, match=UNREAD):
            sim.client.edit_schedule("purge", "acme", args=["--dry-run"])
