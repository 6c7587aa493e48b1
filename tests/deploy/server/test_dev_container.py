"""A container that is somebody's workplace, not the image: it may have several users, and sets no variable of ours."""

import socket
from contextlib import contextmanager
from pathlib import Path

import pytest

from slimjobs.deploy import local_token
from slimjobs.deploy.local_token import local_token_headers, write_local_token
from tests.eventlog.transport.support.users import as_root, other_user
from tests.support.builds import patched
from tests.support.nodes import node

IN_CONTAINER = patched("from slimjobs.core import surroundings; surroundings.in_container = lambda: True")
LISTENS = """
listener = socket.create_server(("127.0.0.1", 0))
print(listener.getsockname()[1])
accepted = listener.accept()
input()
"""


@pytest.fixture
def data(tmp_path, monkeypatch):
    """The default data directory, for a command in this process."""
    monkeypatch.chdir(tmp_path)
    for name in ("KUBERNETES_SERVICE_HOST", "SlimData__Directory", "SLIMDATA_DIRECTORY"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setattr(local_token, "in_container", lambda: True)
    Path("data").mkdir()
    return Path("data")


@contextmanager
def connection_to_own_user():
    with (
        socket.create_server(("127.0.0.1", 0)) as listener,
        socket.create_connection(listener.getsockname()) as connection,
        listener.accept()[0],
    ):
        yield connection


def test_command_sends_the_token_to_the_user_who_has_written_it(data):
    token = write_local_token(data, for_commands=True)
    with connection_to_own_user() as connection:
        assert list(local_token_headers(connection).values()) == [token]


def test_command_keeps_the_token_of_a_node_that_does_not_expect_it(data):
    write_local_token(data)
    with connection_to_own_user() as connection:
        assert local_token_headers(connection) == {}


def test_command_keeps_the_token_if_the_system_does_not_tell_who_listens(data, monkeypatch):
    write_local_token(data, for_commands=True)
    monkeypatch.setattr(local_token, "can_find_users", lambda: False)
    with connection_to_own_user() as connection:
        assert local_token_headers(connection) == {}


@as_root
def test_another_user_on_the_nodes_port_gets_no_token(data):
    write_local_token(data, for_commands=True)
    with (
        other_user(LISTENS) as listener,
        socket.create_connection(("127.0.0.1", int(listener.stdout.readline()))) as connection,
    ):
        assert local_token_headers(connection) == {}


@pytest.mark.slow
def test_own_commands_work_in_the_folder_of_a_node_with_docker(tmp_path, monkeypatch):
    settings = {
        "SlimFaas__Orchestrator": "Docker",
        "SlimFaas__TrustedNetworks": "",
        "DOCKER_HOST": f"unix://{tmp_path}/absent",
    }
    with node(tmp_path / "data", build=IN_CONTAINER, **settings) as served:
        monkeypatch.chdir(tmp_path)
        assert served.request("GET", "/cluster").status == 403
        result = IN_CONTAINER.run("cluster", "status", SLIMJOBS_URL=served.url)
    assert result.returncode == 0, result.stderr
