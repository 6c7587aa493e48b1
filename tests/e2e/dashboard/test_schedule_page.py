"""What the pages say of a schedule that is paused, has ended, cannot run or was changed."""

import csv
import io
import re
from contextlib import closing
from datetime import timedelta

import pytest
from playwright.sync_api import expect

from slimjobs.eventlog.events.schedules import RESTORE_DETAIL, BackupRestored, ScheduleSkipped, SkipReason
from slimjobs.testing import Simulation
from tests.e2e.dashboard.support.axe import overflowing, violations
from tests.e2e.dashboard.support.browser import NARROW, WIDE, card, confirm, fact, keep_signed_in, press, row, visit
from tests.e2e.dashboard.support.jobs import runs_of
from tests.e2e.dashboard.support.outage import START, ZONE, visit_at_its_time
from tests.e2e.dashboard.support.past import DAY, HOUR, START_MS, TOKEN, made_up_past, node_at

MINUTELY = "* * * * *"


def configuration(maximum=100):
    sync = {"Command": ["sync"], "Parameters": {"ROWS": {"Type": "integer", "Maximum": maximum, "Shown": True}}}
    return {"Configurations": {"sync": sync, "other": {"Command": ["other"]}}}


@pytest.fixture
def timezone():
    return ZONE


@pytest.fixture
def service(page):
    """A simulation at midnight in the viewer's zone. The page closes first."""
    with Simulation(configuration(), start=START, tokens={"ada": "admin", "bob": "admin"}) as running, closing(page):
        yield running


def assert_accessible(page):
    for size in (NARROW, WIDE):
        page.set_viewport_size(size)
        assert violations(page) == []
        assert overflowing(page) == []


def test_outage_of_several_days_has_a_date_at_both_ends(page, service):
    service.client.set_schedule("sync", "acme", "0 * * * *", time_zone=ZONE)
    service.advance(timedelta(minutes=30))
    service.outage(timedelta(days=3, hours=10))
    service.advance(timedelta(minutes=1))
    visit_at_its_time(page, service)
    expect(card(page, "Needs attention")).to_contain_text("from Jan 7 01:00:00 to Jan 10 10:30:")
    visit_at_its_time(page, service, "#/sync/schedules/acme")
    expect(row(card(page, "Past runs"), "No run")).to_contain_text("82 times until Jan 10 10:00:00")
    expect(page.locator("[data-tip*='82 times from Jan 7 01:00:00 to Jan 10 10:00:00']").first).to_be_attached()


def test_pause_of_one_schedule_is_named_linked_and_found(page, service):
    for alias in ("acme", "birch", "cedar"):
        service.client.set_schedule("sync", alias, "0 3 * * *", args=[alias])
    service.client.pause_schedule("sync", "birch")
    service.client.remove_schedule("sync", "cedar")
    visit_at_its_time(page, service, "#events")
    expect(row(page, "A schedule was removed")).to_contain_text("sync / cedar")
    row(page, "A schedule was paused").get_by_role("link", name="birch").click()
    expect(fact(page, "Alias")).to_have_text("birch")
    changes = card(page, "Changes").locator("td[data-label=Change]")
    expect(changes).to_have_text(["Schedule paused", "Schedule added"])
    assert_accessible(page)

    page.get_by_role("link", name="All changes").click()
    expect(card(page, "Results").locator("td[data-label=Of]")).to_have_text(["sync / birch", "sync / birch"])
    page.get_by_role("link", name="Clear").click()
    expect(row(page, "Schedule removed")).to_contain_text("sync / cedar")
    page.get_by_role("searchbox", name="Schedule").fill("sync / cedar")
    press(page, "Search")
    expect(page.locator("td[data-label=Change]")).to_have_text(["Schedule removed", "Schedule added"])
    with page.expect_download() as download:
        press(page, "Download CSV")
    assert "cedar" in download.value.path().read_text()
    assert "birch" not in download.value.path().read_text()
    assert_accessible(page)

    visit_at_its_time(page, service, "#/sync")
    expect(row(card(page, "Changes"), "Schedule paused").get_by_role("link")).to_have_text("birch")


def test_times_of_a_pause_that_goes_on_have_no_run(page, service):
    service.client.set_schedule("sync", "acme", MINUTELY)
    service.client.pause_schedule("sync", "acme")
    visit_at_its_time(page, service, "#/sync/schedules/acme")
    expect(card(page, "Past runs")).to_contain_text("It has not been due yet.")
    service.advance(timedelta(minutes=2))
    visit_at_its_time(page, service, "#/sync/schedules/acme")
    expect(row(card(page, "Past runs"), "00:01:00")).to_contain_text(
        "No run from this time on, because the schedule is paused"
    )
    expect(card(page, "Past runs")).not_to_contain_text("not been due")


def test_edited_declaration_does_not_deny_its_past(page, service):
    service.reload(configuration() | {"Schedules": {"other": [{"Schedule": "10 * * * *"}]}})
    service.advance(timedelta(minutes=15))
    service.reload(configuration() | {"Schedules": {"other": [{"Schedule": "20 * * * *"}]}})
    [edited] = service.client.request("GET", "/job-schedules/other").body
    visit_at_its_time(page, service, f"#/other/schedules/{edited['Id']}")
    expect(card(page, "Past runs")).to_contain_text("It last triggered a run for 00:10:00")
    changes = card(page, "Changes").locator("td[data-label=Change]")
    expect(changes).to_have_text(["Schedule added", "Schedule removed", "Schedule added"])


@pytest.mark.parametrize("view", ["#/sync/schedules/acme", "#/sync"])
def test_resuming_an_ended_schedule_says_so(page, service, view):
    service.client.set_schedule("sync", "acme", MINUTELY, not_after=START + timedelta(minutes=5))
    service.client.pause_schedule("sync", "acme")
    service.advance(timedelta(minutes=10))
    visit_at_its_time(page, service, view)
    page.get_by_role("button", name="Resume").click()
    expect(page.locator(".toast")).to_contain_text("The schedule is resumed, but it has ended.")


def test_schedule_with_a_refused_value_has_no_next_runs(page, service):
    service.client.set_schedule("sync", "acme", MINUTELY, parameters={"ROWS": 50})
    service.reload(configuration(maximum=10))
    visit_at_its_time(page, service, "#/sync/schedules/acme")
    expect(page.locator(".page-header")).to_contain_text("Cannot run")
    expect(card(page, "Next runs")).to_contain_text(re.compile("None. The schedule cannot run: .*ROWS.*10"))
    expect(card(page, "Next runs").get_by_role("listitem")).to_have_count(0)
    assert_accessible(page)

    visit_at_its_time(page, service, "#/sync")
    expect(fact(page, "Starts")).to_have_text("Every minute (UTC) with ROWS=50 Cannot run")
    expect(card(page, "Schedules").locator("td[data-label=Schedule]")).to_contain_text("ROWS")
    expect(page.locator("td[data-label=Next]")).to_have_count(0)
    assert_accessible(page)

    service.reload(configuration())
    expect(fact(page, "Starts")).to_contain_text("next")


def test_paused_queue_is_shown_with_the_next_runs(page, service):
    service.client.set_schedule("sync", "acme", MINUTELY)
    service.client.pause_queue("sync", reason="migration")
    visit_at_its_time(page, service, "#/sync/schedules/acme")
    expect(page.locator(".notice")).to_have_text("The queue is paused since 00:00:00: migration")
    expect(card(page, "Next runs")).to_contain_text("do not start during the pause")
    visit_at_its_time(page, service, "#/sync")
    expect(fact(page, "Starts")).to_contain_text("but no run starts during the pause")


def test_overview_promises_nothing_of_a_schedule_that_cannot_run(page, service):
    service.client.set_schedule("sync", "acme", "0 * * * *", parameters={"ROWS": 50})
    service.reload(configuration(maximum=10))
    service.advance(timedelta(minutes=61))
    visit_at_its_time(page, service)
    expect(page.locator("td.next-cell").first).to_contain_text("Cannot run")
    expect(page.locator("td.last-cell").first).to_contain_text(re.compile("^Missing.* is missing"))
    visit_at_its_time(page, service, "#/sync")
    expect(card(page, "Missing work").locator("td[data-label=State]")).to_have_text(["Waiting"])
    expect(card(page, "Missing work").locator("header")).to_contain_text("1 under way or waiting")


@pytest.mark.parametrize("path", ["/queues/sync/pause", "/pools/sole/pause"])
def test_paused_job_is_not_the_next(page, service, path):
    jobs = configuration()["Configurations"]
    pools = {"sole": {"Slots": 1}}
    service.reload({"Configurations": jobs | {"sync": jobs["sync"] | {"Pool": "sole"}}, "Pools": pools})
    service.client.set_schedule("sync", "acme", MINUTELY)
    service.client.set_schedule("other", "birch", "0 3 * * *")
    visit_at_its_time(page, service)
    expect(page.locator("td.next-cell .badge")).to_have_text(["next"])
    service.client.request("POST", path, {})
    visit_at_its_time(page, service)
    expect(row(card(page, "Jobs"), "sync").locator("td.next-cell")).to_contain_text("waits during the pause")
    expect(row(card(page, "Jobs"), "sync").locator("td.next-cell .badge")).to_have_count(0)
    visit_at_its_time(page, service, "#schedules")
    expect(row(page, "acme").locator("td[data-label=Next]")).to_contain_text("waits during the pause")
    expect(row(page, "birch").locator("td[data-label=Next]")).not_to_contain_text("pause")
    assert_accessible(page)


def downloaded_changes(page):
    with page.expect_download() as download:
        press(page, "Download CSV")
    return list(csv.DictReader(io.StringIO(download.value.path().read_text())))


def test_download_of_changes_forgets_the_job_of_a_cleared_schedule(page, service):
    service.client.set_schedule("sync", "acme", MINUTELY)
    visit_at_its_time(page, service, "#changes?schedule=sync/acme")
    page.get_by_role("searchbox", name="Schedule").clear()
    assert "other" in {each["Job"] for each in downloaded_changes(page)}


def test_download_of_changes_has_the_alias(page, service):
    service.client.set_schedule("sync", "acme", MINUTELY)
    service.client.pause_schedule("sync", "acme")
    visit_at_its_time(page, service, "#changes?job=sync")
    changes = downloaded_changes(page)
    assert changes[0]["Alias"] == "acme"
    assert changes[-1]["Alias"] == ""
    assert "Alias" not in page.request.get(f"{service.url}/changes?format=csv").text().splitlines()[0]


@pytest.mark.usefixtures("failing_requests")
def test_events_ask_again_for_an_alias_that_they_could_not_read(page, service):
    service.client.set_schedule("sync", "acme", "0 3 * * *")
    service.client.pause_schedule("sync", "acme")
    page.route("**/job-schedules/sync/*", lambda route: route.abort())
    visit_at_its_time(page, service, "#events")
    expect(row(page, "A schedule was paused")).to_be_visible()
    page.unroute("**/job-schedules/sync/*")
    service.client.pause_queue("other")
    expect(row(page, "A schedule was paused")).to_contain_text("sync / acme")


def test_caller_that_has_replaced_a_schedule_is_its_owner(page, service):
    for name, cron in (("ada", "0 3 * * *"), ("bob", "0 4 * * *")):
        headers = {"Authorization": f"Bearer {service.tokens[name]}"}
        assert page.request.put(f"{service.url}/job-schedules/sync/acme", data={"Schedule": cron}, headers=headers).ok
    visit_at_its_time(page, service, "#/sync/schedules/acme")
    expect(fact(page, "Owner")).to_have_text("bob")
    expect(row(card(page, "Changes"), "Schedule added")).to_contain_text("ada")
    expect(page.locator("main")).not_to_contain_text("Added by")


@pytest.mark.usefixtures("failing_requests")
def test_removal_names_the_input_and_survives_a_lost_response(page, service):
    for rows in (17, 18):
        service.client.request("POST", "/job-schedules/sync", {"Schedule": MINUTELY, "Parameters": {"ROWS": rows}})
    visit_at_its_time(page, service, "#schedules")
    row(page, "ROWS=17").get_by_role("button", name="Edit").click()
    expect(page.get_by_role("dialog")).to_contain_text("It runs with ROWS=17.")
    confirm(page, "Close")
    row(page, "ROWS=17").get_by_role("button", name="Remove").click()
    form = page.get_by_role("dialog")
    expect(form).to_contain_text("sync: Every minute (UTC) with ROWS=17.")
    page.route("**/job-schedules/sync/*", lambda route: route.fetch() and route.abort(), times=1)
    press(form, "Remove schedule")
    expect(form.get_by_role("alert")).to_contain_text("may or may not")
    expect(page.locator("td.arguments")).to_have_text(["ROWS=18"])
    confirm(page, "Remove schedule")
    expect(page.locator(".toast")).to_contain_text("The schedule was already removed.")
    expect(page.get_by_role("heading", level=1)).to_be_focused()


def test_other_job_in_the_form_keeps_what_was_typed(page, service):
    visit_at_its_time(page, service, "#schedules")
    press(page, "Add schedule")
    form = page.get_by_role("dialog")
    job = form.get_by_label("Job", exact=True)
    job.select_option("sync")
    form.get_by_label("Schedule", exact=True).fill("@daily")
    form.get_by_label("Arguments").fill("--full 'two words'")
    form.get_by_label("ROWS").fill("7")
    job.select_option("other")
    expect(form).to_contain_text("Runs other --full 'two words'")
    job.select_option("sync")
    confirm(page, "Add schedule")
    [added] = service.client.request("GET", "/job-schedules/sync").body
    assert added["Args"] == ["--full", "two words"]
    assert list(added["Parameters"]) == ["ROWS"]


@pytest.mark.parametrize("fields", [{}, {"CatchUpSeconds": 604_800}], ids=["in the history", "in the state"])
def test_time_from_before_a_restore_is_made_up_only_after_a_question(page, tmp_path, fields):
    jobs = {"report": {"Command": ["true"], **fields}}
    declared = {"Configurations": jobs, "Schedules": {"report": [{"Schedule": "0 2 * * *"}]}}
    with made_up_past(tmp_path, declared, START_MS - DAY) as past:
        [schedule] = past.state.schedules.of("report")
        due = schedule.next_due
        skip = schedule.schedule, due, due, 1, SkipReason.NO_LEADER, due + DAY, RESTORE_DETAIL
        if fields:
            past.add(due + HOUR, ScheduleSkipped(*skip, job="report", instants=(due,)))
        else:
            past.add(due + HOUR, BackupRestored("lost", 7, 1), ScheduleSkipped(*skip, job="report"))
    with node_at(tmp_path, declared, START_MS) as running, closing(page):
        keep_signed_in(page, TOKEN)
        [listed] = running.ready().get("/job-schedules/report")
        visit(page, f"{running.url}/#/report/schedules/{listed['Id']}")
        page.get_by_role("button", name="Make up").click()
        expect(page.get_by_role("dialog")).to_contain_text("A backup was restored at Tue 2026-01-13 04:00:00")
        assert runs_of(running, "report") == []
        confirm(page, "Make up")
        assert [run["ScheduledTimestamp"] for run in runs_of(running, "report")] == [due]
