"""A gateway's error says nothing about what the node has done, even if it is a problem document."""

import pytest
from playwright.sync_api import expect

from tests.e2e.dashboard.support.browser import confirm, press, visit
from tests.e2e.dashboard.support.jobs import WAITS, runs_of
from tests.e2e.dashboard.support.refusals import unavailable
from tests.support.nodes import node

pytestmark = pytest.mark.usefixtures("failing_requests")


@pytest.fixture
def served(tmp_path):
    with node(tmp_path, {"pay": WAITS}) as running:
        yield running.ready()


def gateway_error(status):
    problem = {"type": "about:blank", "status": status, "detail": "Nothing was done."}
    return {
        "status": status,
        "json": problem,
        "content_type": "application/problem+json",
        "headers": {"retry-after": "1"},
    }


def lose_next_response(page, pattern, status):
    def forward_and_fail(route):
        route.fetch()
        route.fulfill(**gateway_error(status))

    page.route(pattern, forward_and_fail, times=1)


def open_form(page, served):
    visit(page, f"{served.url}/#/pay")
    press(page, "Trigger")
    return page.get_by_role("dialog")


@pytest.mark.parametrize("status", [502, 503, 520, 530])
def test_repeated_trigger_makes_one_run(page, served, status):
    form = open_form(page, served)
    lose_next_response(page, "**/job/pay", status)
    press(form, "Trigger")
    expect(form.get_by_role("alert")).to_have_text(
        "The service did not confirm this. Try again now: it will not be done twice."
    )
    confirm(page, "Trigger")
    expect(page.locator(".toast")).to_contain_text("An earlier try had already gone through")
    assert len(runs_of(served, "pay")) == 1


def test_nodes_refusal_of_the_second_try_does_not_deny_the_first(page, served):
    form = open_form(page, served)
    page.route("**/job/pay", lambda route: route.fulfill(**unavailable("Nothing was done.")), times=1)
    press(form, "Trigger")
    expect(form.get_by_role("alert")).to_have_text("Nothing was done.")
    lose_next_response(page, "**/job/pay", 503)
    press(form, "Trigger")
    expect(form.get_by_role("alert")).to_contain_text("did not confirm")
    page.route("**/job/pay", lambda route: route.fulfill(**unavailable("Nothing was done.")), times=1)
    press(form, "Trigger")
    expect(form.get_by_role("alert")).to_contain_text("An earlier try may have gone through.")
    confirm(page, "Trigger")
    assert len(runs_of(served, "pay")) == 1


def test_cancellation_has_an_unknown_outcome(page, served):
    visit(page, f"{served.url}/#/pay/{served.trigger('pay')}")
    lose_next_response(page, "**/cancel", 503)
    press(page, "Cancel")
    press(page, "Cancel run")
    expect(page.get_by_role("dialog").get_by_role("alert")).to_have_text(
        "The service did not respond: a gateway reports the error 503. "
        "The request may or may not have been carried out."
    )


def test_gateway_without_a_node_is_not_taken_for_a_busy_node(page, served):
    visit(page, served.url)
    expect(page.get_by_text("Nothing needs attention")).to_be_visible()
    page.route("**/*", lambda route: route.fulfill(**gateway_error(503)))
    expect(page.get_by_role("banner")).to_contain_text("Offline")
    expect(page.get_by_text("Nothing needs attention")).to_have_count(0)
