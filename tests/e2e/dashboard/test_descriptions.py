"""A job's description on the overview, in its search, and on the job's page."""

from playwright.sync_api import expect

from tests.e2e.dashboard.support.browser import card, visit
from tests.e2e.dashboard.support.jobs import SLEEPS
from tests.support.nodes import node

TEXT = "Sends <b>Invoices</b> & reminders.\n" + "x" * 900


def test_description_is_shown_as_text_and_found(page, tmp_path):
    jobs = {f"job-{number}": SLEEPS for number in range(11)} | {"billing": {**SLEEPS, "Description": TEXT}}
    with node(tmp_path, jobs) as served:
        visit(page, f"{served.url}/#/")
        page.get_by_label("Find a job").fill("invoices")
        expect(card(page, "Jobs").locator("tbody tr")).to_contain_text([TEXT])
        expect(card(page, "Jobs").locator("tbody tr")).to_have_count(1)
        card(page, "Jobs").get_by_role("link", name="billing").click()
        expect(page.locator(".description")).to_have_text(TEXT)
        assert page.evaluate("document.documentElement.scrollWidth <= innerWidth")
        page.goto("about:blank")
