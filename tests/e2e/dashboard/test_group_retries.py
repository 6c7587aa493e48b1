"""A retry of many runs says which items their groups will repeat."""

from contextlib import closing

import pytest
from playwright.sync_api import expect

from slimjobs.testing import Simulation
from tests.e2e.dashboard.support.axe import overflowing, violations
from tests.e2e.dashboard.support.browser import NARROW, card, confirm, press, row
from tests.e2e.dashboard.support.outage import START, visit_at_its_time

JOBS = {"resize": {"Command": ["resize"], "BackoffLimit": 0}, "album": {"GroupOf": ["resize"]}}


@pytest.fixture
def service(page):
    with Simulation({"Configurations": JOBS}, start=START) as running, closing(page):
        yield running


def failed_group(service, names, cancelled=None):
    """Its first item succeeds, and the others fail."""
    service.job("resize", takes=10, exit_codes=[0, 1])
    group = service.client.trigger("album", items=[{"Args": [name]} for name in names])
    if cancelled:
        service.client.cancel(next(service.client.runs(job="resize", search=cancelled)).ref)
    service.client.wait(group)
    service.client.pause_queue("resize")


def retry_page(page, service, query=""):
    visit_at_its_time(page, service, f"#runs?{query}")
    page.get_by_label("Select all runs of this page").check()
    press(card(page, "Selection"), "Retry")
    return page.get_by_role("dialog")


def queued_items(service):
    return sorted(run.raw["Args"][0] for run in service.client.runs(job="resize", status="Queued"))


@pytest.mark.parametrize("query", ["status=Failed", "job=album"])
def test_cancelled_item_is_listed_and_not_called_left_out(page, service, query):
    failed_group(service, ["good.jpg", "bad.jpg", "stopped.jpg"], cancelled="stopped.jpg")
    dialog = retry_page(page, service, query)
    expect(dialog).to_contain_text("2 items of groups will run again")
    expect(dialog).not_to_contain_text("Left out")
    expect(row(dialog, "bad.jpg")).to_contain_text("Failed")
    expect(row(dialog, "stopped.jpg")).to_contain_text("Cancelled")
    expect(dialog).not_to_contain_text("good.jpg")
    assert violations(page) == []
    confirm(page, "Retry 1 run")
    expect(page.locator(".toast")).not_to_contain_text("Left out")
    assert queued_items(service) == ["bad.jpg", "stopped.jpg"]


def test_only_the_first_of_many_items_are_listed(page, service):
    failed_group(service, [f"{number}.jpg" for number in range(31)])
    dialog = retry_page(page, service, "job=album")
    expect(dialog).to_contain_text("30 items of groups will run again")
    expect(dialog.locator("tbody tr")).to_have_count(10)
    expect(dialog).to_contain_text("and 20 more")
    page.set_viewport_size(NARROW)
    assert overflowing(page) == []
