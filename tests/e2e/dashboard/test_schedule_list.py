"""The lists of schedules show what failed, and stay small with 10,000 schedules and 1,000 jobs."""

import hashlib
import re
from datetime import UTC, datetime

import pytest
from playwright.sync_api import expect

from slimjobs.eventlog.events.actors import Actor, ActorKind
from slimjobs.eventlog.events.aliases import id_of_alias
from slimjobs.eventlog.events.definitions import Overrides, Source
from slimjobs.eventlog.events.schedules import Plan, ScheduleAdded, ScheduleSkipped, SkipReason
from tests.e2e.dashboard.support.browser import NARROW, WIDE, card, fact, keep_signed_in, press, row, visit
from tests.e2e.dashboard.support.past import DAY, SECOND, START_MS, TOKEN, made_up_past, node_at

MAX_REFRESH_BYTES = 300_000
READER = hashlib.sha256(b"read").hexdigest()
JOB = {"Command": ["true"], "NumberParallelJob": 10, "Visibility": "Public"}
OTHERS = [f"other-job-with-a-long-name-{number:03}" for number in range(998)]
JOBS = {"backup": JOB, "report": JOB} | dict.fromkeys(OTHERS, JOB | {"OnFailure": ["report"]})
CONFIGURATION = {"Configurations": JOBS}
CUSTOMERS = 9000
LAST_DUE = int(datetime(2026, 1, 13, 2, 30, tzinfo=UTC).timestamp()) * SECOND
FIRST_DUE = LAST_DUE - 19 * DAY


def added(job, alias, next_due):
    plan = Plan("30 2 * * *", "UTC", Overrides(args=("--customer", alias)))
    return ScheduleAdded(id_of_alias(job, alias), job, Source.API, plan, next_due, alias=alias)


def add_run(past, job, alias, due, errors):
    actor = Actor(ActorKind.SCHEDULE, schedule=id_of_alias(job, alias), instant=due)
    past.run(job, due, ("--customer", alias), actor, SECOND, errors=errors, period=DAY)


def add_schedules(past):
    """One of two backups has failed. Ten customers have failed for twenty days, and all else has missed a day."""
    past.add(FIRST_DUE - SECOND, added("backup", "healthy", LAST_DUE), added("backup", "broken", LAST_DUE))
    add_run(past, "backup", "healthy", LAST_DUE, ())
    add_run(past, "backup", "broken", LAST_DUE, (b"disk full",))
    failing = [f"customer-{number}" for number in range(10)]
    past.add(FIRST_DUE - SECOND, *(added("report", alias, FIRST_DUE) for alias in failing))
    for due in range(FIRST_DUE, LAST_DUE + 1, DAY):
        for alias in failing:
            add_run(past, "report", alias, due, (b"no such account",))
    missed = [("report", f"customer-{number}") for number in range(10, CUSTOMERS)] + [(job, "own") for job in OTHERS]
    for first in range(0, len(missed), 500):
        events = [added(job, alias, LAST_DUE) for job, alias in missed[first : first + 500]]
        past.add(LAST_DUE - SECOND, *events)
        skip = LAST_DUE, LAST_DUE, 1, SkipReason.NO_LEADER, LAST_DUE + DAY
        past.add(LAST_DUE + 900 * SECOND, *(ScheduleSkipped(each.schedule, *skip, job=each.job) for each in events))


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    folder = tmp_path_factory.mktemp("schedules")
    with made_up_past(folder, CONFIGURATION, FIRST_DUE - DAY) as past:
        add_schedules(past)
    with (folder / "tokens").open("a") as tokens:
        tokens.write(f"support:{READER} read backup\n")
    with node_at(folder, CONFIGURATION, START_MS) as running:
        running.ready().settle()
        yield running


@pytest.mark.parametrize("view", ["schedules", "schedules?owing=true", "schedules?job=report&owing=true", "/report"])
def test_refresh_loads_little(page, served, view):
    sizes = {}

    def record(route):
        response = route.fetch()
        # Of the reads that a slow machine repeats, the first counts. The charts' periods move with the clock.
        sizes.setdefault(re.sub(r"\d{13}", "", route.request.url), len(response.body()))
        route.fulfill(response=response)

    page.route(re.compile(r"\d/(?!static/|log/index)\w"), record)
    keep_signed_in(page, TOKEN)
    visit(page, f"{served.url}/#{view}")
    expect(page.locator("td.alias").first).to_be_visible()
    page.unroute_all(behavior="wait")
    assert any("jobs/schedules" in url for url in sizes)
    assert sum(sizes.values()) < MAX_REFRESH_BYTES, sizes


@pytest.mark.parametrize("view", ["schedules", "/report"])
def test_buttons_need_no_sideways_scrolling(page, served, view):
    keep_signed_in(page, TOKEN)
    visit(page, f"{served.url}/#{view}")
    table = page.locator(".card:has(td.alias)")
    for size in (WIDE, {"width": 1280, "height": 800}, NARROW):
        page.set_viewport_size(size)
        assert table.evaluate("(each) => each.scrollWidth - each.clientWidth") == 0, size


def test_failing_schedule_comes_first_and_leads_to_its_run(page, served):
    keep_signed_in(page, READER)
    visit(page, f"{served.url}/#schedules")
    expect(page.locator("td.alias")).to_have_text(["broken", "healthy"])
    expect(page.locator("td .status")).to_have_text(["Failed", "Succeeded"])
    row(page, "broken").get_by_role("link", name="Failed").click()
    run = served.get("/job-schedules/backup/broken")["LastOutcome"]["Id"]
    expect(page.get_by_role("heading", level=1)).to_contain_text(run)
    visit(page, f"{served.url}/#schedules")
    page.get_by_label("Show").select_option("With missing times")
    expect(page.locator("td.alias")).to_have_text(["broken"])


def test_external_viewer_gets_neither_outcomes_nor_their_order(page, served):
    visit(page, f"{served.url}/#schedules?job=backup")
    expect(page.locator("td.arguments")).to_have_text(["--customer healthy", "--customer broken"])
    expect(page.locator("td .status").or_(page.get_by_label("Show"))).to_have_count(0)


def test_owed_times_are_counted_and_lead_to_the_list(page, served):
    keep_signed_in(page, TOKEN)
    visit(page, f"{served.url}/#schedules?job=report&owing=true")
    expect(page.locator(".notice")).to_contain_text("report: 9,000 schedules have missing times")
    expect(page.get_by_role("link", name="Open its missing work")).to_have_attribute("href", "#/report")
    expect(row(page, "customer-10")).to_contain_text(re.compile("No run.*Missing"))
    press(page, "Next")
    expect(page.locator("td.alias").first).to_have_text("customer-50")


def test_page_of_a_job_counts_all_its_schedules(page, served):
    keep_signed_in(page, TOKEN)
    visit(page, f"{served.url}/#/report")
    expect(fact(page, "Starts")).to_contain_text("9,000 schedules · next in 12 h")
    expect(card(page, "Schedules").locator("td .status")).to_have_text(["Failed"] * 10)


@pytest.mark.usefixtures("failing_requests")
def test_list_stays_while_an_older_node_responds(page, served):
    keep_signed_in(page, TOKEN)
    visit(page, f"{served.url}/#schedules?job=report")
    page.route("**/jobs/schedules?*", lambda route: route.continue_(url=f"{served.url}/jobs/not-in-this-release"))
    press(page, "Next")
    expect(page.get_by_text("An older node has responded")).to_be_visible()
    expect(page.locator("td.alias").first).to_have_text("customer-0")
    page.unroute_all()
    expect(page.locator("td.alias").first).to_have_text("customer-50")
