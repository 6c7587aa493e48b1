"""Web pages of other origins: they are external, can read nothing, and can use only a few actions."""

import re
from ipaddress import ip_network

import pytest

from slimjobs.core.node.access.tokens import AccessTokens
from slimjobs.core.ports import NullAuthenticator
from slimjobs.eventlog.events.definitions import Definition, Visibility
from slimjobs.http.context import ApiSettings
from slimjobs.http.middleware.origins import OPEN_TO_OTHER_ORIGINS, is_cross_origin
from slimjobs.http.middleware.trust import OTHER_ORIGIN, UNKNOWN_HOST, TrustPolicy
from slimjobs.http.routes.table import ROUTES
from tests.http.support.client import running
from tests.http.support.live_node import live_node

TOKEN = "0123456789abcdef-fedcba9876543210"
LOOPBACK = (ip_network("127.0.0.0/8"),)
OTHER_PAGES = {
    "plain HTTP": {"origin": "http://other.example"},
    "another port": {"origin": "http://test:8080", "sec-fetch-site": "same-site"},
    "sandboxed frame": {"origin": "null", "sec-fetch-site": "cross-site"},
}


def named(**headers):
    return {name.replace("_", "-").encode(): value.encode() for name, value in headers.items()}


@pytest.mark.parametrize(
    ("headers", "expected"),
    [
        (named(), False),
        (named(sec_fetch_site="none", sec_fetch_mode="navigate"), False),  # typed into the address bar
        (named(origin="http://jobs.example.com"), False),
        (named(origin="https://jobs.example.com"), False),  # a proxy ends TLS
        (named(origin="https://tools.example.com", sec_fetch_site="same-origin"), False),  # and changes Host
        (named(sec_fetch_site="same-site", sec_fetch_mode="navigate"), False),  # a link on another subdomain
        (named(sec_fetch_site="same-site", sec_fetch_mode="no-cors"), True),  # a script or image there
        (named(sec_fetch_site="same-site", sec_fetch_mode="navigate", origin="https://a.example.com"), True),  # a form
        (named(origin="http://jobs.example.com", sec_fetch_site="cross-site"), True),  # port 80, behind that proxy
        (named(origin="http://jobs.example.com:8080"), True),
        (named(origin="null"), True),
        (named(origin="http://other.example", sec_fetch_site="unknown"), True),
    ],
    ids=str,
)
def test_origin_is_judged_as_the_browser_does(headers, expected):
    assert is_cross_origin({b"host": b"jobs.example.com", **headers}, "http") is expected


def test_only_triggers_and_these_changes_are_open_to_other_origins():
    triggers = {"/job/{name}", "/job/{name}/{id}", "/job/{name}/{id}/logs", "/jobs", "/hooks/{name}"}
    dry_runs = {"/dry-run/{name}", "/dry-run/{name}/{id}"}
    schedule = "/job-schedules/{name}/{id}"
    of_schedules = {"/job-schedules/{name}", f"{schedule}/pause", f"{schedule}/resume", f"{schedule}/run"}
    posts = {("POST", path) for path in triggers | dry_runs | of_schedules}
    assert posts | {("DELETE", "/job/{name}/{id}"), ("DELETE", schedule)} == OPEN_TO_OTHER_ORIGINS


@pytest.mark.parametrize("page", OTHER_PAGES)
async def test_other_origin_cannot_act_even_on_public_jobs(tmp_path, page):
    (tmp_path / "tokens").write_text(f"alice:{TOKEN}")
    settings = ApiSettings(trusted_networks=LOOPBACK, access_tokens=AccessTokens(tmp_path / "tokens"))
    headers = {**OTHER_PAGES[page], "content-type": "text/plain", "authorization": f"Bearer {TOKEN}"}
    definitions = [("default", Definition()), ("open", Definition(image="a:1", visibility=Visibility.PUBLIC))]
    async with live_node(definitions) as live, running(live.node, settings) as client:
        run = (await client.post("/job/open", headers=headers)).json["Id"]
        guarded = [
            each for each in ROUTES if each.method != "GET" and (each.method, each.path) not in OPEN_TO_OTHER_ORIGINS
        ]
        assert {"/runs/{id}/cancel", "/runs/cancel", "/queues/{name}/pause"} <= {each.path for each in guarded}
        for route in guarded:
            target = re.sub(r"\{\w+\}", "open", route.path.replace("{id}", run))
            response = await client.request(route.method, f"{target}?job=open", headers=headers)
            assert (response.status, OTHER_ORIGIN in response.json["detail"]) == (403, True), route.path
        assert (await client.post("/job/secret", headers=headers)).status == 403


async def test_no_response_allows_another_origin(internal_client):
    asking = {"origin": "http://other.example", "access-control-request-method": "DELETE"}
    for method in ("OPTIONS", "GET"):
        response = await internal_client.request(method, "/job/fibonacci", headers=asking)
        assert [name for name in response.headers if name.startswith("access-control")] == []


@pytest.mark.parametrize(
    ("peer", "host", "refused"),
    [
        ("127.0.0.1", "rebound.example:5000", True),  # as through `kubectl port-forward`
        ("::1", "rebound.example", True),
        ("10.1.1.1", "rebound.example", True),
        ("127.0.0.1", "localhost:5000", False),
        ("127.0.0.1", "jobs.example.com", False),
        ("203.0.113.7", "public.example.com", False),  # the page's author could send this request as well
    ],
)
async def test_dns_rebinding_counts_as_another_origin(tmp_path, peer, host, refused):
    (tmp_path / "tokens").write_text(f"alice:{TOKEN}")
    tokens, headers = AccessTokens(tmp_path / "tokens"), named(host=host, origin=f"http://{host}")
    policy = TrustPolicy(
        [ip_network("10.0.0.0/8")], [], NullAuthenticator(), ["jobs.example.com"], access_tokens=tokens
    )
    caller = await policy.classify(peer, headers)
    assert (caller.rights.is_admin, caller.cross_origin, caller.reason == UNKNOWN_HOST) == (False, refused, refused)
    signed_in = await policy.classify(peer, headers | named(authorization=f"Bearer {TOKEN}"))
    assert (signed_in.rights.is_admin, signed_in.cross_origin) == (True, False)
