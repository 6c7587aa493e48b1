"""What the pages say once work was made up or given up, and of the records that lie behind hidden ones."""

import json
from contextlib import closing, contextmanager
from datetime import timedelta
from urllib.parse import parse_qs, urlsplit

import pytest
from playwright.sync_api import expect

from slimjobs.testing import Simulation
from tests.e2e.dashboard.support.axe import overflowing, violations
from tests.e2e.dashboard.support.browser import NARROW, WIDE, card, confirm, keep_signed_in, press, row
from tests.e2e.dashboard.support.outage import START, ZONE, visit_at_its_time

ONCE = {"Command": ["work"], "BackoffLimit": 0}
REPORT = ONCE | {"Parameters": {"CUSTOMER": {"Shown": True}, "PASSWORD": {}}}
TWO_AT_NIGHT_MS = round((START + timedelta(hours=2)).timestamp() * 1000)
TOKENS = {"ada": "admin", "support": "read"}


@pytest.fixture
def timezone():
    return ZONE


@contextmanager
def simulated(page, configuration):
    """A simulation at midnight in the viewer's zone. An administrator is signed in. The page closes first."""
    with Simulation(configuration, start=START, tokens=TOKENS) as simulation, closing(page):
        keep_signed_in(page, simulation.tokens["ada"])
        yield simulation


@pytest.fixture
def service(page):
    with simulated(page, {"Configurations": {"report": REPORT, "backup": ONCE}}) as simulation:
        yield simulation


def miss_two_at_night(service, *customers):
    for customer in customers:
        service.client.set_schedule("report", customer, "0 2 * * *", time_zone=ZONE, args=[customer])
    service.outage(timedelta(hours=5))
    service.advance(timedelta(minutes=1))


def make_up(page, service, customer):
    url = f"{service.url}/job-schedules/report/{customer}/run?for={TWO_AT_NIGHT_MS}"
    assert page.request.post(url, headers={"Authorization": f"Bearer {service.tokens['ada']}"}).ok
    service.advance(timedelta(minutes=1))


def assert_accessible(page):
    for size in (NARROW, WIDE):
        page.set_viewport_size(size)
        assert violations(page) == []
        assert overflowing(page) == []


def test_one_make_up_of_four_does_not_cover_the_other_three(page, service):
    miss_two_at_night(service, "acme", "birch", "cedar", "dune")
    make_up(page, service, "acme")
    visit_at_its_time(page, service)
    marks = row(card(page, "Jobs"), "report").locator("a[data-kind=Skipped]")
    assert marks.count() == 1
    expect(marks).to_have_attribute("aria-label", "No run for 4 due times at 02:00:00, 1 of 4 made up")
    expect(marks).to_have_text("1 of 4 made up")
    assert marks.locator(".good").count() == 0
    assert_accessible(page)

    for customer in ("birch", "cedar", "dune"):
        make_up(page, service, customer)
    visit_at_its_time(page, service)
    expect(marks).to_have_attribute("aria-label", "No run for 4 due times at 02:00:00, made up")
    expect(marks).to_have_class("good")


def test_repaired_outage_says_so_and_needs_no_attention(page, service):
    miss_two_at_night(service, "acme", "birch")
    make_up(page, service, "acme")
    visit_at_its_time(page, service)
    lines = card(page, "Needs attention").get_by_role("listitem")
    expect(lines.first).to_contain_text("The service was down")
    assert "has since been" not in page.locator("main").inner_text()

    make_up(page, service, "birch")
    visit_at_its_time(page, service)
    assert card(page, "Needs attention").count() == 0
    expect(page.locator(".page-header")).to_contain_text("Nothing needs attention")
    notice = page.locator(".notice.neutral", has_text="The service was down")
    expect(notice).to_contain_text("report (2). That work has since been done or given up.")

    service.job("backup", exit_codes=[1])
    service.client.trigger("backup")
    service.advance(timedelta(minutes=1))
    visit_at_its_time(page, service)
    expect(lines).to_contain_text(["backup"])
    assert lines.first.bounding_box()["y"] < notice.bounding_box()["y"]
    assert_accessible(page)


@pytest.mark.parametrize("viewer", TOKENS)
@pytest.mark.usefixtures("failing_requests")
def test_events_reach_past_the_records_that_they_hide(page, service, viewer):
    """Each of the 80 runs expires in a record of its own, after the failure."""
    service.reload({"Configurations": {"report": ONCE | {"TtlSecondsAfterFinished": 200}, "backup": ONCE}})
    service.job("backup", exit_codes=[1])
    for _ in range(80):
        service.client.trigger("report")
        service.advance(2)
    failed = service.client.trigger("backup")
    service.advance(timedelta(minutes=5))
    keep_signed_in(page, service.tokens[viewer])
    visit_at_its_time(page, service, "#events")
    assert "The run failed" in page.locator("main").inner_text()
    expect(row(page, "The run failed")).to_contain_text(failed.id)
    expect(card(page, "Latest events").locator("tbody tr")).to_have_count(100)


@pytest.mark.usefixtures("failing_requests")
def test_events_begin_at_the_oldest_record_that_the_node_has(page, service):
    service.client.pause_queue("report")
    service.client.pause_queue("backup")
    lines = page.request.get(f"{service.url}/events", headers={"Authorization": f"Bearer {service.tokens['ada']}"})
    oldest = int(json.loads(lines.text().splitlines()[-1])["Index"].split(".")[0])

    def without_older(route):
        if int(parse_qs(urlsplit(route.request.url).query)["from"][0]) < oldest:
            route.fulfill(
                status=410, content_type="application/problem+json", json={"detail": "Gone", "Oldest": oldest}
            )
        else:
            route.continue_()

    page.route("**/events?*", without_older)
    visit_at_its_time(page, service, "#events")
    assert card(page, "Latest events").locator("a.job").all_inner_texts() == ["backup"]


def test_page_of_a_schedule_has_its_dismissal_with_the_reason(page, service):
    miss_two_at_night(service, "acme", "birch")
    visit_at_its_time(page, service, "#/report/schedules/acme")
    press(card(page, "Missing work"), "Dismiss all")
    page.get_by_label("Reason").fill("<b>TICKET-7</b>")
    confirm(page, "Dismiss")
    visit_at_its_time(page, service, "#/report/schedules/acme")
    assert "Reason <b>TICKET-7</b>" in card(page, "Changes").inner_text()
    assert_accessible(page)
    visit_at_its_time(page, service, "#/report/schedules/birch")
    expect(card(page, "Changes").locator("td[data-label=Change]")).to_have_text(["Schedule added"])


def test_dismissal_of_one_time_names_its_schedule_and_its_time(page):
    with simulated(page, {"Configurations": {"report": REPORT | {"CatchUpSeconds": 3600}}}) as service:
        miss_two_at_night(service, "acme")
        visit_at_its_time(page, service, "#/report/schedules/acme")
        card(page, "Missing work").get_by_role("row").get_by_role("button", name="Dismiss").click()
        page.get_by_label("Reason").fill("sent by hand")
        confirm(page, "Dismiss")
        visit_at_its_time(page, service, "#changes")
        dismissal = row(page, "sent by hand")
        assert dismissal.locator("td[data-label=Of]").inner_text() == "report / acme"
        expect(dismissal.locator("td[data-label=Change]")).to_have_text("Scheduled time dismissed")
        expect(dismissal.get_by_role("listitem")).to_have_text(
            ["Reason sent by hand", "Due Mon 2030-01-07 02:00:00 UTC+1"]
        )
        assert_accessible(page)


def test_role_read_sees_changes_of_shown_parameters_and_the_names_of_hidden_ones(page, service):
    for customer, password in (("Acme Ltd", "first-secret"), ("Acme plc", "second-secret")):
        service.client.set_schedule(
            "report", "acme", "0 2 * * *", parameters={"CUSTOMER": customer, "PASSWORD": password}
        )
    keep_signed_in(page, service.tokens["support"])
    visit_at_its_time(page, service, "#changes")
    changed = row(page, "Schedule changed")
    assert "Parameters.CUSTOMER Acme Ltd → Acme plc" in changed.inner_text()
    expect(changed).to_contain_text("Hidden, and may have changed: Parameters.PASSWORD")
    assert "secret" not in page.content()
    assert_accessible(page)


def test_missing_work_of_an_absent_job_is_in_a_row_with_its_name(page):
    schedules = {"report": [{"Schedule": "0 2 * * *", "TimeZone": ZONE}]}
    with simulated(page, {"Configurations": {"report": ONCE, "backup": ONCE}, "Schedules": schedules}) as service:
        service.job("report", exit_codes=[1])
        service.advance(timedelta(hours=3))
        service.reload({"Configurations": {"backup": ONCE}})
        service.advance(timedelta(hours=1))
        visit_at_its_time(page, service)
        assert card(page, "Jobs").locator("a.job").all_inner_texts() == ["report", "backup"]
        report = row(card(page, "Jobs"), "report")
        expect(report).to_contain_text("Removed")
        expect(report.locator(".last-cell .status")).to_have_class("status bad")
        expect(report.get_by_role("button")).to_have_count(0)
        assert_accessible(page)


@pytest.mark.parametrize("keeps_job", [False, True])
def test_work_of_an_absent_job_or_schedule_can_be_run_again_only_once_it_is_back(page, keeps_job):
    jobs = {"report": ONCE | {"CatchUpSeconds": 86_400}, "backup": ONCE}
    whole = {"Configurations": jobs, "Schedules": {"report": [{"Schedule": "0 2 * * *", "TimeZone": ZONE}]}}
    with simulated(page, whole) as service:
        service.job("report", exit_codes=[1])
        service.advance(timedelta(hours=3))
        for configuration, offers in (({"Configurations": jobs if keeps_job else {"backup": ONCE}}, 0), (whole, 1)):
            service.reload(configuration)
            service.advance(timedelta(minutes=10))
            for view, title, names in (
                ("", "Needs attention", ["Run again"]),
                ("#/report", "Missing work", ["Run again", "Run all again"]),
            ):
                visit_at_its_time(page, service, view)
                expect(card(page, title).get_by_role("button", name="Dismiss").first).to_be_visible()
                for name in names:
                    assert card(page, title).get_by_role("button", name=name).count() == offers
