"""Pauses, limits and follow-ups as callers see them, in front of a node with a real log and history."""

import json
import time
from datetime import UTC, datetime

import pytest
import trio

from slimjobs.eventlog.events.definitions import Definition, Visibility
from slimjobs.eventlog.events.queues import MAX_NOTE_CHARACTERS
from slimjobs.eventlog.events.runs import parse_run_id
from tests.http.support.client import TRUSTING, Client, running
from tests.http.support.live_node import node_with_history
from tests.http.support.runs import started, until

DEFINITIONS = [
    ("default", Definition(image="a:1", visibility=Visibility.PUBLIC)),
    ("open", Definition(image="a:1", visibility=Visibility.PUBLIC, number_parallel_job=2, on_success=("hidden",))),
    ("hidden", Definition(image="a:1", allow_public_parents=True)),
]
NOTE = "a note for operators"


@pytest.fixture
async def client(tmp_path, orchestrator):
    async with node_with_history(tmp_path / "data", DEFINITIONS, orchestrator) as node, running(node, TRUSTING) as made:
        yield made


@pytest.fixture
def outsider(client):
    return Client(client.port, client.stop, validated=True, address="127.0.0.9")


async def limit(client, body, job="open"):
    return await client.request("PUT", f"/queues/{job}/limit", json.dumps(body).encode())


async def status_of(client, job):
    return next(each for each in (await client.get("/jobs/status")).json["Definitions"] if each["Name"] == job)


async def test_restrictions_are_shown_everywhere(client):
    end = int(time.time()) + 3600
    paused = await client.post(
        "/queues/OPEN/pause", {"Until": datetime.fromtimestamp(end, UTC).isoformat(), "Reason": NOTE}
    )
    pause = {"Since": paused.json["Pause"]["Since"], "Until": end * 1000, "Reason": NOTE}
    pause["Version"] = paused.json["Pause"]["Version"]
    assert (paused.status, paused.json) == (200, {"Name": "open", "Pause": pause, "Limit": None})
    limited = (await limit(client, {"Limit": 1})).json
    status = await status_of(client, "open")
    assert (status["Pause"], status["Limit"], limited["Limit"]["Until"]) == (pause, limited["Limit"], -1)
    metrics = (await client.get("/metrics")).body.decode()
    assert 'queue_paused{definition="open"} 1' in metrics
    assert 'slots_allowed{definition="open"} 0' in metrics
    assert (await client.post("/queues/open/resume")).json["Pause"] is None
    assert (await client.delete("/queues/open/limit")).json == {"Name": "open", "Pause": None, "Limit": None}
    changes = (await client.get("/changes?kind=Queue&job=open")).json[::-1]
    assert {each["Caller"]["Address"] for each in changes} == {"127.0.0.1"}
    assert [(each["Action"], {f["Field"]: (f["From"], f["To"]) for f in each["Fields"]}) for each in changes] == [
        ("Paused", {"Paused": (False, True), "Until": (None, end * 1000), "Reason": (None, NOTE)}),
        ("Limited", {"Limit": (None, 1)}),
        ("Resumed", {"Paused": (True, False), "Until": (end * 1000, None), "Reason": (NOTE, None)}),
        ("LimitRemoved", {"Limit": (1, None)}),
    ]


async def test_history_accounts_for_the_wait(client, orchestrator):
    await client.post("/queues/open/pause")
    await limit(client, {"Limit": 1})
    first, second, third = [(await client.post("/job/open")).json["Id"] for _ in range(3)]
    for step in (lambda: client.post("/queues/open/resume"), lambda: client.delete("/queues/open/limit")):
        await trio.sleep(0.005)  # so that each wait has a duration
        await step()
    waits = {run: (await client.get(f"/runs/{run}")).json["Waits"] for run in (first, second, third)}
    assert [each["Kind"] for each in waits[first]] == ["Paused"]
    paused, limited = waits[second]
    assert (paused["Until"], limited["Kind"]) == (limited["Since"], "Limit")
    cap = next(each for each in waits[third] if each["Kind"] == "Cap")
    assert (cap["Since"], cap["Until"], cap["Ids"]) == (limited["Until"], -1, [first, second])


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    ("body", "text"),
    [
        ({}, "'Limit' is missing"),
        ({"Limit": 0}, "pause the queue"),
        ({"Limit": 2}, "from 1 to 1"),
        ({"Limit": "one"}, "whole number"),
        ({"Limit": 1, "Untill": 1}, "did you mean 'Until'"),
        ({"Limit": 1, "Until": "2001-01-01T00:00Z"}, "in the future"),
        ({"Limit": 1, "Until": "2100-01-01T00:00"}, "no offset"),
        ({"Limit": 1, "Reason": "two\nlines"}, "one line"),
        ({"Limit": 1, "Reason": "x" * 257}, "256 characters"),
    ],
)
async def test_invalid_limit_is_400(client, body, text):
    response = await limit(client, body)
    assert (response.status, text in response.json["detail"]) == (400, True), response.json


async def test_misspelt_name_is_404(client):
    response = await client.post("/queues/opne/pause")
    assert (response.status, "did you mean 'open'?" in response.json["detail"]) == (404, True)
    assert (await status_of(client, "default"))["Pause"] is None


async def test_dismissal_is_among_the_changes(client, outsider):
    for job in ("OPEN", "hidden"):
        assert (await client.post(f"/queues/{job}/dismiss")).status == 204
    changes = (await client.get("/changes?kind=Queue")).json
    assert [(each["Job"], each["Action"], each["Caller"]["Address"]) for each in changes] == [
        (job, "Dismissed", "127.0.0.1") for job in ("hidden", "open")
    ]
    for target in ("/changes", "/events"):
        assert b"hidden" not in (await outsider.get(target)).body
    assert (await client.post("/queues/open/dismiss", {"Until": 1})).status == 400
    misspelt = await client.post("/queues/opne/dismiss")
    assert (misspelt.status, "did you mean 'open'?" in misspelt.json["detail"]) == (404, True)
    for job in ("open", "hidden", "absent"):
        assert (await outsider.post(f"/queues/{job}/dismiss")).status == 403


async def test_external_caller_sees_the_dismissal_without_its_reason(client, outsider):
    assert (await client.post("/queues/open/dismiss", {"Reason": NOTE})).status == 204
    for target in ("/changes", "/events"):
        assert NOTE.encode() in (await client.get(target)).body
        body = (await outsider.get(target)).body
        assert (b"Dismissed" in body, NOTE.encode() in body) == (True, False), target


async def test_invalid_reason_dismisses_nothing(client):
    for reason in ("two\nlines", "\x1b[2J", "x" * (MAX_NOTE_CHARACTERS + 1), ["a"]):
        assert (await client.post("/queues/open/dismiss", {"Reason": reason})).status == 400
    assert (await client.get("/changes?kind=Queue")).json == []


async def test_dismissal_has_a_body_only_if_the_caller_prefers_one(client):
    for header in ("return=representation", 'wait=5, Return = "representation"; a=b'):
        response = await client.post("/queues/open/dismiss", headers={"Prefer": header})
        assert (response.status, response.json) == (200, {"Name": "open", "Intended": []})
    for header in ("return=minimal", "", "a; return=representation"):
        assert (await client.post("/queues/open/dismiss", headers={"Prefer": header})).status == 204


async def test_external_caller_changes_no_queue(outsider):
    for job in ("open", "hidden", "absent"):
        for method, action in (("POST", "pause"), ("POST", "resume"), ("PUT", "limit"), ("DELETE", "limit")):
            assert (await outsider.request(method, f"/queues/{job}/{action}")).status == 403


async def test_external_caller_sees_the_pause_without_its_reason(client, outsider):
    for job in ("open", "hidden"):
        await client.post(f"/queues/{job}/pause", {"Reason": NOTE})
    run = (await outsider.post("/job/open")).json["Id"]
    for target in ("/jobs/status", f"/job/open/{run}", f"/runs/{run}", "/changes", "/events"):
        assert NOTE.encode() in (await client.get(target)).body
        body = (await outsider.get(target)).body
        assert (b"Pause" in body, NOTE.encode() in body, b"hidden" in body) == (True, False, False), target


async def test_follow_ups_are_linked_for_internal_callers(client, outsider, orchestrator):
    parent = await started(client, "open")
    orchestrator.end(parse_run_id(parent), 0)
    ended = await until(client, f"/job/open/{parent}", lambda response: response.json["Status"] == "Succeeded")
    child = ended.json["FollowUps"][0]["Id"]
    for target in (f"/job/open/{parent}", f"/runs/{parent}"):
        assert (await client.get(target)).json["FollowUps"] == [{"Job": "hidden", "Id": child, "Error": ""}]
    for target in (f"/job/hidden/{child}", f"/runs/{child}"):
        assert (await client.get(target)).json["Parent"] == parent
    for target in (f"/job/open/{parent}", f"/runs/{parent}", "/events", "/changes", "/jobs/status"):
        body = (await outsider.get(target)).body
        assert (b"open" in body, b"hidden" in body, child.encode() in body) == (True, False, False), target
