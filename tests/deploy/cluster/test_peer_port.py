"""The peer port of real nodes: the address check in new and upgraded clusters, and the move to TLS."""

import shutil
import socket
import time

import msgspec
import pytest

from slimjobs.eventlog.events.levels import EVENT_LEVEL
from slimjobs.eventlog.transport.frames import FrameReader, frame
from slimjobs.eventlog.transport.hello import PROTOCOL, Hello
from tests.deploy.cluster.support.load import Load
from tests.deploy.cluster.support.machines import SETTLE_SECONDS, cluster
from tests.eventlog.transport.support.certificates import Authority
from tests.support.builds import extract_release
from tests.support.nodes import Node
from tests.support.nodes import node as single_node
from tests.support.ports import LOOPBACK
from tests.support.processes import until

pytestmark = pytest.mark.slow

JOBS = {"held": {"Command": ["/bin/sh", "-c", "exec sleep 1000"]}}  # ignores the arguments of triggers
SETTING = "SlimData__CheckPeerAddresses"
WARNING = "peers are accepted from any address"
OTHER_ADDRESS = "127.0.0.9"
TLS_ALERT = 21


def send_hello(machine, source):
    """Sends a plaintext Hello as node-2 from this address. Returns the Hello or the refusal; None if it closes."""
    hello = Hello(PROTOCOL, "", "node-2", 77, empty=True, guest=False, level=2, version="test")
    frames = FrameReader()
    with socket.create_connection((LOOPBACK, machine.raft_port), 10, (source, 0)) as connection:
        connection.sendall(frame(msgspec.msgpack.encode(hello)))
        try:
            while (body := frames.take()) is None:
                if not (received := connection.recv(4096)) or received[0] == TLS_ALERT:
                    return None
                frames.feed(received)
        except ConnectionResetError:
            return None
    return msgspec.msgpack.decode(body, type=Hello | str)


def released(directory):
    """The command `slimjobs` of release 0.1.0."""
    build = extract_release(directory / "released")
    return ["env", f"PYTHONPATH={build.environment({})['PYTHONPATH']}", *build.command(directory / "imports")]


def start_alone(machine, **settings):
    """Starts a node whose peers are down, so that it knows only what its directory holds."""
    machine.start(**settings)
    until(lambda: is_listening(machine), "the node listens")


def is_listening(machine):
    try:
        return machine.request("GET", "/health")[0] == 200
    except OSError:
        return False


def assert_refuses_other_address(machine):
    refusal = send_hello(machine, OTHER_ADDRESS)
    assert isinstance(refusal, str), refusal
    assert OTHER_ADDRESS in refusal
    assert f"{SETTING}=false" in refusal


def test_new_cluster_checks_addresses(tmp_path):
    with cluster(tmp_path, JOBS) as nodes:
        nodes.until_ready()
        node = nodes["node-1"]
        assert_refuses_other_address(node)
        until(lambda: any(SETTING in each["event"] for each in node.node.messages), "the refusal is logged")
        nodes.stop_all()

        start_alone(node)
        assert_refuses_other_address(node)
        assert isinstance(send_hello(node, LOOPBACK), Hello)
        node.stop()

        start_alone(node, **{SETTING: "false"})
        assert isinstance(send_hello(node, OTHER_ADDRESS), Hello)
        node.stop()

        shutil.rmtree(node.directory)
        start_alone(node)
        assert_refuses_other_address(node)
        assert not any(machine.logged(WARNING) for machine in nodes.machines)


def test_upgraded_cluster_behind_nat_warns_and_replaces_a_member(tmp_path):
    with cluster(tmp_path, JOBS, programs={"node-2": released(tmp_path)}, source=OTHER_ADDRESS) as nodes:
        nodes.until_ready()
        assert nodes["node-0"].cluster()["EventLevel"] == 1
        nodes["node-2"].stop()
        nodes["node-2"].start()
        until(lambda: nodes.until_ready().cluster()["EventLevel"] == EVENT_LEVEL, "the level has risen")

        node = nodes["node-1"]
        node.stop()
        shutil.rmtree(node.directory)
        node.start()
        nodes.until_ready()
        until(lambda: all(machine.node.logged(WARNING) for machine in nodes.machines), "all nodes have warned")
        assert [len(machine.node.logged(WARNING)) for machine in nodes.machines] == [1, 1, 1]
        nodes.stop_all()

        start_alone(node)
        assert isinstance(send_hello(node, OTHER_ADDRESS), Hello)
        node.stop()

        start_alone(node, **{SETTING: "true"})
        assert_refuses_other_address(node)


def test_release_names_the_event_level_of_a_new_cluster(tmp_path):
    with single_node(tmp_path / "data") as founder:
        assert founder.ready().stop() == 0
    with Node({"SlimData__Directory": str(tmp_path / "data")}, program=released(tmp_path)) as old:
        assert old.exit_code() != 0
    assert f"the cluster uses event level {EVENT_LEVEL}, but this node supports only 1" in str(old.messages)


def test_move_to_tls_under_load(tmp_path):
    authority = Authority(tmp_path)
    with cluster(tmp_path, JOBS) as nodes:
        nodes.until_ready()
        load = Load(nodes.ports, ["held"], seed=1, think_seconds=0.5)
        with load.running():
            for allow_plaintext in ("true", "false"):
                for machine in nodes.machines:
                    files = authority.files(machine.name)
                    others = [other for other in nodes.machines if other is not machine]
                    machine.stop()
                    machine.start(
                        SlimData__TlsCertificate=str(files.certificate),
                        SlimData__TlsKey=str(files.key),
                        SlimData__TlsAuthority=str(files.authority),
                        SlimData__AllowPlaintextPeers=allow_plaintext,
                    )
                    deadline = time.monotonic() + SETTLE_SECONDS
                    while not machine.is_ready:
                        assert time.monotonic() < deadline, f"{machine.name} is not ready"
                        assert_all_accept(others)
                        time.sleep(0.05)
                    assert_all_accept(nodes.machines)
                    load.check()
            load.finish()
        leader = nodes.leader()
        accepted = {run for each in load.history.accepted for run in each.ids}
        deleted = {each.id for each in load.history.deleted}
        assert accepted - deleted
        assert {leader.request("GET", f"/job/held/{run}")[0] for run in accepted - deleted} == {200}
        assert [send_hello(machine, LOOPBACK) for machine in nodes.machines] == [None, None, None]


def assert_all_accept(machines):
    """Asserts that each of these nodes accepts a trigger at the first attempt."""
    for machine in machines:
        status, body, _ = machine.request("POST", "/job/held", {})
        assert status == 202, (machine.name, body)
