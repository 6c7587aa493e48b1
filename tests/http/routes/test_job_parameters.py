"""Parameters through REST, with the real node and its history."""

import json

import pytest

from slimjobs.core import ports
from slimjobs.core.configuration.document.jobs import read_configuration
from slimjobs.eventlog.events.definitions import Visibility
from slimjobs.eventlog.events.runs import parse_run_id
from slimjobs.http.context import ApiSettings
from tests.http.support.client import LOOPBACK, running
from tests.http.support.live_node import FakeOrchestrator, node_with_history
from tests.http.support.runs import in_status

PARAMETERS = {
    "CUSTOMER": {"Required": True},
    "DAYS": {"Type": "integer", "Default": 30, "Minimum": 1, "Maximum": 365},
    "DRY": {"Type": "boolean"},
    "REGION": {"Enum": ["eu", "us"]},
}
PUBLIC = {"Image": "a", "Visibility": "Public", "Parameters": PARAMETERS}
JOBS = {
    "bill": {**PUBLIC, "Args": ["usual"], "OnSuccess": ["mail"]},
    "closed": {**PUBLIC, "AllowedOverrides": ["Args"]},
    "checked": {**PUBLIC, "AllowedOverrides": ["Parameters"]},
    "mail": {
        "Image": "a",
        "AllowPublicParents": True,
        "Parameters": {
            "CUSTOMER": {},
            "DAYS": {"Type": "integer", "Default": 1, "Maximum": 99},
            "TO": {"Default": "x"},
        },
    },
    "all": {"GroupOf": ["bill"], "Parameters": {"CUSTOMER": {}}},
    "large": {"Image": "a", "Parameters": {"TEXT": {"Default": "x" * 16000}}},
}
ACME = {"Parameters": {"CUSTOMER": "Acme"}}


class RecordingOrchestrator(FakeOrchestrator):
    def __init__(self):
        super().__init__()
        self.created = {}

    async def carry_out(self, effect):
        if isinstance(effect, ports.Create):
            self.created[effect.job.run] = effect.job
        return await super().carry_out(effect)


@pytest.fixture
def orchestrator():
    return RecordingOrchestrator()


@pytest.fixture
async def node(tmp_path, orchestrator):
    definitions = read_configuration(json.dumps({"Configurations": JOBS})).configuration.definitions
    async with node_with_history(tmp_path, definitions.items(), orchestrator) as started:
        yield started


@pytest.fixture
async def admin(node):
    async with running(node, ApiSettings(trusted_networks=LOOPBACK)) as client:
        yield client


@pytest.fixture
async def external(node):
    async with running(node, ApiSettings()) as client:
        yield client


async def get(client, path):
    return json.loads((await client.request("GET", path)).body)


async def post(client, path, body=None, status=202):
    response = await client.request("POST", path, b"" if body is None else json.dumps(body).encode())
    assert response.status == status, response.body
    return json.loads(response.body)


async def pointers(client, path, body, status=400):
    return sorted(each["pointer"] for each in (await post(client, path, body, status))["errors"])


async def succeed(client, orchestrator, run):
    await in_status(client, run, "Running")
    orchestrator.end(parse_run_id(run), 0)
    return await in_status(client, run, "Succeeded")


async def test_job_gets_canonical_literal_values(admin, orchestrator):
    run = (await post(admin, "/job/bill", {"Parameters": {"DRY": "True", "CUSTOMER": "$(A)", "DAYS": None}}))["Id"]
    expected = {"CUSTOMER": "$(A)", "DAYS": "30", "DRY": "true"}
    assert (await in_status(admin, run, "Running"))["Parameters"] == expected
    assert (await get(admin, f"/job/bill/{run}"))["Parameters"] == expected
    [job] = orchestrator.created.values()
    assert {each.name: each.value for each in job.definition.environments} == expected
    assert job.chosen.environments == job.definition.environments


async def test_every_error_is_at_its_field(admin):
    body = {
        "Parameters": {"customer": "a", "DAYS": 0, "DRY": [], "REGION": "EU"},
        "Environments": [{"name": "days", "value": "0"}],
    }
    expected = ["/Environments/0", *(f"/Parameters/{name}" for name in (*PARAMETERS, "customer"))]
    assert await pointers(admin, "/job/bill", body) == expected
    assert await pointers(admin, "/job-schedules/bill", {**body, "Schedule": "@daily"}) == expected
    assert await pointers(admin, "/jobs", [{**body, "Name": "bill"}]) == [f"/0{each}" for each in expected]
    assert await pointers(admin, "/job/all", {"Items": [ACME, body]}) == [f"/Items/1{each}" for each in expected]
    for days in (366, 1.5, "1.000", True, "", "\u0663", 10**30):
        assert await pointers(admin, "/job/bill", {"Parameters": {"CUSTOMER": "a", "DAYS": days}}) == [
            "/Parameters/DAYS"
        ]
    for customer in ("", "\0", {}):
        assert await pointers(admin, "/job/bill", {"Parameters": {"CUSTOMER": customer}}) == ["/Parameters/CUSTOMER"]
    assert await get(admin, "/runs") == []


async def test_limit_counts_bytes(admin):
    value = "é" * ((16384 - len("CUSTOMER")) // 2)
    await post(admin, "/job/bill", {"Parameters": {"CUSTOMER": value}})
    assert await pointers(admin, "/job/bill", {"Parameters": {"CUSTOMER": f"{value}a"}}) == ["/Parameters"]


async def test_allowed_overrides_decide(admin, external):
    await post(external, "/job/checked", ACME)
    await post(admin, "/job/closed", ACME)
    assert await pointers(external, "/job/closed", ACME, 403) == ["/Parameters"]


async def test_only_administrators_see_and_search_values(admin, external):
    run = (await post(external, "/job/bill", ACME))["Id"]
    await post(external, "/job/bill", {**ACME, "Args": ["own"]})
    await post(external, "/job-schedules/bill", {**ACME, "Schedule": "@yearly"}, 201)
    for path in (
        "/runs",
        f"/runs/{run}",
        f"/job/bill/{run}",
        "/job-schedules/bill",
        "/jobs/status",
        "/events",
        "/changes",
    ):
        assert b"Acme" in (await admin.request("GET", path)).body, path
        assert b"Acme" not in (await external.request("GET", path)).body, path
    for text, counts in {"customer=ACME": [2, 0], "usual": [1, 1], "own": [1, 1], "P": [0, 0], "D": [0, 0]}.items():
        assert [len(await get(client, f"/runs?q={text}")) for client in (admin, external)] == counts, text


async def test_hidden_value_is_not_posted_back_as_the_default(external):
    await post(
        external, "/job-schedules/bill", {"Schedule": "@yearly", "Parameters": {"CUSTOMER": "a", "DAYS": 2}}, 201
    )
    [listed] = await get(external, "/job-schedules/bill")
    listed["Parameters"]["CUSTOMER"] = "a"
    assert await pointers(external, "/job-schedules/bill", listed) == ["/Parameters/DAYS"]


async def test_follow_up_inherits_what_it_declares_and_is_untrusted(admin, external, orchestrator):
    parent = (await post(external, "/job/bill", {"Parameters": {"CUSTOMER": "a", "DRY": False}}))["Id"]
    run = (await succeed(admin, orchestrator, parent))["FollowUps"][0]["Id"]
    for _ in ("the follow-up", "its retry"):
        assert (await succeed(admin, orchestrator, run))["Parameters"] == {"CUSTOMER": "a", "DAYS": "30", "TO": "x"}
        assert orchestrator.created[parse_run_id(run)].definition.visibility is Visibility.PUBLIC
        run = (await post(admin, f"/runs/{run}/retry"))["Id"]


async def test_follow_up_that_refuses_a_value_is_dropped(admin, orchestrator):
    parent = (await post(admin, "/job/bill", {"Parameters": {"CUSTOMER": "a", "DAYS": 100}}))["Id"]
    [dropped] = (await succeed(admin, orchestrator, parent))["FollowUps"]
    assert dropped["Error"] == "the parameter 'DAYS' must be at most 99"


async def test_own_value_of_an_item_wins(admin):
    group = (await post(admin, "/job/all", {**ACME, "Items": [{}, {"Parameters": {"CUSTOMER": "own"}}]}))["Id"]
    assert [each["Parameters"]["CUSTOMER"] for each in await get(admin, f"/runs?group={group}")] == ["own", "Acme"]


async def test_defaults_count_towards_the_size_of_a_page(admin):
    await post(admin, "/jobs", [{"Name": "large"}] * 100)
    assert 0 < len(await get(admin, "/runs?limit=100")) < 40
    assert await get(admin, "/runs?q=xxx") == []
