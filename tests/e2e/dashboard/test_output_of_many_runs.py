"""The list of runs searches their output."""

import pytest
from playwright.sync_api import expect

from tests.e2e.dashboard.support.browser import press, visit
from tests.e2e.dashboard.support.jobs import ended
from tests.support.nodes import node

SHELL = {"Command": ["sh", "-c"], "BackoffLimit": 0}
JOBS = dict.fromkeys(("shop", "many", "gone"), SHELL)


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    with node(tmp_path_factory.mktemp("node"), JOBS) as running:
        yield running


def results(page):
    return page.get_by_role("region", name="Results")


def lines(page):
    return results(page).locator("td code")


def test_lines_lead_to_their_runs_and_offer_no_bulk_action(page, served):
    old = ended(served, "shop", "echo '<b>order 4711</b> paid'; echo other")
    ended(served, "shop", "echo ORDER 4711 sent")
    ended(served, "shop", "echo order 4712")
    visit(page, f"{served.url}/#runs?job=shop")
    page.get_by_label("Text in the output").fill("order 4711")
    press(page, "Search")
    expect(results(page).get_by_role("status")).to_have_text("Found 2 lines in a search of 3 runs.")
    expect(lines(page)).to_have_text(["ORDER 4711 sent", "<b>order 4711</b> paid"])
    expect(page.get_by_role("checkbox")).to_have_count(0)
    expect(page.get_by_role("button", name="Download CSV")).to_have_count(0)
    page.get_by_role("link", name=old).click()
    expect(page.locator("mark")).to_have_text("order 4711")


def test_many_lines_come_in_pages(page, served):
    ended(served, "many", "seq -f 'item %g' 250")
    visit(page, f"{served.url}/#runs?job=many&grep=item")
    expect(lines(page)).to_have_count(200)
    press(page, "Older lines")
    expect(lines(page)).to_have_count(50)
    expect(results(page).get_by_role("status")).to_contain_text("These are lines 201 to 250.")


def test_lost_output_and_a_failed_step_are_not_taken_for_no_match(page, served, failing_requests):
    served.client.delete(ended(served, "gone", "echo order"))
    page.route("**/logs?*", lambda route: route.abort(), times=1)
    visit(page, f"{served.url}/#runs?job=gone&grep=order")
    expect(results(page).locator(".notice")).to_have_text("The search is incomplete. The service does not respond.")
    press(page, "Continue")
    expect(results(page).locator(".notice")).to_have_text("Lines may be missing: 1 run had no output left.")
