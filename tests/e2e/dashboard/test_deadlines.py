"""Deadlines on the time axes, late successes, the fault and the early warning."""

from datetime import UTC, datetime, timedelta

import pytest
from playwright.sync_api import expect

from slimjobs.testing import Simulation
from tests.e2e.dashboard.support.axe import overflowing, violations
from tests.e2e.dashboard.support.browser import NARROW, card, fact, row, visit

START = datetime(2030, 1, 1, tzinfo=UTC)
NOW = START + timedelta(days=4, hours=7)

JOBS = {
    "export": {"DoneBy": "06:00"},  # has succeeded late
    "import": {"OnSuccess": ["ledger"]},  # hangs
    "ledger": {"DoneBy": "06:30"},  # is late, although it has no run
    "reports": {"DoneBy": "09:00"},  # will be late
    "sync": {"DoneBy": "10m"},
    "backup": {"DoneBy": "05:00"},
}
SCHEDULES = {
    "export": "0 2 * * *",
    "import": "0 3 * * *",
    "reports": "30 6 * * *",
    "sync": "*/15 * * * *",
    "backup": "0 1 * * *",
}


@pytest.fixture(scope="module")
def night():
    jobs = {name: {"Command": [name], **keys} for name, keys in JOBS.items()}
    schedules = {name: [{"Schedule": expression}] for name, expression in SCHEDULES.items()}
    with Simulation({"Configurations": jobs, "Schedules": schedules}, start=START) as simulation:
        for job in ("export", "import", "reports", "backup"):
            simulation.job(job, takes=timedelta(hours=1))
        simulation.advance(timedelta(days=4))
        simulation.job("export", takes=timedelta(hours=4, minutes=40))
        simulation.job("import", takes=timedelta(days=9))
        simulation.advance(timedelta(hours=6))
        for customer in ("acme", "globex", "initech"):
            simulation.client.trigger("reports", [customer])
        simulation.advance(NOW - simulation.now)
        yield simulation


@pytest.fixture
def timezone():
    return "UTC"


@pytest.fixture
def page(page):
    """A simulation's responses have the real date, to which the page would adjust its clock."""
    page.clock.set_fixed_time(NOW)
    page.add_init_script(
        """{
          const header = Headers.prototype.get;
          Headers.prototype.get = function (name) { return name === "Date" ? null : header.call(this, name) };
        }"""
    )
    return page


def job_row(page, job):
    return card(page, "Jobs").get_by_role("row").filter(has=page.get_by_role("link", name=job, exact=True))


def test_overview_tells_a_late_success_by_words_and_by_a_sign(page, night):
    visit(page, night.url)
    late = job_row(page, "export")
    expect(late.locator(".last-cell")).to_contain_text("Succeeded late")
    expect(late.locator(".last-cell")).to_contain_text("40 min after its deadline")
    expect(late.get_by_label("Succeeded late at 06:40").locator(".sign")).to_have_attribute("data-kind", "Late")
    in_time = job_row(page, "backup")
    expect(in_time.get_by_label("Succeeded after")).to_have_count(1)
    expect(in_time.locator(".sign")).to_have_count(0)
    expect(card(page, "Jobs").locator(".legend")).to_contain_text("Succeeded late")
    assert violations(page) == []


def test_overview_marks_the_deadlines_of_ended_and_of_waiting_work(page, night):
    visit(page, night.url)
    for job, time in (("export", "06:00"), ("backup", "05:00"), ("ledger", "06:30"), ("reports", "09:00")):
        expect(job_row(page, job).get_by_label(f"Deadline at {time}")).to_have_count(1)
    expect(job_row(page, "import").locator("[data-kind=Deadline]")).to_have_count(0)
    flag = job_row(page, "export").locator("path.deadline").bounding_box()
    bar = job_row(page, "export").locator("rect.mark").first.bounding_box()
    assert (flag["x"] - bar["x"]) / bar["width"] == pytest.approx(240 / 280, abs=0.03)


def test_fault_says_what_the_work_waits_for(page, night):
    visit(page, night.url)
    lines = card(page, "Needs attention").get_by_role("listitem")
    fault = lines.filter(has=page.get_by_role("button", name="Dismiss faults of ledger"))
    expect(fault).to_contain_text("was not done by 06:30:00: it waits for import")
    expect(job_row(page, "ledger").locator(".badge")).to_have_text("Late")


def test_early_warning_leads_to_its_run(page, night):
    visit(page, night.url)
    lines = card(page, "Needs attention").get_by_role("listitem")
    warning = lines.filter(has=page.get_by_role("link", name="Open run for reports"))
    expect(warning).to_contain_text("must be done by 09:00:00, but is expected to end at 10:00:00")
    page.set_viewport_size(NARROW)
    assert overflowing(page) == []
    warning.get_by_role("link", name="Open run for reports").click()
    expect(fact(card(page, "Details"), "Deadline")).to_contain_text("09:00:00")


def test_run_has_its_deadline_on_its_timeline(page, night):
    visit(page, f"{night.url}/#runs?job=export")
    expect(row(page, "Succeeded late")).to_have_count(1)
    row(page, "Succeeded late").locator(".run-id a").click()
    expect(page.locator(".page-header")).to_contain_text("Succeeded late")
    expect(page.locator(".notice")).to_have_text("It succeeded 40 min after its deadline.")
    expect(fact(card(page, "Details"), "Deadline")).to_contain_text("06:00:00")
    expect(fact(card(page, "Definition"), "Done by")).to_have_text("06:00")
    expect(card(page, "Timeline").locator("svg text")).to_have_text("Deadline 06:00:00")
    assert violations(page) == []


def test_strip_of_a_schedule_has_the_late_success(page, night):
    visit(page, f"{night.url}/#/export")
    expect(page.locator(".due-times").first).to_contain_text("Last 5 due times: 4 succeeded, 1 done late")
