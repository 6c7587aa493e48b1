"""Every route with every role, of a token and of a proxy's user, for a job inside and outside the role's patterns.

The requests are derived from the table of routes. `ALLOWED` states the rights a second time, so a new route fails here
until somebody has decided who may use it.
"""

import json

import pytest

from slimjobs.eventlog.events.roles import Role
from slimjobs.http.routes.parameters import JOB, RUN
from slimjobs.http.routes.table import ROUTES
from tests.http.support.live_node import node_with_history
from tests.http.support.roles import signed_in
from tests.http.support.route_requests import DEFINITIONS, IMPOSSIBLE, INSIDE, OUTSIDE, VALUE, Requests, has_job_filter

ALLOWED = {
    "read trigger operate backup": """isAlive isReady showOpenApi showCaller previewSchedule showDashboard
        showDashboardFile showDashboardFileInFolder showLogIndex""",
    "read trigger operate": """listRuns showRun showOutput showStatus listAttention searchRuns showRunHistory
        showKeptOutput searchOutput compareRun showWorkStatus listWorkStatuses showOverview""",
    "read operate": """showSlimFaasStatus listSchedules showSchedule listFires previewEdit searchSchedules
        showStats listChanges listSkips listRecentOutcomes
        showLoadsAt readEvents showMetrics listPools listMissing""",
    "trigger operate": """triggerRun triggerRunWithPath triggerRunWithPathOfTwo triggerRuns dryRun dryRunWithPath
        cancelRun deliverHook""",
    "operate": """deleteRun retryRun retryRuns cancelRuns deleteRuns pauseQueue resumeQueue limitQueue removeQueueLimit
        addSchedule setSchedule editSchedule removeSchedule pauseSchedule resumeSchedule runSchedule startRun
        deleteOutput retryMissing
        dismissJob dismissSchedule dismissRun dismissItem""",
    "backup": "readRecords readSnapshot reportArchive backUpCluster",
    "": """forgetArchive showCluster transferLeadership removeMember restoreSchedules resetClock pausePool resumePool
        listSchedulesOfOwner""",
}
"""The operations that these roles may use, besides `admin`."""

ROLES_OF = {name: {*roles.split(), "admin"} for roles, names in ALLOWED.items() for name in names.split()}


def jobs_of(route):
    if (
        JOB in route.parameters
        or RUN in route.parameters
        or route.name in ("triggerRuns", "retryMissing", "dismissItem")
    ):
        return INSIDE, *OUTSIDE
    return (None, INSIDE, *OUTSIDE) if has_job_filter(route) else (None,)


def test_every_route_declares_the_right_of_the_table():
    assert {route.name: set(route.right.value) for route in ROUTES} == ROLES_OF


@pytest.mark.parametrize(
    "role", [each if each is Role.OPERATE else pytest.param(each, marks=pytest.mark.slow) for each in Role]
)
@pytest.mark.parametrize("caller", ["token", pytest.param("user", marks=pytest.mark.slow)])
async def test_role_gets_exactly_its_routes_and_jobs(role, caller, tmp_path, orchestrator):
    async with (
        node_with_history(tmp_path / "data", DEFINITIONS.items(), orchestrator) as node,
        signed_in(node, tmp_path) as clients,
    ):
        clients = clients.users if caller == "user" else clients
        requests = Requests(clients, orchestrator)
        for job in (INSIDE, *OUTSIDE):
            await requests.run(job, "Failed")
            await requests.schedule(job)
        for route in ROUTES:
            for job in jobs_of(route):
                method, target, body = await requests.of(route, job)
                response = await getattr(clients, role).request(method, target, body)
                text = response.body.decode()
                case = f"{method} {target}: {response.status} {text[:2000]}"
                has_right = role in ROLES_OF[route.name]
                if has_right and (role is Role.ADMIN or job not in OUTSIDE):
                    assert response.status < 300 or response.status == IMPOSSIBLE.get(route.name), case
                elif has_right and route.path.startswith("/runs/{id}"):
                    assert response.status == 404, case
                else:
                    assert response.status == 403, case
                    assert f"needs the right '{route.right.value[0]}'" in text, case
                if role is not Role.ADMIN and route.name != "readRecords":
                    hidden = (VALUE, "payroll", *requests.outside_ids)
                    assert not [each for each in hidden if each in text and each not in f"{target} {body}"], case
        if role is not Role.ADMIN:
            for job in OUTSIDE:
                events = (await clients.admin.get(f"/events?job={job}")).body.splitlines()
                assert {json.loads(each).get("Actor", {}).get("User") for each in events} == {None, "admin"}
