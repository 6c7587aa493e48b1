"""Pods and service accounts with the default role: they read as `operate`, and their commands keep all overrides."""

import json
from contextlib import asynccontextmanager
from ipaddress import ip_network
from types import SimpleNamespace

import pytest

from slimjobs.core.ports import UNKNOWN_IDENTITY, CallerIdentity, NullAuthenticator
from slimjobs.eventlog.events.definitions import Definition, EnvironmentVariable
from slimjobs.eventlog.events.roles import Role
from slimjobs.http.context import ApiSettings
from tests.http.support.client import running
from tests.http.support.live_node import node_with_history
from tests.http.support.roles import SignedInClient

ADDRESSES = {"pod": "127.0.0.2", "backup": "127.0.0.3", "pod_in_network": "127.0.1.4", "network": "127.0.1.5"}
PODS = {
    ADDRESSES["pod"]: CallerIdentity("web-0", "web"),
    ADDRESSES["backup"]: CallerIdentity("backup-0", "default", makes_backups=True),
    ADDRESSES["pod_in_network"]: CallerIdentity("tools-0", "tools"),
}
OVERRIDES = {"Args": ["42"], "Environments": [{"name": "MODE", "value": "chosen"}], "ConcurrencyKey": "acme"}


class Namespace(NullAuthenticator):
    def has_address(self, address):
        return address in PODS

    def workload_at(self, address):
        return PODS.get(address, UNKNOWN_IDENTITY)

    async def has_token(self, token, address):
        return token == "of-an-account"

    def workload_of(self, token):
        return CallerIdentity(service_account="ci")


@asynccontextmanager
async def callers(tmp_path, orchestrator, internal_role=None):
    dump = Definition(image="a:1", environments=(EnvironmentVariable("PGPASSWORD", "hunter2"),))
    settings = ApiSettings((ip_network("127.0.1.0/24"),), internal_role=internal_role)
    async with (
        node_with_history(tmp_path / "data", [("default", Definition()), ("dump", dump)], orchestrator) as node,
        running(node, settings, authenticator=Namespace()) as client,
    ):
        yield SimpleNamespace(
            account=SignedInClient(client, {"authorization": "Bearer of-an-account"}),
            **{name: SignedInClient(client, {}, address) for name, address in ADDRESSES.items()},
        )


@pytest.fixture
async def clients(tmp_path, orchestrator):
    async with callers(tmp_path, orchestrator) as clients:
        yield clients


@pytest.mark.parametrize(
    ("internal_role", "roles"),
    [
        (None, ["operate", "operate", "backup", "admin", "admin"]),
        (Role.ADMIN, ["admin"] * 5),
        (Role.READ, ["read", "read", "backup", "read", "read"]),
    ],
)
async def test_roles_follow_the_setting(tmp_path, orchestrator, internal_role, roles):
    async with callers(tmp_path, orchestrator, internal_role) as clients:
        assert [(await each.get("/whoami")).json["Role"] for each in vars(clients).values()] == roles


async def test_explicit_operate_gives_no_overrides(tmp_path, orchestrator):
    async with callers(tmp_path, orchestrator, Role.OPERATE) as clients:
        assert (await clients.pod.post("/job/dump", OVERRIDES)).status == 403


@pytest.mark.parametrize("name", ["pod", "account"])
async def test_workload_reads_no_values_of_variables(clients, name):
    workload = getattr(clients, name)
    run = (await clients.network.post("/job/dump")).json["Id"]
    for path in (f"/job/dump/{run}", f"/runs/{run}", "/jobs/status"):
        assert b"hunter2" in (await clients.network.get(path)).body, path
        response = await workload.get(path)
        assert response.status == 200, path
        assert b"hunter2" not in response.body, path
    checked = await workload.post("/dry-run/dump", OVERRIDES)
    assert checked.status == 200
    assert b"PGPASSWORD" in checked.body
    assert b"hunter2" not in checked.body


@pytest.mark.parametrize("path", ["/cluster", "/cluster/backup", "/job-schedules"])
async def test_pod_loses_the_routes_of_backup_and_admin(clients, path):
    refused = await clients.pod.get(path)
    assert refused.status == 403
    assert "SlimFaas__InternalRole" in refused.json["detail"]


async def test_trigger_and_schedule_of_a_pod_are_recorded_like_an_administrators(clients):
    runs = [(await each.post("/job/dump", OVERRIDES)).json["Id"] for each in (clients.pod, clients.pod_in_network)]
    of_pod, of_admin = [(await clients.network.get(f"/runs/{run}")).json for run in runs]
    assert of_pod["Definition"] == of_admin["Definition"]
    assert of_pod["Caller"].keys() == of_admin["Caller"].keys()
    assert of_pod["Caller"]["Pod"] == "web-0"
    added = await clients.pod.post("/job-schedules/dump", {"Schedule": "0 0 1 1 *", **OVERRIDES})
    assert "Owner" not in (await clients.network.get(f"/job-schedules/dump/{added.json['Id']}")).json


async def test_idempotency_key_of_a_pod_survives_a_change_of_its_role(clients):
    first, second = [
        await each.post("/job/dump", headers={"idempotency-key": "k"}) for each in (clients.network, clients.pod)
    ]
    assert first.json["Id"] == second.json["Id"]


@pytest.mark.parametrize("hidden", ["Environments", "ConcurrencyKey"])
async def test_pod_that_stores_what_it_has_read_loses_no_hidden_value(clients, hidden):
    path, body = "/job-schedules/dump/yearly", {"Schedule": "0 0 1 1 *", hidden: OVERRIDES[hidden]}
    await clients.network.request("PUT", path, json.dumps(body).encode())
    before = (await clients.network.get(path)).json
    read = (await clients.pod.get(path)).json
    edited = json.dumps(read | {"Schedule": "0 0 2 1 *"}).encode()
    assert (await clients.pod.request("PUT", path, edited)).status == 400
    assert (await clients.network.get(path)).json == before


async def test_pod_cannot_give_other_input_to_hidden_values(clients):
    path, variables = "/job-schedules/dump/yearly", OVERRIDES["Environments"]
    await clients.network.request("PUT", path, json.dumps({"Schedule": "@yearly", "Environments": variables}).encode())
    for patch, status in [
        ({"Args": ["env"]}, 403),
        ({"Schedule": "@monthly"}, 200),
        ({"Args": ["env"], "Environments": [{"name": "MODE", "value": "own"}]}, 200),
    ]:
        assert (await clients.pod.request("PATCH", path, json.dumps(patch).encode())).status == status, patch


async def test_pod_is_not_told_that_its_schedule_equals_an_administrators(clients):
    body = {"Schedule": "@yearly", "Environments": OVERRIDES["Environments"]}
    await clients.network.post("/job-schedules/dump", body)
    assert "Warnings" not in (await clients.pod.post("/job-schedules/dump", body)).json


async def test_refusal_that_an_administrator_gets_too_has_no_advice_on_roles(clients):
    reference = {"name": "A", "valueFrom": {"secretKeyRef": {"name": "other", "key": "a"}}}
    refusals = [await each.post("/job/dump", {"Environments": [reference]}) for each in (clients.pod, clients.network)]
    assert refusals[0].status == 403
    assert refusals[0].json["detail"] == refusals[1].json["detail"]
