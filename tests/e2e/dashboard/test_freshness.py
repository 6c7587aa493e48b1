"""The page claims nothing that it has not just read, and its updates do not surprise the viewer."""

from contextlib import closing
from datetime import timedelta

import pytest
from playwright.sync_api import expect

from slimjobs.testing import Simulation
from tests.e2e.dashboard.support.browser import card, keep_signed_in, press, row, visit
from tests.e2e.dashboard.support.jobs import SUCCEEDS, WAITS, post
from tests.e2e.dashboard.support.outage import START, visit_at_its_time
from tests.e2e.dashboard.support.past import DAY, START_MS, TOKEN, made_up_past, node_at
from tests.support.clusters import cluster
from tests.support.nodes import node
from tests.support.ports import free_port

ALL_CLEAR = "Nothing needs attention"
CAN_HIDE = "window.isHidden = false; Object.defineProperty(document, 'hidden', { get: () => isHidden })"
SET_HIDDEN = """(isHidden) => {
  window.isHidden = isHidden;
  document.dispatchEvent(new Event("visibilitychange"));
  return document.body.innerText;
}"""
RECORD_ALL_CLEAR = f"""() => {{
  window.gaveAllClear = false;
  const check = () => (window.gaveAllClear ||= document.body.textContent.includes("{ALL_CLEAR}"));
  new MutationObserver(check).observe(document.body, {{ subtree: true, childList: true, characterData: true }});
}}"""
SLEEP_AND_HOLD_READS = """() => {
  const [realFetch, realNow] = [fetch, Date.now];
  window.fetch = (url, options) => (url.startsWith("attention") ? new Promise(() => {}) : realFetch(url, options));
  Date.now = () => realNow() + 3_600_000;
}"""
STOP_CLOCK = "() => { const at = performance.now(); performance.now = () => at; window.setTimeout = () => 0 }"


@pytest.fixture
def service(page):
    jobs = {name: {"Command": ["work"], "BackoffLimit": 0} for name in ("dump", "sync")}
    with Simulation({"Configurations": jobs}, start=START) as running, closing(page):
        for name in jobs:
            running.job(name, exit_codes=[1])
        yield running


def fail(service, *jobs):
    for job in jobs:
        service.client.trigger(job)
    service.advance(timedelta(minutes=5))


@pytest.mark.usefixtures("failing_requests")
def test_restart_after_due_times_shows_no_old_all_clear(page, tmp_path):
    configuration = {"Configurations": {"dump": SUCCEEDS}, "Schedules": {"dump": [{"Schedule": "0 2 * * *"}]}}
    with made_up_past(tmp_path, configuration, START_MS):
        port = {"SlimFaas__HttpPort": str(free_port())}
    keep_signed_in(page, TOKEN)
    with node_at(tmp_path, configuration, START_MS + 60_000, **port) as before:
        visit(page, before.ready().url)
        expect(page.locator(".page-header")).to_contain_text(ALL_CLEAR)
    expect(page.locator("#session")).to_contain_text("Offline")
    page.evaluate(RECORD_ALL_CLEAR)
    with node_at(tmp_path, configuration, START_MS + 3 * DAY, **port), closing(page):
        expect(card(page, "Needs attention")).to_contain_text("The service was down")
        assert not page.evaluate("gaveAllClear")


@pytest.mark.parametrize("absence", ["hidden tab", "other view"])
def test_return_to_the_overview_shows_no_old_all_clear(page, service, absence):
    page.add_init_script(CAN_HIDE)
    visit_at_its_time(page, service)
    expect(page.locator(".page-header")).to_contain_text(ALL_CLEAR)
    if absence == "hidden tab":
        page.evaluate(SET_HIDDEN, True)
    else:
        page.get_by_role("link", name="Events").click()
        expect(page.get_by_role("heading", level=1)).to_have_text("Events")
    fail(service, "dump")
    page.evaluate(RECORD_ALL_CLEAR)
    if absence == "hidden tab":
        at_once = page.evaluate(SET_HIDDEN, False)
        assert "Live" not in at_once
        assert ALL_CLEAR not in at_once
    else:
        page.go_back()
    expect(card(page, "Needs attention")).to_contain_text("dump failed")
    assert not page.evaluate("gaveAllClear")


def test_computer_that_wakes_up_shows_no_old_all_clear(page, service):
    visit_at_its_time(page, service)
    expect(page.locator(".page-header")).to_contain_text(ALL_CLEAR)
    page.evaluate(SLEEP_AND_HOLD_READS)
    expect(page.locator(".page-header")).to_contain_text("Loading…")


@pytest.mark.usefixtures("failing_requests")
def test_view_that_is_opened_offline_says_so_and_appears_later(page, context, service):
    visit_at_its_time(page, service)
    context.set_offline(True)
    page.route("**/log/index*", lambda route: route.abort())
    expect(page.locator("#session")).to_contain_text("Offline")
    page.get_by_role("link", name="Changes").click()
    expect(page.get_by_role("heading", level=1)).to_have_text("Unavailable")
    expect(page.locator("main")).not_to_contain_text("Loading")
    page.unroute("**/log/index*")
    context.set_offline(False)
    expect(page.get_by_role("heading", level=1)).to_have_text("Changes")


@pytest.mark.usefixtures("failing_requests")
def test_node_without_a_leader_gives_no_all_clear_and_changes_nothing(page, tmp_path):
    with cluster(tmp_path, {"greet": SUCCEEDS}) as nodes, closing(page):
        leader, shown, other = nodes.leader_first()
        visit(page, shown.url)
        expect(page.locator("#session")).to_contain_text("Live")
        other.kill()
        leader.kill()
        expect(page.locator("#session")).to_contain_text("No leader")
        expect(page.get_by_role("alert")).to_contain_text("accepts no changes")
        expect(page.locator("main")).not_to_contain_text(ALL_CLEAR)
        card(page, "Jobs").get_by_role("link", name="greet", exact=True).click()
        press(page, "Pause queue")
        form = page.get_by_role("dialog")
        press(form, "Pause queue")
        expect(form.get_by_role("alert")).to_contain_text("leader")
        leader.start()
        expect(page.locator("#session")).to_contain_text("Live")
        assert shown.get("/jobs/status?job=greet")["Definitions"][0]["Pause"] is None
        press(form, "Pause queue")
        expect(page.locator(".notice")).to_contain_text("The queue is paused")


@pytest.mark.parametrize("is_last", [True, False], ids=["pause after the batch", "pause before the batch"])
def test_events_begin_with_the_newest_beside_a_large_batch(page, tmp_path, is_last):
    with node(tmp_path, {"waits": WAITS}) as served, closing(page):
        served.ready().client.set_schedule("waits", "acme", "0 0 29 2 *")
        if not is_last:
            served.client.pause_schedule("waits", "acme")
        post(served, "/jobs", [{"Name": "waits", "Args": [str(number)]} for number in range(2100)])
        if is_last:
            served.client.pause_schedule("waits", "acme")
        [newest] = served.get("/runs?job=waits&limit=1")
        visit(page, f"{served.url}/#events")
        rows = page.get_by_role("row").filter(has_text="waits")
        expect(rows.filter(has_text="was triggered").first).to_contain_text(newest["Id"])
        expect(rows.first).to_contain_text("A schedule was paused" if is_last else newest["Id"])


def click_twice_slowly(page, button, wait_for_update):
    """Two single clicks at one place. The page's clock stands still, so the machine's speed does not matter."""
    button.hover()
    page.evaluate(STOP_CLOCK)
    page.mouse.down()
    page.mouse.up()
    wait_for_update()
    page.mouse.down()
    page.mouse.up()


def test_slow_double_click_does_not_undo_a_pause(page, service):
    service.client.set_schedule("sync", "acme", "0 3 * * *")
    visit_at_its_time(page, service, "#/sync/schedules/acme")
    posted = []
    page.on("request", lambda request: request.method == "POST" and posted.append(request.url.split("/")[-1]))
    resume = page.get_by_role("button", name="Resume")
    click_twice_slowly(page, page.get_by_role("button", name="Pause"), resume.wait_for)
    expect(resume).to_be_disabled()
    assert [each.partition("=")[0] for each in posted] == ["pause?ifVersion"]


def test_slow_double_click_does_not_resume_the_next_queue(page, service):
    for job in ("dump", "sync"):
        service.client.pause_queue(job)
    visit_at_its_time(page, service)
    posted = []
    page.on("request", lambda request: request.method == "POST" and posted.append(request.url.split("/")[-2]))
    first = page.get_by_role("button", name="Resume dump")
    click_twice_slowly(page, first, lambda: first.wait_for(state="detached"))
    expect(page.get_by_role("button", name="Resume sync")).to_be_disabled()
    assert posted == ["dump"]


def test_toggle_works_again_after_a_moment(page, service):
    service.client.set_schedule("sync", "acme", "0 3 * * *")
    visit_at_its_time(page, service, "#/sync")
    row(card(page, "Schedules"), "acme").get_by_role("button", name="Pause").click()
    row(card(page, "Schedules"), "acme").get_by_role("button", name="Resume").click()
    expect(page.locator(".toast").last).to_contain_text("The schedule is resumed.")


def test_focus_stays_near_a_line_that_was_dismissed_by_keyboard(page, service):
    def dismiss(job):
        page.get_by_role("button", name=f"Dismiss faults of {job}").press("Enter")
        page.get_by_label("Reason").press("Enter")
        expect(page.get_by_role("button", name=f"Dismiss faults of {job}")).to_have_count(0)

    fail(service, "dump", "sync")
    visit_at_its_time(page, service)
    dismiss("dump")
    expect(page.get_by_role("heading", name="Needs attention")).to_be_focused()
    dismiss("sync")
    expect(page.get_by_role("heading", level=1)).to_be_focused()
    page.locator(".toast").last.get_by_role("button").press("Enter")
    expect(page.get_by_role("heading", level=1)).to_be_focused()
