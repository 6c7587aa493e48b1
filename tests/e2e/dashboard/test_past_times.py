"""A schedule's "Past runs" says where it ends, and can make up any one time of a pause."""

from contextlib import closing
from datetime import timedelta

import pytest
from playwright.sync_api import expect

from slimjobs.testing import Simulation
from tests.e2e.dashboard.support.axe import violations
from tests.e2e.dashboard.support.browser import card, confirm, press
from tests.e2e.dashboard.support.outage import START, ZONE, visit_at_its_time

VIEW = "#/sync/schedules/acme"


@pytest.fixture
def timezone():
    return ZONE


@pytest.fixture
def service(page):
    """It is Monday, 2030-01-07 00:00 in the viewer's zone."""
    with Simulation({"Configurations": {"sync": {"Command": ["sync"]}}}, start=START) as running, closing(page):
        yield running


def pause(service, cron, days, *, resumes=True):
    service.client.set_schedule("sync", "acme", cron, time_zone=ZONE)
    service.client.pause_schedule("sync", "acme")
    service.advance(timedelta(days=days))
    if resumes:
        service.client.resume_schedule("sync", "acme")


def open_choice(page, service):
    visit_at_its_time(page, service, VIEW)
    card(page, "Past runs").get_by_role("button", name="Make up one").click()
    return page.get_by_role("dialog").get_by_label("Time", exact=True)


def hours_of_runs(service):
    """The times that the runs are for, in hours after the start."""
    runs = service.client.request("GET", "/runs?job=sync").body
    return [(run["ScheduledTimestamp"] / 1000 - START.timestamp()) / 3600 for run in runs]


@pytest.mark.parametrize("resumes", [True, False], ids=["ended", "going on"])
def test_one_day_of_a_pause_is_made_up(page, service, resumes):
    pause(service, "0 3 * * *", 3, resumes=resumes)
    days = [f"{day} 03:00:00 UTC+1" for day in ("Mon 2030-01-07", "Tue 2030-01-08", "Wed 2030-01-09")]
    choice = open_choice(page, service)
    expect(choice.locator("option")).to_have_text(["Choose a time", *days])
    assert violations(page) == []
    press(page.get_by_role("dialog"), "Make up")
    expect(choice).to_have_accessible_description("Choose a time.")
    choice.select_option(label=days[1])
    confirm(page, "Make up")
    assert hours_of_runs(service) == [24 + 3]
    expect(open_choice(page, service).locator("option")).to_have_text(["Choose a time", days[0], days[2]])


def test_any_time_of_a_long_pause_can_be_chosen(page, service):
    pause(service, "0 * * * *", 5)
    choice = open_choice(page, service)
    page.get_by_label("List the times from").fill("2030-01-10T12:00")
    expect(choice.locator("option").nth(1)).to_have_text("Thu 2030-01-10 12:00:00 UTC+1")
    choice.select_option(label="Thu 2030-01-10 13:00:00 UTC+1")
    confirm(page, "Make up")
    assert hours_of_runs(service) == [3 * 24 + 13]


@pytest.mark.parametrize("hour", [1, 5])
def test_every_day_of_a_pause_is_offered_after_a_move(page, service, hour):
    pause(service, "0 3 * * *", 3)
    service.client.set_schedule("sync", "acme", f"0 {hour} * * *", time_zone=ZONE)
    choice = open_choice(page, service)
    for day in ("07", "08", "09"):
        expect(choice.locator("option", has_text=f"2030-01-{day}")).to_have_count(1)
    for index in (3, 1):
        open_choice(page, service).select_option(index=index)
        confirm(page, "Make up")
    assert [each // 24 for each in hours_of_runs(service)] == [0, 2]


def test_full_list_says_where_it_ends_and_leads_to_earlier_runs(page, service):
    service.client.set_schedule("sync", "acme", "* * * * *")
    service.advance(timedelta(minutes=31, seconds=30))
    visit_at_its_time(page, service, VIEW)
    past = card(page, "Past runs")
    expect(past.locator("tbody tr")).to_have_count(31)
    expect(past.get_by_role("link", name="Earlier runs")).to_have_count(0)
    service.advance(timedelta(minutes=4))
    visit_at_its_time(page, service, VIEW)
    expect(past).to_contain_text("This list has only the latest 32 entries. It is complete from 00:04:00.")
    past.get_by_role("link", name="Earlier runs").click()
    expect(card(page, "Results").locator("tbody tr")).to_have_count(3)
