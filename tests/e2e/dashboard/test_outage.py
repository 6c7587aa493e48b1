"""What the pages say after an outage, of times that are missing, and of failures that are dismissed."""

import re
from contextlib import closing, contextmanager
from datetime import timedelta

import pytest
from playwright.sync_api import expect

from slimjobs.testing import Simulation
from tests.e2e.dashboard.support.axe import overflowing, violations
from tests.e2e.dashboard.support.browser import NARROW, WIDE, card, confirm, fact, press, row
from tests.e2e.dashboard.support.outage import START, ZONE, after_outage, visit_at_its_time

ONCE = {"Command": ["work"], "BackoffLimit": 0}
WEEK_SECONDS = 604_800


@pytest.fixture
def timezone():
    return ZONE


@pytest.fixture(scope="module")
def morning():
    with after_outage() as simulation:
        yield simulation


@contextmanager
def reports(page, *customers, **fields):
    """A job that catches up, with a schedule at 02:00 in Paris for each customer. The page closes first."""
    schedules = [{"Schedule": "0 2 * * *", "TimeZone": ZONE, "Args": [each]} for each in customers]
    jobs = {"backup": ONCE, "report": ONCE | {"CatchUpSeconds": WEEK_SECONDS} | fields}
    configuration = {"Configurations": jobs, "Schedules": {"report": schedules}}
    with Simulation(configuration, start=START) as simulation, closing(page):
        yield simulation


def lines(page):
    return card(page, "Needs attention").get_by_role("listitem")


def state_of(page, job):
    return row(card(page, "Jobs"), job).locator(".last-cell")


def skip_marks(page, job):
    marks = row(card(page, "Jobs"), job).locator("a[data-kind=Skipped]")
    return [mark.get_attribute("aria-label") for mark in marks.all()]


def assert_accessible(page):
    for size in (NARROW, WIDE):
        page.set_viewport_size(size)
        assert violations(page) == []
        assert overflowing(page) == []


def test_first_screen_says_when_the_service_was_down_and_what_did_not_run(page, morning):
    visit_at_its_time(page, morning)
    expect(lines(page).first).to_contain_text("The service was down at least from 02:00:00 to 05:02:00")
    expect(lines(page).first).to_contain_text("poll-orders (18)")
    expect(card(page, "Jobs").locator("a.job")).to_contain_text(["db-dump", "renew-certificates", "clean-sessions"])
    expect(state_of(page, "db-dump")).to_have_text("Missing 5 h agothe run for 02:30:00 is missing")
    expect(state_of(page, "db-dump").locator(".status")).to_have_class("status bad")
    expect(state_of(page, "update-search-index")).to_be_in_viewport()
    assert skip_marks(page, "poll-orders") == ["No run for 18 due times from 02:00:00 to 04:50:00"]
    assert skip_marks(page, "db-dump") == ["No run at 02:30:00"]
    assert skip_marks(page, "sales-report") == ["No run at 03:00:00, made up"]
    expect(card(page, "Jobs").locator(".legend li")).to_contain_text(["No run", "Made up"])
    assert_accessible(page)


def test_job_that_catches_up_is_not_green_while_days_are_missing(page):
    with reports(page, "acme", "birch") as simulation:
        simulation.job("report", exit_codes=[1, 1, 1, 0])
        simulation.advance(timedelta(days=2, hours=8))
        visit_at_its_time(page, simulation)
        expect(card(page, "Jobs").locator("a.job")).to_have_text(["report", "backup"])
        expect(state_of(page, "report")).to_have_text("Missing 1 d ago3 items are missing")
        expect(lines(page)).to_have_count(1)
        expect(lines(page)).not_to_contain_text("slimjobs")
        assert_accessible(page)

        visit_at_its_time(page, simulation, "#/report")
        expect(fact(card(page, "Definition"), "Makes up")).to_contain_text("within 7 d")


def test_dismissal_of_a_schedule_counts_its_waiting_times_and_spares_the_others(page):
    with reports(page, "acme", "birch", MaxQueuedJobs=2) as simulation:
        simulation.job("report", takes=timedelta(hours=5))
        simulation.outage(timedelta(days=4, hours=8))
        simulation.advance(timedelta(minutes=1))
        visit_at_its_time(page, simulation)
        expect(lines(page).filter(has=page.locator("a.job"))).to_have_count(1)
        expect(state_of(page, "report")).to_contain_text("10 items are being run again")
        visit_at_its_time(page, simulation, "#/report")
        row(card(page, "Missing work"), "acme").first.get_by_role("link", name="Schedule").click()
        expect(card(page, "Missing work").locator("header")).to_contain_text("5 items, 5 under way")
        press(page, "Dismiss all")
        assert_accessible(page)
        confirm(page, "Dismiss")
        expect(page.locator(".toast")).to_contain_text(
            "is dismissed. Given up: 5 due times that the service was going to make up."
        )
        visit_at_its_time(page, simulation)
        expect(state_of(page, "report")).to_contain_text("5 items are being run again")


def test_dismissed_failure_is_grey_and_its_page_has_the_reason(page):
    with reports(page, "acme") as simulation:
        simulation.job("report", exit_codes=[1])
        simulation.advance(timedelta(hours=8))
        visit_at_its_time(page, simulation)
        expect(card(page, "Jobs").locator("a.job")).to_have_text(["report", "backup"])
        press(lines(page), "Dismiss faults of report")
        page.get_by_label("Reason").fill("<b>TICKET-7</b>")
        confirm(page, "Dismiss")
        expect(card(page, "Jobs").locator("a.job")).to_have_text(["backup", "report"])
        expect(state_of(page, "report")).to_contain_text("Dismissed")
        expect(card(page, "Jobs").locator(".bad")).to_have_count(0)

        state_of(page, "report").get_by_role("link").click()
        expect(page.locator(".notice", has_text="It was dismissed at 08:00:00")).to_contain_text(": <b>TICKET-7</b>")
        expect(page.locator(".page-header .bad, .notice.bad")).to_have_count(0)
        expect(page.get_by_role("button", name="Dismiss", exact=True).and_(page.locator("main *"))).to_have_count(0)
        assert_accessible(page)


def test_one_failure_is_dismissed_on_its_page_and_all_on_the_overview(page):
    with reports(page, "acme", "birch", "cedar") as simulation:
        simulation.job("report", exit_codes=[1])
        simulation.advance(timedelta(hours=8))
        visit_at_its_time(page, simulation, f"#/report/{simulation.attempts[0].run_id}")
        press(page, "Dismiss")
        confirm(page, "Dismiss")
        expect(page.locator(".page-header")).to_contain_text("Dismissed")

        visit_at_its_time(page, simulation)
        expect(state_of(page, "report")).to_contain_text("2 items are missing")
        press(lines(page), "Dismiss faults of report")
        expect(page.get_by_role("dialog")).to_contain_text("Dismiss all missing work of report?")
        confirm(page, "Dismiss")
        expect(page.locator(".page-header")).to_contain_text("Nothing needs attention")


@pytest.mark.usefixtures("failing_requests")
@pytest.mark.parametrize(
    ("status", "detail", "expected"),
    [
        (404, "This path does not exist.", "This path does not exist."),
        (409, "That needs event level 10.", "That needs event level 10."),
    ],
)
def test_job_is_not_dismissed_in_place_of_a_schedule(page, morning, status, detail, expected):
    posted = []

    def refuse(route):
        posted.append(route.request.url)
        route.fulfill(status=status, json={"detail": detail})

    page.route(re.compile(r"/dismiss\?"), refuse)
    visit_at_its_time(page, morning, "#/db-dump")
    card(page, "Missing work").get_by_role("link", name="Schedule").click()
    expect(card(page, "Past runs")).to_be_visible()
    press(page, "Dismiss all")
    press(page.get_by_role("dialog"), "Dismiss")
    expect(page.get_by_role("dialog").get_by_role("alert")).to_contain_text(expected)
    assert len(posted) == 1
    assert "/job-schedules/db-dump/" in posted[0]


def test_usual_duration_is_not_cut_off(page):
    with reports(page, "acme") as simulation:
        simulation.job("report", takes=timedelta(minutes=6, seconds=40))
        simulation.advance(timedelta(days=3))
        simulation.job("report", takes=timedelta(minutes=1, seconds=35), exit_codes=[101])
        simulation.advance(timedelta(hours=8))
        visit_at_its_time(page, simulation)
        text = state_of(page, "report").locator(".second-line")
        expect(text).to_have_text("exit 101 after 1 min 35 s, usually 6 min 40 s")
        for width in (1440, 1000, 390):
            page.set_viewport_size({"width": width, "height": 900})
            assert text.evaluate("(line) => line.scrollWidth <= line.clientWidth"), width


def test_next_runs_leave_out_the_day_that_was_done_before_a_move(page):
    with reports(page) as simulation:
        simulation.client.set_schedule("report", "acme", "0 2 * * *", time_zone=ZONE)
        simulation.advance(timedelta(hours=3))
        simulation.client.set_schedule("report", "acme", "0 4 * * *", time_zone=ZONE)
        visit_at_its_time(page, simulation, "#/report/schedules/acme")
        expect(card(page, "Next runs").get_by_role("listitem").first).to_contain_text(re.compile(r"8 Jan|Jan 8|01-08"))
