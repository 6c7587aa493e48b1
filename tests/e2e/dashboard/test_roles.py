"""The dashboard offers each role only what it allows. No request of these tests may fail."""

import hashlib
import json
import re

import pytest
from playwright.sync_api import expect

from tests.e2e.dashboard.support.browser import card, confirm, fact, keep_signed_in, press, visit
from tests.e2e.dashboard.support.jobs import FAILS, WAITS, ended
from tests.support.nodes import node

RIGHTS = {
    "support": "read deploy-*",
    "ci": "trigger deploy-*",
    "ops": "operate deploy-*",
    "team": "operate deploy-* read *",
    "vault": "backup",
    "root": "",
}
TOKENS = {name: hashlib.sha256(name.encode()).hexdigest() for name in RIGHTS}
JOBS = {
    "deploy-web": {**FAILS, "Environments": [{"name": "REGION", "value": "hidden-value"}]},
    "deploy-later": {**WAITS, "NumberParallelJob": 5},
    "payroll": FAILS,
}
SCHEDULES = {"deploy-web": [{"Schedule": "0 0 29 2 *"}], "payroll": [{"Schedule": "0 0 29 2 *"}]}


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    tokens = tmp_path_factory.mktemp("access") / "tokens"
    tokens.write_text("".join(f"{name}:{TOKENS[name]} {rights}\n" for name, rights in RIGHTS.items()))
    settings = {
        "SlimFaas__InternalRole": "read",
        "SlimFaas__AccessTokenFile": str(tokens),
        "SlimFaas__JobsConfiguration": json.dumps({"Configurations": JOBS, "Schedules": SCHEDULES}),
    }
    with node(tmp_path_factory.mktemp("node"), **settings) as running:
        yield running


@pytest.fixture(scope="module")
def failed(served):
    """An administrator's failed run of `deploy-web`. `payroll` has one too."""
    headers = {"Authorization": f"Bearer {TOKENS['root']}"}
    ended(served, "payroll", headers=headers)
    return ended(served, "deploy-web", headers=headers)


def actions(page):
    return page.get_by_role("main").get_by_role("button").filter(has_not_text=re.compile("Download|Search|Filter"))


def test_read_sees_its_jobs_and_has_no_actions(page, served, failed):
    keep_signed_in(page, TOKENS["support"])
    for view in ("/", "runs", "schedules", "changes", "/deploy-web", f"/deploy-web/{failed}"):
        visit(page, f"{served.url}/#{view}")
        expect(page.get_by_role("main")).to_contain_text("deploy-web")
        assert not any(text in page.content() for text in ("payroll", "hidden-value"))
        expect(actions(page).or_(page.get_by_role("checkbox", name="Select"))).to_have_count(0)
    expect(page.get_by_role("log")).to_contain_text("broken")
    expect(page.get_by_role("banner").get_by_text("read", exact=True)).to_be_visible()


def test_second_clause_shows_other_jobs_without_actions(page, served, failed):
    keep_signed_in(page, TOKENS["team"])
    visit(page, served.url)
    expect(page.get_by_role("button", name="Trigger deploy-web")).to_be_visible()
    expect(card(page, "Jobs")).to_contain_text("payroll")
    expect(page.get_by_role("button", name="payroll")).to_have_count(0)
    visit(page, f"{served.url}/#runs")
    expect(page.get_by_role("checkbox", name=f"Select {failed}")).to_be_visible()
    row = page.get_by_role("row").filter(has_text="payroll")
    expect(row.get_by_role("checkbox")).to_have_count(0)
    other = row.get_by_role("link").last.get_attribute("href")
    for view in ("#/payroll", other, "#schedules?job=payroll"):
        visit(page, f"{served.url}/{view}")
        expect(page.get_by_role("main")).to_contain_text("payroll")
        expect(actions(page)).to_have_count(0)
    visit(page, f"{served.url}/#/deploy-web/{failed}")
    expect(page.get_by_role("button", name="Retry")).to_be_visible()


def test_trigger_starts_and_cancels_its_own_run(page, served, failed):
    keep_signed_in(page, TOKENS["ci"])
    visit(page, served.url)
    expect(page.locator("#sections a")).to_have_text(["Overview", "Runs"])
    expect(card(page, "Jobs").get_by_role("link")).to_have_text(["deploy-later", "deploy-web"])
    expect(page.locator(".meter")).to_have_text(["0 of at most 5", "0 of 1"])  # this role sees no pools
    press(page, "Trigger deploy-later")
    expect(page.get_by_role("dialog").locator("label")).to_have_count(0)
    confirm(page, "Trigger")
    expect(card(page, "Your runs").locator("tbody tr")).to_have_count(1)
    card(page, "Your runs").locator("tbody a").last.click()
    expect(actions(page)).to_have_text(["Cancel", "Trigger with changes"])
    press(page, "Cancel")
    confirm(page, "Cancel run")
    expect(actions(page)).to_have_text(["Trigger with changes"])
    visit(page, f"{served.url}/#runs")
    expect(page.locator("tbody tr")).to_have_count(1)


def test_operate_steers_its_jobs(page, served, failed):
    keep_signed_in(page, TOKENS["ops"])
    visit(page, f"{served.url}/#/deploy-web")
    of_missing = ["Run all again", "Dismiss all", "Run again", "Dismiss"]
    expect(actions(page)).to_have_text(
        ["Pause queue", "Trigger", *of_missing, "Add schedule", "Run now", "Edit", "Pause"]
    )
    visit(page, f"{served.url}/#/deploy-web/{failed}")
    press(page, "Retry")
    expect(fact(page, "Retry of")).to_have_text(failed)
    visit(page, f"{served.url}/#runs")
    expect(page.get_by_role("checkbox").first).to_be_visible()
    expect(page.get_by_label("Caller")).to_have_count(0)
    expect(page.locator("#nodes")).to_be_empty()


def test_address_with_a_role_signs_in_as_administrator(page, served):
    visit(page, f"{served.url}/#/payroll")
    expect(actions(page)).to_have_count(0)
    press(page.get_by_role("banner"), "Sign in")
    page.get_by_label("Token").fill(TOKENS["vault"])
    press(page.get_by_role("dialog"), "Sign in")
    expect(page.get_by_role("dialog")).to_contain_text("the role backup")
    page.get_by_label("Token").fill(TOKENS["root"])
    confirm(page, "Sign in")
    expect(page.locator("#nodes")).not_to_be_empty()
    press(page, "Trigger")
    expect(page.get_by_label("Arguments")).to_be_visible()


@pytest.mark.parametrize(
    ("name", "jobs", "triggers"),
    [
        ("support", ["deploy-web", "deploy-later"], 0),
        ("ops", ["deploy-web", "deploy-later"], 2),
        ("root", ["deploy-web", "payroll", "deploy-later"], 3),
    ],
)
def test_overview_has_the_lanes_of_the_jobs_of_a_role(page, served, failed, name, jobs, triggers):
    keep_signed_in(page, TOKENS[name])
    visit(page, served.url)
    listed = card(page, "Jobs")
    expect(listed.locator("a.job")).to_have_text(jobs)
    expect(listed.locator("tr:has(.job-lane a[data-kind=Failed]) a.job")).to_have_text(jobs[:-1])
    expect(listed.get_by_role("button", name="Trigger")).to_have_count(triggers)
    visit(page, f"{served.url}/#/?q=payroll")
    expect(listed.locator("a.job")).to_have_count(jobs.count("payroll"))
