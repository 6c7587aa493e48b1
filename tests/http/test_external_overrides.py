"""Overrides of external callers on every route that takes any, and the names of Secrets on every route."""

import json
from contextlib import asynccontextmanager
from ipaddress import ip_network

import pytest
import trio

from slimjobs.core.configuration.document.jobs import read_configuration
from slimjobs.core.node.configuration.task import proposal
from slimjobs.core.ports import Create, OutputMissing, Rejected, Unavailable
from slimjobs.http.context import ApiSettings
from tests.http.support.client import Client, running
from tests.http.support.live_node import live_node

INTERNAL, EXTERNAL = "127.0.0.2", "127.0.3.5"
SECRET = {"secretKeyRef": {"name": "hidden-store", "key": "hidden-key"}}
PASSWORD = {"name": "DB_PASSWORD", "valueFrom": SECRET}
PRELOAD = {"name": "LD_PRELOAD", "value": "/tmp/x.so"}
JOB = {"Command": ["/bin/true"], "Visibility": "Public", "NumberParallelJob": 50, "Environments": [PASSWORD]}
YEARLY = {"Schedule": "0 0 1 1 *"}
TRACE = {"traceparent": "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01", "tracestate": "a=1"}


class Service:
    """A node with an internal and an external client."""

    def __init__(self, live, client):
        self.live = live
        self.internal = Client(client.port, client.stop, validated=True, address=INTERNAL)
        self.external = Client(client.port, client.stop, validated=True, address=EXTERNAL)

    async def configure(self, job, schedules=()):
        """Use this definition for `report`, and as the Default."""
        written = {"Configurations": {"report": job, "Default": job}, "Schedules": {"report": schedules}}
        reading = read_configuration(json.dumps(written))
        assert reading.problems == ()
        await self.live.node.command(proposal(reading.configuration))


@asynccontextmanager
async def serving(job=JOB, schedules=()):
    settings = ApiSettings(trusted_networks=(ip_network(f"{INTERNAL}/32"),))
    async with live_node([]) as live, running(live.node, settings) as client:
        service = Service(live, client)
        await service.configure(job, schedules)
        yield service


async def post_everywhere(client, overrides, headers=None):
    """The responses to these overrides on every route that takes any."""
    requests = [
        ("/job/report", overrides, False),
        ("/job/report", overrides, True),
        ("/job/report/a/path", overrides, False),
        ("/job/undefined", overrides, False),
        ("/jobs", [{"Name": "report"}, {"Name": "report", **overrides}], False),
        ("/job-schedules/report", YEARLY | overrides, False),
        ("/job-schedules/undefined", YEARLY | overrides, False),
    ]
    return [await client.post(path, body, chunked=chunked, headers=headers or {}) for path, body, chunked in requests]


async def statuses(client, overrides, headers=None):
    return {response.status for response in await post_everywhere(client, overrides, headers)}


@pytest.mark.parametrize(
    "variable",
    [
        {"name": "LD_PRELOAD", "valueFrom": SECRET},
        {"name": "GREETING", "valueFrom": SECRET},
        {"name": "DB_PASSWORD", "value": "mine"},
        {"name": "BASH_FUNC_echo%%", "value": "() { id; }"},
        {"name": "PATH", "value": "/tmp"},
    ],
    ids=lambda variable: variable["name"],
)
async def test_unsafe_variable_is_refused_if_external(variable):
    async with serving() as service:
        for response in await post_everywhere(service.external, {"Environments": [variable]}):
            assert response.status == 403
            assert variable["name"] in response.json["detail"]
            assert b"hidden" not in response.body
        for path in ("/job/report", "/job/undefined", "/job-schedules/report", "/job-schedules/undefined"):
            assert (await service.internal.get(path)).json == []
        assert await statuses(service.internal, {"Environments": [variable]}) == {201, 202}


async def test_harmless_overrides_need_no_allowlist():
    overrides = {"Args": ["1"], "BackoffLimit": 2, "Environments": [PASSWORD]}
    async with serving() as service:
        assert await statuses(service.external, overrides, TRACE) == {201, 202}
        await service.configure(JOB | {"Environments": []})
        assert await statuses(service.external, {"Environments": [{"name": "PYTHONUNBUFFERED"}]}) == {201, 202}


async def test_allowlist_restricts_only_external_callers():
    async with serving(JOB | {"AllowedOverrides": ["Args", "Environments/REPORT_*"]}) as service:
        assert await statuses(service.external, {"Args": ["1"], "Environments": [{"name": "REPORT_DAY"}]}) == {201, 202}
        for overrides in ({"Environments": [{"name": "DAY"}]}, {"BackoffLimit": 2}):
            assert await statuses(service.external, overrides) == {403}
            assert await statuses(service.internal, overrides) == {201, 202}
        shown = (await service.external.get("/jobs/status")).json["Definitions"][0]["Definition"]
        assert shown["AllowedOverrides"] == ["Args", "Environments/REPORT_*"]


async def test_empty_allowlist_allows_plain_triggers():
    async with serving(JOB | {"AllowedOverrides": []}) as service:
        assert await statuses(service.external, {}) == {201, 202}
        assert await statuses(service.external, {}, TRACE) == {201, 202}
        assert await statuses(service.external, {"Args": []}) == {403}
        assert await statuses(service.external, {"Environments": [{"name": "TRACEPARENT", "value": "x"}]}) == {403}


async def test_run_now_checks_overrides_of_the_author():
    plan = YEARLY | {"Args": ["1"]}
    async with serving() as service:
        await service.internal.post("/job-schedules/report", plan | {"Environments": [PRELOAD]})
        await service.external.post("/job-schedules/report", plan)
        await service.configure(JOB | {"AllowedOverrides": []}, [plan | {"Environments": [PRELOAD]}])
        rows = (await service.internal.get("/job-schedules/report")).json
        assert [row["Source"] for row in rows] == ["Api", "Api", "Configuration"]
        for client, expected in ((service.internal, [202, 403, 202]), (service.external, [403, 403, 403])):
            responses = [await client.post(f"/job-schedules/report/{row['Id']}/run") for row in rows]
            assert [response.status for response in responses] == expected


async def everything_shown(client, run):
    paths = ["/jobs/status", "/job-schedules/report", "/job/report", f"/job/report/{run}", f"/job/report/{run}/logs"]
    return {path: (await client.get(path)).body for path in (*paths, "/events?from=1", "/events?from=1&job=report")}


def paths_with_names(shown):
    return {path for path, body in shown.items() if b"hidden" in body}


async def test_references_are_internal_only():
    async with serving(schedules=[YEARLY | {"Environments": [PASSWORD]}]) as service:
        run = (await service.internal.post("/job/report", {"Environments": [PASSWORD]})).json["Id"]
        assert len(paths_with_names(await everything_shown(service.internal, run))) == 5
        shown = await everything_shown(service.external, run)
        assert paths_with_names(shown) == set()
        assert json.loads(shown[f"/job/report/{run}"])["Definition"]["Environments"] == [{"name": "DB_PASSWORD"}]


async def test_refused_schedule_hides_references():
    other = {"name": "OTHER", "valueFrom": {"secretKeyRef": {"name": "hidden-too", "key": "hidden-key"}}}
    async with serving(schedules=[YEARLY | {"Environments": [other]}]) as service:
        [row] = (await service.external.get("/job-schedules/report")).json
        response = await service.external.post(f"/job-schedules/report/{row['Id']}/run")
        assert (response.status, b"hidden" in response.body) == (403, False)


async def shown_after(service, outcome):
    """Trigger a run whose creation has this outcome. Returns what internal and external callers are then shown."""

    async def carry_out(effect):
        assert isinstance(effect, Create)
        return outcome

    service.live.orchestrator.carry_out = carry_out
    run = (await service.external.post("/job/report")).json["Id"]
    with trio.fail_after(10):
        while outcome.detail not in str((await service.internal.get(f"/job/report/{run}?wait=0.02")).json):
            pass
    return run, await everything_shown(service.internal, run), await everything_shown(service.external, run)


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("outcome", [Rejected, Unavailable])
@pytest.mark.parametrize(
    "message",
    [
        'secret "hidden-store" not found',
        "could not find key hidden-key in ConfigMap jobs/hidden-store",
        'spec.template.spec.containers[0].env[2].valueFrom.secretKeyRef.key: Invalid value: "hidden key"',
        'admission webhook "policy" denied the request: hidden-store must not be used',
    ],
)
async def test_orchestrator_message_with_secret_is_redacted(outcome, message):
    async with serving(JOB | {"Environments": []}) as service:
        run, internal, external = await shown_after(service, outcome(message))
        assert f"/job/report/{run}" in paths_with_names(internal)
        assert paths_with_names(external) == set()
        assert b"administrators only" in external[f"/job/report/{run}"]


async def test_other_orchestrator_messages_are_shown():
    async with serving() as service:
        run, _, external = await shown_after(service, Rejected("the Job is too large"))
        for path in (f"/job/report/{run}", f"/job/report/{run}/logs", "/events?from=1"):
            assert b"the Job is too large" in external[path]


async def test_missing_output_reason_is_redacted():
    def output(*_):
        raise OutputMissing('secret "hidden-store" not found')

    async with serving() as service:
        service.live.orchestrator.output = output
        run = (await service.external.post("/job/report")).json["Id"]
        with trio.fail_after(10):
            while b"hidden" not in (await service.internal.get(f"/job/report/{run}/logs")).body:
                pass
        response = await service.external.get(f"/job/report/{run}/logs")
        assert (response.status, b"hidden" in response.body) == (404, False)
