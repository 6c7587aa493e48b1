"""The overview says for whom runs have failed, and shows the error that the node has found."""

import pytest
from playwright.sync_api import expect

from tests.e2e.dashboard.support.browser import card, visit
from tests.support.nodes import node

CRASH = r"printf 'Error: no address\n    at bill (bill.js:1:2)\n\nNode.js v26.15.1\n'; exit 1"
INVOICE = {"Command": ["sh", "-c", f'[ "$0" = good ] || {{ {CRASH}; }}'], "BackoffLimit": 0}
JOBS = {"invoice": INVOICE, "part": INVOICE, "month": {"GroupOf": ["part"]}}


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    with node(tmp_path_factory.mktemp("failed-for") / "data", JOBS) as running:
        client = running.ready().client
        for customer in ("acme", "<b>bolt", "good"):
            client.wait(client.trigger("invoice", [customer]))
        client.request("POST", "/job/month", {"Items": [{"Args": ["cirrus"]}]})
        yield running


def test_failures_among_successes_have_their_input_and_error(page, served):
    visit(page, served.url)
    lines = card(page, "Needs attention").get_by_role("listitem")
    invoices = lines.filter(has_text="invoice")
    expect(invoices).to_contain_text("For <b>bolt, acme.")
    expect(invoices.locator(".run-error")).to_have_text("Error: no address")
    expect(invoices).not_to_contain_text("AnySuccessCounts")
    expect(lines.filter(has_text="month")).to_contain_text("for cirrus failed (exit 1): Error: no address")
