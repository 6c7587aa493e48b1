"""An external viewer may look at the operator's runs and schedules, and act on its own. No request may fail."""

import re

import pytest
from playwright.sync_api import expect

from slimjobs.client import Client
from tests.e2e.dashboard.support.browser import card, confirm, fact, press, row, visit
from tests.e2e.dashboard.support.jobs import FAILS, SLEEPS, post
from tests.support.nodes import node
from tests.timing import HANG_SECONDS

WRITES = ["/bin/sh", "-c", 'echo writ"ten" | tee "$SLIMFAAS_RESULT_FILE"; exit 3']  # the command lacks the word
JOBS = {"report": {**FAILS, "Command": WRITES, "KeepResult": True}, "sleeps": SLEEPS}
YEARLY = {"Schedule": "0 0 29 2 *"}
HIDDEN = "only callers with a role see what it wrote"


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    with node(tmp_path_factory.mktemp("node"), JOBS, SlimFaas__TrustedNetworks="192.0.2.0/24") as running:
        yield running.ready()


@pytest.fixture(scope="module")
def operator(served):
    return Client(served.url, token=(served.directory / "local-token").read_text())


def actions(scope):
    return scope.get_by_role("button").filter(has_not_text=re.compile("Download|Search"))


def test_operators_failure_is_listed_without_its_output_and_actions(page, served, operator):
    run = operator.trigger("report")
    operator.wait(run, timeout=HANG_SECONDS)
    for view in ("/", "runs", "events", "/report", f"/report/{run.id}"):
        visit(page, f"{served.url}/#{view}")
        expect(page.get_by_role("main")).to_contain_text("report")
        assert "written" not in page.content()
    expect(card(page, "Output")).to_contain_text(HIDDEN)
    expect(actions(page.get_by_role("main"))).to_have_text(["Trigger with changes"])


def test_operators_active_run_cannot_be_cancelled(page, served, operator):
    run = operator.trigger("sleeps")
    served.until_status("sleeps", run.id, "Running")
    visit(page, f"{served.url}/#/sleeps/{run.id}")
    expect(card(page, "Output")).to_contain_text(HIDDEN)
    expect(actions(page.get_by_role("main"))).to_have_text(["Trigger with changes"])


def test_only_an_external_schedule_has_actions_and_its_runs_are_open(page, served, operator):
    operator.request("POST", "/job-schedules/report", {"Schedule": "0 5 29 2 *"})
    post(served, "/job-schedules/report", YEARLY)
    visit(page, f"{served.url}/#schedules")
    expect(row(page, "05:00")).to_be_visible()
    expect(actions(row(page, "05:00"))).to_have_count(0)
    expect(actions(page.locator("tbody"))).to_have_text(["Run now", "Pause", "Remove"])
    page.get_by_role("button", name="Run now").click()
    confirm(page, "Run now")
    page.locator(".toast").get_by_role("link").click()
    expect(page.get_by_role("log")).to_have_text("written")
    press(page, "Retry")
    expect(fact(page, "Retry of")).to_be_visible()
