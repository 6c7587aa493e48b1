"""The overview lists what `slimjobs status` lists, and each line leads to its subject."""

import json
import re
from datetime import timedelta

import pytest
from playwright.sync_api import expect

from slimjobs.testing import Simulation
from tests.e2e.dashboard.support.browser import card, confirm, fact, press, row, visit
from tests.e2e.dashboard.support.jobs import FAILS, SUCCEEDS, ended, post, runs_of
from tests.e2e.dashboard.support.refusals import unavailable
from tests.support.nodes import node, slimjobs
from tests.support.processes import until

BROKEN = [f"broken-{number}" for number in range(7)]
JOBS = {
    **dict.fromkeys(BROKEN, FAILS),
    "fixed": {**FAILS, "Command": ["/bin/sh", "-c", '! mkdir "$0"']},
    "again": {"Command": ["false"], "Requeue": {"Times": 1, "DelaySeconds": 3000}},
    "paused": SUCCEEDS,
    "limited": {**SUCCEEDS, "NumberParallelJob": 3},
}


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    directory = tmp_path_factory.mktemp("attention")
    with node(directory / "data", JOBS) as running:
        client = running.ready().client
        client.wait_all([client.trigger(job) for job in BROKEN])
        assert client.wait(client.retry(ended(running, "fixed", str(directory / "once")))).succeeded
        client.trigger("again")
        until(lambda: len(runs_of(running, "again")) == 2, "the next try is queued")
        client.pause_queue("paused")
        client.limit_queue("limited", 1)
        post(running, "/pools/all/pause")
        yield running


def test_lines_are_those_of_status_and_failures_hide_no_pause(page, served):
    status = json.loads(slimjobs("status", "--json", "--url", served.url).stdout)
    visit(page, served.url)
    attention = card(page, "Needs attention")
    for text in ("paused is paused", "limited is limited to 1", "The pool 'all' is paused"):
        expect(attention.get_by_text(text)).to_be_visible()
    attention.get_by_text("2 more").click()
    jobs = attention.locator("li p > a:first-child").all_inner_texts()
    assert sorted(jobs) == sorted(status["Jobs"]) == sorted(JOBS.keys() - {"fixed", "again"})
    expect(attention.locator("li:has(a)")).to_have_count(len(jobs) + len(status["Problems"]))


def test_retried_run_leads_to_its_retry(page, served):
    retry, failed = (run["Id"] for run in runs_of(served, "fixed"))
    visit(page, f"{served.url}/#runs?job=fixed")
    failure = row(card(page, "Results"), failed)
    expect(failure).to_contain_text("Retried")
    failure.get_by_role("link", name=failed).click()
    expect(page.get_by_role("button", name="Retry again")).to_be_visible()
    expect(page.locator(".page-header .primary")).to_have_text("Open retry")
    page.get_by_role("link", name="Open retry").click()
    expect(page.get_by_role("heading", level=1)).to_contain_text(retry)


def test_failure_with_a_next_try_is_not_red_and_leads_to_that_try(page, served):
    _, failed = (run["Id"] for run in runs_of(served, "again"))
    visit(page, served.url)
    state = card(page, "Jobs").locator("tr[data-key=again] .last-cell")
    expect(state.locator(".status.neutral")).to_have_text("Failed")
    state.get_by_role("link").click()
    page.get_by_role("link", name="Open next try").click()
    expect(fact(page, "Retry of")).to_have_text(failed)


def test_notice_of_a_pause_comes_last_and_offers_resume(page, served):
    schedule = served.client.request("POST", "/job-schedules/fixed", {"Schedule": "@daily", "Paused": True}).body["Id"]
    visit(page, served.url)
    last = card(page, "Needs attention").get_by_role("listitem").last
    expect(last).to_contain_text("Notice: fixed: its schedule '@daily' has been paused since")
    expect(last).not_to_contain_text("slimjobs")
    press(last, "Resume the schedule of fixed")
    expect(last).to_contain_text("is limited")
    assert not served.get(f"/job-schedules/fixed/{schedule}")["Paused"]
    served.client.request("DELETE", f"/job-schedules/fixed/{schedule}")


def test_lines_have_controls_by_their_kind_and_the_remedy_as_it_is(page, served):
    def entry(kind, job, remedy, severity="Notice"):
        fields = {"Severity": severity, "Subject": "a" * 16, "Timestamp": 0, "Nodes": []}
        return {"Kind": kind, "Job": job, "Text": kind, "Remedy": remedy, **fields}

    remedy = f"if it <b>hangs</b>: slimjobs cancel paused/{'b' * 16}"
    entries = [
        entry("WorkLate", "paused", remedy, "Fault"),
        entry("WorkLate", "showcase", "wait"),
        entry("RunWarned", "limited", "look at it"),
        entry("MemberUnreachable", None, "start it") | {"Subject": "lost"},
    ]
    cluster = served.client.request("GET", "/cluster").body
    cluster["Members"].append(cluster["Members"][0] | {"Name": "lost", "LastContactMs": -1})
    page.route(re.compile(r"\d/cluster"), lambda route: route.fulfill(json=cluster))
    page.route(re.compile(r"\d/attention"), lambda route: route.fulfill(json=entries))
    visit(page, served.url)
    attention = card(page, "Needs attention")
    controls = ["Changes", "Open runs", "Dismiss", "Open runs", "Mark as intended", "Open run"]
    expect(attention.locator(".button, button")).to_have_text(controls)
    expect(attention.get_by_role("listitem")).to_have_count(4)  # the lost node has only the page's own line
    expect(attention.get_by_role("listitem").nth(1)).to_contain_text(f"WorkLate; {remedy}")
    expect(attention.get_by_role("link", name="Open run").last).to_have_attribute("href", f"#/limited/{'a' * 16}")
    attention.get_by_role("button", name="Dismiss faults of paused").click()
    page.get_by_role("dialog").get_by_role("button", name="Dismiss").click()
    expect(page.get_by_text("The missing work of paused is dismissed.")).to_be_visible()
    assert served.client.request("GET", "/changes?job=paused").body[0]["Action"] == "Dismissed"


def test_problems_of_schedules_that_do_not_fire_each_keep_their_line(page, served):
    fields = {"Kind": "Problem", "Severity": "Fault", "Job": None, "Remedy": "", "Nodes": [], "SimilarCount": 4}
    texts = [f"Schedule {number} does not fire" for number in range(4)]
    page.route(re.compile(r"\d/attention"), lambda route: route.fulfill(json=[{**fields, "Text": t} for t in texts]))
    visit(page, served.url)
    expect(card(page, "Needs attention").locator("li p")).to_have_text(texts)


@pytest.mark.usefixtures("failing_requests")
def test_unreadable_list_is_not_shown_as_empty(page, served):
    page.route(re.compile(r"\d/attention"), lambda route: route.fulfill(**unavailable("It is busy.")))
    visit(page, served.url)
    expect(card(page, "Needs attention")).to_contain_text("This list cannot be read: It is busy.")


def test_missing_time_of_a_removed_job_can_be_dismissed(page):
    default = {"Default": {"Command": ["generic"]}}
    with Simulation({"Configurations": default | {"payroll": {"Command": ["payroll"]}}}) as simulation:
        simulation.client.set_schedule("payroll", "nightly", "0 2 * * *")
        simulation.reload({"Configurations": default})
        simulation.advance(timedelta(days=1))
        visit(page, simulation.url)
        lines = card(page, "Needs attention").get_by_role("listitem")
        expect(lines.filter(has_text="cannot fire")).to_contain_text("The job 'payroll' was removed")
        expect(lines).to_have_count(2)
        press(lines, "Dismiss faults of payroll")
        page.get_by_role("dialog").get_by_role("button", name="Dismiss").click()
        expect(page.locator(".toast")).to_contain_text("dismissed")
        expect(lines).to_have_text([re.compile("cannot fire")])
        page.close()


def test_many_skipped_or_paused_schedules_of_a_job_share_one_line(page):
    paused = [{"Schedule": f"{minute} 1 * * *"} for minute in range(20)]
    with Simulation({"Configurations": {job: {"Command": [job]} for job in ("report", "rest")}}) as simulation:
        client = simulation.client
        for number in range(30):
            body = {"Schedule": "0 1 * * *", "StartingDeadlineSeconds": 60, "Args": [str(number)]}
            client.request("PUT", f"/job-schedules/report/customer-{number}", body)
        for schedule in paused:
            client.request("POST", "/job-schedules/rest", {**schedule, "Paused": True})
        simulation.outage(2 * 3600)
        simulation.advance(60)
        visit(page, simulation.url)
        attention = card(page, "Needs attention")
        expect(attention.get_by_role("listitem")).to_contain_text(
            ["The service was down", "report: 30 ", "20 schedules are paused"]
        )
        expect(attention.get_by_role("listitem")).to_have_count(3)
        expect(attention.locator("summary")).to_have_count(0)
        expect(attention.get_by_role("link", name="Open list of report")).to_have_attribute("href", "#/report")
        attention.get_by_role("link", name="Open schedules of rest").click()
        expect(card(page, "All schedules").get_by_role("button", name="Resume")).to_have_count(20)
        page.close()


@pytest.mark.parametrize("count", [60, pytest.param(1000, marks=pytest.mark.release_check)])
def test_many_failing_jobs_are_counted_but_loaded_only_on_request(page, count):
    names = [f"job-{number:04}" for number in range(count)]
    jobs = {name: {"Command": ["work"], "BackoffLimit": 0} for name in names}
    with Simulation({"Configurations": jobs}) as simulation:
        for name in names:
            simulation.job(name, exit_codes=[1], output="a line of the stack, with its file and its number\n" * 20)
            simulation.client.trigger(name)
        simulation.advance(60)
        responses = []
        page.on("response", lambda got: re.search(r"/attention|/runs\?", got.url) and responses.append(got))
        visit(page, simulation.url)
        assert sum(int(got.headers.get("content-length", 0)) for got in responses) in range(10_000, 80_000)
        attention = card(page, "Needs attention")
        attention.get_by_text(f"{count - 5:,} more").click()
        press(attention, "Show all")
        press(attention, "Next")
        expect(attention.locator("details .run-error")).to_have_count(20)
        expect(attention.locator("details li").first).to_contain_text(f"{names[25]} failed")
        page.close()


def test_skipped_time_is_made_up_with_a_button_instead_of_a_command(page):
    with Simulation({"Configurations": {"report": {"Command": ["report"]}}}) as simulation:
        body = {"Schedule": "0 1 * * *", "StartingDeadlineSeconds": 60}
        simulation.client.request("PUT", "/job-schedules/report/acme", body)
        simulation.outage(2 * 3600)
        simulation.advance(60)
        [skipped] = simulation.client.request("GET", "/attention").body
        visit(page, simulation.url)
        attention = card(page, "Needs attention")
        expect(attention).to_contain_text("was skipped")
        expect(attention).not_to_contain_text("slimjobs")
        press(attention, "Run again: missing work of report")
        confirm(page, "Run again")
        expect(page.get_by_text("Triggered 1 run")).to_be_visible()
        last = simulation.client.request("GET", "/job-schedules/report/acme").body["LastOutcome"]
        assert last["ScheduledTimestamp"] == skipped["Timestamp"]
        assert last["Id"]
        page.close()


def test_limit_is_removed_from_its_line(page, served):
    served.client.limit_queue("limited", 2)
    visit(page, served.url)
    press(card(page, "Needs attention"), "Remove the limit of limited")
    expect(card(page, "Needs attention")).not_to_contain_text("is limited")
    served.client.limit_queue("limited", 1)
