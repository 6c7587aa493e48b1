"""The user at the other end of a real connection, by `sock_diag` and by `/proc/net/tcp`."""

import errno
import os
import socket
import struct

import pytest

from slimjobs.eventlog.transport import socket_owners
from slimjobs.eventlog.transport.socket_owners import can_find_users, peer_uid
from tests.eventlog.transport.support.users import OTHER_UID, as_root, other_user, search  # noqa: F401 - a fixture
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
