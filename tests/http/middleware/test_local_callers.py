"""Callers on the node's machine: their Unix users, the local token, and tokens that are refused."""

import os
from ipaddress import ip_network
from types import SimpleNamespace

import pytest

from slimjobs.core.node.access.tokens import AccessTokens
from slimjobs.core.ports import NullAuthenticator
from slimjobs.eventlog.events.roles import Role
from slimjobs.http.middleware import trust
from tests.http.support.client import LOOPBACK
from tests.http.support.roles import bearer, proxy_user, token_of, write_tokens

OWN = SimpleNamespace(uid=os.geteuid())
OTHER = SimpleNamespace(uid=os.geteuid() + 1)
UNKNOWN = SimpleNamespace(uid=None)
PROXY, LOCAL_TOKEN, JWT = "127.0.0.9", "1f" * 32, "eyJhbGciOiJSUzI1NiJ9.eyJzdWIiOiJhIn0.c2ln"
WITH_LOCAL_TOKEN = [{"authorization": f"Bearer {LOCAL_TOKEN}"}, {"x-slimfaas-local-token": LOCAL_TOKEN}]


async def classify(connection, headers=(), *, peer="127.0.0.1", local="127.0.0.1", networks=None, **options):
    policy = trust.TrustPolicy(networks, [ip_network(PROXY)], NullAuthenticator(), local_token=LOCAL_TOKEN, **options)
    encoded = {name.encode(): value.encode() for name, value in dict(headers).items()}
    return await policy.classify(peer, encoded, local, connection=connection)


@pytest.fixture
def tokens(tmp_path):
    return AccessTokens(write_tokens(tmp_path / "tokens"))


@pytest.mark.parametrize("peer", ["127.0.0.1", "127.3.4.5", "::1", "::ffff:127.0.0.1"])
async def test_default_trusts_only_the_own_user(peer):
    assert (await classify(OWN, peer=peer)).rights.is_admin
    assert (await classify(OTHER, peer=peer)).reason == trust.OTHER_USER
    assert (await classify(UNKNOWN, peer=peer)).reason == trust.UNKNOWN_OWNER
    assert not (await classify(None, peer=peer)).rights.has_role


async def test_root_is_external_if_the_node_is_not_root(monkeypatch):
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    assert not (await classify(SimpleNamespace(uid=0))).rights.has_role


async def test_own_user_is_external_on_another_address():
    assert not (await classify(OWN, peer="10.0.0.7", local="10.0.0.7")).rights.has_role


async def test_forwarded_loopback_address_is_external_by_default():
    assert not (await classify(OWN, {"x-forwarded-for": "127.0.0.1"}, peer=PROXY)).rights.has_role


async def test_listed_network_trusts_every_user_without_asking():
    assert (await classify(object(), networks=LOOPBACK)).rights.is_admin


async def test_own_user_has_the_internal_role():
    assert (await classify(OWN, internal_role=Role.READ)).rights.role is Role.READ


@pytest.mark.parametrize("headers", WITH_LOCAL_TOKEN, ids=list)
@pytest.mark.parametrize("networks", [None, ()])
async def test_local_token_counts_only_on_local_connections(headers, networks, tokens):
    options = {"networks": networks, "access_tokens": tokens}
    assert (await classify(OTHER, headers, **options)).rights.is_admin
    assert (await classify(UNKNOWN, headers, peer="10.0.0.7", local="10.0.0.7", **options)).rights.is_admin
    assert not (await classify(UNKNOWN, headers, peer="10.0.0.8", local="10.0.0.7", **options)).rights.has_role
    assert not (await classify(OTHER, headers | {"origin": "https://evil.example"}, **options)).rights.has_role


async def test_local_token_is_offered_only_to_callers_that_need_it_and_can_use_it():
    assert (await classify(OTHER)).may_use_local_token
    assert (await classify(OTHER, WITH_LOCAL_TOKEN[0])).may_use_local_token
    assert not (await classify(OWN)).may_use_local_token
    assert not (await classify(UNKNOWN, peer="10.0.0.8", local="10.0.0.7")).may_use_local_token


WRONG = [
    f"Bearer {token_of('trigger')[:-1]}",
    f"bearer {token_of('revoked')}",
    f"Bearer trigger:{token_of('trigger')}",
    f'Bearer "{token_of("trigger")}"',
    f"Bearer\t{token_of('trigger')}",
    f"Basic eDp5, Bearer {token_of('trigger')}",
    "Bearer a.named.token",
    "Bearer",
]


@pytest.mark.parametrize("authorization", WRONG)
@pytest.mark.parametrize("networks", [None, LOOPBACK], ids=["own user", "network"])
@pytest.mark.parametrize("further", [{}, WITH_LOCAL_TOKEN[1]], ids=["", "in the container"])
async def test_refused_token_never_gains_the_role_of_its_connection(tokens, authorization, networks, further):
    caller = await classify(OWN, {"authorization": authorization} | further, networks=networks, access_tokens=tokens)
    assert not caller.rights.has_role
    assert caller.token_refused
    assert caller.advice == trust.UNKNOWN_TOKEN


@pytest.mark.parametrize("authorization", [f"Bearer {JWT}", f"Bearer {JWT}.aXY.dGFn", "Basic eDp5", "Bearers x"])
async def test_credential_for_a_gateway_keeps_the_role_of_its_connection(tokens, authorization):
    assert (await classify(OWN, {"authorization": authorization}, access_tokens=tokens)).rights.is_admin


async def test_node_without_a_token_file_ignores_an_unknown_token():
    assert (await classify(OWN, bearer("unknown"))).rights.is_admin


@pytest.mark.parametrize("groups_header", [None, "X-Groups"])
async def test_user_of_a_proxy_keeps_the_role_with_the_proxys_own_token(tokens, groups_header):
    options = {"access_tokens": tokens, "user_header": "X-User", "groups_header": groups_header}
    caller = await classify(OTHER, proxy_user("admin") | bearer("opaque"), peer=PROXY, networks=LOOPBACK, **options)
    assert caller.rights.is_admin


@pytest.mark.parametrize("name", ["x-forwarded-for", "forwarded", "x-real-ip"])
async def test_visitor_of_a_local_proxy_cannot_sign_in_with_the_local_token(name):
    caller = await classify(OTHER, WITH_LOCAL_TOKEN[0] | {name: "203.0.113.9"}, peer=PROXY)
    assert not caller.rights.has_role
    assert not caller.may_use_local_token
