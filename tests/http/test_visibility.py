"""Who may do what: every kind of caller on every route that touches a job, private or public.

Add each new route of that kind to `ASKED`.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping
from ipaddress import ip_network
from typing import Any, Final, NamedTuple

import pytest
import trio

from slimjobs.core.orchestrators.ports import NullAuthenticator
from slimjobs.eventlog.events.definitions import Definition, EnvironmentVariable, Visibility
from slimjobs.http.context import ApiSettings
from slimjobs.http.routes.table import ROUTES
from tests.http.support.client import Client, Response, running
from tests.http.support.live_node import FakeOrchestrator, node_with_history

NETWORK, POD, PROXY, STRANGER = "127.0.0.2", "127.0.1.3", "127.0.2.4", "127.0.3.5"
TOKEN: Final = "of.an-insider"
SETTINGS: Final = ApiSettings(
    trusted_networks=(ip_network(f"{NETWORK}/32"),), trusted_proxies=(ip_network(f"{PROXY}/32"),)
)


class Insiders(NullAuthenticator):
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
    "with the token of an insider": Caller(STRANGER, {"authorization": f"Bearer {TOKEN}"}, True),
    "a stranger": Caller(STRANGER, {}, False),
    "a stranger behind a trusted proxy": Caller(PROXY, {"x-forwarded-for": STRANGER}, False),
    "for whom nobody vouches": Caller(POD, {"x-forwarded-for": POD}, False),
    "with another token": Caller(STRANGER, {"authorization": "Bearer of.a-stranger"}, False),
    "a page of another site": Caller(POD, {"origin": "https://evil.example"}, False),
}


class Asked(NamedTuple):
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
ASKED: Final[tuple[Asked, ...]] = (
    Asked("POST /job/{name}", "/job/{job}", 202),
    Asked("POST /job/{name}", "/job/{job}", 400, "{"),
    Asked("POST /job/{name}", "/job/{job}", 400, '{"Unknown": 1}'),
    Asked("POST /job/{name}/{id}", "/job/{job}/a/path", 202),
    Asked("POST /job/{name}/{id}", "/job/{job}/a/path", 202, chunked=True),
    Asked("POST /jobs", "/jobs", 400, '[{"Name": "{job}", "Unknown": 1}]', chunked=True),
    Asked("POST /jobs", "/jobs", 202, '[{"Name": "open"}, {"Name": "{job}"}]'),
    Asked("POST /jobs", "/jobs", 400, '[{"Name": "{job}", "Unknown": 1}]'),
    Asked("GET /job/{name}", "/job/{job}", 200),
    Asked("GET /job/{name}", "/job/{job}?limit=none", 400),
    Asked("GET /job/{name}/{id}", "/job/{job}/{run}", 200),
    Asked("GET /job/{name}/{id}", "/job/{job}/{run}?wait=0.01&consistency=stale", 200),
    Asked("GET /job/{name}/{id}", f"/job/{{job}}/{NO_RUN}", 404),
    Asked("GET /job/{name}/{id}", "/job/{job}/none", 404),
    Asked("GET /job/{name}/{id}/logs", "/job/{job}/{run}/logs", 200),
    Asked("GET /job/{name}/{id}/logs", f"/job/{{job}}/{NO_RUN}/logs", 404),
    Asked("GET /runs", "/runs?job={job}", 200),
    Asked("GET /runs", "/runs?job={job}&format=csv", 200),
    Asked("GET /runs/{id}", "/runs/{run}", 200, denied=404),  # a 403 would reveal that the run exists
    Asked("GET /runs/{id}/logs", "/runs/{run}/logs", 200, denied=404),
    Asked("GET /stats", "/stats?job={job}", 200),
    Asked("GET /changes", "/changes?job={job}", 200),
    Asked("POST /job/{name}/{id}/logs", "/job/{job}/{run}/logs", 202),
    Asked("DELETE /job/{name}/{id}", "/job/{job}/{run}?unknown=1", 400),
    Asked("DELETE /job/{name}/{id}", "/job/{job}/{run}", 200),
    Asked("DELETE /job/{name}/{id}", f"/job/{{job}}/{NO_RUN}", 404),
    Asked("POST /job-schedules/{name}", "/job-schedules/{job}", 201, PLAN),
    Asked("POST /job-schedules/{name}", "/job-schedules/{job}", 400),
    Asked("GET /job-schedules/{name}", "/job-schedules/{job}", 200),
    Asked("GET /job-schedules/{name}/{id}", "/job-schedules/{job}/{schedule}", 200),
    Asked("GET /job-schedules/{name}/{id}", f"/job-schedules/{{job}}/{NO_RUN}", 404),
    Asked("GET /job-schedules/{name}/{id}", "/job-schedules/{job}/none", 404),
    Asked("GET /job-schedules/{name}/{id}/fires", "/job-schedules/{job}/{schedule}/fires", 200),
    Asked("GET /job-schedules/{name}/{id}/fires", f"/job-schedules/{{job}}/{NO_RUN}/fires", 404),
    Asked("POST /job-schedules/{name}/{id}/pause", "/job-schedules/{job}/{schedule}/pause", 200),
    Asked("POST /job-schedules/{name}/{id}/resume", "/job-schedules/{job}/{schedule}/resume", 200),
    Asked("POST /job-schedules/{name}/{id}/run", "/job-schedules/{job}/{schedule}/run", 202),
    Asked("POST /job-schedules/{name}/{id}/run", f"/job-schedules/{{job}}/{NO_RUN}/run", 404),
    Asked("DELETE /job-schedules/{name}/{id}", "/job-schedules/{job}/{schedule}", 204),
    Asked("DELETE /job-schedules/{name}/{id}", "/job-schedules/{job}/none", 404),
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
    visibility=Visibility.PUBLIC,
    number_parallel_job=50,
    pod_template=TEMPLATE,
)
CLOSED: Final = Definition(image="closed:1", environments=VARIABLES, number_parallel_job=50, pod_template=TEMPLATE)


@pytest.fixture
async def insider(tmp_path) -> AsyncIterator[Client]:
    """A client in front of a node with one job that is open to everybody, and one that is not."""
    definitions = [("default", Definition()), ("open", OPEN), ("closed", CLOSED)]
    async with (
        node_with_history(tmp_path / "data", definitions, FakeOrchestrator()) as node,
        running(node, SETTINGS, insiders=Insiders()) as client,
    ):
        client.address = NETWORK
        yield client


def as_caller(insider: Client, caller: Caller) -> Client:
    return Client(insider.port, insider.stop, judged=True, address=caller.address)


async def names_of(insider: Client, job: str) -> Mapping[str, str]:
    """The name of the job, a running run of it, and a schedule of it."""
    run = (await insider.post(f"/job/{job}")).json["Id"]
    with trio.fail_after(10):
        while (await insider.get(f"/job/{job}/{run}?wait=0.05")).json["Status"] != "Running":
            pass
    return {"job": job, "run": run, "schedule": (await insider.post(f"/job-schedules/{job}", PLAN.encode())).json["Id"]}


async def answered(client: Client, asked: Asked, caller: Caller, names: Mapping[str, str]) -> Response:
    target, body = asked.target, asked.body
    for name, value in names.items():
        target, body = target.replace(f"{{{name}}}", value), body.replace(f"{{{name}}}", value)
    return await client.request(asked.method, target, body.encode(), chunked=asked.chunked, headers=caller.headers)


def test_no_route_that_touches_a_job_is_left_out() -> None:
    routes = {f"{route.method} {route.path}" for route in ROUTES if route.subject in ("runs", "schedules", "history")}
    assert {asked.route for asked in ASKED} == routes - {"GET /jobs/status"}


@pytest.mark.parametrize("job", ["open", "closed"])
@pytest.mark.parametrize("who", CALLERS)
async def test_who_may_do_what(insider: Client, who: str, job: str) -> None:
    caller = CALLERS[who]
    client, names = as_caller(insider, caller), await names_of(insider, job)
    may = caller.internal or job == "open"
    told = set[str]()
    for asked in ASKED:
        answer = await answered(client, asked, caller, names)
        assert answer.status == (asked.status if may else asked.denied), (asked, answer.body)
        if answer.status == 403:
            told.add(answer.json["detail"])
    assert told == (set() if may else {"Job 'closed' is private: only internal callers may use it."})


@pytest.mark.parametrize("who", CALLERS)
async def test_nobody_from_outside_sees_a_value_or_the_name_of_a_private_job(insider: Client, who: str) -> None:
    caller = CALLERS[who]
    client, names = as_caller(insider, caller), await names_of(insider, "open")
    own = {"Schedule": "0 0 1 1 *", "Environments": [{"name": "OWN", "value": VALUE}]}
    await insider.post("/job-schedules/open", own)
    status, run, schedules = [
        await client.get(target, caller.headers)
        for target in ("/jobs/status", f"/job/open/{names['run']}", "/job-schedules/open")
    ]
    shown = [environments_in(answer.json) for answer in (status, run, schedules)]
    reference = {"name": "REFERENCE", "valueFrom": {"secretKeyRef": {"name": "a-secret", "key": "a-key"}}}
    if caller.internal:
        own_variable = {"name": "OWN", "value": VALUE}
        variables = [{"name": "LITERAL", "value": VALUE}, reference]
        assert shown == [[variables, [own_variable], variables], [variables], [[own_variable]]]
        assert b"closed" in status.body
        return
    masked = [{"name": "LITERAL"}, {"name": "REFERENCE"}]
    assert shown == [[[{"name": "OWN"}], masked], [masked], [[{"name": "OWN"}]]]
    for answer in (status, run, schedules):
        assert VALUE.encode() not in answer.body
        assert b"closed" not in answer.body


@pytest.mark.parametrize("who", ["from a trusted network", "a stranger"])
async def test_history_hides_what_live_routes_hide(insider: Client, who: str) -> None:
    caller = CALLERS[who]
    client, names = as_caller(insider, caller), await names_of(insider, "open")
    closed = await names_of(insider, "closed")
    await insider.delete(f"/job/closed/{closed['run']}")
    own = {"Schedule": "0 0 1 1 *", "Environments": [{"name": "OWN", "value": VALUE}]}
    await insider.post("/job-schedules/open", own)
    lists = [f"/{name}?format={form}" for name in ("runs", "changes") for form in ("json", "csv", "ndjson")]
    for target, hidden in {
        **dict.fromkeys(lists, (VALUE, "closed", NETWORK)),
        "/changes?job=open": ("a-secret", "a-key"),
        f"/runs/{names['run']}": (VALUE, "a-secret", NETWORK),
        f"/runs?q={VALUE[:9]}": (names["run"],),
        "/stats": ("closed",),
    }.items():
        answer = await client.get(target)
        assert answer.status == 200
        assert [text.encode() in answer.body for text in hidden] == [caller.internal] * len(hidden), target


def environments_in(shown: Any) -> list[Any]:
    """Every list of variables in an answer, in order."""
    if isinstance(shown, list):
        return [found for each in shown for found in environments_in(each)]
    if not isinstance(shown, dict):
        return []
    here = [shown["Environments"]] if shown.get("Environments") else []
    return here + [found for each in shown.values() for found in environments_in(each)]
