"""A schedule is found by the words that its row shows, and by a link with its alias."""

from datetime import timedelta
from urllib.parse import quote

import pytest
from playwright.sync_api import expect

from slimjobs.testing import Simulation
from tests.e2e.dashboard.support.browser import fact, press
from tests.e2e.dashboard.support.outage import START, visit_at_its_time

ADA = "ada+1@example.com"


def configuration(maximum):
    sync = {"Command": ["sync"], "Parameters": {"ROWS": {"Type": "integer", "Maximum": maximum}}}
    return {"Configurations": {"sync": sync, "dump": {"Command": ["dump"], "BackoffLimit": 0}}}


@pytest.fixture(scope="module")
def service():
    with Simulation(configuration(100), start=START) as running:
        client = running.client
        running.job("dump", exit_codes=[1])
        client.set_schedule("sync", ADA, "0 9 * JUL MON-FRI", time_zone="America/New_York")
        client.set_schedule("sync", "large", "0 9 * * *", parameters={"ROWS": 50})
        client.set_schedule("sync", "hourly", "5 * * * *", not_after="2031-03-31")
        client.set_schedule("dump", "broken", "5 * * * *")
        running.reload(configuration(10))
        running.advance(timedelta(minutes=10))
        yield running


@pytest.mark.parametrize(
    ("words", "alias"),
    [
        ("Cannot run", "large"),
        ("New York", ADA),
        ("Friday", ADA),
        ("July", ADA),
        ("through 2031-03-31", "hourly"),
        ("Succeeded", "hourly"),
        ("Failed", "broken"),
        ("Missing", "broken"),
    ],
)
def test_search_finds_the_words_of_a_row(page, service, words, alias):
    visit_at_its_time(page, service, "#schedules")
    expect(page.locator("tr", has_text=words.replace(" York", "_York")).locator("td.alias")).to_have_text([alias])
    page.get_by_role("searchbox").fill(words)
    press(page, "Search")
    expect(page.locator("td.alias")).to_have_text([alias])


def test_link_with_a_percent_encoded_alias_opens_the_schedule(page, service):
    visit_at_its_time(page, service, f"#/sync/schedules/{quote(ADA)}")
    expect(page.get_by_role("heading", level=1)).to_contain_text(ADA)
    expect(fact(page, "Alias")).to_have_text(ADA)


@pytest.mark.parametrize("alias", ["100%", "%E0%A4", "a%2F..%2F..%2Fcluster", "a%3Fb"])
def test_link_whose_alias_cannot_be_one_finds_no_view(page, service, alias):
    visit_at_its_time(page, service, f"#/sync/schedules/{alias}")
    expect(page.get_by_role("main")).to_contain_text("No view has this address.")
