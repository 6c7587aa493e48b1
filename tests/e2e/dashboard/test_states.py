"""What the page says about delayed, retrying and retried runs, about a bad configuration, and about missing history."""

import json
import re
from datetime import UTC, datetime, timedelta

import pytest
from playwright.sync_api import expect

from slimjobs.projections.history.rows import OUTCOME_UNKNOWN
from slimjobs.projections.history.views import HistoryCondition, HistoryStatus
from tests.e2e.dashboard.support.browser import card, confirm, fact, press, row, visit
from tests.e2e.dashboard.support.jobs import FAILS, SUCCEEDS, WAITS, ended, post, runs_of
from tests.support.jobs import HeldJob, held_command
from tests.support.nodes import configuration, node

JOBS = {
    "delayed": SUCCEEDS,
    "waits": WAITS,
    "backs-off": {**FAILS, "BackoffLimit": 1},
    "pasted": SUCCEEDS,
    "recent": SUCCEEDS,
    "stubborn": {"Command": held_command('trap "" TERM; hold')},
    "imaged": {**SUCCEEDS, "Image": "app:1"},
    "bulk": {**FAILS, "NumberParallelJob": 8},
}
HOUR = 3_600_000


@pytest.fixture(scope="module")
def jobs_file(tmp_path_factory):
    path = tmp_path_factory.mktemp("configuration") / "jobs.json"
    path.write_text(configuration(JOBS))
    return path


@pytest.fixture(scope="module")
def served(tmp_path_factory, jobs_file):
    settings = {
        "SlimFaas__JobsConfiguration": "",
        "SlimFaas__JobsConfigurationFile": str(jobs_file),
        "SlimFaas__BackoffSeconds": "300",
        "SlimFaas__GraceSeconds": "600",
        "SlimFaas__LogsUrl": "https://logs.example/?q={run}",
    }
    with node(tmp_path_factory.mktemp("node"), **settings) as running:
        yield running


def test_delayed_run_is_not_shown_as_waiting(page, served):
    due = (datetime.now(UTC) + timedelta(days=3)).replace(hour=1, minute=0, second=0, microsecond=0)
    delayed = served.client.trigger("delayed", not_before=due)
    visit(page, f"{served.url}/#/")
    tile = page.locator(".figures a", has_text="Queued").locator("small")
    expect(tile).to_have_text("not due yet")
    expect(row(card(page, "Queued"), delayed.id)).to_contain_text(re.compile(r"Queued due .* 06:30:00"))
    waiting = served.trigger("waits")
    expect(tile).to_have_text(re.compile(r"^oldest for \d+ s$"))
    expect(card(page, "Queued").locator("a.id")).to_have_text([waiting, delayed.id])
    expect(row(card(page, "Queued"), delayed.id).locator("[data-label=Waited]")).to_be_empty()
    visit(page, f"{served.url}/#/{delayed}")
    expect(page.locator(".notice")).to_have_text(re.compile(r"^Due in [23] d.*not due before .* 06:30:00\.$"))
    expect(card(page, "Timeline")).to_contain_text(" 06:30:00.")
    expect(fact(page, "Waited")).to_have_count(0)


def test_run_links_to_the_log_store(page, served):
    run = served.trigger("backs-off")
    visit(page, f"{served.url}/#/backs-off/{run}")
    expect(fact(page, "Log store").get_by_role("link")).to_have_attribute("href", f"https://logs.example/?q={run}")
    page.goto("about:blank")  # or an update may ask for the run while it is deleted
    served.client.delete(f"backs-off/{run}")


def test_pause_between_attempts_counts_down(page, served):
    run = served.trigger("backs-off")
    visit(page, f"{served.url}/#/backs-off")
    expect(row(card(page, "Runs"), run)).to_contain_text("Restarting after attempt 1")
    visit(page, f"{served.url}/#/backs-off/{run}")
    expect(page.locator(".page-header .status")).to_have_text("Restarting")
    reason = page.locator(".notice li")
    expect(reason).to_have_text(re.compile(r"^attempt 1 failed with exit code 3; retrying in \d+ s \(\d min"))
    expect(reason).not_to_have_text(reason.inner_text())


def test_cancelled_run_is_stopping_until_its_process_ends(page, served, tmp_path):
    job = HeldJob(tmp_path)
    run = served.trigger("stubborn", job.argument)
    job.ready()
    served.until_status("stubborn", run, "Running")
    served.client.cancel(run)
    visit(page, f"{served.url}/#/stubborn/{run}")
    expect(page.locator(".page-header .status")).to_have_text("Stopping")
    phases = page.locator(".phases li")
    expect(phases.last).to_contain_text("Stopping")
    job.release()
    expect(page.locator(".page-header .status")).to_have_text("Cancelled")

    def stopped_for_30_seconds(shown):
        [stop] = [each["At"] for each in shown["Events"] if each["Type"] == "RunStopping"]
        attempt = shown["AttemptList"][0] | {"FinishTimestamp": stop + 30_000}
        return shown | {"AttemptList": [attempt], "FinishTimestamp": stop + 30_087}

    change_responses(page, rf"/runs/{run}(\?|$)", stopped_for_30_seconds)
    visit(page, f"{served.url}/#/stubborn/{run}")
    expect(phases.filter(has_text="Stopping").locator("strong")).to_have_text("30 s")
    expect(phases.filter(has_text="Attempt 1")).to_contain_text("Exit code")
    page.unroute_all(behavior="ignoreErrors")


def change_responses(page, pattern, change):
    """Change the JSON that the page gets, for states that are brief or need several nodes."""

    def fulfill(route):
        response = route.fetch(headers={**route.request.headers, "if-none-match": '"other"'})
        route.fulfill(response=response, json=change(response.json()))

    page.route(re.compile(pattern), fulfill)


@pytest.mark.parametrize(
    ("status", "reason", "word"),
    [(HistoryStatus.PENDING, "Completed", "Finishing"), (HistoryStatus.DELETED, OUTCOME_UNKNOWN, "Unknown")],
)
def test_misleading_status_gets_another_word(page, served, status, reason, word):
    run = ended(served, "imaged")
    change_responses(page, r"/runs\?", lambda runs: [{**each, "Status": status, "Reason": reason} for each in runs])
    visit(page, f"{served.url}/#runs?job=imaged")
    expect(row(page, run).locator("[data-label=Status]")).to_have_text(word)
    page.unroute_all(behavior="ignoreErrors")


@pytest.mark.parametrize(
    ("status", "reason", "tone"),
    [("Succeeded", "Completed", "good"), ("Pending", "Interrupted", "bad"), ("Failed", "DeadlineExceeded", "bad")],
)
def test_exit_code_0_is_green_only_if_the_attempt_succeeded(page, served, status, reason, tone):
    def change(shown):
        return {**shown, "Status": status, "AttemptList": [{**shown["AttemptList"][0], "Reason": reason}]}

    run = ended(served, "imaged")
    change_responses(page, rf"/runs/{run}(\?|$)", change)
    visit(page, f"{served.url}/#/imaged/{run}")
    expect(page.locator(".phases li", has_text="Attempt 1").locator(".swatch")).to_have_class(f"swatch {tone}")
    page.unroute_all(behavior="ignoreErrors")


def test_node_that_copies_the_history_says_so(page, served):
    def copying(cluster):
        [member] = cluster["Members"]
        assert member["History"] in set(HistoryCondition)
        return {**cluster, "Members": [{**member, "History": HistoryCondition.COPYING}]}

    change_responses(page, r"/cluster(\?|$)", copying)
    visit(page, f"{served.url}/#/")
    expect(page.locator("#nodes li")).to_contain_text("leader, copying the history")
    page.unroute_all(behavior="ignoreErrors")


PASTED = {
    '{"items":[1,2]}': ['{"items":[1,2]}'],
    '-v {"a": "b } c", "it\'s": "\\"\\n"} [1, 2]': ["-v", '{"a": "b } c", "it\'s": "\\"\\n"}', "[1, 2]"],
    '--data={\n  "id": 12345678901234567890\n}': ['--data={\n  "id": 12345678901234567890\n}'],
    '\'{"a": 1}\' {\\"b\\":2}': ['{"a": 1}', '{"b":2}'],
    "C:\\data\\é.csv \\d+\\.txt a\\ b \\$x": ["C:\\data\\é.csv", "\\d+\\.txt", "a b", "$x"],
    "{a,b} [a-z]'x y' [ -f x ] {": ["{a,b}", "[a-z]x y", "[", "-f", "x", "]", "{"],
}


def test_pasted_arguments_arrive_unchanged(page, served):
    visit(page, f"{served.url}/#/pasted")
    press(page, "Trigger")
    field = page.get_by_role("dialog").get_by_label("Arguments")
    for broken in ('{"items":[1,2]', "--data={'a': 1}"):
        field.fill(broken)
        press(page.get_by_role("dialog"), "Trigger")
        expect(field).to_have_attribute("aria-invalid", "true")
        expect(field).to_have_accessible_description(re.compile("^What begins with { is not valid JSON"))
    field.fill(" ".join(PASTED))
    confirm(page, "Trigger")
    assert [run["Args"] for run in runs_of(served, "pasted")] == [[word for words in PASTED.values() for word in words]]


def test_warnings_of_a_trigger_and_a_schedule_are_shown(page, served):
    visit(page, f"{served.url}/#/imaged")
    press(page, "Trigger")
    press(page, "Check")
    expect(page.get_by_role("dialog")).to_contain_text("Warning: imaged: Image is ignored")
    confirm(page, "Trigger")
    warnings = page.locator(".toast", has_text="Warning: ")
    expect(warnings).to_contain_text("Image is ignored")
    press(warnings, "Dismiss")
    press(page, "Add schedule")
    page.get_by_label("Schedule", exact=True).fill("*/90 * * * *")
    confirm(page, "Add schedule")
    expect(warnings).to_contain_text("*/90")


def test_bulk_retry_says_what_it_leaves_out(page, served):
    retried = ended(served, "bulk")
    served.client.wait(served.client.retry(retried))
    served.client.cancel(served.client.trigger("bulk", ["later"], not_before=timedelta(days=1)))
    post(served, "/jobs", [{"Name": "bulk", "Args": [str(number)]} for number in range(50)])
    served.until(lambda: all(run["Status"] == "Failed" for run in runs_of(served, "bulk")), "all have failed")
    post(served, "/queues/bulk/pause")
    visit(page, f"{served.url}/#runs?job=bulk&status=Failed")
    dialog = page.get_by_role("dialog")

    def retry_all():
        page.get_by_label("Select all runs of this page").check()
        press(page, "Select all that match")
        press(card(page, "Selection"), "Retry")

    retry_all()
    expect(dialog).to_contain_text("Left out: 1 run already has a retry, a make-up or a replacement.")
    expect(dialog).to_contain_text("Left out: 1 run was cancelled")
    expect(dialog.get_by_role("button", name="Retry 51 runs")).to_be_focused()
    confirm(page, "Retry 51 runs")
    expect(page.locator("td .badge")).to_have_text(["Retried"] * 50)
    retry_all()
    expect(page.locator(".toast").last).to_contain_text(
        "nothing to retry. Left out: 52 runs already have a retry, a make-up or a replacement."
    )
    press(page, "Include retried runs")
    confirm(page, "Retry 52 runs")
    assert len(served.get("/job/bulk?status=Queued")) == 51 + 52
    page.get_by_role("row").nth(1).get_by_role("checkbox").check()
    press(card(page, "Selection"), "Retry")
    expect(page.locator(".toast").last).to_contain_text("nothing to retry. Left out: 1 run already has a retry")
    visit(page, f"{served.url}/#/bulk/{retried}")
    expect(page.locator(".page-header .badge")).to_have_text("Retried")


def test_invalid_configuration_names_its_file(page, served, jobs_file):
    served.ready()
    jobs_file.write_text(json.dumps({"Configurations": {"delayed": {"Comand": []}}}))
    served.until(
        lambda: "$.Configurations" in str(served.get("/jobs/status")["Problems"]), "the node has read the file"
    )
    visit(page, f"{served.url}/#/")
    expect(card(page, "Needs attention")).to_contain_text(
        f"The changed configuration in {jobs_file} is invalid, so the previous one stays active: $.Configurations"
    )
    jobs_file.write_text(configuration(JOBS))


def test_long_number_keeps_its_digits(page, served):
    [added] = served.get("/changes?kind=Member")
    [node_id] = (field["To"] for field in added["Fields"] if field["Field"] == "Node")
    visit(page, f"{served.url}/#changes?kind=Member")
    expect(page.locator("ins").first).to_have_text(str(node_id))


def test_edit_at_the_end_of_a_long_value_is_shown(page, served):
    [change] = served.get("/changes?kind=Member")
    before, after = ("x" * 1000 + end for end in "ab")
    change["Fields"] = [{"Field": "Args", "From": [before], "To": [after]}]
    page.route("**/changes?*", lambda route: route.fulfill(json=[change]))
    visit(page, f"{served.url}/#changes?kind=Member")
    page.locator(".differences summary").click()
    expect(page.locator("del:visible, ins:visible")).to_have_text([before, after])


def test_gap_in_the_history_is_named_where_a_view_reaches_into_it(page, served):
    served.until_status("recent", served.trigger("recent"), "Succeeded")  # a job without runs has no chart
    start = (int(datetime.now(UTC).timestamp()) * 1000 // HOUR - 5) * HOUR
    end = start + HOUR
    headers = {"x-slimfaas-history-from": str(end), "x-slimfaas-history-gaps": f"0-{HOUR},{start}-{end}"}

    def add_gaps(route):
        response = route.fetch()
        route.fulfill(response=response, headers={**response.headers, **headers})

    page.route(re.compile(r"/(runs|stats|changes|jobs/at|jobs/overview)\?"), add_gaps)
    notice = page.locator(".notice", has_text="not in the history")
    for view in ("/", "/recent", "runs", "changes", f"at?time={start - 1}"):
        visit(page, f"{served.url}/#{view}")
        expect(notice).to_have_text(re.compile(r"^[\w ]+ between [^,]*:30:00 UTC\+5:30 and [^,]*$"))
    visit(page, f"{served.url}/#runs?from=1&to={start}")
    expect(notice).to_have_text("Runs that ended before Thu 1970-01-01 06:30:00 UTC+5:30 are not in the history.")
    for view in ("/?period=1h", f"runs?from={end}", f"changes?to={start}", f"at?time={end}"):
        visit(page, f"{served.url}/#{view}")
        expect(notice).to_have_count(0)
    page.unroute_all(behavior="ignoreErrors")


def test_period_that_a_restore_has_lost_is_named_like_a_gap(page, served):
    start = (int(datetime.now(UTC).timestamp()) * 1000 // HOUR - 5) * HOUR

    def add_lost_period(route):
        response = route.fetch()
        lost = {"x-slimfaas-history-lost": f"{start}-{start + HOUR}"}
        route.fulfill(response=response, headers={**response.headers, **lost})

    page.route(re.compile(r"/(runs|jobs/overview)\?"), add_lost_period)
    notice = page.locator(".notice", has_text="not in the history")
    for view in ("/", "runs"):
        visit(page, f"{served.url}/#{view}")
        expect(notice).to_contain_text("between")
    visit(page, f"{served.url}/#runs?from={start + HOUR}")
    expect(notice).to_have_count(0)
    page.unroute_all(behavior="ignoreErrors")


def test_overdue_job_says_when_it_last_succeeded(page, tmp_path):
    with node(tmp_path, {"nightly": {**SUCCEEDS, "ExpectSuccessSeconds": 1}}) as own:
        own.until_status("nightly", own.trigger("nightly"), "Succeeded")
        visit(page, f"{own.url}/#/nightly")
        expect(page.locator(".page-header")).to_contain_text("Late")
        expect(page.locator(".notice")).to_have_text(re.compile(r"^A success was expected by .* The last one was at "))
        expect(page.get_by_text("Job late").first).to_be_visible()
        visit(page, f"{own.url}/#/")
        expect(card(page, "Needs attention").get_by_role("listitem")).to_contain_text("nightly is late. A success")
        expect(card(page, "Needs attention").get_by_role("link")).to_have_attribute("href", "#/nightly")
        page.goto("about:blank")
