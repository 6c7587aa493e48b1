"""The result of an ended run, while the node's history is unavailable."""

import json
from types import SimpleNamespace

import pytest

from slimjobs.client import RequestRefused
from slimjobs.client.transport import INDEX_HEADER
from tests.client.support.relay import problem, refuse_with, relay

ID = "a" * 16
RUN = f"answer/{ID}"
ENDED = {"Id": ID, "Status": "Succeeded", "FinishTimestamp": 1, "Attempts": 1, "Definition": {"KeepResult": True}}
UNAVAILABLE = problem(503, "unavailable")


def ok(body):
    return f"HTTP/1.1 200 X\r\nContent-Type: application/json\r\n{INDEX_HEADER}: 1\r\n\r\n{json.dumps(body)}".encode()


def server(*responses):
    """Sends these responses in turn, and then refuses for good."""
    return relay(SimpleNamespace(port=0), *map(refuse_with, (*responses, *[problem(400, "invalid")] * 5)))


def test_wait_outlasts_the_outage(connect, set_constant):
    set_constant("watch.FIRST_DELAY_SECONDS", 0.001)
    with server(ok(ENDED), UNAVAILABLE, ok(ENDED), ok({**ENDED, "Result": "42"})) as node:
        assert connect(node.url).wait(RUN).result == "42"


def test_get_does_not_claim_that_there_is_no_result(connect):
    with server(ok(ENDED), UNAVAILABLE) as node, pytest.raises(RequestRefused, match="503"):
        connect(node.url, retry_seconds=0).get(RUN)


def test_following_the_output_needs_no_history(connect):
    with server(ok(ENDED), ok({}), ok(ENDED)) as node:
        assert b"".join(connect(node.url).follow_logs(RUN)) == b"{}"
