"""The address check for plaintext peers, with DNS and the pod watch changing under it."""

import socket

import pytest
import trio

from slimjobs.core.orchestrators.kubernetes.callers.authenticator import KubernetesAuthenticator
from slimjobs.core.orchestrators.kubernetes.callers.namespace_pods import MAX_STALE_SECONDS, NamespacePod, NamespacePods
from slimjobs.deploy.server.peer_addresses import CACHE_SECONDS, LOOKUP_SECONDS, PeerAddressCheck
from slimjobs.eventlog.transport.sockets import PeerAddress

PEER = PeerAddress("jobs-1", "jobs-1.nodes.test", 3262)


class Dns:
    def __init__(self):
        self.addresses = ["10.0.0.1"]
        self.lookups = 0
        self.seconds = 0.01

    async def getaddrinfo(self, *_):
        self.lookups += 1
        await trio.sleep(self.seconds)
        if not self.addresses:
            raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")
        return [(socket.AF_INET, socket.SOCK_STREAM, 6, "", (address, 0)) for address in self.addresses]


@pytest.fixture
async def dns():
    resolver = Dns()
    trio.socket.set_custom_hostname_resolver(resolver)
    return resolver


@pytest.mark.parametrize(
    ("host", "source", "accepted"),
    [
        ("10.0.0.1", "10.0.0.1", True),
        ("10.0.0.1", "::ffff:10.0.0.1", True),
        ("fd00::1", "fd00:0::1", True),
        ("127.0.0.2", "127.0.0.1", True),
        ("10.0.0.1", "10.0.0.2", False),
        ("10.0.0.1", "127.0.0.1", False),
        ("127.0.0.1", "127.0.0.6", False),
        ("10.0.0.1", "an address that has gone", False),
        ("a..b", "10.0.0.1", False),
    ],
)
async def test_source_must_be_the_configured_address(host, source, accepted):
    refusal = await PeerAddressCheck(None, lambda: True, None).verify(PeerAddress("b", host, 1), source)
    assert refusal == "" if accepted else "SlimData__CheckPeerAddresses" in refusal


@pytest.mark.parametrize("default", [True, False])
@pytest.mark.parametrize("setting", [True, False, None])
async def test_setting_overrides_the_cluster_default(setting, default, dns):
    refusal = await PeerAddressCheck(setting, lambda: default, None).verify(PEER, "10.0.0.2")
    assert bool(refusal) == (default if setting is None else setting)


@pytest.mark.parametrize("addresses", [["10.0.0.2"], []], ids=["moved", "gone"])
async def test_old_address_is_refused_after_dns_changes(addresses, dns, autojump_clock):
    check = PeerAddressCheck(True, lambda: True, None)
    assert not await check.verify(PEER, "10.0.0.1")
    dns.addresses = addresses
    await trio.sleep(CACHE_SECONDS)
    assert await check.verify(PEER, "10.0.0.1")
    assert bool(await check.verify(PEER, "10.0.0.2")) == (not addresses)


async def test_restarted_pod_is_accepted_while_dns_is_stale(dns, autojump_clock):
    pods = NamespacePods()
    pods.replace_all(
        [NamespacePod("jobs-1", ("10.0.0.2",), trusted=False), NamespacePod("web", ("10.0.0.3",), trusted=True)]
    )
    pods.confirm(trio.current_time())
    check = PeerAddressCheck(True, lambda: True, KubernetesAuthenticator(pods, None))
    assert not await check.verify(PEER, "10.0.0.2")
    assert await check.verify(PEER, "10.0.0.3")
    await trio.sleep(MAX_STALE_SECONDS + 1)
    assert await check.verify(PEER, "10.0.0.2")
    assert not await check.verify(PEER, "10.0.0.1")


@pytest.mark.parametrize("seconds", [0.01, 60], ids=["DNS answers", "DNS hangs"])
async def test_concurrent_connections_share_one_bounded_lookup(seconds, dns, autojump_clock):
    dns.seconds = seconds
    check = PeerAddressCheck(True, lambda: True, None)
    with trio.fail_after(LOOKUP_SECONDS + 0.1):
        async with trio.open_nursery() as nursery:
            for _ in range(64):
                nursery.start_soon(check.verify, PEER, "10.0.0.9")
    assert dns.lookups == 1
