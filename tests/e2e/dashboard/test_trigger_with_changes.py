"""What "Trigger with changes" cannot take from a run never gets its default unasked."""

import re
from contextlib import closing

import pytest
from playwright.sync_api import expect

from slimjobs.testing import Simulation
from tests.e2e.dashboard.support.axe import violations
from tests.e2e.dashboard.support.browser import confirm, keep_signed_in, press
from tests.e2e.dashboard.support.outage import START, visit_at_its_time

PARAMETERS = {"CUSTOMER": {"Shown": True, "Default": "all"}, "ACCOUNT": {"Default": "main"}}
JOBS = {
    "bill": {"Command": ["bill"], "Parameters": PARAMETERS},
    "fixed": {"Command": ["fixed"], "Parameters": PARAMETERS, "AllowedOverrides": ["Priority"]},
    "month": {"GroupOf": ["bill"]},
}
SECRET = "account-4711"
ACME = {"CUSTOMER": "acme", "ACCOUNT": SECRET}
BOX = "Use the job's defaults for what I have not entered"


@pytest.fixture(scope="module")
def simulation():
    with Simulation({"Configurations": JOBS}, start=START, tokens={"ops": "operate", "ada": "admin"}) as running:
        yield running


@pytest.fixture
def service(page, simulation):
    with closing(page):
        yield simulation


def open_like(page, service, job, viewer="ops", **given):
    run = service.client.trigger(job, **given)
    service.client.wait(run)
    keep_signed_in(page, service.tokens[viewer])
    visit_at_its_time(page, service, f"#/{run}")
    press(page, "Trigger with changes")
    return page.get_by_role("dialog")


def newest_values(service, job):
    return next(service.client.runs(job=job)).raw["Parameters"]


def test_hidden_value_must_be_entered(page, service):
    form = open_like(page, service, "bill", parameters=ACME)
    expect(form.locator(".notice")).to_have_text("Not taken from the run: ACCOUNT (hidden from you).")
    press(form, "Trigger")
    expect(form.get_by_label("ACCOUNT")).to_have_accessible_description(re.compile(r"^The run's value is not taken"))
    assert newest_values(service, "bill") == ACME
    assert SECRET not in page.content()
    assert violations(page) == []
    form.get_by_label("ACCOUNT").fill("other")
    confirm(page, "Trigger")
    assert newest_values(service, "bill") == {"CUSTOMER": "acme", "ACCOUNT": "other"}


def test_hidden_value_that_was_the_default_looks_the_same_and_gets_it_on_request(page, service):
    form = open_like(page, service, "bill", parameters={"CUSTOMER": "birch"})
    expect(form.locator(".notice")).to_have_text("Not taken from the run: ACCOUNT (hidden from you).")
    form.get_by_label("CUSTOMER").fill("cedar")
    form.get_by_label(BOX).check()
    confirm(page, "Trigger")
    assert newest_values(service, "bill") == {"CUSTOMER": "cedar", "ACCOUNT": "main"}


def test_input_that_the_viewer_may_not_set_is_named(page, service):
    form = open_like(page, service, "fixed", args=["--all"], parameters=ACME)
    expect(form.locator(".notice")).to_contain_text("the arguments, CUSTOMER, ACCOUNT (not yours to set)")
    press(form, "Trigger")
    expect(form.get_by_role("alert")).to_contain_text("tick the box")
    assert len(list(service.client.runs(job="fixed"))) == 1


def test_hidden_values_of_items_are_named(page, service):
    form = open_like(page, service, "month", items=[{"Parameters": ACME}])
    expect(form.locator(".notice")).to_have_text("Not taken from the run: ACCOUNT of the items (hidden from you).")
    press(form, "Trigger")
    expect(form.get_by_role("alert")).to_contain_text("tick the box")
    assert len(list(service.client.runs(job="month"))) == 1
    assert SECRET not in page.content()


def test_empty_value_is_named_since_an_empty_field_means_the_default(page, service):
    form = open_like(page, service, "bill", viewer="ada", parameters={"CUSTOMER": ""})
    expect(form.locator(".notice")).to_contain_text("CUSTOMER (empty")


def test_administrator_is_asked_nothing(page, service):
    form = open_like(page, service, "bill", viewer="ada", parameters=ACME)
    form.get_by_label("CUSTOMER").fill("dune")
    expect(form.get_by_label(BOX)).to_have_count(0)
    confirm(page, "Trigger")
    assert newest_values(service, "bill") == {"CUSTOMER": "dune", "ACCOUNT": SECRET}
