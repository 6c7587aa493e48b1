"""The list of runs selects one customer exactly, and its search does not act on others unnoticed."""

import pytest
from playwright.sync_api import expect

from tests.e2e.dashboard.support.browser import card, confirm, press, visit
from tests.e2e.dashboard.support.jobs import WAITS, post
from tests.support.nodes import node

JOB = {**WAITS, "Parameters": {"CUSTOMER": {"Type": "integer"}}}


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    with node(tmp_path_factory.mktemp("node"), {"invoice": JOB, "report": JOB}) as running:
        yield running


def test_search_warns_and_leads_to_the_exact_filter(page, served):
    post(served, "/jobs", [{"Name": "invoice", "Parameters": {"CUSTOMER": each}} for each in (17, 170, 1742) * 51])
    visit(page, f"{served.url}/#runs?job=invoice&q=CUSTOMER%3D17")
    dialog = page.get_by_role("dialog")

    def ask_to_cancel():
        press(card(page, "Selection"), "Cancel")
        return dialog

    page.get_by_label("Select all runs of this page").check()
    expect(ask_to_cancel()).to_contain_text("also finds longer values that contain CUSTOMER=17")
    page.keyboard.press("Escape")
    press(page, "Select all that match")
    expect(ask_to_cancel()).to_contain_text("Cancel 153 runs?")
    expect(dialog).to_contain_text("also finds longer values")
    page.keyboard.press("Escape")
    page.get_by_role("link", name="Show only this value").click()
    expect(page.get_by_label("Parameter")).to_have_value("CUSTOMER=17")
    page.get_by_label("Select all runs of this page").check()
    press(page, "Select all that match")
    expect(ask_to_cancel()).to_contain_text("Cancel 51 runs?")
    expect(dialog).not_to_contain_text("longer values")
    confirm(page, "Cancel 51 runs")
    assert {run["Parameters"]["CUSTOMER"] for run in served.get("/runs?reason=Cancelled")} == {"17"}


def test_alias_selects_the_runs_of_its_schedule(page, served):
    for customer in (17, 170):
        path = f"/job-schedules/report/customer-{customer}"
        served.client.request("PUT", path, {"Schedule": "@yearly", "Parameters": {"CUSTOMER": customer}})
        post(served, f"{path}/run")
    visit(page, f"{served.url}/#runs?job=report&schedule=customer-17")
    expect(card(page, "Results").locator("td code").filter(has_text="CUSTOMER")).to_have_text(["CUSTOMER=17"])
