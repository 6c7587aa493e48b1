"""The form for parameters, and the page of a group."""

import pytest
from playwright.sync_api import expect

from tests.e2e.dashboard.support.browser import card, confirm, fact, press, row, visit
from tests.support.jobs import HeldJob
from tests.support.nodes import node

MARKUP = "<img src=x onerror=alert(1)>"
PARAMETERS = {
    "CUSTOMER": {"Required": True, "Description": MARKUP},
    "DAYS": {"Type": "integer", "Default": 30, "Minimum": 1, "Maximum": 365},
    "DRY": {"Type": "boolean", "Default": True},
    "REGION": {"Enum": ["eu", "us"]},
}
JOBS = {
    "bill": {"Command": ["sh", "-c", 'echo "$CUSTOMER $DAYS $DRY $REGION"'], "Parameters": PARAMETERS},
    "album": {"GroupOf": ["resize"]},
}


@pytest.fixture(scope="module")
def job(tmp_path_factory):
    return HeldJob(tmp_path_factory.mktemp("job"))


@pytest.fixture(scope="module")
def served(tmp_path_factory, job):
    resize = {"Command": job.command('case "$1" in bad) exit 1;; held) hold;; esac'), "BackoffLimit": 0}
    with node(tmp_path_factory.mktemp("node"), JOBS | {"resize": resize}) as running:
        yield running


def test_form_follows_from_the_parameters(page, served, failing_requests):
    visit(page, f"{served.url}/#/bill")
    press(page, "Trigger")
    form = page.get_by_role("dialog")
    form.get_by_label("DAYS").fill("400")
    press(form, "Check")
    expect(form.locator(".error:not(:empty)")).to_contain_text(["'CUSTOMER' is required", "at most 365"])
    form.get_by_label("CUSTOMER").fill(MARKUP)
    form.get_by_label("DAYS").clear()
    form.get_by_label("DRY").select_option("false")
    form.get_by_label("REGION").select_option("us")
    confirm(page, "Trigger")
    [run] = served.client.runs(job="bill")
    visit(page, f"{served.url}/#/{run.ref}")
    expect(page.get_by_role("log")).to_have_text(f"{MARKUP} 30 false us")
    expect(fact(card(page, "Details"), "Parameters")).to_contain_text(MARKUP)
    press(page, "Trigger with changes")
    expect(form.get_by_label("CUSTOMER")).to_have_value(MARKUP)
    expect(form.get_by_label("DRY")).to_have_value("false")


def test_run_that_leaves_the_lists_between_two_reads_is_shown(page, served, failing_requests):
    run = served.client.wait(served.client.trigger("bill", parameters={"CUSTOMER": "acme"}))

    def delete_first(route):
        served.client.delete(run)
        route.continue_()

    page.route(f"**/job/{run.ref}", delete_first, times=1)
    visit(page, f"{served.url}/#/{run.ref}")
    assert page.get_by_role("button", name="Delete", exact=True).count() == 0
    assert "acme" in fact(card(page, "Details"), "Parameters").inner_text()


def test_group_shows_progress_and_failed_items(page, served, job, failing_requests):
    visit(page, f"{served.url}/#/album")
    press(page, "Trigger")
    form = page.get_by_role("dialog")
    expect(form.get_by_label("Arguments")).to_have_count(0)
    form.get_by_label("Items").fill('{}\n{"Name": "other"}')
    press(form, "Check")
    expect(form).to_contain_text("Item 2: 'other' is not in GroupOf")
    form.get_by_label("Items").fill("/\nbad\n\nheld\n/\n")
    confirm(page, "Trigger")
    [group] = served.client.runs(job="album")
    visit(page, f"{served.url}/#/{group.ref}")
    counts = card(page, "Progress").get_by_role("listitem")
    expect(counts).to_have_text(["1 succeeded", "1 failed", "1 running", "1 queued"])
    expect(row(card(page, "Failed items"), "resize")).to_contain_text("bad")
    expect(card(page, "Output")).to_have_count(0)
    job.release()
    press(page, "Retry failed items")
    expect(counts).to_have_text(["0 succeeded", "1 failed", "0 running", "0 queued"])
    page.get_by_role("link", name="1 item", exact=True).click()
    row(card(page, "Results"), "resize").get_by_text("bad", exact=True).click()
    expect(fact(page, "Item of")).to_have_text(next(served.client.runs(job="album")).id)
