"""A page of another origin in a real browser, whose user is an internal caller."""

from functools import partial
from http.server import SimpleHTTPRequestHandler

import pytest

from tests.e2e.dashboard.support.browser import chromium
from tests.support.jobs import ENDLESS
from tests.support.mock_server import MockServer
from tests.support.nodes import node

JOBS = {"open": {"Command": ENDLESS}, "secret": {"Command": ["true"], "Visibility": "Private"}}
SEND = "([url, options]) => fetch(url, options).then((response) => response.type, () => 'blocked')"


@pytest.fixture
def other_port(tmp_path):
    (tmp_path / "site").mkdir()
    with MockServer(partial(SimpleHTTPRequestHandler, directory=tmp_path / "site")).running() as server:
        yield server.server_port


def test_other_origin_neither_reads_nor_acts(tmp_path, other_port):
    with node(tmp_path / "data", JOBS) as served, chromium() as browser:
        run = served.trigger("open")
        served.until_status("open", run, "Running")
        actions = [f"/runs/{run}/cancel", "/runs/cancel?job=open", "/queues/open/pause", "/job/secret"]
        hosts = ("127.0.0.1", "localhost")  # the same site as the node, and another one
        for visits, host in enumerate(hosts, 1):
            page = browser.new_page()
            page.goto(f"http://{host}:{other_port}/")
            for path in actions:
                assert page.evaluate(SEND, [served.url + path, {"method": "POST", "mode": "no-cors"}]) == "opaque"
            assert page.evaluate(SEND, [f"{served.url}/jobs/status", {}]) == "blocked"
            assert page.evaluate(SEND, [f"{served.url}/job/open/{run}", {"method": "DELETE"}]) == "blocked"
            served.expect_log("request", status="403", times=visits * len(actions))
        assert [(each["Id"], each["Status"]) for each in served.get("/runs")] == [(run, "Running")]
        # An empty page of the node's origin. The dashboard has requests of its own, which closing it would cut off.
        page.route(f"{served.url}/", lambda route: route.fulfill(content_type="text/html", body=""))
        page.goto(served.url)
        page.evaluate(SEND, [served.url + actions[0], {"method": "POST"}])
        served.until_status("open", run, "Failed")
        page.close()
        served.stop()
    assert [each["status"] for each in served.logged("request")] == [403] * len(hosts) * len(actions)
