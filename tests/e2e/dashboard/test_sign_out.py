"""Once a token is gone, nothing that was read with it stays on the page or comes back."""

import pytest
from playwright.sync_api import expect

from slimjobs.client import Client
from tests.e2e.dashboard.support.browser import card, confirm, press, visit
from tests.e2e.dashboard.support.jobs import FAILS
from tests.support.nodes import node
from tests.support.processes import until

pytestmark = pytest.mark.usefixtures("failing_requests")

TOKEN = "a-token-of-alice-0123456789abcdefghij"
JOBS = {"open": {**FAILS, "Visibility": "Public"}, "payroll": {**FAILS, "Visibility": "Private"}}


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    tokens = tmp_path_factory.mktemp("access") / "tokens"
    tokens.write_text(f"alice:{TOKEN}\n")
    settings = {"SlimFaas__TrustedNetworks": "192.0.2.0/24", "SlimFaas__AccessTokenFile": str(tokens)}
    with node(tmp_path_factory.mktemp("node"), JOBS, **settings) as running:
        Client(running.url, token=TOKEN).request("POST", "/job/payroll")
        yield running


def open_signed_in(page, served):
    visit(page, served.url)
    press(page.get_by_role("banner"), "Sign in")
    page.get_by_label("Token").fill(TOKEN)
    page.get_by_label("Stay signed in").check()
    confirm(page, "Sign in")
    expect(card(page, "Needs attention")).to_contain_text("broken")


def private_words(page):
    """Those in the document now, also in hidden elements."""
    content = page.content()
    return [word for word in ("payroll", "broken", "alice") if word in content]


def test_page_is_cleared_while_the_node_is_unreachable(page, served):
    open_signed_in(page, served)
    press(page, "Trigger payroll")
    confirm(page, "Trigger")
    page.locator(".toast").get_by_role("link").click()
    expect(page.get_by_role("log")).to_have_text("broken")
    page.go_back()
    card(page, "Jobs").locator("a[data-kind=Failed]").first.hover()
    expect(page.locator("#tooltip")).to_be_visible()
    page.route("**/*", lambda route: route.abort())
    expect(page.get_by_role("banner")).to_contain_text("Offline")
    press(page, "Sign out")
    assert private_words(page) == []
    assert page.locator("#tooltip").text_content() == ""
    expect(page.get_by_role("main")).to_have_text("You are signed out.")
    expect(page.locator("#warning")).to_have_text("The service does not respond. Retrying…")
    page.go_forward()
    expect(page.get_by_role("main")).to_have_text(
        "UnavailableThis page appears as soon as it can be read from the service."
    )
    assert private_words(page) == []
    page.go_back()
    page.unroute_all()
    expect(card(page, "Jobs").locator("a.job")).to_have_text(["open"])


def test_other_tab_loses_its_dialog_while_the_node_is_unreachable(context, page, served):
    open_signed_in(page, served)
    other = context.new_page()
    visit(other, served.url)
    press(other, "Trigger payroll")
    expect(other.get_by_role("dialog")).to_contain_text("payroll")
    context.route("**/*", lambda route: route.abort())
    press(page, "Sign out")
    expect(other.get_by_role("main")).to_have_text("You are signed out.")
    assert private_words(other) == []


@pytest.mark.parametrize("request_pattern", ["**/jobs/status*", "**/job/payroll"], ids=["read", "write"])
def test_late_response_brings_nothing_back(page, served, request_pattern):
    open_signed_in(page, served)
    held = []
    page.route(request_pattern, lambda route: held.append((route, route.fetch())), times=1)
    press(page, "Trigger payroll")
    if "payroll" in request_pattern:
        press(page.get_by_role("dialog"), "Trigger")
        page.keyboard.press("Escape")
    until(lambda: page.title() and held, "the response is held")  # routes run only during a call to the browser
    press(page, "Sign out")
    [(route, response)] = held
    route.fulfill(response=response)
    expect(page.locator(".toast")).to_contain_text("signed out before the service responded")
    expect(card(page, "Jobs").locator("a.job")).to_have_text(["open"])
    assert private_words(page) == []
