"""Schedules with a start or an end, and a time that an edit has passed over."""

import re
from datetime import UTC, datetime

import pytest
from playwright.sync_api import expect

from slimjobs.client import Client
from tests.e2e.dashboard.support.browser import card, confirm, fact, keep_signed_in, press, row, visit
from tests.e2e.dashboard.support.past import SECOND, START_MS, TOKEN, made_up_past, node_at

JOBS = {name: {"Command": ["true"]} for name in ("trial", "campaign", "moved")}
CONFIGURATION = {"Configurations": JOBS}
NOW_MS = int(datetime(2030, 1, 10, 8, 30, tzinfo=UTC).timestamp()) * SECOND


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    folder = tmp_path_factory.mktemp("bounds")
    with made_up_past(folder, CONFIGURATION, START_MS):
        pass
    with node_at(folder, CONFIGURATION, NOW_MS) as running:
        yield running.ready()


@pytest.fixture
def client(page, served):
    keep_signed_in(page, TOKEN)
    return Client(served.url, token=TOKEN)


def test_ended_schedule_shows_its_bounds_and_no_next_run(page, served, client):
    client.set_schedule("trial", "acme", "@daily", not_before="2030-01-01", not_after="2030-01-05")
    visit(page, f"{served.url}/#/trial")
    expect(fact(page, "Starts")).to_contain_text("Ended")
    expect(row(card(page, "Schedules"), "acme")).to_contain_text(
        re.compile("from 2030-01-01 through 2030-01-05 ?Ended")
    )
    visit(page, f"{served.url}/#/trial/schedules/acme")
    expect(fact(page, "Not before")).to_have_text("2030-01-01")
    expect(fact(page, "Not after")).to_have_text("2030-01-05")
    expect(card(page, "Next runs")).to_contain_text("The schedule has ended")


@pytest.mark.usefixtures("failing_requests")
def test_schedule_is_previewed_and_added_with_its_bounds(page, served, client):
    visit(page, f"{served.url}/#/campaign")
    press(page, "Add schedule")
    form = page.get_by_role("dialog")
    form.get_by_label("Schedule", exact=True).fill("0 9 * * *")
    form.get_by_label("First day").fill("2030-03-01")
    form.get_by_label("Last day").fill("2030-02-28")
    expect(form.get_by_label("Last day")).to_have_accessible_description(re.compile("is before"))
    form.get_by_label("Last day").fill("2030-03-02")
    expect(form.locator(".preview li")).to_contain_text(["2030-03-01", "2030-03-02"])
    expect(form.locator(".preview li")).to_have_count(2)
    confirm(page, "Add schedule")
    [added] = client.schedules("campaign")
    assert added.raw["NotBefore"] == "2030-03-01"
    assert added.raw["NotAfter"] == "2030-03-02"


def test_passed_over_time_is_explained_and_can_be_made_up(page, served, client):
    client.set_schedule("moved", "acme", "0 9 * * *")
    client.set_schedule("moved", "acme", "0 8 * * *", not_after="2030-12-31")
    visit(page, f"{served.url}/#events")
    expect(
        page.get_by_text(re.compile("through 2030-12-31. Its time at .* has no run, because the edit"))
    ).to_be_visible()
    visit(page, f"{served.url}/#/moved/schedules/acme")
    expect(card(page, "Past runs")).to_contain_text("No run because an edit moved it into the past")
    card(page, "Past runs").get_by_role("button", name="Make up").click()
    expect(page.get_by_text("Triggered moved")).to_be_visible()
    assert client.get_schedule("moved", "acme").passed_over is None
