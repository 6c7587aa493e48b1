"""The `Warnings` of a trigger reach the user."""

from types import SimpleNamespace

import pytest

from slimjobs.client.transport import INDEX_HEADER
from slimjobs.deploy.cli import client as cli
from tests.client.support.relay import refuse_with, relay

BODY = b'{"Id":"mfrggzdfmztwq2lk","Warnings":["the query parameter \'a\' was ignored"]}'
ACCEPTED = f"HTTP/1.1 202 X\r\nContent-Type: application/json\r\n{INDEX_HEADER}: 1\r\n\r\n".encode() + BODY


@pytest.fixture
def url():
    with relay(SimpleNamespace(port=0), refuse_with(ACCEPTED)) as server:
        yield server.url


def test_client_logs_warnings(connect, url, caplog):
    assert connect(url).trigger("greet").id == "mfrggzdfmztwq2lk"
    assert caplog.messages == ["the query parameter 'a' was ignored"]


def test_command_line_prints_warnings(url, capfd):
    cli.connect(url).trigger("greet")
    assert capfd.readouterr().err == "slimjobs: the query parameter 'a' was ignored\n"


@pytest.mark.parametrize(("token", "count"), [("revoked", 1), ("", 0)])
def test_client_warns_once_that_its_token_is_ignored(connect, token, count):
    response = ACCEPTED.replace(b"\r\n", b'\r\nwww-authenticate: Bearer error="invalid_token"\r\n', 1)
    warnings = []
    with relay(SimpleNamespace(port=0), refuse_with(response), refuse_with(response)) as server:
        client = connect(server.url, token=token, on_warning=warnings.append)
        client.trigger("greet")
        client.trigger("greet")
    assert sum("did not accept the token" in each for each in warnings) == count
