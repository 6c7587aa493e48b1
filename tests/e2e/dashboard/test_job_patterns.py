"""A team's overview: the filter in its URL, and the jobs that wait for another team."""

import re

import pytest
from playwright.sync_api import expect

from tests.e2e.dashboard.support.axe import violations
from tests.e2e.dashboard.support.browser import card, keep_signed_in, visit
from tests.support.teams import company_after_a_bad_night


@pytest.fixture(scope="module")
def company():
    with company_after_a_bad_night() as simulation:
        yield simulation


def open_as(page, company, token, fragment):
    keep_signed_in(page, company.tokens[token])
    visit(page, f"{company.url}/#{fragment}")


def listed_jobs(page):
    return card(page, "Jobs").locator(".job-name a.job")


def test_field_puts_the_filter_into_the_url_and_every_part_follows_it(page, company):
    open_as(page, company, "ops", "/")
    expect(card(page, "Needs attention")).to_contain_text("It holds up billing-run.")
    expect(card(page, "Pools")).to_be_visible()
    expect(page.get_by_role("link", name=re.compile(r"^Failed\s*2"))).to_be_visible()
    field = page.get_by_label("Only jobs that match")
    field.fill("billing-*")
    field.press("Enter")
    expect(page).to_have_url(re.compile(r"#/\?jobs=billing-\*$"))
    expect(page.locator(".notice")).to_contain_text("This page shows only the jobs that match billing-*.")
    expect(listed_jobs(page)).to_have_text(["billing-mail", "billing-run"])
    expect(card(page, "Needs attention").locator("li")).to_contain_text(["it waits for a job before it"])
    expect(page.get_by_role("link", name=re.compile(r"^Failed\s*0"))).to_be_visible()
    expect(page.locator("main")).not_to_contain_text(re.compile("data-import|shop-sync|warehouse"))
    assert violations(page) == []
    page.get_by_role("link", name="Show all jobs").click()
    expect(listed_jobs(page)).to_have_count(4)
    expect(field).to_have_value("")


def test_all_clear_of_a_bookmark_is_only_about_its_jobs(page, company):
    open_as(page, company, "ops", "/?jobs=billing-mail")
    expect(page.locator(".page-header")).to_contain_text("These jobs need no attention")
    expect(page).to_have_title("billing-mail - slimjobs")


def test_links_to_runs_keep_the_filter(page, company):
    open_as(page, company, "ops", "/?jobs=shop-*")
    page.get_by_role("link", name=re.compile(r"^Failed\s*1")).click()
    expect(card(page, "Results").locator("a.job")).to_have_text(["shop-sync"])
    page.get_by_role("link", name="Remove the filter: Jobs that match shop-*").click()
    expect(card(page, "Results").locator("a.job")).to_have_text(["shop-sync", "data-import"])


@pytest.mark.usefixtures("failing_requests")
def test_pattern_without_a_job_is_an_error_that_can_be_corrected(page, company):
    open_as(page, company, "ops", "/?jobs=<b>biling-*")
    expect(page.locator("main")).to_contain_text("the jobs that match <b>biling-*")
    field = page.get_by_label("Only jobs that match")
    field.fill("biling-*")
    field.press("Enter")
    expect(page.locator("main")).to_contain_text("the pattern 'biling-*' matches no job")
    field.fill("billing-run shop-*")
    field.press("Enter")
    expect(listed_jobs(page)).to_have_text(["shop-sync", "billing-run"])


def test_waiting_team_is_told_on_the_overview_and_on_its_jobs_page(page, company):
    open_as(page, company, "billing", "/")
    expect(card(page, "Needs attention")).to_contain_text("it waits for a job before it")
    card(page, "Needs attention").get_by_role("link", name="billing-run").click()
    expect(card(page, "Missing work")).to_contain_text("this job waits for the missing work of a job before it")
    expect(page.locator("main")).not_to_contain_text("data-import")
