"""What becomes of a schedule's queued runs when it is paused or removed."""

import re
from contextlib import closing
from datetime import timedelta

import pytest
from playwright.sync_api import expect

from slimjobs.testing import Simulation
from tests.e2e.dashboard.support.axe import violations
from tests.e2e.dashboard.support.browser import card, confirm, press, row
from tests.e2e.dashboard.support.jobs import post
from tests.e2e.dashboard.support.outage import START, visit_at_its_time
from tests.support.nodes import node

CONFIGURATION = {"Configurations": {"sync": {"Command": ["sync"], "BackoffLimit": 0}}}
CANCEL = "Cancel its queued runs"


@pytest.fixture
def service(page):
    """Two customers are due every minute, and the queue is paused. The page closes first."""
    with Simulation(CONFIGURATION, start=START) as running, closing(page):
        running.client.pause_queue("sync")
        for customer in ("acme", "birch"):
            running.client.set_schedule("sync", customer, "* * * * *", args=[customer])
        yield running


def queued(service, customer):
    return len(list(service.client.runs(job="sync", status="Queued", search=customer)))


def open_removal(page, service):
    visit_at_its_time(page, service, "#/sync")
    row(card(page, "Schedules"), "acme").get_by_role("button", name="Remove").click()
    return page.get_by_role("dialog")


def test_removal_cancels_the_queued_runs_of_only_that_schedule_if_asked(page, service):
    service.advance(timedelta(minutes=2))
    form = open_removal(page, service)
    expect(form).to_contain_text("2 runs of this schedule are queued, and will still start.")
    assert violations(page) == []
    form.get_by_label(CANCEL).check()
    confirm(page, "Remove schedule")
    expect(page.locator(".toast p")).to_have_text("The schedule is removed. Cancelled 2 queued runs.")
    assert queued(service, "acme") == 0
    assert queued(service, "birch") == 2


def test_removal_names_a_run_that_was_queued_while_the_dialog_was_open(page, service):
    form = open_removal(page, service)
    expect(form).to_contain_text("No run of this schedule is queued.")
    service.advance(timedelta(minutes=1))
    confirm(page, "Remove schedule")
    expect(page.locator(".toast").last).to_contain_text("1 run of this schedule is queued, and will still start.")
    assert queued(service, "acme") == 1
    page.locator(".toast").get_by_role("link", name="1 run").click()
    expect(row(page, "acme")).to_contain_text("Queued")
    press(page.locator(".toast"), "Cancel it")
    expect(row(page, "acme")).to_have_count(0)


def test_pause_offers_to_cancel_more_runs_than_one_request_takes(page, service):
    service.advance(timedelta(minutes=120))
    visit_at_its_time(page, service, "#/sync/schedules/acme")
    page.get_by_role("button", name="Pause").click()
    expect(page.locator(".toast").last).to_contain_text("120 runs of this schedule are queued, and will still start.")
    press(page.locator(".toast"), "Cancel them")
    expect(page.locator(".toast").last).to_contain_text("Cancelled 120 queued runs.")
    assert queued(service, "acme") == 0
    assert queued(service, "birch") == 120


def test_run_that_has_started_meanwhile_is_named_and_goes_on(page, service):
    service.job("sync", takes=3600)
    service.client.pause_schedule("sync", "birch")
    service.advance(timedelta(minutes=2))
    form = open_removal(page, service)
    form.get_by_label(CANCEL).check()
    service.client.resume_queue("sync")
    service.advance(timedelta(seconds=5))
    confirm(page, "Remove schedule")
    expect(page.locator(".toast")).to_contain_text("Cancelled 1 queued run. 1 run had left the queue already.")
    assert len(list(service.client.runs(job="sync", status="Running"))) == 1


def test_retry_by_hand_is_cancelled_too(page, service):
    service.advance(timedelta(minutes=1))
    [run] = service.client.runs(job="sync", search="acme")
    service.client.cancel(run.ref)
    service.client.retry(run.ref)
    open_removal(page, service).get_by_label(CANCEL).check()
    confirm(page, "Remove schedule")
    assert queued(service, "acme") == 0


@pytest.mark.usefixtures("failing_requests")
def test_pause_works_without_the_history_and_gives_no_all_clear(page, service):
    visit_at_its_time(page, service, "#/sync/schedules/acme")
    page.route(re.compile(r"/runs\?.*status=Queued"), lambda route: route.abort())
    page.get_by_role("button", name="Pause").click()
    expect(page.locator(".toast").last).to_contain_text("Any queued runs of this schedule will still start")
    assert service.client.get_schedule("sync", "acme").paused


def test_external_caller_cancels_the_run_of_its_own_schedule(page, tmp_path):
    jobs = {"report": {"Command": ["true"], "DependsOn": ["nobody"], "Visibility": "Public"}}
    with node(tmp_path, jobs, SlimFaas__TrustedNetworks="192.0.2.0/24") as served, closing(page):
        schedule = post(served.ready(), "/job-schedules/report", {"Schedule": "0 5 29 2 *"})["Id"]
        run = post(served, f"/job-schedules/report/{schedule}/run")["Id"]
        page.goto(f"{served.url}/#schedules")
        page.get_by_role("button", name="Remove").click()
        page.get_by_label(CANCEL).check()
        confirm(page, "Remove schedule")
        expect(page.locator(".toast")).to_contain_text("Cancelled 1 queued run.")
        assert served.get(f"/runs/{run}")["Reason"] == "Cancelled"
