"""The access matrix: every kind of caller on every route that touches a job, private or public.

Add each new route of that kind to `ROUTE_CASES`.
"""

from __future__ import annotations

import base64
from collections.abc import AsyncIterator, Mapping
from ipaddress import ip_network
from typing import Any, Final, NamedTuple

import pytest
import trio

from slimjobs.core.ports import NullAuthenticator
from slimjobs.eventlog.events.definitions import Definition, EnvironmentVariable, Hook, Visibility
from slimjobs.http.context import ApiSettings
from slimjobs.http.middleware.origins import OPEN_TO_OTHER_ORIGINS
from slimjobs.http.middleware.trust import OTHER_ORIGIN, UNKNOWN_TOKEN
from slimjobs.http.routes.table import ROUTES
from slimjobs.http.routes.triggers.hooks import HOOK_REFUSED
from tests.http.support.client import Client, Response, running
from tests.http.support.live_node import FakeOrchestrator, node_with_history
from tests.http.support.runs import started

NETWORK, POD, PROXY, EXTERNAL_ADDRESS = "127.0.0.2", "127.0.1.3", "127.0.2.4", "127.0.3.5"
TOKEN: Final = "valid.token"
SETTINGS: Final = ApiSettings(
    trusted_networks=(ip_network(f"{NETWORK}/32"),), trusted_proxies=(ip_network(f"{PROXY}/32"),)
)


class FakeAuthenticator(NullAuthenticator):
    """One pod and one token."""

    def has_address(self, address: str) -> bool:
        return address == POD

    async def has_token(self, token: str, address: str) -> bool:
        await trio.lowlevel.checkpoint()
        return token == TOKEN


class Caller(NamedTuple):
    """Where a request comes from, its additional headers, and whether they make it internal."""

    address: str
    headers: Mapping[str, str]
    internal: bool


CALLERS: Final[Mapping[str, Caller]] = {
    "from a trusted network": Caller(NETWORK, {}, True),
    "a pod of the namespace": Caller(POD, {}, True),
    "a pod behind a trusted proxy": Caller(PROXY, {"x-forwarded-for": POD}, True),
    "with a valid token": Caller(EXTERNAL_ADDRESS, {"authorization": f"Bearer {TOKEN}"}, True),
    "an external caller": Caller(EXTERNAL_ADDRESS, {}, False),
    "an external caller behind a trusted proxy": Caller(PROXY, {"x-forwarded-for": EXTERNAL_ADDRESS}, False),
    "for whom nobody vouches": Caller(POD, {"x-forwarded-for": POD}, False),
    "with another token": Caller(EXTERNAL_ADDRESS, {"authorization": "Bearer invalid.token"}, False),
    "a page of another site": Caller(POD, {"origin": "https://evil.example"}, False),
}


class RouteCase(NamedTuple):
    """A request, the status for a caller that may make it, and the status if it is `denied`.

    Names in braces are of the job, a run and a schedule.
    """

    route: str
    target: str
    status: int
    body: str = ""
    chunked: bool = False
    denied: int = 403

    @property
    def method(self) -> str:
        return self.route.partition(" ")[0]


NO_RUN: Final = "a" * 16
PLAN: Final = '{"Schedule": "0 0 1 1 *"}'
# The order matters: something must exist before it is deleted.
ROUTE_CASES: Final[tuple[RouteCase, ...]] = (
    RouteCase("POST /job/{name}", "/job/{job}", 202),
    RouteCase("POST /job/{name}", "/job/{job}", 400, "{"),
    RouteCase("POST /job/{name}", "/job/{job}", 400, '{"Unknown": 1}'),
    RouteCase("POST /job/{name}/{id}", "/job/{job}/a/path", 202),
    RouteCase("POST /job/{name}", "/job/{job}?wait=0.01", 202),
    RouteCase("POST /dry-run/{name}", "/dry-run/{job}", 200),
    RouteCase("POST /dry-run/{name}", "/dry-run/{job}", 400, "{"),
    RouteCase("POST /dry-run/{name}/{id}", "/dry-run/{job}/a/path", 200),
    RouteCase("POST /job/{name}/{id}", "/job/{job}/a/path", 202, chunked=True),
    RouteCase("POST /jobs", "/jobs", 400, '[{"Name": "{job}", "Unknown": 1}]', chunked=True),
    RouteCase("POST /jobs", "/jobs", 202, '[{"Name": "open"}, {"Name": "{job}"}]'),
    RouteCase("POST /jobs", "/jobs", 400, '[{"Name": "{job}", "Unknown": 1}]'),
    RouteCase("POST /hooks/{name}", "/hooks/{job}", 202, "[]"),
    RouteCase("POST /hooks/{name}", "/hooks/{job}", 400, "{"),
    RouteCase("GET /job/{name}", "/job/{job}", 200),
    RouteCase("GET /job/{name}", "/job/{job}?limit=none", 400),
    RouteCase("GET /job/{name}/{id}", "/job/{job}/{run}", 200),
    RouteCase("GET /job/{name}/{id}", "/job/{job}/{run}?wait=0.01&consistency=stale", 200),
    RouteCase("GET /job/{name}/{id}", f"/job/{{job}}/{NO_RUN}", 404),
    RouteCase("GET /job/{name}/{id}", "/job/{job}/none", 404),
    RouteCase("GET /job/{name}/{id}/logs", "/job/{job}/{run}/logs", 200),
    RouteCase("GET /job/{name}/{id}/logs", f"/job/{{job}}/{NO_RUN}/logs", 404),
    RouteCase("GET /runs", "/runs?job={job}", 200),
    RouteCase("GET /runs", "/runs?job={job}&format=csv", 200),
    RouteCase("GET /runs/{id}", "/runs/{run}", 200, denied=404),  # a 403 would reveal that the run exists
    RouteCase("GET /runs/{id}/status", "/runs/{run}/status", 200, denied=404),
    RouteCase("GET /runs/{id}/comparison", "/runs/{run}/comparison", 200, denied=404),
    RouteCase("GET /runs/{id}/logs", "/runs/{run}/logs", 200, denied=404),
    RouteCase("GET /jobs/status", "/jobs/status?job={job}", 200),
    RouteCase("GET /jobs/at", "/jobs/at?time=0&job={job}", 200),
    RouteCase("GET /stats", "/stats?job={job}", 200),
    RouteCase("GET /changes", "/changes?job={job}", 200),
    RouteCase("GET /logs", "/logs?grep=a&job={job}", 200),
    RouteCase("GET /skips", "/skips?job={job}", 200),
    RouteCase("POST /job/{name}/{id}/logs", "/job/{job}/{run}/logs", 202),
    RouteCase("POST /runs/{id}/retry", "/runs/{run}/retry", 409, denied=404),
    RouteCase("POST /runs/{id}/cancel", "/runs/{run}/cancel", 200, denied=404),
    RouteCase("DELETE /job/{name}/{id}", "/job/{job}/{run}?unknown=1", 400),
    RouteCase("DELETE /job/{name}/{id}", "/job/{job}/{run}", 200),
    RouteCase("DELETE /job/{name}/{id}", f"/job/{{job}}/{NO_RUN}", 404),
    RouteCase("POST /job-schedules/{name}", "/job-schedules/{job}", 201, PLAN),
    RouteCase("POST /job-schedules/{name}", "/job-schedules/{job}", 400),
    RouteCase("GET /job-schedules/{name}", "/job-schedules/{job}", 200),
    RouteCase("GET /jobs/schedules", "/jobs/schedules?job={job}", 200),
    RouteCase("GET /job-schedules/{name}/{id}", "/job-schedules/{job}/{schedule}", 200),
    RouteCase("GET /job-schedules/{name}/{id}", f"/job-schedules/{{job}}/{NO_RUN}", 404),
    RouteCase("GET /job-schedules/{name}/{id}", "/job-schedules/{job}/none", 404),
    RouteCase("GET /job-schedules/{name}/{id}/fires", "/job-schedules/{job}/{schedule}/fires", 200),
    RouteCase("GET /job-schedules/{name}/{id}/fires", f"/job-schedules/{{job}}/{NO_RUN}/fires", 404),
    RouteCase("POST /job-schedules/{name}/{id}/pause", "/job-schedules/{job}/{schedule}/pause", 200),
    RouteCase("POST /job-schedules/{name}/{id}/resume", "/job-schedules/{job}/{schedule}/resume", 200),
    RouteCase("POST /job-schedules/{name}/{id}/run", "/job-schedules/{job}/{schedule}/run", 202),
    RouteCase("POST /job-schedules/{name}/{id}/run", f"/job-schedules/{{job}}/{NO_RUN}/run", 404),
    RouteCase("DELETE /job-schedules/{name}/{id}", "/job-schedules/{job}/{schedule}", 204),
    RouteCase("DELETE /job-schedules/{name}/{id}", "/job-schedules/{job}/none", 404),
)

VALUE: Final = "a-value-that-nobody-may-see"
VARIABLES: Final = (
    EnvironmentVariable("LITERAL", VALUE),
    EnvironmentVariable("REFERENCE", None, b'{"secretKeyRef":{"name":"a-secret","key":"a-key"}}'),
)
TEMPLATE: Final = b'{"spec":{"containers":[{"name":"main","env":[{"name":"MORE","value":"%s"}]}]}}' % VALUE.encode()
OPEN: Final = Definition(
    image="open:1",
    args=(VALUE,),  # from the template, as it is read
    environments=VARIABLES,
    hook=Hook(),
    visibility=Visibility.PUBLIC,
    number_parallel_job=50,
    pod_template=TEMPLATE,
)
CLOSED: Final = Definition(
    image="closed:1", environments=VARIABLES, hook=Hook(), number_parallel_job=50, pod_template=TEMPLATE
)


@pytest.fixture
async def internal_client(tmp_path) -> AsyncIterator[Client]:
    """A client in front of a node with one job that is open to everybody, and one that is not."""
    definitions = [("default", Definition()), ("open", OPEN), ("closed", CLOSED)]
    async with (
        node_with_history(tmp_path / "data", definitions, FakeOrchestrator()) as node,
        running(node, SETTINGS, authenticator=FakeAuthenticator()) as client,
    ):
        client.address = NETWORK
        yield client


def as_caller(client: Client, caller: Caller) -> Client:
    return Client(client.port, client.stop, validated=True, address=caller.address)


async def names_of(client: Client, job: str) -> Mapping[str, str]:
    """The name of the job, a running run of it, and a schedule of it."""
    run = await started(client, job)
    return {"job": job, "run": run, "schedule": (await client.post(f"/job-schedules/{job}", PLAN.encode())).json["Id"]}


async def send_case(client: Client, case: RouteCase, caller: Caller, names: Mapping[str, str]) -> Response:
    target, body = case.target, case.body
    for name, value in names.items():
        target, body = target.replace(f"{{{name}}}", value), body.replace(f"{{{name}}}", value)
    return await client.request(case.method, target, body.encode(), chunked=case.chunked, headers=caller.headers)


async def test_records_show_no_more_than_events_do(internal_client: Client) -> None:
    external = as_caller(internal_client, CALLERS["an external caller"])
    for method, target in (
        ("GET", "/log/records"),
        ("GET", "/log/snapshot"),
        ("PUT", f"/archives/{'0' * 16}"),
        ("DELETE", f"/archives/{'0' * 16}"),
    ):
        assert (await external.request(method, target)).status == 403
    page = (await internal_client.get("/log/records")).json
    assert (page["First"], page["Next"]) == (1, page["Committed"] + 1)
    assert any(VALUE.encode() in base64.b64decode(each["Payload"]) for each in page["Records"])
    assert VALUE.encode() in (await internal_client.get("/events")).body


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    ("archive", "body", "status"),
    [
        ("0" * 16, '{"Through": 1}', 200),
        ("0" * 16, '{"Through": 1.0, /* as in every body */}', 200),
        ("0" * 16, '{"Through": 999}', 409),
        ("0" * 16, "{}", 400),
        ("x", '{"Through": 1}', 400),
    ],
)
async def test_archive_report_is_validated(internal_client: Client, archive: str, body: str, status: int) -> None:
    assert (await internal_client.request("PUT", f"/archives/{archive}", body.encode())).status == status


def test_matrix_covers_all_job_routes() -> None:
    routes = {f"{route.method} {route.path}" for route in ROUTES if route.tag in ("runs", "schedules", "history")}
    internal_only = {f"{route.method} {route.path}" for route in ROUTES if route.external_error}
    assert {case.route for case in ROUTE_CASES} == routes - {
        "GET /attention",
        "GET /jobs/overview",  # it leaves jobs out instead of refusing; see test_job_overview_rights
        "GET /jobs/recent",
        "GET /runs/status",  # it leaves runs out instead of refusing; see test_work_status
        "GET /schedule-preview",
        "GET /status-jobs",
    } - internal_only


@pytest.mark.slow_after(3)
@pytest.mark.parametrize("job", ["open", "closed"])
@pytest.mark.parametrize("who", CALLERS)
async def test_access_matrix(internal_client: Client, who: str, job: str) -> None:
    caller = CALLERS[who]
    client = as_caller(internal_client, caller)
    author = as_caller(internal_client, CALLERS["an external caller"]) if job == "open" else internal_client
    names = await names_of(author, job)  # an external caller may touch only what external callers have made
    may = caller.internal or job == "open"
    shown = set[str]()
    for case in ROUTE_CASES:
        response = await send_case(client, case, caller, names)
        if (
            "origin" in caller.headers
            and case.method != "GET"
            and tuple(case.route.split()) not in OPEN_TO_OTHER_ORIGINS
        ):
            assert (response.status, OTHER_ORIGIN in response.json["detail"]) == (403, True), case
            continue
        assert response.status == (case.status if may else case.denied), (case, response.body)
        if response.status == 403:
            shown.add(response.json["detail"])
    detail = "Job 'closed' is private: only internal callers may use it."
    reason = f" {UNKNOWN_TOKEN}" if "authorization" in caller.headers else ""
    assert shown == (set() if may else {detail + reason, HOOK_REFUSED.detail + reason})


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("who", CALLERS)
async def test_external_caller_sees_no_private_data(internal_client: Client, who: str) -> None:
    caller = CALLERS[who]
    client, names = as_caller(internal_client, caller), await names_of(internal_client, "open")
    own = {"Schedule": "0 0 1 1 *", "Environments": [{"name": "OWN", "value": VALUE}]}
    await internal_client.post("/job-schedules/open", own)
    status, run, schedules = [
        await client.get(target, caller.headers)
        for target in ("/jobs/status", f"/job/open/{names['run']}", "/job-schedules/open")
    ]
    shown = [environments_in(response.json) for response in (status, run, schedules)]
    reference = {"name": "REFERENCE", "valueFrom": {"secretKeyRef": {"name": "a-secret", "key": "a-key"}}}
    if who == "from a trusted network":
        own_variable = {"name": "OWN", "value": VALUE}
        variables = [{"name": "LITERAL", "value": VALUE}, reference]
        assert shown == [[variables, [own_variable], variables], [variables], [[own_variable]]]
        assert b"closed" in status.body
        return
    masked = [{"name": "LITERAL"}, {"name": "REFERENCE"}]
    if caller.internal:  # a pod or a service account reads as the role `operate`
        assert shown == [[masked, [{"name": "OWN"}], masked], [masked], [[{"name": "OWN"}]]]
        assert b"closed" in status.body
        return
    assert shown == [[[{"name": "OWN"}], masked], [masked], [[{"name": "OWN"}]]]
    for response in (status, run, schedules):
        assert VALUE.encode() not in response.body
        assert b"closed" not in response.body


@pytest.mark.parametrize("who", ["from a trusted network", "an external caller"])
async def test_history_hides_what_live_routes_hide(internal_client: Client, who: str) -> None:
    caller = CALLERS[who]
    client, names = as_caller(internal_client, caller), await names_of(internal_client, "open")
    closed = await names_of(internal_client, "closed")
    await internal_client.delete(f"/job/closed/{closed['run']}")
    own = {"Schedule": "0 0 1 1 *", "Environments": [{"name": "OWN", "value": VALUE}]}
    await internal_client.post("/job-schedules/open", own)
    lists = [f"/{name}?format={form}" for name in ("runs", "changes") for form in ("json", "csv", "ndjson")]
    for target, hidden in {
        **dict.fromkeys(lists, (VALUE, "closed", NETWORK)),
        "/changes?job=open": ("a-secret", "a-key"),
        f"/runs/{names['run']}": (VALUE, "a-secret", NETWORK),
        f"/runs?q={VALUE[:9]}": (names["run"],),
        "/stats": ("closed",),
    }.items():
        response = await client.get(target)
        assert response.status == 200
        assert [text.encode() in response.body for text in hidden] == [caller.internal] * len(hidden), target


def environments_in(shown: Any) -> list[Any]:
    """Every list of variables in a response, in order."""
    if isinstance(shown, list):
        return [found for each in shown for found in environments_in(each)]
    if not isinstance(shown, dict):
        return []
    here = [shown["Environments"]] if shown.get("Environments") else []
    return here + [found for each in shown.values() for found in environments_in(each)]
