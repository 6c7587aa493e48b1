"""A role with a second clause, as in `operate deploy-* read *`, over every route and beside other features."""

from contextlib import asynccontextmanager

import pytest

from slimjobs.eventlog.events.roles import Grant, Right, Role
from slimjobs.http.context import ApiContext
from slimjobs.http.routes.parameters import JOB, RUN
from slimjobs.http.routes.table import ROUTES
from tests.http.support.live_node import node_with_history
from tests.http.support.roles import signed_in
from tests.http.support.route_requests import DEFINITIONS, INSIDE, OUTSIDE, VALUE, Requests, has_job_filter
from tests.http.support.runs import started

READING = (Right.READ, Right.SEE)


@asynccontextmanager
async def clients_of(tmp_path, orchestrator):
    async with (
        node_with_history(tmp_path / "data", DEFINITIONS.items(), orchestrator) as node,
        signed_in(node, tmp_path) as clients,
    ):
        yield clients


def names_a_job(route):
    in_body = route.name in ("triggerRuns", "retryMissing", "dismissItem")
    return in_body or JOB in route.parameters or RUN in route.parameters or has_job_filter(route)


@pytest.mark.slow
@pytest.mark.parametrize("caller", ["token", "user"])
async def test_it_reads_every_job_and_changes_only_its_own(caller, tmp_path, orchestrator):
    async with clients_of(tmp_path, orchestrator) as clients:
        team = (clients.users if caller == "user" else clients).operate_and_read
        requests = Requests(clients, orchestrator)
        for job in (INSIDE, *OUTSIDE):
            await requests.run(job, "Failed")
            await requests.schedule(job)
        for route in (each for each in ROUTES if names_a_job(each) and Role.OPERATE in each.right.value):
            for job in (INSIDE, *OUTSIDE):
                method, target, body = await requests.of(route, job)
                response = await team.request(method, target, body)
                case = f"{method} {target}: {response.status} {response.body[:500]}"
                if job == INSIDE or route.right in READING:
                    assert response.status < 300, case
                else:
                    assert response.status == 403, case
                    assert b"The caller has the role 'operate' for deploy-*, smoke." in response.body, case
                assert VALUE.encode() not in response.body, case


async def test_bulk_action_takes_only_its_own_jobs_and_no_command_has_the_second_clause(
    tmp_path, orchestrator, monkeypatch
):
    async with clients_of(tmp_path, orchestrator) as clients:
        own, other = await started(clients.admin, INSIDE), await started(clients.admin, "payroll")
        commands, execute = [], ApiContext.command

        async def record(api, command, context):
            commands.append(command)
            return await execute(api, command, context)

        monkeypatch.setattr(ApiContext, "command", record)
        team = clients.operate_and_read
        assert {each["Id"] for each in (await team.get("/runs?from=0")).json} == {own, other}
        assert (await team.post("/runs/cancel?from=0")).json == {"Count": 1}
        assert (await team.post(f"/runs/{other}/cancel")).status == 403
        assert (await team.get(f"/job/payroll/{other}")).json["Status"] == "Running"
        assert commands[-1].grant == Grant(Role.OPERATE, "operate_and_read", ("deploy-*", "smoke"))


async def test_it_confirms_concurrency_keys_only_of_the_jobs_that_it_operates(tmp_path, orchestrator):
    async with clients_of(tmp_path, orchestrator) as clients:
        own = (await clients.admin.post(f"/job/{INSIDE}", {"ConcurrencyKey": "acme"})).json["Id"]
        await clients.admin.post("/job/payroll", {"ConcurrencyKey": "acme"})
        team = clients.operate_and_read
        assert [each["Id"] for each in (await team.get("/runs?concurrencyKey=acme")).json] == [own]
        assert (await team.get("/runs?concurrencyKey=acme&job=payroll")).status == 403


@pytest.mark.slow
async def test_trigger_keeps_its_own_runs_and_sees_no_others_of_that_job(tmp_path, orchestrator):
    async with clients_of(tmp_path, orchestrator) as clients:
        team = clients.trigger_and_read
        own, foreign = await started(team, INSIDE), await started(clients.admin, INSIDE)
        readable, hidden = await started(clients.admin, "payroll"), await started(clients.admin, "payroll-open")
        for route in ("/runs/{}", "/runs/{}/status", "/runs/{}/status?progress=true"):
            statuses = [(await team.get(route.format(run))).status for run in (own, foreign, readable, hidden)]
            assert statuses == [200, 404, 200, 404], route
        assert (await team.get(f"/job/{INSIDE}/{foreign}")).status == 404
        assert [each["Id"] for each in (await team.get(f"/runs?job={INSIDE}")).json] == [own]
        listed = (await team.get(f"/runs/status?id={own},{foreign},{readable},{hidden}")).json
        assert [each["Id"] for each in listed] == [own, readable]
        assert (await team.get(f"/events?job={INSIDE}")).status == 403
        assert (await team.post("/job/payroll")).status == 403
        cancelled = [(await team.post(f"/runs/{run}/cancel")).status for run in (foreign, readable, hidden)]
        assert cancelled == [404, 403, 404]
        assert (await team.post(f"/runs/{own}/cancel")).status < 300


async def test_whoami_names_both_clauses(tmp_path, orchestrator):
    async with clients_of(tmp_path, orchestrator) as clients:
        shown = (await clients.operate_and_read.get("/whoami")).json
        assert (shown["Role"], shown["Jobs"], shown["Reads"]) == ("operate", ["deploy-*", "smoke"], ["*"])
        assert "Reads" not in (await clients.operate.get("/whoami")).json
