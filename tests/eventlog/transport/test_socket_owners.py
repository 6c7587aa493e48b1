"""The user at the other end of a real connection, by `sock_diag` and by `/proc/net/tcp`."""

import errno
import os
import socket
import struct

import pytest

from slimjobs.eventlog.transport import socket_owners
from slimjobs.eventlog.transport.socket_owners import can_find_users, client_uid, peer_uid
from tests.eventlog.transport.support.users import (
    OTHER_UID,
    SEARCHES,
    as_root,
    close_without_trace,
    other_user,
    search,  # noqa: F401 - a fixture
)
from tests.timing import HANG_SECONDS


def has_ipv6():
    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError:
        return False
    return True


with_ipv6 = pytest.mark.skipif(not has_ipv6(), reason="this machine has no IPv6")
HOSTS = [
    ("127.0.0.1", "127.0.0.1"),
    ("127.0.0.9", "127.0.0.9"),
    pytest.param("::1", "::1", marks=with_ipv6),
    pytest.param("::ffff:127.0.0.1", "127.0.0.1", marks=with_ipv6),
    pytest.param("127.0.0.1", "::ffff:127.0.0.1", marks=with_ipv6),
]
SERVER = """
is_ipv6 = ":" in sys.argv[1]
family = socket.AF_INET6 if is_ipv6 else socket.AF_INET
listener = socket.create_server((sys.argv[1], 0), family=family, dualstack_ipv6=is_ipv6)
print(listener.getsockname()[1])
input()
accepted = listener.accept()[0]
print("accepted")
input()
"""
# It closes with data that the server has no room for, so its socket stays in FIN_WAIT1.
CLOSES_EARLY = """
import contextlib
with socket.create_connection(sys.argv[1:]) as connection, contextlib.suppress(BlockingIOError):
    while True:
        connection.send(bytes(65536), socket.MSG_DONTWAIT)
print("closed")
"""


def listening(host="127.0.0.1"):
    is_ipv6 = ":" in host
    listener = socket.create_server(
        (host, 0), family=socket.AF_INET6 if is_ipv6 else socket.AF_INET, dualstack_ipv6=is_ipv6
    )
    listener.settimeout(HANG_SECONDS)
    return listener


@pytest.fixture
def ends():
    # `bind` gives the client a port of its own. `connect` alone can share one with connections to other destinations.
    with (
        listening() as listener,
        socket.create_connection(listener.getsockname(), source_address=("127.0.0.1", 0)) as client,
        listener.accept()[0] as server,
    ):
        yield client, server


@as_root
@pytest.mark.usefixtures("search")
@pytest.mark.parametrize(("listens_at", "dials"), HOSTS)
def test_server_finds_the_user_of_a_client(listens_at, dials):
    code = "connection = socket.create_connection(sys.argv[1:]); input()"
    with (
        listening(listens_at) as listener,
        other_user(code, dials, listener.getsockname()[1]),
        listener.accept()[0] as accepted,
    ):
        assert peer_uid(accepted) == OTHER_UID


@as_root
@pytest.mark.usefixtures("search")
@pytest.mark.parametrize(("listens_at", "dials"), HOSTS)
def test_client_finds_the_user_of_a_server_only_after_the_accept(listens_at, dials):
    with other_user(SERVER, listens_at) as server:
        port = int(server.stdout.readline())
        with socket.create_connection((dials, port)) as connection:
            assert peer_uid(connection) is None
            server.stdin.write("\n")
            assert server.stdout.readline() == "accepted\n"
            assert peer_uid(connection) == OTHER_UID


@pytest.mark.usefixtures("search")
def test_end_that_has_only_stopped_sending_keeps_its_user(ends):
    client, server = ends
    client.shutdown(socket.SHUT_WR)
    assert server.recv(1) == b""
    assert peer_uid(server) == os.geteuid()
    assert peer_uid(client) == os.geteuid()


@pytest.mark.usefixtures("search")
def test_closed_end_has_no_user_although_the_kernel_lists_it_as_roots(ends):
    client, server = ends
    client.close()
    assert server.recv(1) == b""
    assert peer_uid(server) is None


@pytest.mark.usefixtures("search")
def test_listener_on_the_port_of_a_reset_end_is_not_taken_for_it(ends):
    client, server = ends
    address = client.getsockname()
    client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    client.close()
    with socket.create_server(address):
        assert peer_uid(server) is None


@pytest.fixture
def fresh_probe(monkeypatch):
    probe = socket_owners._names_users_of_unheld_sockets.__wrapped__
    monkeypatch.setattr(socket_owners, "_names_users_of_unheld_sockets", probe)


@pytest.fixture
def closed_by_other_user():
    with listening() as listener, other_user(CLOSES_EARLY, *listener.getsockname()) as client:
        assert client.stdout.readline() == "closed\n"
        with listener.accept()[0] as accepted:
            yield accepted


@as_root
@pytest.mark.usefixtures("fresh_probe")
def test_client_that_has_just_closed_keeps_its_user(search, closed_by_other_user):  # noqa: F811 - the fixture
    listed = socket_owners._other_end(closed_by_other_user, SEARCHES[search])
    if listed.uid != OTHER_UID or socket_owners._is_in_user_namespace():
        pytest.skip("this system does not tell the user of a closed socket")
    assert client_uid(closed_by_other_user) == OTHER_UID


@as_root
@pytest.mark.usefixtures("fresh_probe")
def test_closed_client_does_not_become_root_on_an_older_kernel(closed_by_other_user, monkeypatch):
    def older_kernel(local, remote):
        found = socket_owners._ask_sock_diag(local, remote)
        return found if found is None or found.inode else found._replace(uid=0)

    monkeypatch.setattr(socket_owners, "_working_search", lambda: older_kernel)
    assert client_uid(closed_by_other_user) is None


@pytest.mark.usefixtures("search")
def test_client_whose_close_is_acknowledged_does_not_become_root(ends):
    client, server = ends
    assert client_uid(server) == os.geteuid()
    close_without_trace(client)
    assert client_uid(server) is None


def unsupported(*_):
    raise OSError(errno.EPROTONOSUPPORT, "Protocol not supported")


@pytest.mark.parametrize(
    ("broken", "works"), [((), True), (("_ask_sock_diag",), True), (("_ask_sock_diag", "_read_proc"), False)]
)
def test_first_search_that_works_is_used(monkeypatch, ends, broken, works):
    monkeypatch.setattr(socket_owners, "_working_search", socket_owners._working_search.__wrapped__)
    for name in broken:
        monkeypatch.setattr(socket_owners, name, unsupported)
    assert can_find_users() is works
    assert peer_uid(ends[0]) == (os.geteuid() if works else None)
