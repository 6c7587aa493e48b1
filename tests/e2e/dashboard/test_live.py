"""The dashboard in a real browser: changes appear by themselves, and the output of a job stays text."""

from __future__ import annotations

import shutil
import signal
from collections.abc import Iterator
from pathlib import Path
from typing import Final

import pytest
from playwright.sync_api import Browser, Page, Request, expect, sync_playwright

from tests.deploy.cluster.support.machines import free_ports
from tests.deploy.support.nodes import Definitions, node

MARKUP: Final = "<img src=x onerror=alert(1)>"
JOBS: Final[Definitions] = {
    "greet": {"Command": ["/bin/sh", "-c", f"echo '{MARKUP}'; exec sleep 1000"]},
    "broken": {"Command": ["/bin/sh", "-c", "exit 3"], "BackoffLimit": 0},
    "secret": {"Command": ["/bin/true"], "Visibility": "Private"},
}


@pytest.fixture(scope="module")
def browser() -> Iterator[Browser]:
    """This machine's Chromium."""
    chromium = shutil.which("chromium")
    assert chromium is not None, "these tests need a browser: apt-get install --no-install-recommends chromium"
    quiet = ["--disable-quic", "--disable-background-networking", "--disable-component-update", "--disable-sync"]
    with sync_playwright() as playwright:
        started = playwright.chromium.launch(executable_path=chromium, args=quiet)
        yield started
        started.close()


@pytest.fixture
def page(browser: Browser) -> Iterator[Page]:
    """A page. The test fails on any error in it, and on any violation of its policy."""
    opened, wrong = browser.new_page(), list[str]()
    opened.on("pageerror", lambda error: wrong.append(str(error)))
    opened.on(
        "console", lambda message: wrong.append(message.text) if "Content Security Policy" in message.text else None
    )
    yield opened
    opened.close()
    assert wrong == []


def requests_of(page: Page) -> list[Request]:
    """All requests that the page makes from now on."""
    sent: list[Request] = []
    page.on("request", sent.append)
    return sent


def test_updates_appear_and_link_to_output(page: Page, tmp_path: Path) -> None:
    with node(tmp_path, JOBS) as served:
        page.goto(served.url)
        expect(page.get_by_text("No active runs.")).to_be_visible()
        expect(page.locator("#nodes")).to_contain_text("leader")
        running, waiting = served.trigger("greet"), served.trigger("greet")
        page.locator("#view").get_by_text(f"greet/{waiting}").click()
        expect(page.locator("#view")).to_contain_text("1 of 1 slots of 'greet' are held")
        page.locator("#news").get_by_text(f"greet/{running}").first.click()
        expect(page.locator("#output pre")).to_have_text(MARKUP)
        served.client.request("DELETE", f"/job/greet/{running}")
        expect(page.locator("#view")).to_contain_text("It was deleted at")
        page.go_back()
        expect(page.locator("#view")).to_contain_text("Running")
        expect(page.locator("#output pre")).to_have_text(MARKUP)


def test_job_shows_schedules(page: Page, tmp_path: Path) -> None:
    with node(tmp_path, JOBS) as served:
        page.goto(f"{served.url}/#/greet")
        expect(page.locator("#view")).to_contain_text("No schedules.")
        body = {"Schedule": "30 6 * * *", "TimeZone": "Europe/Paris", "Args": ["42"]}
        served.client.request("POST", "/job-schedules/greet", body)
        expect(page.locator("#view")).to_contain_text("30 6 * * *Europe/Paris")


def test_failed_run_shows_reason_and_is_listed(page: Page, tmp_path: Path) -> None:
    with node(tmp_path, JOBS) as served:
        failed = served.trigger("broken", "an argument")
        served.until_status("broken", failed, "Failed")
        page.goto(served.url)
        page.get_by_role("link", name="Failed").click()
        expect(page.locator("#view")).to_contain_text("/bin/sh -c exit 3 an argument")
        expect(page.locator("#view")).to_contain_text("the only attempt failed: Error with exit code 3")
        expect(page.locator("#output pre")).to_have_text("(no output)")
        page.locator("#view").get_by_role("link", name="broken", exact=True).click()
        page.get_by_role("link", name="Succeeded").click()
        expect(page.get_by_text("No runs.")).to_be_visible()
        page.get_by_role("link", name="Failed").click()
        expect(page.locator("#view table")).to_contain_text(failed)


def test_page_reconnects_after_restart(page: Page, tmp_path: Path) -> None:
    [port] = free_ports(1)
    with node(tmp_path, JOBS, SlimFaas__HttpPort=str(port)) as first:
        page.goto(first.url)
        expect(page.get_by_text("No active runs.")).to_be_visible()
        first.kill()
        expect(page.get_by_role("alert")).to_contain_text("does not respond")
    with node(tmp_path, JOBS, SlimFaas__HttpPort=str(port)) as second:
        run = second.trigger("greet")
        expect(page.locator("#view")).to_contain_text(run, timeout=15_000)
        expect(page.get_by_role("alert")).to_be_hidden()
        expect(page.locator("#news")).to_contain_text(run)


def test_external_caller_sees_public_jobs_only(page: Page, tmp_path: Path) -> None:
    with node(tmp_path, JOBS, SlimFaas__TrustedNetworks="192.0.2.0/24") as served:
        page.goto(served.url)
        expect(page.locator("#view")).to_contain_text("greet")
        expect(page.locator("#view")).not_to_contain_text("secret")
        expect(page.locator("#nodes")).to_be_empty()
        page.wait_for_timeout(3500)
        assert len([sent for sent in served.logged("request") if sent["path"] == "/cluster"]) == 1
        page.goto(f"{served.url}/#/secret")
        expect(page.locator("#view")).to_contain_text("private")


def test_hidden_tab_makes_no_requests(page: Page, tmp_path: Path) -> None:
    page.add_init_script("Object.defineProperty(document, 'hidden', { get: () => !window.isSeen })")
    sent = requests_of(page)
    with node(tmp_path, JOBS) as served:
        page.goto(served.url)
        page.wait_for_timeout(1500)
        assert [request.resource_type for request in sent] == ["document"]
        page.evaluate("window.isSeen = true; document.dispatchEvent(new Event('visibilitychange'))")
        expect(page.get_by_text("No active runs.")).to_be_visible()
        page.evaluate("window.isSeen = false; document.dispatchEvent(new Event('visibilitychange'))")
        page.wait_for_timeout(500)
        assert all(request.timing["responseEnd"] >= 0 for request in sent)


def test_only_end_of_log_is_read(page: Page, tmp_path: Path) -> None:
    with node(tmp_path, JOBS) as first:
        latest = [first.trigger("greet") for _ in range(60)][-1]
    with node(tmp_path, JOBS) as second, page.expect_response("**/events?*from=*") as received:
        page.goto(second.url)
        assert latest in received.value.text()
        assert "DefinitionDeclared" not in received.value.text()


def test_reads_are_stale_without_leader(page: Page, tmp_path: Path) -> None:
    page.route("**/cluster?*", lambda route: route.fulfill(json={"Leader": "", "Members": []}))
    with node(tmp_path, JOBS) as served:
        page.goto(served.url)
        expect(page.locator("#nodes")).to_contain_text("There is no leader")
        with page.expect_request("**/job/greet?*") as sent:
            page.locator("#view").get_by_role("link", name="greet").click()
        assert "consistency=stale" in sent.value.url


def test_suspended_node_shows_alert_until_resumed(page: Page, tmp_path: Path) -> None:
    with node(tmp_path, JOBS) as served:
        page.goto(f"{served.url}/#/greet/{'a' * 16}")
        expect(page.locator("#view")).to_contain_text("No run aaaaaaaaaaaaaaaa")
        served.signal(signal.SIGSTOP)
        expect(page.get_by_role("alert")).to_contain_text("does not respond", timeout=15_000)
        served.signal(signal.SIGCONT)
        expect(page.get_by_role("alert")).to_be_hidden()


def test_focus_survives_updates(page: Page, tmp_path: Path) -> None:
    with node(tmp_path, JOBS) as served:
        first, ahead, chosen = [served.trigger("greet") for _ in range(3)]
        page.goto(served.url)
        for location in ("#view", "#news"):
            page.locator(location).get_by_role("link", name=chosen).first.focus()
            served.client.request("DELETE", f"/job/greet/{ahead}")
            ahead = served.trigger("greet")
            expect(page.locator("#view")).to_contain_text(ahead)
            expect(page.locator(f"{location} a:focus")).to_contain_text(chosen)
        assert served.row("greet", first)["Status"] == "Running"


def test_navigation_keeps_scroll_position(page: Page, tmp_path: Path) -> None:
    with node(tmp_path, {**JOBS, **{f"job-{number}": {} for number in range(100)}}) as served:
        waiting = [served.trigger("greet") for _ in range(2)][-1]
        page.goto(served.url)
        page.locator("#view").get_by_role("link", name=waiting).click()
        expect(page.get_by_role("heading", name=waiting)).to_be_in_viewport()
        page.go_back()
        expect(page.locator("#view").get_by_role("link", name=waiting)).to_be_in_viewport()


def test_long_queue_shows_oldest_runs(page: Page, tmp_path: Path) -> None:
    jobs = {f"job-{number}": {"Command": ["true"], "DependsOn": ["nobody"]} for number in range(20)}
    with node(tmp_path, jobs) as served:
        oldest = served.trigger("job-19")
        served.client.request("POST", "/jobs", [{"Name": name} for name in jobs for _ in range(10)])
        page.goto(served.url)
        expect(page.get_by_text("Only the oldest 100 are shown.")).to_be_visible()
        expect(page.locator("#view")).to_contain_text(oldest)


def test_narrow_screen_shows_status(page: Page, tmp_path: Path) -> None:
    name = "a-very-long-name-of-a-job-0030"
    page.set_viewport_size({"width": 360, "height": 740})
    with node(tmp_path, {name: JOBS["greet"]}) as served:
        served.trigger(name)
        for location in ("", f"#/{name}"):
            page.goto(f"{served.url}/{location}")
            status = page.locator("td").get_by_text("Running")
            expect(status).to_be_in_viewport(ratio=1)


def test_endless_output_does_not_block_page(page: Page, tmp_path: Path) -> None:
    writes = "while true; do head -c 200000 /dev/urandom | base64 -w 0; sleep 0.1; done"
    with node(tmp_path, {"writes": {"Command": ["/bin/sh", "-c", writes]}}) as served:
        run = served.trigger("writes")
        served.until_status("writes", run, "Running")
        page.goto(f"{served.url}/#/writes/{run}")
        expect(page.locator("#output")).to_be_visible()
        page.wait_for_timeout(3000)
        page.get_by_role("link", name="slimjobs").click(timeout=3000)
        expect(page.get_by_role("heading", name="Active runs")).to_be_visible()


def test_page_renders_without_events(page: Page, tmp_path: Path) -> None:
    page.route("**/events?*from=*", lambda _: None)
    with node(tmp_path, JOBS) as served:
        page.goto(served.url)
        expect(page.get_by_text("No active runs.")).to_be_visible()
