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
    opened.on("console", lambda said: wrong.append(said.text) if "Content Security Policy" in said.text else None)
    yield opened
    opened.close()
    assert wrong == []


def requests_of(page: Page) -> list[Request]:
    """All requests that the page makes from now on."""
    asked: list[Request] = []
    page.on("request", asked.append)
    return asked


def test_what_happens_shows_by_itself_and_leads_to_the_run_and_its_output(page: Page, tmp_path: Path) -> None:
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


def test_a_job_shows_its_schedules(page: Page, tmp_path: Path) -> None:
    with node(tmp_path, JOBS) as served:
        page.goto(f"{served.url}/#/greet")
        expect(page.locator("#view")).to_contain_text("No schedules.")
        body = {"Schedule": "30 6 * * *", "TimeZone": "Europe/Paris", "Args": ["42"]}
        served.client.request("POST", "/job-schedules/greet", body)
        expect(page.locator("#view")).to_contain_text("30 6 * * *Europe/Paris")


def test_a_failed_run_says_why_and_a_job_lists_its_runs(page: Page, tmp_path: Path) -> None:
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


def test_a_node_that_is_started_again_is_found_again(page: Page, tmp_path: Path) -> None:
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


def test_who_comes_from_outside_sees_public_jobs_only(page: Page, tmp_path: Path) -> None:
    with node(tmp_path, JOBS, SlimFaas__TrustedNetworks="192.0.2.0/24") as served:
        page.goto(served.url)
        expect(page.locator("#view")).to_contain_text("greet")
        expect(page.locator("#view")).not_to_contain_text("secret")
        expect(page.locator("#nodes")).to_be_empty()
        page.wait_for_timeout(3500)
        assert len([asked for asked in served.logged("request") if asked["path"] == "/cluster"]) == 1
        page.goto(f"{served.url}/#/secret")
        expect(page.locator("#view")).to_contain_text("private")


def test_a_tab_that_nobody_sees_asks_for_nothing_and_one_that_is_seen_holds_no_connection(
    page: Page, tmp_path: Path
) -> None:
    page.add_init_script("Object.defineProperty(document, 'hidden', { get: () => !window.isSeen })")
    asked = requests_of(page)
    with node(tmp_path, JOBS) as served:
        page.goto(served.url)
        page.wait_for_timeout(1500)
        assert [request.resource_type for request in asked] == ["document"]
        page.evaluate("window.isSeen = true; document.dispatchEvent(new Event('visibilitychange'))")
        expect(page.get_by_text("No active runs.")).to_be_visible()
        page.evaluate("window.isSeen = false; document.dispatchEvent(new Event('visibilitychange'))")
        page.wait_for_timeout(500)
        assert all(request.timing["responseEnd"] >= 0 for request in asked)


def test_of_a_long_log_only_the_end_is_read(page: Page, tmp_path: Path) -> None:
    with node(tmp_path, JOBS) as first:
        latest = [first.trigger("greet") for _ in range(60)][-1]
    with node(tmp_path, JOBS) as second, page.expect_response("**/events?*from=*") as told:
        page.goto(second.url)
        assert latest in told.value.text()
        assert "DefinitionDeclared" not in told.value.text()


def test_while_nobody_leads_a_click_waits_for_nobody(page: Page, tmp_path: Path) -> None:
    page.route("**/cluster?*", lambda route: route.fulfill(json={"Leader": "", "Members": []}))
    with node(tmp_path, JOBS) as served:
        page.goto(served.url)
        expect(page.locator("#nodes")).to_contain_text("There is no leader")
        with page.expect_request("**/job/greet?*") as asked:
            page.locator("#view").get_by_role("link", name="greet").click()
        assert "consistency=stale" in asked.value.url


def test_a_node_that_stands_still_is_told_of_until_it_goes_on(page: Page, tmp_path: Path) -> None:
    with node(tmp_path, JOBS) as served:
        page.goto(f"{served.url}/#/greet/{'a' * 16}")
        expect(page.locator("#view")).to_contain_text("No run aaaaaaaaaaaaaaaa")
        served.signal(signal.SIGSTOP)
        expect(page.get_by_role("alert")).to_contain_text("does not respond", timeout=15_000)
        served.signal(signal.SIGCONT)
        expect(page.get_by_role("alert")).to_be_hidden()


def test_whoever_is_on_a_link_stays_on_it_when_others_come_and_go(page: Page, tmp_path: Path) -> None:
    with node(tmp_path, JOBS) as served:
        first, ahead, chosen = [served.trigger("greet") for _ in range(3)]
        page.goto(served.url)
        for place in ("#view", "#news"):
            page.locator(place).get_by_role("link", name=chosen).first.focus()
            served.client.request("DELETE", f"/job/greet/{ahead}")
            ahead = served.trigger("greet")
            expect(page.locator("#view")).to_contain_text(ahead)
            expect(page.locator(f"{place} a:focus")).to_contain_text(chosen)
        assert served.row("greet", first)["Status"] == "Running"


def test_a_link_leads_to_the_top_of_its_page_and_back_to_where_one_was(page: Page, tmp_path: Path) -> None:
    with node(tmp_path, {**JOBS, **{f"job-{number}": {} for number in range(100)}}) as served:
        waiting = [served.trigger("greet") for _ in range(2)][-1]
        page.goto(served.url)
        page.locator("#view").get_by_role("link", name=waiting).click()
        expect(page.get_by_role("heading", name=waiting)).to_be_in_viewport()
        page.go_back()
        expect(page.locator("#view").get_by_role("link", name=waiting)).to_be_in_viewport()


def test_of_very_many_runs_the_oldest_are_shown(page: Page, tmp_path: Path) -> None:
    jobs = {f"job-{number}": {"Command": ["true"], "DependsOn": ["nobody"]} for number in range(20)}
    with node(tmp_path, jobs) as served:
        oldest = served.trigger("job-19")
        served.client.request("POST", "/jobs", [{"Name": name} for name in jobs for _ in range(10)])
        page.goto(served.url)
        expect(page.get_by_text("Only the oldest 100 are shown.")).to_be_visible()
        expect(page.locator("#view")).to_contain_text(oldest)


def test_on_a_narrow_screen_a_run_shows_its_status_whatever_its_name(page: Page, tmp_path: Path) -> None:
    name = "a-very-long-name-of-a-job-0030"
    page.set_viewport_size({"width": 360, "height": 740})
    with node(tmp_path, {name: JOBS["greet"]}) as served:
        served.trigger(name)
        for place in ("", f"#/{name}"):
            page.goto(f"{served.url}/{place}")
            status = page.locator("td").get_by_text("Running")
            expect(status).to_be_in_viewport(ratio=1)


def test_a_job_that_writes_without_end_does_not_stop_the_page(page: Page, tmp_path: Path) -> None:
    writes = "while true; do head -c 200000 /dev/urandom | base64 -w 0; sleep 0.1; done"
    with node(tmp_path, {"writes": {"Command": ["/bin/sh", "-c", writes]}}) as served:
        run = served.trigger("writes")
        served.until_status("writes", run, "Running")
        page.goto(f"{served.url}/#/writes/{run}")
        expect(page.locator("#output")).to_be_visible()
        page.wait_for_timeout(3000)
        page.get_by_role("link", name="slimjobs").click(timeout=3000)
        expect(page.get_by_role("heading", name="Active runs")).to_be_visible()


def test_the_page_waits_for_no_news(page: Page, tmp_path: Path) -> None:
    page.route("**/events?*from=*", lambda _: None)
    with node(tmp_path, JOBS) as served:
        page.goto(served.url)
        expect(page.get_by_text("No active runs.")).to_be_visible()
