"""The peer port of real nodes: the address check in new and upgraded clusters, and the move to TLS."""

import shutil
import socket
from functools import partial

import msgspec
import pytest

from slimjobs.eventlog.events.levels import EVENT_LEVEL
from slimjobs.eventlog.transport.frames import FrameReader, frame
from slimjobs.eventlog.transport.hello import PROTOCOL, Hello
from tests.deploy.cluster.support.load import Load
from tests.eventlog.transport.support.certificates import Authority
from tests.support.builds import CURRENT, FIRST_CODE, extract_release
from tests.support.clusters import Cluster, cluster
from tests.support.jobs import ENDLESS
from tests.support.network import Network
from tests.support.nodes import configuration
from tests.support.ports import LOOPBACK

pytestmark = pytest.mark.slow

JOBS = {"held": {"Command": ENDLESS}}
SETTING = "SlimData__CheckPeerAddresses"
WARNING = "peers are accepted from any address"
OTHER_ADDRESS = "127.0.0.9"
TLS_ALERT = 21


def send_hello(nodes, member, source):
    """Sends a plaintext Hello as node-2 from this address. Returns the Hello or the refusal; None if it closes."""
    hello = Hello(PROTOCOL, "", "node-2", 77, empty=True, guest=False, level=EVENT_LEVEL, version="test")
    frames = FrameReader()
    with socket.create_connection((LOOPBACK, nodes.raft_ports[member.name]), 10, (source, 0)) as connection:
        connection.sendall(frame(msgspec.msgpack.encode(hello)))
        try:
            while (body := frames.take()) is None:
                if not (received := connection.recv(4096)) or received[0] == TLS_ALERT:
                    return None
                frames.feed(received)
        except ConnectionResetError:
            return None
    return msgspec.msgpack.decode(body, type=Hello | str)


def start_alone(member, **settings):
    """Starts a node whose peers are down, so that it knows only what its directory holds."""
    member.start(**settings)
    member.until(lambda: member.try_request("GET", "/health").status == 200, "the node listens")


def assert_refuses_other_address(nodes, member):
    refusal = send_hello(nodes, member, OTHER_ADDRESS)
    assert isinstance(refusal, str), refusal
    assert OTHER_ADDRESS in refusal
    assert f"{SETTING}=false" in refusal


def test_new_cluster_checks_addresses(tmp_path):
    with cluster(tmp_path, JOBS) as nodes:
        node = nodes["node-1"]
        assert_refuses_other_address(nodes, node)
        node.expect_log(SETTING)
        nodes.stop()

        start_alone(node)
        assert_refuses_other_address(nodes, node)
        assert isinstance(send_hello(nodes, node, LOOPBACK), Hello)
        node.stop()

        start_alone(node, **{SETTING: "false"})
        assert isinstance(send_hello(nodes, node, OTHER_ADDRESS), Hello)
        node.stop()

        shutil.rmtree(node.directory)
        start_alone(node)
        assert_refuses_other_address(nodes, node)
        node.stop()
        assert not any(member.logged(WARNING) for member in nodes)


def test_upgraded_cluster_behind_nat_warns_and_replaces_a_member(tmp_path):
    settings = {"SlimFaas__JobsConfiguration": configuration(JOBS)}
    with Cluster(tmp_path, settings, network=partial(Network, source=OTHER_ADDRESS)) as nodes:
        first_release = extract_release(tmp_path / "released", release=FIRST_CODE)
        for member in nodes:
            member.start(first_release)
        nodes.ready().stop()
        for member in nodes:
            member.start(CURRENT)
        nodes.until(lambda: nodes.ready().view()["EventLevel"] == EVENT_LEVEL, "the level has risen")

        node = nodes["node-1"]
        node.stop()
        earlier = len(node.logged(WARNING))
        shutil.rmtree(node.directory)
        node.start()
        for member in nodes.ready():
            member.expect_log(WARNING)
        nodes.stop()
        assert [len(member.logged(WARNING)) for member in nodes] == [1, earlier + 1, 1]

        start_alone(node)
        assert isinstance(send_hello(nodes, node, OTHER_ADDRESS), Hello)
        node.stop()

        start_alone(node, **{SETTING: "true"})
        assert_refuses_other_address(nodes, node)


def test_move_to_tls_under_load(tmp_path):
    authority = Authority(tmp_path)
    with cluster(tmp_path, JOBS) as nodes:
        load = Load([member.port for member in nodes], ["held"], seed=1, think_seconds=0.5)
        with load.running():
            for allow_plaintext in ("true", "false"):
                for member in nodes:
                    files = authority.files(member.name)
                    member.stop()
                    member.start(
                        SlimData__TlsCertificate=str(files.certificate),
                        SlimData__TlsKey=str(files.key),
                        SlimData__TlsAuthority=str(files.authority),
                        SlimData__AllowPlaintextPeers=allow_plaintext,
                    )
                    assert_others_accept_until_ready(nodes, member)
                    assert_all_accept(nodes)
                    load.check()
            load.finish()
        leader = nodes.leader()
        accepted = {run for each in load.history.accepted for run in each.ids}
        deleted = {each.id for each in load.history.deleted}
        assert accepted - deleted
        assert {leader.request("GET", f"/job/held/{run}").status for run in accepted - deleted} == {200}
        assert [send_hello(nodes, member, LOOPBACK) for member in nodes] == [None, None, None]


def assert_others_accept_until_ready(nodes, starting):
    others = [member for member in nodes if member is not starting]
    nodes.until(lambda: starting.is_ready or assert_all_accept(others), f"{starting.name} is ready")


def assert_all_accept(members):
    """Asserts that each of these nodes accepts a trigger at the first attempt."""
    for member in members:
        member.trigger("held")
