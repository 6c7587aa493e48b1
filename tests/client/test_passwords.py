"""No error prints the password of a URL."""

import traceback

import pytest

from slimjobs.client import Client, ClientError, InvalidArgument
from tests.client.support.relay import cut_after, foreign, refuse_with, relay
from tests.client.support.scripted import from_node
from tests.deploy.cli.support.commands import slimjobs_in_process
from tests.support.nodes import node
from tests.support.ports import free_port

NO_ROUTE = refuse_with(from_node(404, {"type": "about:blank", "detail": "This path does not exist."}))


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    with node(tmp_path_factory.mktemp("passwords") / "data", {}) as running:
        yield running.ready()


def with_password(url):
    return url.replace("//", "//ada:hunter2@")


def check_hidden(error):
    printed = "".join(traceback.format_exception(error)) + repr(error)
    assert ("hunter" in printed, "ada:***@" in printed) == (False, True)


@pytest.mark.parametrize(
    "fault",
    [cut_after(b""), cut_after(b"[{"), refuse_with(foreign(401)), NO_ROUTE],
    ids=["closed", "cut", "401", "old"],
)
def test_error_of_a_request(connect, served, fault):
    with relay(served, fault) as proxy, pytest.raises(ClientError) as caught:
        connect(with_password(proxy.url), retry_seconds=0).pools()
    check_hidden(caught.value)


@pytest.mark.parametrize(
    "url",
    [
        "ada:hunter2@jobs",
        "htp://ada:hunter2@jobs",
        "http://ada:hunter2@jobs:port",
        *(f"http://ada:hunter{sign}hunter@jobs" for sign in ",/#?["),
    ],
)
def test_error_of_an_invalid_url(url):
    with pytest.raises(InvalidArgument) as caught:
        Client(url)
    check_hidden(caught.value)


def test_only_the_attribute_has_the_url_as_given():
    client = Client("http://ada:p@ss@a:1/, http://ada@b:2,http://[::1]:3/jobs")
    assert client.url == "http://ada:p@ss@a:1,http://ada@b:2,http://[::1]:3/jobs"
    assert repr(client) == "Client('http://ada:***@a:1,http://ada@b:2,http://[::1]:3/jobs')"


@pytest.mark.parametrize("command", ["history", "schedule remove --owner ada", "cancel " + "a" * 16])
def test_error_of_a_command(served, command):
    with relay(served, *[NO_ROUTE] * 9) as proxy:
        for url in (proxy.url, f"http://127.0.0.1:{free_port()}"):
            result = slimjobs_in_process(*command.split(), "--url", with_password(url))
            assert ("hunter" in result.stderr, "ada:***@" in result.stderr) == (False, True), result.stderr
