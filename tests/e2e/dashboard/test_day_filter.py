"""Lists show the day of a scheduled run, and the list of runs selects by it."""

import pytest
from playwright.sync_api import expect

from tests.e2e.dashboard.support.browser import card, confirm, press, visit
from tests.e2e.dashboard.support.jobs import WAITS, post
from tests.support.nodes import node

DAYS = ["2024-01-01", "2025-01-01"]


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    with node(tmp_path_factory.mktemp("node"), {"report": WAITS}) as running:
        yield running


def test_day_is_shown_and_selects_the_runs_to_cancel(page, served):
    path = "/job-schedules/report/yearly"
    served.client.request("PUT", path, {"Schedule": "@yearly", "TimeZone": "Asia/Tokyo"})
    for day in DAYS:
        post(served, f"{path}/run?for={day}T00:00%2B09:00")
    days = page.locator("td[data-label=Day]")
    visit(page, f"{served.url}/#/report")
    expect(days).to_have_text(DAYS[::-1])
    visit(page, f"{served.url}/#runs")
    page.get_by_label("Scheduled day").fill(DAYS[0])
    press(page, "Search")
    expect(days).to_have_text(DAYS[:1])
    expect(page.get_by_label("Scheduled day")).to_have_value(DAYS[0])
    page.get_by_label("Select all runs of this page").check()
    press(card(page, "Selection"), "Cancel")
    confirm(page, "Cancel 1 run")
    assert [run["ScheduledDate"] for run in served.get("/runs?reason=Cancelled")] == DAYS[:1]
