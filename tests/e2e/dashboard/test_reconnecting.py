"""An offline page says how old it is. Once it is live again, nothing says that the service does not respond."""

import re
from contextlib import closing, contextmanager

import pytest
from playwright.sync_api import expect

from slimjobs.testing import Simulation
from tests.e2e.dashboard.support.browser import press
from tests.e2e.dashboard.support.outage import START, ZONE, visit_at_its_time

pytestmark = pytest.mark.usefixtures("failing_requests")


@pytest.fixture
def timezone():
    return ZONE


@pytest.fixture
def service(page):
    with Simulation({"Configurations": {"sync": {"Command": ["sync"]}}}, start=START) as running, closing(page):
        running.client.set_schedule("sync", "acme", "@daily")
        running.client.pause_schedule("sync", "acme")
        visit_at_its_time(page, running, "#schedules")
        yield running


@contextmanager
def offline(page):
    page.route("**/*", lambda route: route.abort())
    expect(page.locator("#session")).to_contain_text("Offline")
    yield
    page.unroute("**/*")
    expect(page.locator("#session")).to_contain_text("Live")


@pytest.mark.usefixtures("service")
def test_banner_has_the_date(page):
    with offline(page):
        expect(page.locator("#warning")).to_contain_text(re.compile(r"its state at Mon 2030-01-07 00:00:\d\d UTC\+1\."))


@pytest.mark.usefixtures("service")
def test_error_of_a_read_ends_with_the_outage(page):
    with offline(page):
        press(page, "Add schedule")
        expect(page.locator(".toast")).to_contain_text("The service does not respond.")
    expect(page.locator("body")).not_to_contain_text("does not respond")


@pytest.mark.usefixtures("service")
def test_unknown_outcome_stays_but_does_not_deny_that_the_service_is_back(page):
    with offline(page):
        page.get_by_role("button", name="Resume").click()
        expect(page.locator(".toast")).to_be_visible()
    expect(page.locator(".toast p")).to_have_text(
        "The service did not respond. The request may or may not have been carried out."
    )
