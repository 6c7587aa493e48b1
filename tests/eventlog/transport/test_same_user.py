"""Without TLS, a node exchanges nothing with another user of its machine."""

import json
import socket
import subprocess
import sys

import pytest
import trio

from slimjobs.eventlog.transport import socket_owners
from slimjobs.eventlog.transport.frames import frame
from slimjobs.eventlog.transport.same_user import user_mismatch
from slimjobs.eventlog.transport.sockets import PeerAddress
from tests.eventlog.transport.support import namespaces
from tests.eventlog.transport.support.certificates import Authority
from tests.eventlog.transport.support.nodes import HELLO, Note, Notes, TransportNode, logged, new_listener, running
from tests.eventlog.transport.support.users import OTHER_UID, as_root, other_user, search  # noqa: F401 - a fixture
from tests.timing import HANG_SECONDS

MISMATCH = f"the ends of the connection belong to different users, uid 0 and uid {OTHER_UID}"
GREETING = (HELLO + frame(Notes().encode(Note(1, "believe me")))).hex()

LISTENS = """
listener = socket.create_server(("127.0.0.1", 0))
print(listener.getsockname()[1])
while True:
    with listener.accept()[0] as accepted:
        accepted.sendall(bytes.fromhex(sys.argv[1]))
        try:
            print(accepted.recv(4096)[:1])
        except ConnectionResetError:
            print(b"")
"""
DIALS = """
connection = socket.create_connection(("127.0.0.1", sys.argv[1]))
connection.sendall(bytes.fromhex(sys.argv[2]))
"""
NODE_WITH_TLS = """
import pathlib, trio
from slimjobs.eventlog.transport.sockets import PeerAddress
from slimjobs.eventlog.transport.tls import TlsFiles
from tests.eventlog.transport.support.nodes import TransportNode, new_listener, running

async def main():
    here = await new_listener("b")
    print(here.address.port)
    files = TlsFiles(*map(pathlib.Path, sys.argv[2:]))
    a = TransportNode("a", 1, [])
    b = TransportNode("b", 2, [PeerAddress("a", "127.0.0.1", int(sys.argv[1]))], tls=files)
    async with running((b, here.listeners)):
        await b.connected(a)
        b.send(a, *await b.received(1))
        await trio.sleep_forever()

trio.run(main)
"""


async def line_of(process):
    return (await trio.to_thread.run_sync(process.stdout.readline, abandon_on_cancel=True)).strip()


@as_root
@pytest.mark.usefixtures("search")
async def test_other_user_on_a_peers_port_receives_nothing(caplog):
    with trio.fail_after(HANG_SECONDS), other_user(LISTENS, GREETING) as stranger:
        a = TransportNode("a", 1, [PeerAddress("b", "127.0.0.1", int(await line_of(stranger)))])
        async with running((a, [])):
            assert await line_of(stranger) == "b''"
            await logged(caplog, f"{MISMATCH}: run all nodes of this machine as one user, or use TLS")
    assert a.events == []


@as_root
async def test_other_user_receives_nothing_when_tls_falls_back_to_plaintext(tmp_path, caplog):
    with trio.fail_after(HANG_SECONDS), other_user(LISTENS, GREETING) as stranger:
        peers = [PeerAddress("b", "127.0.0.1", int(await line_of(stranger)))]
        a = TransportNode("a", 1, peers, tls=Authority(tmp_path).files("a"), allow_plaintext=True)
        async with running((a, [])):
            assert await line_of(stranger) == r"b'\x16'"  # the start of TLS
            assert await line_of(stranger) == "b''"
            await logged(caplog, f"in plaintext: {MISMATCH}")
    assert a.events == []


@as_root
@pytest.mark.usefixtures("search")
async def test_other_user_that_dials_is_told_why_it_is_rejected(caplog):
    here = await new_listener("a")
    a = TransportNode("a", 1, [PeerAddress("b", "127.0.0.1", 1)])
    code = f"{DIALS}print(connection.recv(4096)); input()"
    with trio.fail_after(HANG_SECONDS), other_user(code, here.address.port, GREETING) as stranger:
        async with running((a, here.listeners)):
            assert MISMATCH in await line_of(stranger)
            await logged(caplog, f"no connection from b at 127.0.0.1: {MISMATCH}")
    assert a.events == []


@as_root
@pytest.mark.usefixtures("search")
async def test_messages_of_a_process_that_has_ended_are_not_believed(caplog):
    caplog.set_level("DEBUG", "slimjobs.eventlog.transport")
    here = await new_listener("a")
    a = TransportNode("a", 1, [PeerAddress("b", "127.0.0.1", 1)])
    with trio.fail_after(HANG_SECONDS), other_user(DIALS, here.address.port, GREETING) as stranger:
        assert await trio.to_thread.run_sync(stranger.wait) == 0
        async with running((a, here.listeners)):
            await logged(caplog, "a connection from 127.0.0.1 ended")
    assert a.events == []


@as_root
@pytest.mark.slow
async def test_users_may_differ_with_tls(tmp_path):
    authority = Authority(tmp_path)
    files, here = authority.files("b"), await new_listener("a")
    arguments = (here.address.port, files.certificate, files.key, files.authority)
    with trio.fail_after(HANG_SECONDS), other_user(NODE_WITH_TLS, *arguments) as peer:
        peers = [PeerAddress("b", "127.0.0.1", int(await line_of(peer)))]
        a, b = TransportNode("a", 1, peers, tls=authority.files("a")), TransportNode("b", 2, [])
        async with running((a, here.listeners)):
            await a.connected(b)
            a.send(b, "there and back")
            assert await a.received(1) == ["there and back"]


@as_root
async def test_peers_go_unchecked_where_users_cannot_be_found(monkeypatch):
    monkeypatch.setattr(socket_owners, "_working_search", lambda: None)
    here = await new_listener("a")
    a = TransportNode("a", 1, [PeerAddress("b", "127.0.0.1", 1)])
    with trio.fail_after(HANG_SECONDS), other_user(f"{DIALS}input()", here.address.port, GREETING):
        async with running((a, here.listeners)):
            assert await a.received(1) == ["believe me"]


@pytest.mark.usefixtures("search")
async def test_client_waits_for_the_accept():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        async with await trio.open_tcp_stream(*listener.getsockname()) as stream:
            with pytest.raises(TimeoutError, match="no process of this machine took the other end"):
                await user_mismatch(stream, 0.01)
            with listener.accept()[0]:
                assert await user_mismatch(stream, HANG_SECONDS) == ""


@as_root
@pytest.mark.slow
def test_own_addresses_are_local_but_another_network_namespace_is_not(search):  # noqa: F811 - the fixture
    if subprocess.run(["unshare", "--net", "ip", "link", "add", "type", "veth"], check=False).returncode:
        pytest.skip("this machine cannot make network namespaces with veth")
    command = ["unshare", "--net", sys.executable, "-m", namespaces.__name__, search]
    assert json.loads(subprocess.check_output(command, timeout=HANG_SECONDS)) == {
        "own address": MISMATCH,
        "second own address, closed": "closed by the other side",
        "own IPv6 address, closed": "closed by the other side",
        "other namespace": "",
        "other namespace, IPv6": "",
        "mesh": "",
        "mesh, IPv6": "",
    }
