"""A time that cannot be meant is refused at its field, and never dropped."""

import re
from contextlib import closing

import pytest
from playwright.sync_api import expect

from slimjobs.testing import Simulation
from tests.e2e.dashboard.support.browser import card, confirm, press
from tests.e2e.dashboard.support.outage import START, ZONE, visit_at_its_time


@pytest.fixture
def timezone():
    return ZONE


@pytest.fixture(scope="module")
def simulation():
    with Simulation(
        {"Configurations": {"sync": {"Command": ["sync"], "NumberParallelJob": 2}}}, start=START
    ) as running:
        yield running


@pytest.fixture
def service(page, simulation):
    with closing(page):
        yield simulation


@pytest.mark.parametrize("year", ["20277", "27"])
@pytest.mark.parametrize(
    ("opener", "label", "action"),
    [
        ("Trigger", "Not before", "Trigger"),
        ("Pause queue", "Until", "Pause queue"),
        ("Limit queue", "Until", "Limit queue"),
        ("Add schedule", "Last day", "Add schedule"),
    ],
)
@pytest.mark.usefixtures("failing_requests")
def test_wrong_year_in_a_form_sends_nothing(page, service, opener, label, action, year):
    written = []
    page.on("request", lambda request: request.method != "GET" and written.append(request.url))
    visit_at_its_time(page, service, "#/sync")
    press(page, opener)
    form = page.get_by_role("dialog")
    field = form.get_by_label(label)
    field.fill(f"{year:0>4}-03-01" if label == "Last day" else f"{year:0>4}-03-01T10:30")
    press(form, action)
    expect(field).to_have_accessible_description(re.compile(f"^The year must be from 1970 to 9999, not {year}"))
    assert written == []


@pytest.mark.parametrize(
    ("opener", "label", "value", "error"),
    [
        ("Trigger", "Not before", "2029-01-08T10:30", "This time has passed"),
        ("Trigger", "Not before", "2030-01-06T23:00", "This time has passed"),
        ("Pause queue", "Until", "2029-01-08T10:30", "must be in the future"),
        ("Add schedule", "First day", "2029-01-08", "This day has passed"),
        ("Add schedule", "Last day", "2029-01-08", "This day has passed"),
    ],
)
@pytest.mark.usefixtures("failing_requests")
def test_time_that_has_passed_is_refused(page, service, opener, label, value, error):
    visit_at_its_time(page, service, "#/sync")
    press(page, opener)
    form = page.get_by_role("dialog")
    if opener == "Add schedule":
        form.get_by_label("Schedule", exact=True).fill("@daily")
        expect(form.locator(".preview li")).to_have_count(5)
    form.get_by_label(label).fill(value)
    press(form, opener)
    expect(form.get_by_label(label)).to_have_accessible_description(re.compile(f"^{error}"))
    assert service.client.request("GET", "/job-schedules/sync").body == []


def test_corrected_year_is_accepted(page, service):
    visit_at_its_time(page, service, "#/sync")
    press(page, "Pause queue")
    page.get_by_label("Until").fill("20300-01-08T10:30")
    press(page.get_by_role("dialog"), "Pause queue")
    page.get_by_label("Until").fill("2030-01-08T10:30")
    confirm(page, "Pause queue")
    expect(page.locator(".notice")).to_have_text("The queue is paused since Jan 7 00:00:00 until Jan 8 10:30:00.")
    service.client.resume_queue("sync")


@pytest.mark.parametrize(
    ("view", "name", "value", "action"),
    [
        ("#runs", "from", "20277-03-01T10:30", "Search"),
        ("#runs", "day", "20277-03-01", "Search"),
        ("#changes", "to", "20277-03-01T10:30", "Search"),
        ("#at", "time", "20277-03-01T10:30", "Show"),
    ],
)
def test_wrong_year_in_a_filter_is_not_submitted(page, service, view, name, value, action):
    visit_at_its_time(page, service, view)
    field = page.locator(f"input[name={name}]")
    field.fill(value)
    press(page, action)
    expect(field).to_be_focused()
    expect(field).to_have_js_property("validationMessage", "The year must be from 1970 to 9999, not 20277.")
    assert page.url.endswith(view)


def test_time_travel_refuses_the_future(page, service):
    service.job("sync", takes=20)
    service.client.trigger("sync")
    service.advance(5)
    visit_at_its_time(page, service, "#at")
    expect(card(page, "Running then")).to_contain_text("sync")
    page.get_by_label("Moment").fill("2030-02-03T10:30")
    press(page, "Show")
    for _ in ("entered", "from the URL"):
        expect(page.locator(".notice")).to_have_text(
            "Sun 2030-02-03 10:30:00 UTC+1 is in the future. Enter a past time."
        )
        expect(card(page, "Running then")).to_have_count(0)
        page.reload()
    page.get_by_role("link", name="\N{MINUS SIGN}1 h").click()
    expect(card(page, "Running then")).to_be_visible()
