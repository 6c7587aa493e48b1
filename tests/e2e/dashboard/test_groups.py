"""The form for parameters, and the page of a group."""

import pytest
from playwright.sync_api import expect

from tests.e2e.dashboard.support.browser import card, confirm, fact, press, row, visit
from tests.e2e.dashboard.support.jobs import ended, post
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
    "prints": {"GroupOf": ["resize"]},
    "month": {"GroupOf": ["bill", "mendable"], "Parameters": {"REGION": {}}},
}


@pytest.fixture(scope="module")
def job(tmp_path_factory):
    return HeldJob(tmp_path_factory.mktemp("job"))


@pytest.fixture(scope="module")
def served(tmp_path_factory, job):
    resize = {"Command": job.command('case "$1" in bad) exit 1;; held) hold;; esac'), "BackoffLimit": 0}
    mendable = {"Command": ["test", "-e"], "Args": ["/"], "BackoffLimit": 0}
    with node(tmp_path_factory.mktemp("node"), JOBS | {"resize": resize, "mendable": mendable}) as running:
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


def inputs_of(served, group):
    return [(each["Job"], each["Args"], each.get("Parameters")) for each in served.get(f"/runs?group={group}")]


def open_like(page, served, group):
    visit(page, f"{served.url}/#runs/{group}")
    press(page, "Trigger with changes")
    return page.get_by_role("dialog")


@pytest.mark.parametrize(
    ("arguments", "text"),
    [
        ([["1.jpg"], ["a b.jpg"]], "1.jpg\na b.jpg"),
        ([["1.jpg", "--small"], [" "]], '{"Args":["1.jpg","--small"]}\n{"Args":[" "]}'),
        ([['{"a": 1}']], '{"Args":["{\\"a\\": 1}"]}'),
    ],
)
def test_trigger_with_changes_has_the_items(page, served, arguments, text):
    group = ended(served, "prints", Items=[{"Args": each} for each in arguments])
    expect(open_like(page, served, group).get_by_label("Items")).to_have_value(text)
    confirm(page, "Trigger")
    assert inputs_of(served, next(served.client.runs(job="prints")).id) == inputs_of(served, group)


def test_copied_items_follow_a_changed_parameter_of_the_group(page, served):
    items = [{"Name": "bill", "Parameters": {"CUSTOMER": "acme", "DAYS": 7}}, {"Name": "mendable"}]
    form = open_like(page, served, ended(served, "month", Items=items, Parameters={"REGION": "eu"}))
    form.get_by_label("REGION").fill("us")
    confirm(page, "Trigger")
    assert inputs_of(served, next(served.client.runs(job="month")).id) == [
        ("mendable", ["/"], None),
        ("bill", [], {"CUSTOMER": "acme", "DAYS": "7", "DRY": "true", "REGION": "us"}),
    ]


def test_form_says_that_it_lacks_items(page, served):
    group = ended(served, "prints", Items=[{"Args": ["1"]}, {"Args": ["2"]}])
    page.route(lambda url: "limit=1000" in url, lambda route: route.fulfill(json=route.fetch().json()[:1]))
    expect(open_like(page, served, group)).to_contain_text("The form lacks 1 of the group's 2 items")


def test_items_that_have_succeeded_are_not_offered_for_a_retry(page, served, tmp_path):
    group = ended(served, "month", Items=[{"Name": "mendable", "Args": [str(tmp_path / "file")]}])
    controls = page.locator(".page-header")
    visit(page, f"{served.url}/#/month/{group}")
    expect(controls).to_contain_text("Retry failed items")
    expect(page.locator(".notice.bad")).to_contain_text("1 of 1 item did not succeed")
    (tmp_path / "file").touch()
    [item] = served.get(f"/runs?group={group}")
    post(served, f"/runs/{item['Id']}/retry")
    press(page, "Complete the group")
    expect(controls.locator(".status")).to_have_text("Succeeded")
    visit(page, f"{served.url}/#/month/{group}")
    expect(controls.get_by_role("link", name="Open retry")).to_be_visible()
    expect(controls).not_to_contain_text("Retry failed items")
    expect(controls).not_to_contain_text("Complete the group")
