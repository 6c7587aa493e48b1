"""The recipe for signing in works as printed, with nginx and a browser. Only its ports are replaced."""

import json
import os
import re
import signal
import socket
import subprocess
import sys
import tempfile
from contextlib import contextmanager, suppress
from pathlib import Path
from types import SimpleNamespace

import pytest
from playwright.sync_api import expect

from slimjobs.client import Client, Connector
from slimjobs.http.middleware.proxies import HIDDEN_PROXY
from slimjobs.http.routes.hooks import HOOK_REFUSED
from tests.e2e.dashboard.support.browser import confirm, press, visit
from tests.e2e.dashboard.support.sign_in_service import sign_in_service
from tests.support.nodes import node
from tests.support.processes import environment, free_ports, until
from tests.support.transcripts import Transcript, saved_files
from tests.timing import HANG_SECONDS

PAGE = "docs/recipes/sign-in.md"

pytestmark = pytest.mark.usefixtures("failing_requests")  # the page for signing in has the status 403


def is_listening(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


@contextmanager
def shell(script, files, port, **variables):
    """Runs a script that starts nginx on this port. Its `read` ends with the block. Yields its directory and output."""
    with tempfile.TemporaryDirectory() as name:
        started = SimpleNamespace(directory=Path(name), output=None)
        started.directory.chmod(0o755)  # under root, the workers of nginx run as another user
        for file, text in files.items():
            (started.directory / file).write_text(text)
        with subprocess.Popen(
            ["bash", "-c", script],
            cwd=name,
            env=environment({"PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}", **variables}),
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
            start_new_session=True,
        ) as process:
            try:
                until(lambda: is_listening(port), "nginx listens")
                yield started
                started.output, _ = process.communicate(timeout=HANG_SECONDS)
            finally:
                with suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGKILL)


@pytest.fixture(scope="module")
def site():
    transcript, (node_port, port) = Transcript(PAGE), free_ports(2)
    with sign_in_service() as sign_in_port:
        ports = {"5000": node_port, "8080": port, "4180": sign_in_port}

        def localise(text):
            return re.sub("|".join(ports), lambda found: str(ports[found[0]]), text)

        script = localise(transcript.script).replace("\nkill ", "\ntouch ready; read\nkill ")
        files = {name: localise(text) for name, text in saved_files(PAGE).items()}
        with shell(script, files, port, SlimFaas__Orchestrator="Process", SlimFaas__HttpPort=str(node_port)) as started:
            until((started.directory / "ready").exists, "the recipe has started both servers")
            yield SimpleNamespace(
                url=f"http://127.0.0.1:{port}/slimjobs/",
                other_origin=f"http://127.0.0.1:{sign_in_port}/",
                log=started.directory / "node.log",
            )
    transcript.check(started.output)


def sign_in(page, site, user):
    page.goto("about:blank")
    page.context.clear_cookies()
    page.goto(site.url)
    page.get_by_role("link", name=user).click()
    expect(page.get_by_role("banner")).to_contain_text(f"{user}@example.com")


def test_operator_triggers_follows_and_cancels_under_their_name(page, site):
    sign_in(page, site, "bob")
    expect(page.get_by_role("main")).to_contain_text("report-daily")
    assert "payroll" not in page.content()
    visit(page, f"{site.url}#/report-daily")
    press(page, "Trigger")
    confirm(page, "Trigger")
    [run] = page.request.get(f"{site.url}job/report-daily").json()
    visit(page, f"{site.url}#/report-daily/{run['Id']}")
    expect(page.get_by_role("log")).to_contain_text("collecting")  # while the job still runs
    press(page, "Cancel")
    confirm(page, "Cancel run")
    schedule = page.request.post(f"{site.url}job-schedules/report-daily", data={"Schedule": "0 0 29 2 *"}).json()

    sign_in(page, site, "alice")
    caller = page.request.get(f"{site.url}runs/{run['Id']}").json()["Caller"]
    assert (caller["User"], caller["Role"]) == ("bob@example.com", "operate")
    visit(page, f"{site.url}#/report-daily/schedules/{schedule['Id']}")
    expect(page.get_by_role("main")).to_contain_text("(user bob@example.com)")
    reads = [each for each in map(json.loads, site.log.read_text().splitlines()) if each["event"] == "read"]
    assert {each["user"] for each in reads if run["Id"] in each["path"]} == {"bob@example.com"}


def test_cache_gives_nobody_the_responses_of_an_administrator(page, site):
    sign_in(page, site, "alice")
    run = page.request.post(f"{site.url}job/payroll?wait=60").json()["Id"]
    paths = [f"job/payroll/{run}/logs", f"job/payroll/{run}?wait=0.01", "job/payroll", "runs?format=csv&job=payroll"]
    urls = [site.url + path for path in (*paths, "cluster", "cluster/backup")]
    assert {page.request.get(url).status for url in urls} == {200}
    assert "payroll" in page.request.get(f"{site.url}metrics").text()
    assert '"what":"backup"' in site.log.read_text().replace(" ", "")
    for user in ("carol", "guest"):
        sign_in(page, site, user)
        assert {page.request.get(url).status for url in urls} == {403}
        assert "payroll" not in page.request.get(f"{site.url}metrics").text()


def test_visitors_cannot_choose_their_name_or_groups(page, site):
    claims = {"X-Auth-Request-Email": "alice@example.com", "X-Auth-Request-Groups": "ops"}
    assert page.request.get(f"{site.url}whoami", headers=claims).status == 403
    for user, role in [("guest", None), ("carol", "read")]:
        sign_in(page, site, user)
        shown = page.request.get(f"{site.url}whoami", headers=claims).json()
        assert (shown["Name"], shown["Role"]) == (f"{user}@example.com", role)


def test_hooks_reach_the_node_without_a_sign_in_and_without_a_role(page, site):
    response = page.request.post(f"{site.url}hooks/payroll", headers={"X-Auth-Request-Email": "alice@example.com"})
    assert (response.status, response.json()["detail"]) == (403, HOOK_REFUSED.detail)


def test_page_of_another_origin_cannot_use_the_cookie(page, site):
    sign_in(page, site, "alice")
    page.goto(site.other_origin)
    page.set_content(f'<form method="post" action="{site.url}job/payroll"><button>Send</button></form>')
    with page.expect_response(f"{site.url}job/payroll") as sent:
        press(page, "Send")
    assert (sent.value.status, sent.value.headers["content-type"]) == (403, "application/problem+json")


def test_links_lead_through_the_proxy(page, site):
    class WithCookie(Connector):
        def credentials(self, connection):
            return {"Cookie": "session=alice"}

    sign_in(page, site, "alice")
    origin = site.url.removesuffix("/slimjobs/")
    created = [page.request.post(f"{site.url}job/payroll") for _ in range(2)]
    ids = [page.request.get(origin + each.headers["location"]).json()["Id"] for each in reversed(created)]
    [link] = re.findall(r'<([^>]+)>; rel="next"', page.request.get(f"{site.url}runs?limit=1").headers["link"])
    assert page.request.get(origin + link).json()[0]["Id"] == ids[1]
    pages = Client(site.url, connector=WithCookie(None, None)).transport.pages("/runs?limit=1")
    assert [each["Id"] for each in pages][:2] == ids


@pytest.mark.parametrize("networks", ["", "none"])
def test_bare_proxy_is_reported_or_external(tmp_path, networks):
    [port] = free_ports(1)
    with node(tmp_path, SlimFaas__TrustedNetworks=networks) as served:
        head = saved_files(PAGE)["nginx.conf"].partition("listen")[0]
        files = {"nginx.conf": f"{head} listen 127.0.0.1:{port}; location / {{ proxy_pass {served.url}; }} }} }}"}
        with shell("/usr/sbin/nginx -p $PWD -c nginx.conf -g 'daemon off;' & read; kill $!; wait", files, port):
            role = Client(f"http://127.0.0.1:{port}").request("GET", "/whoami").body["Role"]
        assert role == (None if networks else "admin")
        if role:
            until(lambda: HIDDEN_PROXY in served.output, "the warning")
            assert HIDDEN_PROXY in served.client.request("GET", "/jobs/status").body["Problems"]
