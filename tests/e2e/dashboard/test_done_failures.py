"""A failure whose work is done or given up does not look like one that needs a retry."""

from contextlib import closing
from datetime import timedelta

import pytest
from playwright.sync_api import expect

from slimjobs.testing import Simulation
from tests.e2e.dashboard.support.axe import violations
from tests.e2e.dashboard.support.browser import row
from tests.e2e.dashboard.support.outage import START, visit_at_its_time


@pytest.fixture
def service(page):
    """The job fails once, and then succeeds. The page closes first."""
    jobs = {"bill": {"Command": ["bill"], "BackoffLimit": 0}}
    with Simulation({"Configurations": jobs}, start=START) as running, closing(page):
        running.job("bill", exit_codes=[1, 0])
        yield running


def ended(service, *arguments):
    return service.client.wait(service.client.trigger("bill", arguments)).id


def sent_again(service):
    return ended(service, "acme"), ended(service, "acme")


def retried(service):
    failed = ended(service, "acme")
    return failed, service.client.wait(service.client.retry(failed)).id


@pytest.mark.parametrize("repair", [sent_again, retried])
def test_failure_links_to_the_run_that_did_its_work(page, service, repair):
    failed, done = repair(service)
    visit_at_its_time(page, service, "#runs")
    badge = row(page, failed).get_by_role("link", name="Work done")
    expect(badge).to_have_attribute("href", f"#/bill/{done}")
    expect(row(page, failed).locator(".status.bad")).to_have_count(0)
    assert violations(page) == []
    visit_at_its_time(page, service, f"#/bill/{failed}")
    expect(page.locator(".notice.good")).to_contain_text(f"Its work was done by {done}")
    expect(page.locator(".notice.bad")).to_have_count(0)
    expect(page.locator(".page-header .primary")).to_have_attribute("href", f"#/bill/{done}")
    expect(page.locator(".page-header").get_by_role("button", name="Dismiss")).to_have_count(0)
    assert violations(page) == []


def test_success_with_other_input_leaves_the_failure_open(page, service):
    failed = ended(service, "acme")
    ended(service, "birch")
    visit_at_its_time(page, service, "#runs")
    expect(row(page, failed).locator(".status.bad")).to_have_text("Failed")
    expect(row(page, failed).locator(".badge")).to_have_count(0)
    visit_at_its_time(page, service, f"#/bill/{failed}")
    expect(page.locator(".page-header .primary")).to_have_text("Retry")


def test_dismissed_failure_has_a_badge_and_no_main_button(page, service):
    failed = ended(service, "acme")
    service.client.request("POST", "/queues/bill/dismiss")
    visit_at_its_time(page, service, "#runs")
    expect(row(page, failed).locator(".badge")).to_have_text("Dismissed")
    visit_at_its_time(page, service, f"#/bill/{failed}")
    expect(page.locator(".page-header .primary")).to_have_count(0)


def test_failed_time_that_a_later_one_has_covered_needs_no_retry(page, service):
    service.client.set_schedule("bill", "acme", "0 * * * *")
    service.advance(timedelta(minutes=61))
    [failed] = service.client.runs(job="bill")
    visit_at_its_time(page, service, f"#/{failed.ref}")
    expect(page.locator(".page-header .primary")).to_have_text("Retry")
    service.advance(timedelta(hours=1))
    expect(page.locator(".page-header .primary")).to_have_count(0)
    page.locator(".notice", has_text="needs no retry").get_by_role("link", name="a later run").click()
    expect(row(page, "Succeeded")).to_have_count(1)
