"""The keys that the page generates leave room for callers' own, and nothing is repeated without a key's protection."""

from datetime import datetime, timedelta

import pytest
from playwright.sync_api import expect

from tests.e2e.dashboard.support.browser import confirm, press, visit
from tests.e2e.dashboard.support.jobs import WAITS, runs_of
from tests.support.nodes import node

pytestmark = pytest.mark.usefixtures("failing_requests")


@pytest.fixture
def served(tmp_path):
    with node(tmp_path, {"work": WAITS}, SlimFaas__MaxIdempotencyKeysPerJob="1") as running:
        yield running.ready()


def open_form(page, served):
    visit(page, f"{served.url}/#/work")
    press(page, "Trigger")
    return page.get_by_role("dialog")


def lose_response(route):
    route.fetch()
    route.abort()


def test_triggers_work_at_the_limit_and_leave_room_for_a_key(page, served):
    open_form(page, served)
    confirm(page, "Trigger")
    press(page, "Trigger")
    confirm(page, "Trigger")
    served.client.trigger("work", key="order-17")
    assert len(runs_of(served, "work")) == 3


def test_trigger_without_a_key_is_not_repeated_without_a_warning(page, served):
    served.client.trigger("work", key="order-17")

    def lose_if_without_key(route):
        return route.continue_() if "idempotency-key" in route.request.headers else lose_response(route)

    page.route("**/job/work", lose_if_without_key)
    form = open_form(page, served)
    press(form, "Trigger")
    expect(form.get_by_role("alert")).to_contain_text("Check whether it was done")
    press(form, "Trigger")
    expect(form.get_by_role("alert")).to_contain_text("An earlier try may have gone through")
    assert len(runs_of(served, "work")) == 2


def test_trigger_is_not_repeated_without_a_warning_once_its_key_may_have_expired(page, served):
    page.route("**/job/work", lose_response, times=1)
    form = open_form(page, served)
    press(form, "Trigger")
    expect(form.get_by_role("alert")).to_contain_text("it will not be done twice")
    page.clock.set_system_time(datetime.now().astimezone() + timedelta(minutes=6))
    press(form, "Trigger")
    expect(form.get_by_role("alert")).to_contain_text("An earlier try may have gone through")
    assert len(runs_of(served, "work")) == 1
    confirm(page, "Trigger")
    assert len(runs_of(served, "work")) == 2
