"""The list of missing work on the pages of a job and a schedule, and what the overview makes of it."""

import re
from contextlib import closing, contextmanager
from datetime import timedelta

import pytest
from playwright.sync_api import expect

from slimjobs.eventlog.events.schedules import RESTORE_DETAIL, ScheduleSkipped, SkipReason
from slimjobs.testing import Simulation
from tests.e2e.dashboard.support.axe import overflowing, violations
from tests.e2e.dashboard.support.browser import NARROW, WIDE, card, confirm, keep_signed_in, press, row, visit
from tests.e2e.dashboard.support.jobs import post, runs_of
from tests.e2e.dashboard.support.outage import START, visit_at_its_time
from tests.e2e.dashboard.support.past import DAY, HOUR, START_MS, TOKEN, made_up_past, node_at
from tests.support.nodes import node

ROLES = {"root": "", "ops": "operate invoice", "support": "read invoice", "ci": "trigger invoice"}
TOKENS = {name: f"a-token-of-{name}-0123456789abcdefghijklmn" for name in ROLES}
ERROR = "<b>no address</b>" + " and a long explanation" * 12
SUCCEEDS_FOR_ACME = {"Command": ["sh", "-c", f'echo "{ERROR}"; test $0 = acme'], "BackoffLimit": 0}
JOBS = {
    **dict.fromkeys(("invoice", "Default"), SUCCEEDS_FOR_ACME | {"Visibility": "Private"}),
    "public": SUCCEEDS_FOR_ACME | {"Visibility": "Public"},
}
ALL_CLEAR = "Nothing needs attention"
REPORT = {"Command": ["true"], "BackoffLimit": 0, "CatchUpSeconds": 30 * 86_400}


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


@contextmanager
def failed_reports(page, customers, days, **fields):
    """Each customer's daily report has failed on so many days, and would succeed now. The page closes first."""
    with Simulation({"Configurations": {"report": REPORT | fields}}, start=START) as simulation, closing(page):
        for customer in customers:
            simulation.client.set_schedule("report", customer, "0 2 * * *", args=[customer])
        simulation.job("report", exit_codes=[1])
        simulation.advance(timedelta(days=days))
        simulation.job("report", takes=60)
        yield simulation


def items(page):
    return card(page, "Missing work").locator("tbody tr")


def column(page, title):
    return items(page).locator(f"[data-label={title}]")


def state_of(page, job):
    return row(card(page, "Jobs"), job).locator(".last-cell")


def assert_accessible(page):
    for theme, size in (("dark", NARROW), ("light", WIDE)):
        page.emulate_media(color_scheme=theme)
        page.set_viewport_size(size)
        assert violations(page) == []
        assert overflowing(page) == []


def test_failure_between_successes_is_red_until_it_is_dismissed_with_a_reason(page, served):
    _, failed, _ = run_for(served, "invoice", "acme", "<b>birch</b>", "acme")
    header, lines = open_overview(page, served)
    expect(lines).to_have_text([re.compile(rf"invoice failed .+ \(exit 1\)\. For <b>birch</b>\. {ERROR}")])
    expect(state_of(page, "invoice").locator(".status.bad")).to_have_text("Missing")
    state_of(page, "invoice").get_by_role("link").click()
    expect(column(page, "For")).to_have_text(["'<b>birch</b>'"])
    expect(column(page, "Cause").get_by_role("link")).to_have_attribute("href", re.compile(failed))
    assert_accessible(page)
    items(page).get_by_role("button", name="Dismiss").click()
    expect(page.get_by_role("dialog")).to_contain_text("<b>birch</b>")
    page.get_by_label("Reason").fill("sent by post")
    confirm(page, "Dismiss")
    expect(card(page, "Missing work")).to_have_count(0)
    assert served.get(f"/runs/{failed}")["Dismissal"]["Reason"] == "sent by post"
    visit(page, served.url)
    expect(header).to_contain_text(ALL_CLEAR)


def test_job_is_not_red_once_each_failure_is_dismissed(page, served):
    first, last = run_for(served, "invoice", "birch", "cedar")
    open_overview(page, served)
    expect(state_of(page, "invoice")).to_contain_text(re.compile("^Failed.*2 items are missing"))
    post(served, f"/runs/{last}/dismiss")
    expect(state_of(page, "invoice").locator(".status.bad")).to_have_text("Missing")
    post(served, f"/runs/{first}/dismiss")
    expect(state_of(page, "invoice").locator(".status.neutral")).to_have_text("Dismissed")


def test_dismissal_of_one_undeclared_name_leaves_the_work_of_another(page, served):
    run_for(served, "forgotten", "birch", "acme")
    [other] = run_for(served, "other", "cedar")
    keep_signed_in(page, TOKENS["root"])
    visit(page, f"{served.url}/#/forgotten")
    expect(column(page, "For")).to_have_text(["birch"])
    press(page, "Dismiss all")
    confirm(page, "Dismiss")
    expect(items(page)).to_have_count(0)
    assert [each["Id"] for each in served.get("/missing?job=default")["Items"]] == [other]


@pytest.mark.parametrize("button", ["Run again:", "Run all again"])
@pytest.mark.parametrize(("customers", "warnings"), [(("birch", "acme"), 1), (("acme", "birch"), 0)])
def test_question_says_when_old_input_would_run_after_newer(page, served, button, customers, warnings):
    failed = run_for(served, "invoice", *customers)[customers.index("birch")]
    keep_signed_in(page, TOKENS["root"])
    visit(page, f"{served.url}/#/invoice")
    page.get_by_role("button", name=button).click()
    expect(page.get_by_role("dialog")).to_contain_text("Run 1 item again?")
    expect(page.get_by_role("dialog").get_by_text("old input would run after newer")).to_have_count(warnings)
    assert len(runs_of(served, "invoice")) == 2
    confirm(page, "Run again")
    assert [run["RetryOf"] for run in runs_of(served, "invoice")] == [failed, "", ""]


def test_one_item_then_one_schedule_then_all_run_again_and_none_twice(page):
    with failed_reports(page, ("acme", "birch"), 3) as simulation:
        visit_at_its_time(page, simulation, "#/report/schedules/acme")
        expect(column(page, "Day")).to_have_text(["2030-01-07", "2030-01-08", "2030-01-09"])
        row(card(page, "Missing work"), "2030-01-08").get_by_role("button", name="Run again").click()
        confirm(page, "Run again")
        expect(column(page, "State")).to_have_text(["Missing", "Under way", "Missing"])
        press(page, "Run all again")
        expect(page.get_by_role("dialog")).to_contain_text(re.compile("Run 2 items again.*Left out: 1 item under way"))
        assert_accessible(page)
        confirm(page, "Run again")
        expect(column(page, "State")).to_have_text(["Under way"] * 3)
        expect(card(page, "Missing work").get_by_role("button", name="again")).to_have_count(0)

        visit_at_its_time(page, simulation)
        expect(state_of(page, "report")).to_contain_text("6 items are missing, 3 under way")
        press(page, "Run again: missing work of report")
        confirm(page, "Run again")
        expect(state_of(page, "report")).to_contain_text(re.compile("^Under way.*6 items are being run again"))
        expect(card(page, "Needs attention").locator(".bad")).to_have_count(0)
        simulation.advance(timedelta(minutes=10))
        expect(page.locator(".page-header")).to_contain_text(ALL_CLEAR)
        assert len(simulation.attempts) == 2 * 6


def test_lone_failure_whose_retry_is_running_says_so(page):
    with failed_reports(page, ("acme",), 1) as simulation:
        simulation.client.retry(simulation.attempts[0].run_id)
        visit_at_its_time(page, simulation)
        expect(card(page, "Needs attention")).to_contain_text("It is being run again.")
        expect(page.get_by_role("button", name="Run again")).to_have_count(0)
        expect(state_of(page, "report").locator(".status")).to_have_text("Under way")


def test_pages_reach_every_item_and_one_press_runs_more_than_a_request_does(page):
    customers = [f"customer-{number:02}" for number in range(11)]
    with failed_reports(page, customers, 12) as simulation:
        visit_at_its_time(page, simulation, "#/report")
        missing = card(page, "Missing work")
        seen = []
        for first in range(1, 133, 10):
            expect(missing.locator(".pager")).to_contain_text(f"{first} to {min(first + 9, 132)} of 132")
            seen += items(page).evaluate_all("(rows) => rows.map((row) => row.dataset.key)")
            missing.get_by_role("button", name="Next").dispatch_event("click")
        assert len(set(seen)) == 132
        press(missing, "Previous")
        expect(missing.locator(".pager")).to_contain_text("121 to 130 of 132")
        press(page, "Run all again")
        confirm(page, "Run again")
        expect(page.locator(".toast")).to_contain_text("Triggered 132 runs.")
        expect(missing.locator("header")).to_contain_text("132 items, 132 under way")


def test_full_queue_ends_the_action_and_the_message_says_so(page):
    with failed_reports(page, ("acme",), 12, MaxQueuedJobs=4) as simulation:
        visit_at_its_time(page, simulation, "#/report")
        press(page, "Run all again")
        confirm(page, "Run again")
        expect(page.locator(".toast")).to_contain_text("The queue has no room for the rest")


def test_dismissal_of_one_day_spares_the_other_days(page):
    with failed_reports(page, ("acme",), 3) as simulation:
        visit_at_its_time(page, simulation, "#/report")
        row(card(page, "Missing work"), "2030-01-08").get_by_role("button", name="Dismiss").click()
        confirm(page, "Dismiss")
        expect(column(page, "Day")).to_have_text(["2030-01-07", "2030-01-09"])


def test_items_of_a_paused_schedule_are_listed_and_only_its_own_page_runs_them_all(page):
    with failed_reports(page, ("acme",), 2) as simulation:
        simulation.client.request("POST", "/job-schedules/report/acme/pause")
        visit_at_its_time(page, simulation, "#/report")
        expect(column(page, "State")).to_have_text(["Paused"] * 2)
        expect(card(page, "Missing work").locator("header button")).to_have_count(0)
        visit_at_its_time(page, simulation, "#/report/schedules/acme")
        press(page, "Run all again")
        expect(page.get_by_role("dialog")).to_contain_text("Run 2 items again?")
        confirm(page, "Run again")
        expect(page.locator(".toast")).to_contain_text("Triggered 2 runs.")


def test_dropped_follow_up_is_named_as_such_and_can_be_run(page):
    jobs = {"dump": {"Command": ["dump"], "OnSuccess": ["upload"]}, "upload": {"Command": ["up"], "MaxQueuedJobs": 1}}
    with Simulation({"Configurations": jobs}) as simulation, closing(page):
        simulation.client.pause_queue("upload")
        simulation.client.trigger("upload", ["other work"])
        simulation.client.trigger("dump")
        simulation.advance(60)
        simulation.client.resume_queue("upload")
        simulation.advance(60)
        visit_at_its_time(page, simulation)
        expect(card(page, "Needs attention")).to_contain_text("upload: a follow-up run could not be enqueued")
        page.get_by_role("link", name="Open list of upload").click()
        items(page).get_by_role("button", name="Run again").click()
        confirm(page, "Run again")
        expect(column(page, "State")).to_have_text(["Under way"])


def test_work_that_may_have_run_before_a_restore_needs_a_confirmation(page, tmp_path):
    configuration = {"Configurations": {"report": REPORT}, "Schedules": {"report": [{"Schedule": "0 2 * * *"}]}}
    with made_up_past(tmp_path, configuration, START_MS - DAY) as past:
        [schedule] = past.state.schedules.of("report")
        due = schedule.next_due
        skip = due, due, 1, SkipReason.NO_LEADER, due + DAY, RESTORE_DETAIL
        past.add(due + HOUR, ScheduleSkipped(schedule.schedule, *skip, job="report", instants=(due,)))
    with node_at(tmp_path, configuration, START_MS) as running, closing(page):
        keep_signed_in(page, TOKEN)
        visit(page, f"{running.ready().url}/#/report")
        expect(column(page, "State")).to_have_text(["May have run"])
        for button in ("Run all again", "Run again:"):
            page.keyboard.press("Escape")
            page.get_by_role("button", name=button).click()
            press(page.get_by_role("dialog"), "Run again")
            expect(page.get_by_role("dialog").get_by_role("alert")).to_contain_text("Check first")
        assert runs_of(running, "report") == []
        page.get_by_label("may have run already").check()
        confirm(page, "Run again")
        assert len(runs_of(running, "report")) == 1


def test_each_role_sees_its_failures_and_only_the_controls_that_it_may_use(context, served):
    for job in ("invoice", "public"):
        run_for(served, job, "birch", "acme")
    for viewer, jobs, controls, listed in (
        ("ops", ["invoice"], ["Run again", "Dismiss"], 1),
        ("support", ["invoice"], [], 1),
        ("ci", [], [], 0),
        (None, ["public"], [], 0),
    ):
        page = context.new_page()
        header, lines = open_overview(page, served, viewer)
        expect(lines.locator("a.job")).to_have_text(jobs)
        expect(lines.get_by_role("button")).to_have_text(controls)
        expect(header).not_to_contain_text(ALL_CLEAR)
        for job in jobs:
            visit(page, f"{served.url}/#/{job}")
            expect(items(page)).to_have_count(listed)
            expect(items(page).get_by_role("button")).to_have_text(controls)
        page.close()


def test_button_beside_a_notice_gives_up_no_work(page):
    with failed_reports(page, ("acme",), 1) as simulation:
        simulation.client.request("POST", "/job-schedules/report", {"Schedule": "@daily", "Paused": True})
        simulation.advance(timedelta(days=2))
        visit_at_its_time(page, simulation)
        press(page, "Mark as intended: notices of report")
        confirm(page, "Mark as intended")
        expect(page.locator(".toast")).to_contain_text("Marked as intended: its schedule '@daily' has been paused")
        assert simulation.client.request("GET", "/missing?job=report").body["Total"] == 1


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
def test_list_that_an_older_node_lacks_is_not_shown_as_empty(page, served):
    page.route("**/missing?*", lambda route: route.continue_(url=f"{served.url}/not-in-this-release"))
    keep_signed_in(page, TOKENS["root"])
    visit(page, f"{served.url}/#/invoice")
    expect(card(page, "Missing work")).to_contain_text("This list cannot be read: An older node has responded")


@pytest.mark.usefixtures("failing_requests")
def test_all_clear_ends_when_the_node_is_killed(page, served):
    header, _ = open_overview(page, served)
    expect(header).to_contain_text(ALL_CLEAR)
    served.kill()
    expect(page.locator("#session .state")).to_have_text("Offline")
    expect(header).not_to_contain_text(ALL_CLEAR)
