"""Classification of callers as internal or external."""

from __future__ import annotations

from ipaddress import ip_network

import pytest
from hypothesis import given
from hypothesis import strategies as st

from slimjobs.core.configuration.settings.host import Environment
from slimjobs.core.configuration.settings.settings import read_settings
from slimjobs.core.ports import NullAuthenticator
from slimjobs.http.context import service_names
from slimjobs.http.middleware.trust import TrustPolicy

INTERNAL_ADDRESS, EXTERNAL_ADDRESS, PROXY, PROXY_2 = "10.1.1.1", "203.0.113.7", "10.9.0.1", "10.9.0.2"
POD, POD_6, TOKEN = "198.51.100.5", "2001:db8::5", "a.token-of_ours"


class FakeAuthenticator(NullAuthenticator):
    """One pod with two addresses, and one token. It records the tokens that it reviewed."""

    def __init__(self) -> None:
        self.reviewed_tokens: list[str] = []

    def has_address(self, address: str) -> bool:
        return address in (POD, POD_6)

    async def has_token(self, token: str, address: str) -> bool:
        self.reviewed_tokens.append(token)
        return token == TOKEN


def policy_of(authenticator: FakeAuthenticator) -> TrustPolicy:
    networks = [ip_network("10.0.0.0/8"), ip_network("fd00::/8")]
    return TrustPolicy(networks, [ip_network("10.9.0.0/16")], authenticator)


async def internal(peer: str, **headers: str) -> bool:
    return await classify(FakeAuthenticator(), peer, **headers)


async def classify(authenticator: FakeAuthenticator, peer: str, **headers: str) -> bool:
    """Whether a request with these headers is internal, according to this authenticator."""
    named = {name.replace("_", "-").encode(): value.encode("latin-1") for name, value in headers.items()}
    return (await policy_of(authenticator).classify(peer, named)).rights.has_role


@pytest.mark.parametrize("peer", [INTERNAL_ADDRESS, "::ffff:10.1.1.1", "fd00::1", "fd00::1%eth0", PROXY])
async def test_trusted_network_is_internal(peer: str) -> None:
    assert await internal(peer)


@pytest.mark.parametrize(
    "peer", [EXTERNAL_ADDRESS, "::ffff:203.0.113.7", "2001:db8::1", "", "unix", "10.1.1", "10.1.1.1.1"]
)
async def test_other_addresses_are_external(peer: str) -> None:
    assert not await internal(peer)


@pytest.mark.parametrize(
    "headers",
    [
        {"x_forwarded_for": INTERNAL_ADDRESS},
        {"x_forwarded_for": ""},
        {"forwarded": f"for={INTERNAL_ADDRESS}"},
        {"x_real_ip": INTERNAL_ADDRESS},
    ],
    ids=str,
)
async def test_forwarding_by_untrusted_peer_is_external(headers: dict[str, str]) -> None:
    assert not await internal(INTERNAL_ADDRESS, **headers)
    assert not await internal(EXTERNAL_ADDRESS, **headers)


@pytest.mark.parametrize(
    ("headers", "caller"),
    [
        ({"x_forwarded_for": INTERNAL_ADDRESS}, True),
        ({"x_forwarded_for": EXTERNAL_ADDRESS}, False),
        ({"x_forwarded_for": f"{EXTERNAL_ADDRESS}, {INTERNAL_ADDRESS}"}, True),
        ({"x_forwarded_for": f"{INTERNAL_ADDRESS}, {EXTERNAL_ADDRESS}"}, False),
        ({"x_forwarded_for": f"{INTERNAL_ADDRESS}, {PROXY_2}"}, True),
        ({"x_forwarded_for": f"{INTERNAL_ADDRESS}, {EXTERNAL_ADDRESS}, {PROXY_2}"}, False),
        ({"x_forwarded_for": PROXY_2}, True),
        ({"x_forwarded_for": f"{INTERNAL_ADDRESS}:4711"}, True),
        ({"x_forwarded_for": "[fd00::1]:4711"}, True),
        ({"x_forwarded_for": "::ffff:10.1.1.1"}, True),
        ({"x_forwarded_for": f"{INTERNAL_ADDRESS}, unknown"}, False),
        ({"x_forwarded_for": ""}, False),
        ({"forwarded": f"for={INTERNAL_ADDRESS};proto=http"}, True),
        ({"forwarded": 'proto=http; For="[fd00::1]:80"'}, True),
        ({"forwarded": f"for={INTERNAL_ADDRESS}, for={EXTERNAL_ADDRESS}"}, False),
        ({"forwarded": f'for="{INTERNAL_ADDRESS}, for={EXTERNAL_ADDRESS}'}, False),
        ({"forwarded": "by=10.1.1.1"}, False),
        ({"forwarded": f'for={EXTERNAL_ADDRESS};host="x,for={INTERNAL_ADDRESS}";proto=http'}, False),
        ({"forwarded": f'host="x;for={INTERNAL_ADDRESS}";for={EXTERNAL_ADDRESS}'}, False),
        ({"forwarded": f'host="a, \\"b\\"; c";for={INTERNAL_ADDRESS}'}, True),
        ({"forwarded": f"for={EXTERNAL_ADDRESS};for={INTERNAL_ADDRESS}"}, False),
        ({"forwarded": f"for={INTERNAL_ADDRESS};"}, False),
        ({"forwarded": "for=_hidden"}, False),
        ({"forwarded": f"for={INTERNAL_ADDRESS}", "x_forwarded_for": INTERNAL_ADDRESS}, False),
        ({"x_real_ip": INTERNAL_ADDRESS}, False),
    ],
    ids=str,
)
async def test_trusted_proxy_chain_gives_client_address(headers: dict[str, str], caller: bool) -> None:
    assert await internal(PROXY, **headers) is caller


@pytest.mark.parametrize(
    ("headers", "caller"),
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
async def test_cross_site_request_is_external(headers: dict[str, str], caller: bool) -> None:
    assert await internal(INTERNAL_ADDRESS, **headers) is caller


@pytest.mark.parametrize("peer", ["127.0.0.1", "::1", INTERNAL_ADDRESS])
@pytest.mark.parametrize(
    ("host", "caller"),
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
async def test_dns_rebinding_is_external(peer: str, host: str, caller: bool) -> None:
    networks = [ip_network("10.0.0.0/8"), ip_network("127.0.0.0/8"), ip_network("::1/128")]
    peers = "slimfaas-0=slimfaas-0.slimfaas-nodes.jobs.svc:3262"
    environment = {"SlimData__Peers": peers, "SlimFaas__HostNames": "jobs.example.com"}
    settings = read_settings(environment, {}, Environment("slimfaas-0", in_pod=True, namespace="jobs")).settings
    assert settings is not None
    policy = TrustPolicy(networks, [], FakeAuthenticator(), frozenset(service_names(settings)))
    for text in ({}, {b"origin": f"http://{host}".encode()}):
        headers = {b"host": host.encode(), **text}
        assert (await policy.classify(peer, headers)).rights.is_admin is caller
        assert (await policy.classify(peer, headers | {b"authorization": f"Bearer {TOKEN}".encode()})).rights.has_role


async def test_known_pod_may_use_any_host() -> None:
    assert await internal(POD, host="jobs.example")


async def test_trusted_proxy_does_not_bypass_host_check() -> None:
    assert await internal(PROXY, x_forwarded_for=INTERNAL_ADDRESS, host="slimfaas")
    assert not await internal(PROXY, x_forwarded_for=INTERNAL_ADDRESS, host="evil.example")


@pytest.mark.slow
@given(st.text(), st.dictionaries(st.sampled_from([b"forwarded", b"x-forwarded-for", b"origin"]), st.binary()))
async def test_fuzzed_headers_are_classified(peer: str, headers: dict[bytes, bytes]) -> None:
    for each in (peer, PROXY):
        assert (await policy_of(FakeAuthenticator()).classify(each, headers)).rights.is_admin in (True, False)


@pytest.mark.parametrize("peer", [POD, f"::ffff:{POD}", POD_6, "2001:DB8:0::5"])
async def test_known_pod_needs_no_token_review(peer: str) -> None:
    authenticator = FakeAuthenticator()
    assert await classify(authenticator, peer, authorization=f"Bearer {TOKEN}")
    assert await classify(authenticator, PROXY, x_forwarded_for=peer)
    assert not await internal(peer, x_forwarded_for=peer)
    assert not await internal(peer, origin="https://evil.example")
    assert authenticator.reviewed_tokens == []


@pytest.mark.parametrize(
    ("authorization", "shown", "caller"),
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
async def test_valid_token_is_internal(authorization: str, shown: list[str], caller: bool) -> None:
    authenticator = FakeAuthenticator()
    assert await classify(authenticator, EXTERNAL_ADDRESS, authorization=authorization) is caller
    assert authenticator.reviewed_tokens == shown


@pytest.mark.parametrize(
    ("peer", "headers"),
    [
        (INTERNAL_ADDRESS, {}),
        (EXTERNAL_ADDRESS, {"x_forwarded_for": INTERNAL_ADDRESS}),
        (EXTERNAL_ADDRESS, {"x_real_ip": INTERNAL_ADDRESS}),
        (PROXY, {"x_forwarded_for": "unknown"}),
        (EXTERNAL_ADDRESS, {"origin": "https://evil.example"}),
    ],
    ids=str,
)
async def test_irrelevant_token_is_not_reviewed(peer: str, headers: dict[str, str]) -> None:
    authenticator = FakeAuthenticator()
    assert await classify(authenticator, peer, authorization=f"Bearer {TOKEN}", **headers) is (peer == INTERNAL_ADDRESS)
    assert authenticator.reviewed_tokens == []


async def test_token_review_uses_forwarded_address() -> None:
    assert await internal(PROXY, x_forwarded_for=EXTERNAL_ADDRESS, authorization=f"Bearer {TOKEN}")
    assert not await internal(PROXY, x_forwarded_for=EXTERNAL_ADDRESS, authorization="Bearer another")


@pytest.mark.parametrize(
    ("peer", "local"),
    [(POD, POD), (f"::ffff:{POD}", POD), (POD_6, POD_6), (PROXY, PROXY), ("127.0.0.6", POD), ("::6", POD_6)],
)
@pytest.mark.parametrize("headers", [{}, {b"x-forwarded-for": POD.encode()}], ids=str)
async def test_only_a_token_counts_behind_a_sidecar(peer, local, headers):
    everybody = [ip_network("0.0.0.0/0"), ip_network("::/0")]
    policy = TrustPolicy(everybody, everybody, FakeAuthenticator(), local_token="secret", in_pod=True)
    token = {**headers, b"authorization": f"Bearer {TOKEN}".encode()}
    assert not (await policy.classify(peer, headers, local)).rights.has_role
    assert (await policy.classify(peer, token, local)).rights.has_role
    assert not (await policy.classify(peer, {**token, b"origin": b"https://evil.example"}, local)).rights.has_role
    assert (await policy.classify(peer, {**headers, b"x-slimfaas-local-token": b"secret"}, local)).rights.is_admin


@pytest.mark.parametrize(("address", "in_pod"), [(INTERNAL_ADDRESS, False), ("127.0.0.1", True)])
async def test_own_address_is_trusted_without_sidecar(address, in_pod):
    policy = TrustPolicy([ip_network("10.0.0.0/8"), ip_network("127.0.0.0/8")], [], FakeAuthenticator(), in_pod=in_pod)
    assert (await policy.classify(address, {}, address)).rights.is_admin


async def test_missing_local_token_matches_no_header():
    policy = TrustPolicy([], [], FakeAuthenticator(), local_token="")
    assert not (await policy.classify("127.0.0.1", {b"x-slimfaas-local-token": b""}, "127.0.0.1")).rights.has_role
