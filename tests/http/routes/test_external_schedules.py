"""External callers list all schedules of a public job, but use only those that external callers have added."""

import json

import pytest

from slimjobs.eventlog.events.definitions import Definition, Visibility
from slimjobs.http.context import ApiSettings
from tests.http.support.client import running
from tests.http.support.live_node import FakeOrchestrator, node_with_history
from tests.http.support.roles import signed_in

JOB = "/job-schedules/deploy-report"
LEAP_DAY = {"Schedule": "0 8 29 2 *"}
BODY = json.dumps({"Schedule": "* * * * *"}).encode()


@pytest.fixture(params=[None, ("Args",)], ids=["all overrides", "AllowedOverrides"])
async def clients(tmp_path, request):
    report = Definition(image="report:1", visibility=Visibility.PUBLIC, allowed_overrides=request.param)
    definitions = [("default", Definition()), ("deploy-report", report)]
    async with (
        node_with_history(tmp_path / "data", definitions, FakeOrchestrator()) as node,
        signed_in(node, tmp_path) as found,
        running(node, ApiSettings()) as found.external,
    ):
        yield found


@pytest.mark.parametrize("author", ["admin", "operate"])
async def test_operators_schedule_is_listed_but_cannot_be_touched(clients, author):
    added = await getattr(clients, author).request("PUT", f"{JOB}/nightly", json.dumps(LEAP_DAY).encode())
    before = (await clients.admin.get(JOB)).json
    assert [each["Id"] for each in (await clients.external.get(JOB)).json] == [added.json["Id"]]
    for path in f"{JOB}/nightly", f"{JOB}/{added.json['Id']}":
        for action in "pause", "resume", "run", "run?for=2024-02-29T08:00:00Z", "dismiss":
            assert (await clients.external.post(f"{path}/{action}")).status == 403, action
        for method in "PUT", "PATCH":
            assert (await clients.external.request(method, path, BODY)).status == 403, method
        assert (await clients.external.delete(path)).status == 403
    assert (await clients.admin.get(JOB)).json == before
    assert (await clients.admin.get("/job/deploy-report")).json == []


async def test_external_callers_schedule_is_theirs_until_a_role_replaces_it(clients):
    own, taken = [f"{JOB}/{(await clients.external.post(JOB, LEAP_DAY)).json['Id']}" for _ in range(2)]
    assert (await clients.operate.request("PATCH", own, b'{"Schedule": "0 9 29 2 *"}')).status == 200
    assert [(await clients.external.post(f"{own}/{action}")).status for action in ("pause", "resume")] == [200, 200]
    assert (await clients.external.post(f"{own}/run")).status == 202
    assert (await clients.external.get(own)).json["Owner"] == "(external)"
    assert (await clients.external.delete(own)).status == 204
    assert (await clients.operate.request("PUT", taken, json.dumps(LEAP_DAY).encode())).status == 200
    assert "Owner" not in (await clients.external.get(taken)).json
    assert (await clients.external.delete(taken)).status == 403
