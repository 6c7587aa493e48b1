"""Which callers count as internal, and how often an external address may ask."""

from __future__ import annotations

from ipaddress import ip_network

import pytest
from hypothesis import given
from hypothesis import strategies as st

from slimjobs.core.configuration.host import Environment
from slimjobs.core.configuration.settings import read_settings
from slimjobs.core.orchestrators.ports import NullAuthenticator
from slimjobs.http.context import own_names
from slimjobs.http.middleware.trust import TrustPolicy

INSIDE, OUTSIDE, PROXY, PROXY_2 = "10.1.1.1", "203.0.113.7", "10.9.0.1", "10.9.0.2"
POD, POD_6, TOKEN = "198.51.100.5", "2001:db8::5", "a.token-of_ours"


class Insiders(NullAuthenticator):
    """One pod with two addresses, and one token. `shown` are the tokens that it was asked about."""

    def __init__(self) -> None:
        self.shown: list[str] = []

    def has_address(self, address: str) -> bool:
        return address in (POD, POD_6)

    async def has_token(self, token: str, address: str) -> bool:
        self.shown.append(token)
        return token == TOKEN


def judge_of(insiders: Insiders) -> TrustPolicy:
    networks = [ip_network("10.0.0.0/8"), ip_network("fd00::/8")]
    return TrustPolicy(networks, [ip_network("10.9.0.0/16")], insiders)


async def internal(peer: str, **headers: str) -> bool:
    return await judged(Insiders(), peer, **headers)


async def judged(insiders: Insiders, peer: str, **headers: str) -> bool:
    """Whether a request with these headers is internal, according to these insiders."""
    named = {name.replace("_", "-").encode(): value.encode("latin-1") for name, value in headers.items()}
    return (await judge_of(insiders).classify(peer, named)).internal


@pytest.mark.parametrize("peer", [INSIDE, "::ffff:10.1.1.1", "fd00::1", "fd00::1%eth0", PROXY])
async def test_whose_address_is_in_a_trusted_network_is_internal(peer: str) -> None:
    assert await internal(peer)


@pytest.mark.parametrize("peer", [OUTSIDE, "::ffff:203.0.113.7", "2001:db8::1", "", "unix", "10.1.1", "10.1.1.1.1"])
async def test_everyone_else_is_external(peer: str) -> None:
    assert not await internal(peer)


@pytest.mark.parametrize(
    "headers",
    [
        {"x_forwarded_for": INSIDE},
        {"x_forwarded_for": ""},
        {"forwarded": f"for={INSIDE}"},
        {"x_real_ip": INSIDE},
    ],
    ids=str,
)
async def test_forwarding_headers_of_a_peer_that_is_no_trusted_proxy_make_it_external(headers: dict[str, str]) -> None:
    assert not await internal(INSIDE, **headers)
    assert not await internal(OUTSIDE, **headers)


@pytest.mark.parametrize(
    ("headers", "verdict"),
    [
        ({"x_forwarded_for": INSIDE}, True),
        ({"x_forwarded_for": OUTSIDE}, False),
        ({"x_forwarded_for": f"{OUTSIDE}, {INSIDE}"}, True),
        ({"x_forwarded_for": f"{INSIDE}, {OUTSIDE}"}, False),
        ({"x_forwarded_for": f"{INSIDE}, {PROXY_2}"}, True),
        ({"x_forwarded_for": f"{INSIDE}, {OUTSIDE}, {PROXY_2}"}, False),
        ({"x_forwarded_for": PROXY_2}, True),
        ({"x_forwarded_for": f"{INSIDE}:4711"}, True),
        ({"x_forwarded_for": "[fd00::1]:4711"}, True),
        ({"x_forwarded_for": "::ffff:10.1.1.1"}, True),
        ({"x_forwarded_for": f"{INSIDE}, unknown"}, False),
        ({"x_forwarded_for": ""}, False),
        ({"forwarded": f"for={INSIDE};proto=http"}, True),
        ({"forwarded": 'proto=http; For="[fd00::1]:80"'}, True),
        ({"forwarded": f"for={INSIDE}, for={OUTSIDE}"}, False),
        ({"forwarded": f'for="{INSIDE}, for={OUTSIDE}'}, False),
        ({"forwarded": "by=10.1.1.1"}, False),
        ({"forwarded": f'for={OUTSIDE};host="x,for={INSIDE}";proto=http'}, False),
        ({"forwarded": f'host="x;for={INSIDE}";for={OUTSIDE}'}, False),
        ({"forwarded": f'host="a, \\"b\\"; c";for={INSIDE}'}, True),
        ({"forwarded": f"for={OUTSIDE};for={INSIDE}"}, False),
        ({"forwarded": f"for={INSIDE};"}, False),
        ({"forwarded": "for=_hidden"}, False),
        ({"forwarded": f"for={INSIDE}", "x_forwarded_for": INSIDE}, False),
        ({"x_real_ip": INSIDE}, False),
    ],
    ids=str,
)
async def test_behind_trusted_proxies_the_address_that_the_nearest_saw_decides(
    headers: dict[str, str], verdict: bool
) -> None:
    assert await internal(PROXY, **headers) is verdict


@pytest.mark.parametrize(
    ("headers", "verdict"),
    [
        ({"host": "localhost:5000", "origin": "http://localhost:5000"}, True),
        ({"host": "localhost:5000", "origin": "http://localhost:8080"}, False),
        ({"host": "localhost:5000", "origin": "https://evil.example"}, False),
        ({"host": "localhost:5000", "origin": "null"}, False),
        ({"host": "localhost:5000", "origin": "http://["}, False),
        ({"host": "localhost:5000", "sec_fetch_site": "cross-site"}, False),
        ({"host": "localhost:5000", "sec_fetch_site": "same-origin"}, True),
    ],
    ids=str,
)
async def test_a_page_of_another_site_is_external_whoever_looks_at_it(headers: dict[str, str], verdict: bool) -> None:
    assert await internal(INSIDE, **headers) is verdict


@pytest.mark.parametrize("peer", ["127.0.0.1", "::1", INSIDE])
@pytest.mark.parametrize(
    ("host", "verdict"),
    [
        ("evil.example:5000", False),
        ("evil.example", False),
        ("EVIL.EXAMPLE.", False),
        ("evil.example..", False),
        ("localhost.evil.example", False),
        ("127.0.0.1.evil.example:80", False),
        ("slimfaas.jobs.svc.cluster.local.evil.example", False),
        ("evil.xn--p1ai", False),
        ("evil.jobs", False),
        ("slimfaas.jobs.example", False),
        ("LOCALHOST:5000", True),
        ("jobs.localhost", True),
        ("127.0.0.1:5000", True),
        ("10.1.1.1", True),
        ("[::1]:5000", True),
        ("[fd00::1]", True),
        ("this-machine:5000", True),
        ("ip-10-1-1-1.ec2.internal", True),
        ("slimjobs.test", True),
        ("box.home.arpa", True),
        ("slimfaas:5000", True),
        ("slimfaas.jobs:5000", True),
        ("slimfaas.slimfaas-demo", True),
        ("slimfaas.jobs.svc", True),
        ("slimfaas.jobs.svc.cluster.local:5000", True),
        ("slimfaas.jobs.svc.cluster.local.", True),
        ("slimfaas-0.slimfaas-nodes:5000", True),
        ("slimfaas-0.slimfaas-nodes.jobs", True),
        ("Jobs.Example.com:80", True),
        ("", True),
    ],
)
async def test_a_page_that_had_its_name_lead_here_is_external(peer: str, host: str, verdict: bool) -> None:
    networks = [ip_network("10.0.0.0/8"), ip_network("127.0.0.0/8"), ip_network("::1/128")]
    peers = "slimfaas-0=slimfaas-0.slimfaas-nodes.jobs.svc:3262"
    environment = {"SlimData__Peers": peers, "SlimFaas__HostNames": "jobs.example.com"}
    settings = read_settings(environment, {}, Environment("slimfaas-0", in_pod=True, namespace="jobs")).settings
    assert settings is not None
    judge = TrustPolicy(networks, [], Insiders(), frozenset(own_names(settings)))
    for said in ({}, {b"origin": f"http://{host}".encode()}):
        headers = {b"host": host.encode(), **said}
        assert (await judge.classify(peer, headers)).internal is verdict
        assert (await judge.classify(peer, headers | {b"authorization": f"Bearer {TOKEN}".encode()})).internal


async def test_an_insider_may_ask_by_any_name() -> None:
    assert await internal(POD, host="jobs.example")


async def test_a_trusted_proxy_vouches_for_an_address_and_not_for_a_name() -> None:
    assert await internal(PROXY, x_forwarded_for=INSIDE, host="slimfaas")
    assert not await internal(PROXY, x_forwarded_for=INSIDE, host="evil.example")


@given(st.text(), st.dictionaries(st.sampled_from([b"forwarded", b"x-forwarded-for", b"origin"]), st.binary()))
async def test_whatever_is_sent_there_is_a_verdict(peer: str, headers: dict[bytes, bytes]) -> None:
    for each in (peer, PROXY):
        assert (await judge_of(Insiders()).classify(each, headers)).internal in (True, False)


@pytest.mark.parametrize("peer", [POD, f"::ffff:{POD}", POD_6, "2001:DB8:0::5"])
async def test_who_has_the_address_of_an_insider_is_internal_and_shows_no_token_to_anybody(peer: str) -> None:
    insiders = Insiders()
    assert await judged(insiders, peer, authorization=f"Bearer {TOKEN}")
    assert await judged(insiders, PROXY, x_forwarded_for=peer)
    assert not await internal(peer, x_forwarded_for=peer)
    assert not await internal(peer, origin="https://evil.example")
    assert insiders.shown == []


@pytest.mark.parametrize(
    ("authorization", "shown", "verdict"),
    [
        (f"Bearer {TOKEN}", [TOKEN], True),
        (f"bearer  {TOKEN}", [TOKEN], True),
        ("Bearer another", ["another"], False),
        (f"Basic {TOKEN}", [], False),
        (f"Bearer {TOKEN}, Bearer {TOKEN}", [], False),
        (f"Bearer {TOKEN} ", [], False),
        ("Bearer ", [], False),
        ("Bearer t\xf6ken", [], False),
        ("", [], False),
    ],
)
async def test_a_stranger_is_internal_by_the_token_of_an_insider(
    authorization: str, shown: list[str], verdict: bool
) -> None:
    insiders = Insiders()
    assert await judged(insiders, OUTSIDE, authorization=authorization) is verdict
    assert insiders.shown == shown


@pytest.mark.parametrize(
    ("peer", "headers"),
    [
        (INSIDE, {}),
        (OUTSIDE, {"x_forwarded_for": INSIDE}),
        (OUTSIDE, {"x_real_ip": INSIDE}),
        (PROXY, {"x_forwarded_for": "unknown"}),
        (OUTSIDE, {"origin": "https://evil.example"}),
    ],
    ids=str,
)
async def test_a_token_that_cannot_change_the_verdict_is_shown_to_nobody(peer: str, headers: dict[str, str]) -> None:
    insiders = Insiders()
    assert await judged(insiders, peer, authorization=f"Bearer {TOKEN}", **headers) is (peer == INSIDE)
    assert insiders.shown == []


async def test_behind_a_trusted_proxy_a_token_speaks_for_whom_the_proxy_saw() -> None:
    assert await internal(PROXY, x_forwarded_for=OUTSIDE, authorization=f"Bearer {TOKEN}")
    assert not await internal(PROXY, x_forwarded_for=OUTSIDE, authorization="Bearer another")


@pytest.mark.parametrize(
    ("peer", "local"),
    [(POD, POD), (f"::ffff:{POD}", POD), (POD_6, POD_6), (PROXY, PROXY), ("127.0.0.6", POD), ("::6", POD_6)],
)
@pytest.mark.parametrize("headers", [{}, {b"x-forwarded-for": POD.encode()}], ids=str)
async def test_only_a_token_counts_behind_a_sidecar(peer, local, headers):
    everybody = [ip_network("0.0.0.0/0"), ip_network("::/0")]
    judge = TrustPolicy(everybody, everybody, Insiders(), local_token="secret")
    token = {**headers, b"authorization": f"Bearer {TOKEN}".encode()}
    assert not (await judge.classify(peer, headers, local)).internal
    assert (await judge.classify(peer, token, local)).internal
    assert not (await judge.classify(peer, {**token, b"origin": b"https://evil.example"}, local)).internal
    assert (await judge.classify(peer, {**headers, b"x-slimfaas-local-token": b"secret"}, local)).internal


@pytest.mark.parametrize(("address", "local_token"), [(INSIDE, None), ("127.0.0.1", "secret")])
async def test_own_address_is_trusted_outside_a_pod_and_for_port_forwarding(address, local_token):
    judge = TrustPolicy([ip_network("10.0.0.0/8"), ip_network("127.0.0.0/8")], [], Insiders(), local_token=local_token)
    assert (await judge.classify(address, {}, address)).internal


@pytest.mark.parametrize("local_token", [None, ""])
async def test_missing_local_token_matches_no_header(local_token):
    judge = TrustPolicy([], [], Insiders(), local_token=local_token)
    assert not (await judge.classify(OUTSIDE, {b"x-slimfaas-local-token": b""}, POD)).internal
