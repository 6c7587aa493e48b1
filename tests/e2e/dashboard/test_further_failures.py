"""No all-clear stands above failed work: the overview shows the failures that a later success has hidden."""

import re
import time

import pytest
from playwright.sync_api import expect

from tests.e2e.dashboard.support.axe import overflowing, violations
from tests.e2e.dashboard.support.browser import NARROW, WIDE, card, confirm, keep_signed_in, press, visit
from tests.e2e.dashboard.support.jobs import post
from tests.support.nodes import node

ROLES = {"root": "", "ops": "operate invoice", "support": "read invoice", "ci": "trigger invoice"}
TOKENS = {name: f"a-token-of-{name}-0123456789abcdefghijklmn" for name in ROLES}
ERROR = "<b>no address</b>" + " and a long explanation" * 12
SUCCEEDS_FOR_ACME = {"Command": ["sh", "-c", f'echo "{ERROR}"; test $0 = acme'], "BackoffLimit": 0}
JOBS = {
    **dict.fromkeys(("invoice", "noisy", "dump", "Default"), SUCCEEDS_FOR_ACME | {"Visibility": "Private"}),
    "public": SUCCEEDS_FOR_ACME | {"Visibility": "Public"},
}
ALL_CLEAR = "Nothing needs attention"


@pytest.fixture
def served(tmp_path, context):
    (tmp_path / "tokens").write_text("".join(f"{name}:{TOKENS[name]} {role}\n" for name, role in ROLES.items()))
    settings = {"SlimFaas__TrustedNetworks": "none", "SlimFaas__AccessTokenFile": str(tmp_path / "tokens")}
    with node(tmp_path / "data", JOBS, **settings) as running:
        running.headers = {"Authorization": f"Bearer {TOKENS['root']}"}
        yield running
        context.close()  # its pages would poll the stopped node


def run_for(served, job, *customers):
    """The ids of the runs, once all have ended and the output of the failed ones is kept."""
    ids = [served.trigger(job, customer) for customer in customers]
    served.until(lambda: all(run["FinishTimestamp"] >= 0 for run in served.get("/runs")), "all have ended")
    served.until(lambda: all("Output" in run for run in served.get("/runs?status=Failed&tail=1")), "it is kept")
    return ids


def open_overview(page, served, viewer="root"):
    if viewer:
        keep_signed_in(page, TOKENS[viewer])
    visit(page, served.url)
    return page.locator(".page-header"), card(page, "Needs attention").get_by_role("listitem")


def test_failure_behind_a_success_stays_until_it_is_dismissed_with_a_reason(page, served):
    failed, _ = run_for(served, "invoice", "birch", "acme")
    header, lines = open_overview(page, served)
    expect(header).to_contain_text("No open faults")
    expect(lines).to_have_text([re.compile(rf"invoice birch failed .+ \(exit 1\) {ERROR}")])
    expect(page.get_by_role("link", name="All failures that are not retried")).to_have_count(0)
    press(lines, f"Dismiss {failed}")
    page.get_by_label("Reason").fill("sent by post")
    confirm(page, "Dismiss")
    expect(header).to_contain_text(ALL_CLEAR)
    assert served.get(f"/runs/{failed}")["Dismissal"]["Reason"] == "sent by post"


@pytest.mark.usefixtures("failing_requests")
def test_failure_of_a_name_without_a_definition_can_be_dismissed(page, served):
    failed, _ = run_for(served, "forgotten", "birch", "acme")
    run_for(served, "other", "acme")
    header, lines = open_overview(page, served)
    press(lines, f"Dismiss {failed}")
    page.get_by_label("What to dismiss").select_option(label="All failures and missing times of forgotten")
    press(page.get_by_role("dialog"), "Dismiss")
    expect(page.get_by_role("dialog")).to_contain_text("forgotten has no definition")
    confirm(page, "Dismiss")
    expect(header).to_contain_text(ALL_CLEAR)


def test_dismissal_of_one_undeclared_name_leaves_the_fault_of_another(page, served):
    [thumbs] = run_for(served, "thumbs", "birch")
    run_for(served, "index", "birch")
    header, lines = open_overview(page, served)
    press(lines, "Dismiss faults of default")
    confirm(page, "Dismiss")
    expect(lines).to_have_count(1)
    expect(lines.get_by_role("link", name="Open failure of default")).to_have_attribute("href", re.compile(thumbs))
    press(lines, "Dismiss faults of default")
    confirm(page, "Dismiss")
    expect(header).to_contain_text(ALL_CLEAR)


def test_retry_that_fails_takes_the_place_of_the_failure(page, served):
    failed, _ = run_for(served, "invoice", "birch", "acme")
    header, lines = open_overview(page, served)
    press(lines, f"Retry {failed}")
    expect(lines).to_have_text([re.compile("invoice failed .*Open failure")])
    expect(header).not_to_contain_text("No open faults")


def test_noisy_job_hides_no_other_and_the_card_is_small_and_accessible(page, served):
    run_for(served, "invoice", "birch", "acme")
    run_for(served, "noisy", "a", "b", "c", "d", "e", "e")
    run_for(served, "dump", "a")
    _, lines = open_overview(page, served)
    starts = ("dump failed", "noisy failed", "noisy d failed", "noisy c failed", "invoice birch failed")
    expect(lines).to_have_text([re.compile(f"^{start}") for start in starts])
    assert card(page, "Needs attention").bounding_box()["height"] <= 270
    for theme, size in (("dark", NARROW), ("light", WIDE)):
        page.emulate_media(color_scheme=theme)
        page.set_viewport_size(size)
        assert violations(page) == []
        assert overflowing(page) == []
    lines.get_by_role("button", name="Dismiss").first.click()
    assert violations(page) == []
    confirm(page, "Close")

    page.get_by_role("link", name="All failures that are not retried").click()
    rows = card(page, "Results").locator("tbody tr")
    expect(rows).to_have_count(8)
    page.get_by_role("link", name="Remove the filter: Failures that are not retried").click()
    expect(rows).to_have_count(9)


def test_each_role_sees_its_failures_and_only_the_controls_that_it_may_use(context, served):
    for job in ("invoice", "public"):
        run_for(served, job, "birch", "acme")
    for viewer, jobs, controls in (
        ("ops", ["invoice"], ["Retry", "Dismiss"]),
        ("support", ["invoice"], []),
        ("ci", [], []),
        (None, ["public"], []),
    ):
        page = context.new_page()
        header, lines = open_overview(page, served, viewer)
        expect(lines.locator("a.job")).to_have_text(jobs)
        expect(lines.get_by_role("button")).to_have_text(controls)
        expect(header).not_to_contain_text(ALL_CLEAR)
        page.close()


def test_only_those_who_may_resume_a_pause_get_its_button(context, served):
    post(served, "/queues/invoice/pause")
    post(served, "/pools/all/pause")
    post(served, "/job-schedules/invoice", {"Schedule": "@daily", "Paused": True})
    for viewer, count in (("support", 0), ("ops", 2), ("root", 3)):
        page = context.new_page()
        _, lines = open_overview(page, served, viewer)
        expect(lines.filter(has_text="invoice")).to_have_count(2)
        expect(lines.get_by_role("button", name="Resume")).to_have_count(count)
        expect(lines.locator("code")).to_have_count(0)
    for name in ("Resume pool all", "Resume invoice", "Resume the schedule of invoice"):
        press(lines, name)
        expect(lines.get_by_role("button", name=name, exact=True)).to_have_count(0)
    expect(page.locator(".page-header")).to_contain_text(ALL_CLEAR)


@pytest.mark.usefixtures("failing_requests")
def test_node_that_cannot_list_the_failures_gives_no_all_clear(page, served):
    filtered = re.compile("unresolved=")
    page.route(filtered, lambda route: route.continue_(url=route.request.url.replace("unresolved=", "unknown=")))
    header, lines = open_overview(page, served)
    expect(lines).to_contain_text(["Recent failures cannot be read"])
    expect(header).not_to_contain_text(ALL_CLEAR)
    page.unroute(filtered)
    run_for(served, "invoice", "acme")
    expect(header).to_contain_text(ALL_CLEAR)


@pytest.mark.parametrize(("hours_ago", "heading"), [(23, "No open faults"), (25, ALL_CLEAR)])
def test_gap_in_the_last_day_of_the_history_gives_no_all_clear(page, served, hours_ago, heading):
    end = int(1000 * (time.time() - hours_ago * 3600))

    def add_gap(route):
        response = route.fetch()
        route.fulfill(response=response, headers=response.headers | {"x-slimfaas-history-gaps": f"{end - 1000}-{end}"})

    page.route(re.compile("unresolved="), add_gap)
    header, _ = open_overview(page, served)
    expect(header).to_contain_text(heading)
    page.unroute_all(behavior="wait")


@pytest.mark.usefixtures("failing_requests")
def test_all_clear_ends_when_the_node_is_killed(page, served):
    header, _ = open_overview(page, served)
    expect(header).to_contain_text(ALL_CLEAR)
    served.kill()
    expect(page.locator("#session .state")).to_have_text("Offline")
    expect(header).not_to_contain_text(ALL_CLEAR)
