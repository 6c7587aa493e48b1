"""A role finds one customer's schedule among 10,000 by its alias or a shown value."""

import hashlib
from datetime import UTC, datetime

import pytest
from playwright.sync_api import expect

from slimjobs.client import Client
from slimjobs.eventlog.events.aliases import id_of_alias
from slimjobs.eventlog.events.definitions import Overrides, ParameterValue, Source
from slimjobs.eventlog.events.schedules import Plan, ScheduleAdded
from tests.e2e.dashboard.support.browser import confirm, fact, keep_signed_in, press, row, visit
from tests.e2e.dashboard.support.past import DAY, SECOND, START_MS, made_up_past, node_at

CUSTOMERS = 10_000
TOKEN = hashlib.sha256(b"support").hexdigest()
JOB = {"Command": ["true"], "Parameters": {"ACCOUNT": {"Shown": True}, "SECRET": {}}}
CONFIGURATION = {"Configurations": {"report": JOB}}
LEAP_DAY_MS = int(datetime(2028, 2, 29, tzinfo=UTC).timestamp()) * SECOND
MARKUP = "<img src=x onerror=alert(1)>"


def added(alias, account):
    values = (ParameterValue("ACCOUNT", account), ParameterValue("SECRET", "hush"))
    plan = Plan("0 0 29 2 *", "UTC", overrides=Overrides(parameters=values))
    return ScheduleAdded(id_of_alias("report", alias), "report", Source.API, plan, LEAP_DAY_MS, alias=alias)


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    folder = tmp_path_factory.mktemp("aliases")
    # Customer 17 comes last, behind the 110 others whose numbers begin with 17.
    numbers = sorted(range(1, CUSTOMERS), key=lambda number: number == 17)
    events = [added("ada+1@example.com", MARKUP), *(added(f"customer-{each}", f"a{each}") for each in numbers)]
    with made_up_past(folder, CONFIGURATION, START_MS - DAY) as past:
        for first in range(0, CUSTOMERS, 500):
            past.add(START_MS - SECOND, *events[first : first + 500])
    with (folder / "tokens").open("a") as tokens:
        tokens.write(f"support:{TOKEN} operate report\n")
    with node_at(folder, CONFIGURATION, START_MS) as running:
        yield running.ready()


@pytest.fixture
def search(page, served):
    keep_signed_in(page, TOKEN)

    def submit(text):
        visit(page, f"{served.url}/#schedules")
        page.get_by_role("searchbox").fill(text)
        press(page, "Search")

    return submit


@pytest.mark.parametrize("text", ["customer-17", "ACCOUNT=a17"])
def test_exact_match_is_listed_first(page, search, text):
    search(text)
    expect(page.get_by_role("navigation", name="Pages of schedules")).to_contain_text("1 to 50 of 111")
    expect(page.locator("td.alias").first).to_have_text("customer-17")
    expect(page.locator("td.arguments").first).to_have_text("ACCOUNT=a17 SECRET")


def test_hidden_value_is_not_found(page, search):
    search("hush")
    expect(page.get_by_text("No schedule matches")).to_be_visible()


def test_removal_names_the_alias_and_takes_only_that_schedule(page, served, search):
    search("ADA+1@")
    expect(page.locator("td.arguments")).to_contain_text([MARKUP])
    row(page, "ada+1@example.com").get_by_role("button", name="Remove").click()
    expect(page.get_by_role("dialog")).to_contain_text("report/ada+1@example.com")
    confirm(page, "Remove schedule")
    expect(page.get_by_text("No schedule matches")).to_be_visible()
    assert len(served.get("/job-schedules/report")) == CUSTOMERS - 1


def test_page_of_a_schedule_opens_by_its_alias(page, served):
    keep_signed_in(page, TOKEN)
    run_id = Client(served.url, token=TOKEN).run_schedule("report", "customer-9999").id
    visit(page, f"{served.url}/#/report/schedules/customer-9999")
    expect(page.get_by_role("heading", level=1)).to_contain_text("customer-9999")
    expect(fact(page, "Alias")).to_have_text("customer-9999")
    expect(fact(page, "Parameters")).to_contain_text("ACCOUNT=a9999")
    expect(fact(page, "Id")).to_have_text(served.get("/job-schedules/report/customer-9999")["Id"])
    assert "hush" not in page.content()
    page.get_by_role("link", name="All its runs").click()
    expect(page.get_by_role("link", name=run_id)).to_be_visible()
