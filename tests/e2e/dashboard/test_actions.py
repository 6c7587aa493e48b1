"""Every action of the page, checked against what the service then says. The tests share a node, but no job."""

import re
import time

import pytest
from playwright.sync_api import expect

from tests.e2e.dashboard.support.browser import card, confirm, fact, press, row, visit
from tests.e2e.dashboard.support.jobs import FAILS, SLEEPS, SUCCEEDS, WAITS, ended, post, runs_of
from tests.support.nodes import node
from tests.support.processes import until

MARKUP = "<img src=x onerror=alert(1)>"
JOBS = {
    "form": {**WAITS, "Resources": {"Limits": {"cpu": "2"}}},
    "limits": {**WAITS, "Resources": {"Limits": {"cpu": "2"}}, "Image": "app:1", "ImagesWhitelist": ["app:*"]},
    "double": WAITS,
    "lost": WAITS,
    "words": SUCCEEDS,
    "late": SUCCEEDS,
    "retried": FAILS,
    "again": FAILS,
    "requeued": {"Command": ["false"], "Requeue": {"Times": 1, "DelaySeconds": 3000}, "ReplaceQueued": True},
    "stopped": SLEEPS,
    "selected": WAITS,
    "many": WAITS,
    "paused": SUCCEEDS,
    "limited": {**SLEEPS, "NumberParallelJob": 3},
    "timed": SUCCEEDS,
    "mistimed": SUCCEEDS,
    "parent": {**SUCCEEDS, "OnSuccess": ["child"]},
    "child": SUCCEEDS,
    "keys": SLEEPS,
    "reopened": WAITS,
    "answer": {
        "Command": ["/bin/sh", "-c", f"yes '{MARKUP}' | head -n 200 > $SLIMFAAS_RESULT_FILE"],
        "Environments": [{"name": "PASSWORD", "value": "hunter2"}],
        "KeepResult": True,
    },
    "hostile": {**FAILS, "Command": ["/bin/sh", "-c", f"echo '{MARKUP}'; exit 1"]},
}


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    with node(tmp_path_factory.mktemp("node"), JOBS) as running:
        yield running


def open_form(page, served, job, name="Trigger"):
    visit(page, f"{served.url}/#/{job}")
    press(page, name)
    return page.get_by_role("dialog")


def status_of(page):
    return page.locator(".page-header .status")


def test_trigger_sends_overrides(page, served):
    form = open_form(page, served, "form")
    form.get_by_label("Arguments").fill("""one 'two three' "it's" ''""")
    form.get_by_label("Priority").fill("4")
    tomorrow = int(time.time()) // 60 * 60 + 86_400
    form.get_by_label("Not before").fill(time.strftime("%Y-%m-%dT%H:%M", time.gmtime(tomorrow + 19_800)))
    form.get_by_text("More options").click()
    form.get_by_label("Variables").fill("COLOUR=dark=blue\nEMPTY=")
    form.get_by_label("cpu limit").fill("500m")
    form.get_by_label("Further attempts").fill("0")
    press(form, "Check")
    expect(form).to_contain_text("It would be accepted, and wait in the queue.")
    assert runs_of(served, "form") == []
    confirm(page, "Trigger")
    page.locator(".toast").get_by_role("link").click()
    expect(fact(page, "Arguments")).to_have_text(r"""one 'two three' 'it'\''s' ''""")
    run = served.row("form", runs_of(served, "form")[0]["Id"])
    assert (run["Priority"], run["NotBeforeTimestamp"]) == (4, tomorrow * 1000)
    assert run["Definition"]["Args"] == ["one", "two three", "it's", ""]
    assert run["Definition"]["Environments"] == [
        {"name": "COLOUR", "value": "dark=blue"},
        {"name": "EMPTY", "value": ""},
    ]
    assert (run["Definition"]["Resources"]["Limits"], run["Definition"]["BackoffLimit"]) == ({"cpu": "500m"}, 0)


@pytest.mark.usefixtures("failing_requests")
def test_trigger_shows_limits_and_errors(page, served):
    form = open_form(page, served, "limits")
    form.get_by_label("Arguments").fill("'open")
    press(form, "Trigger")
    expect(form.get_by_label("Arguments")).to_have_accessible_description(re.compile("^The quote ' is not closed"))
    form.get_by_label("Arguments").fill("")
    form.get_by_text("More options").click()
    expect(form.get_by_label("cpu limit")).to_have_accessible_description("At most 2.")
    expect(form.get_by_label("Image")).to_have_accessible_description("Allowed: app:*")
    wrong = {"Priority": "high", "Image": "other:1", "cpu limit": "3"}
    for label, value in wrong.items():
        form.get_by_label(label).fill(value)
    form.get_by_text("More options").click()
    press(form, "Trigger")
    expect(form.get_by_label("Priority")).to_be_focused()
    for label, value in wrong.items():
        expect(form.get_by_label(label)).to_have_attribute("aria-invalid", "true")
        expect(form.get_by_label(label)).to_have_value(value)
    expect(form.get_by_label("Image")).to_have_accessible_description(re.compile("other:1"))
    expect(form.locator(".error:visible")).to_have_count(3)
    assert runs_of(served, "limits") == []


def test_double_click_enqueues_once(page, served):
    form = open_form(page, served, "double")
    form.get_by_role("button", name="Trigger").dblclick(delay=100)
    expect(page.locator(".toast")).to_have_count(1)
    [first] = runs_of(served, "double")
    post(served, f"/runs/{first['Id']}/cancel")
    visit(page, f"{served.url}/#/double/{first['Id']}")
    page.get_by_role("button", name="Retry").dblclick(delay=100)
    expect(fact(page, "Retry of")).to_have_text(first["Id"])
    expect(page.get_by_role("dialog")).to_have_count(0)
    assert len(runs_of(served, "double")) == 2


@pytest.mark.usefixtures("failing_requests")
def test_lost_response_enqueues_once(page, served):
    page.route("**/job/lost", lambda route: route.fetch() and route.abort(), times=1)
    form = open_form(page, served, "lost")
    press(form, "Trigger")
    expect(form.get_by_role("alert")).to_contain_text("did not confirm")
    confirm(page, "Trigger")
    expect(page.locator(".toast")).to_contain_text("An earlier try had already gone through")
    assert len(runs_of(served, "lost")) == 1
    press(page, "Trigger")
    confirm(page, "Trigger")
    assert len(runs_of(served, "lost")) == 2


def test_trigger_with_changes_keeps_arguments(page, served):
    arguments = ["a b", "it's", '"', "\\", "$HOME *", "", "two\nlines", "é"]
    visit(page, f"{served.url}/#/words/{ended(served, 'words', *arguments)}")
    press(page, "Trigger with changes")
    expect(page.get_by_role("dialog")).to_contain_text("Only the arguments are taken from the run")
    field = page.get_by_role("dialog").get_by_label("Arguments")
    field.fill(field.input_value() + " more")
    confirm(page, "Trigger")
    assert runs_of(served, "words")[0]["Args"] == [*arguments, "more"]


def test_late_response_leaves_the_next_view_alone(page, served):
    run, held = ended(served, "late"), []

    def leave_before_response():
        until(lambda: page.title() and held, "the request is held")  # routes run only during a call to the browser
        page.get_by_role("link", name="Schedules").click()
        expect(page.get_by_role("heading", level=1)).to_have_text("Schedules")
        with page.expect_request_finished(lambda request: request == held[0].request):
            held[0].continue_()
        with page.expect_request("**/log/index*"):  # the next wait
            held.clear()
        assert page.evaluate("location.hash") == "#schedules"
        expect(page.get_by_role("dialog")).to_have_count(0)

    def hold(pattern):
        page.route(re.compile(pattern), lambda route: held.append(route), times=1)

    for button, pattern in (("Retry", "/retry"), ("Trigger with changes", "/jobs/status")):
        visit(page, f"{served.url}/#/late/{run}")
        hold(pattern)
        press(page, button)
        leave_before_response()
    visit(page, f"{served.url}/#runs?job=late")
    page.get_by_label(f"Select {run}").check()
    hold("/runs/delete")
    press(page, "Delete")
    leave_before_response()
    hold(r"/runs\?id=")
    page.goto(f"{served.url}/#runs?q={run}")
    leave_before_response()


def test_failure_is_found_read_and_retried(page, served):
    failed = ended(served, "retried", "an argument")
    visit(page, served.url)
    page.get_by_role("link", name="Open failure of retried").click()
    expect(page.locator(".notice")).to_contain_text("The only attempt failed with exit code 3")
    expect(fact(page, "Command")).to_have_text("/bin/sh -c 'echo broken; exit 3' 'an argument'")
    expect(page.get_by_role("log")).to_have_text("broken")
    press(page, "Retry")
    fact(page, "Retry of").get_by_role("link", name=failed).click()
    retry = runs_of(served, "retried")[0]
    expect(fact(page, "Retried as")).to_have_text(retry["Id"])
    assert (retry["RetryOf"], retry["Args"]) == (failed, ["an argument"])


@pytest.mark.usefixtures("failing_requests")  # an update may ask for what has just been removed
def test_cancel_and_delete_ask_first(page, served):
    run = served.trigger("stopped")
    served.until_status("stopped", run, "Running")
    visit(page, f"{served.url}/#/stopped/{run}")
    expect(page.get_by_role("log")).to_have_text("started")
    for name in ("Cancel", "Delete"):
        press(page, name)
        page.keyboard.press("Enter")
        expect(page.get_by_role("dialog")).to_have_count(0)
    assert served.row("stopped", run)["Status"] == "Running"
    press(page, "Cancel")
    confirm(page, "Cancel run")
    expect(status_of(page)).to_have_text("Cancelled")
    expect(page.get_by_role("log")).to_have_text("started")
    press(page, "Delete")
    confirm(page, "Delete run")
    expect(page.get_by_role("main")).to_contain_text("It was deleted at")
    assert served.get("/job/stopped") == []


def test_selection_is_cancelled_deleted_and_retried(page, served):
    first, second, third = (served.trigger("selected") for _ in range(3))
    visit(page, f"{served.url}/#runs?job=selected")

    def act(name, runs, question):
        for run in runs:
            page.get_by_label(f"Select {run}").check()
        press(card(page, "Selection"), name)
        confirm(page, question)
        expect(card(page, "Selection")).to_have_count(0)

    act("Cancel", [first, second], "Cancel 2 runs")
    expect(page.locator("td .status")).to_have_text(["Queued", "Cancelled", "Cancelled"])
    act("Delete", [third], "Delete 1 run")
    expect(page.locator("td .status")).to_have_text(["Deleted", "Cancelled", "Cancelled"])
    act("Retry", [first, third], "Retry 1 run")
    assert runs_of(served, "selected")[0]["RetryOf"] == third
    expect(page.locator("td .status")).to_have_text(["Queued", "Deleted", "Cancelled", "Cancelled"])
    page.get_by_label(f"Select {first}").check()
    press(card(page, "Selection"), "Cancel")
    expect(page.get_by_text("There is nothing to cancel.")).to_be_visible()


def test_all_matches_are_cancelled_but_no_later_run(page, served):
    post(served, "/jobs", [{"Name": "many"}] * 120)
    visit(page, f"{served.url}/#runs?job=many")
    page.get_by_label("Select all runs of this page").check()
    press(page, "Select all that match")
    press(card(page, "Selection"), "Cancel")
    expect(page.get_by_role("dialog")).to_contain_text("Cancel 120 runs?")
    later = served.trigger("many")
    confirm(page, "Cancel 120 runs")
    assert [run["Id"] for run in served.get("/job/many?status=Queued")] == [later]


@pytest.mark.usefixtures("failing_requests")
def test_queue_is_paused_and_resumed(page, served):
    form = open_form(page, served, "paused", "Pause queue")
    form.get_by_label("Reason").fill("maintenance")
    form.get_by_label("Until").fill("2001-01-01T00:00")
    press(form, "Pause queue")
    expect(form.get_by_label("Until")).to_have_attribute("aria-invalid", "true")
    form.get_by_label("Until").fill("")
    confirm(page, "Pause queue")
    run = served.trigger("paused")
    expect(page.locator(".notice")).to_contain_text("maintenance")
    expect(row(card(page, "Runs"), run)).to_contain_text("Queued")
    press(page, "Resume queue")
    expect(row(card(page, "Runs"), run)).to_contain_text("Succeeded")
    page.get_by_role("link", name=run).click()
    expect(card(page, "Timeline")).to_contain_text("Queue paused")


def test_queue_is_limited(page, served):
    open_form(page, served, "limited", "Limit queue").get_by_label("Slots").fill("2")
    confirm(page, "Limit queue")
    post(served, "/jobs", [{"Name": "limited"}] * 3)
    expect(page.locator(".notice")).to_contain_text("limited to 2 slots")
    expect(page.locator(".figures strong").first).to_have_text("2")
    press(page, "Remove limit")
    expect(page.locator(".figures strong").first).to_have_text("3")


@pytest.mark.usefixtures("failing_requests")  # an update may ask for what has just been removed
def test_schedule_is_added_run_paused_and_removed(page, served):
    visit(page, f"{served.url}/#schedules")
    press(page, "Add schedule")
    form = page.get_by_role("dialog")
    form.get_by_label("Job", exact=True).select_option("timed")
    form.get_by_label("Schedule", exact=True).fill("30 6 1 1 *")
    form.get_by_label("Time zone").fill("Europe/Paris")
    form.get_by_label("Arguments").fill("42")
    expect(form.locator(".preview li")).to_have_text([re.compile("-01-01 11:00:00 UTC.5:30")] * 5)
    confirm(page, "Add schedule")
    [schedule] = served.get("/job-schedules/timed")
    assert (schedule["Schedule"], schedule["TimeZone"], schedule["Args"]) == ("30 6 1 1 *", "Europe/Paris", ["42"])
    listed = row(page, "timed")
    listed.get_by_role("button", name="Run now").click()
    confirm(page, "Run now")
    expect(page.get_by_text("Triggered timed")).to_be_visible()
    assert [run["Args"] for run in runs_of(served, "timed")] == [["42"]]
    for name, next_name, is_paused in (("Pause", "Resume", True), ("Resume", "Pause", False)):
        listed.get_by_role("button", name=name).click()
        expect(listed.get_by_role("button", name=next_name)).to_be_focused()
        assert served.get("/job-schedules/timed")[0]["Paused"] is is_paused
    listed.get_by_role("link", name="At 06:30 on the 1st of January (Europe/Paris)").click()
    expect(card(page, "Past runs")).to_be_visible()
    page.get_by_role("button", name="Remove").click()
    confirm(page, "Remove schedule")
    expect(card(page, "Schedules")).to_contain_text("No schedules.")


@pytest.mark.usefixtures("failing_requests")
def test_wrong_schedule_is_explained_while_typing(page, served):
    form = open_form(page, served, "mistimed", "Add schedule")
    expression = form.get_by_label("Schedule", exact=True)
    expression.fill("61 * * * *")
    expect(expression).to_have_accessible_description(re.compile("61"))
    expression.fill("@daily")
    form.get_by_label("Time zone").fill("Mars/Olympus")
    expect(form.get_by_label("Time zone")).to_have_accessible_description(re.compile("Mars/Olympus"))
    expect(expression).not_to_have_attribute("aria-invalid", "true")


def test_follow_up_links_to_its_predecessor(page, served):
    parent = ended(served, "parent")
    visit(page, f"{served.url}/#/parent/{parent}")
    expect(card(page, "Output")).to_be_visible()
    fact(page, "Followed by").locator("a.id").click()
    expect(page.get_by_role("heading", level=1)).to_contain_text("child")
    expect(fact(page, "Started by")).to_have_text(parent)


def test_keyboard_triggers_and_cancels(page, served):
    def tab_to(target):
        expect(target).to_be_visible()
        for _ in range(100):
            page.keyboard.press("Tab")
            if target.evaluate("(element) => element === document.activeElement"):
                return page.keyboard.press("Enter")
        raise AssertionError(f"the keyboard does not reach {target}")

    visit(page, served.url)
    tab_to(page.get_by_role("button", name="Skip to the content"))
    expect(page.get_by_role("heading", level=1)).to_be_focused()
    tab_to(card(page, "Jobs").get_by_role("link", name="keys"))
    expect(page.get_by_role("heading", name="keys")).to_be_focused()
    tab_to(page.get_by_role("button", name="Trigger"))
    page.keyboard.press("Escape")
    expect(page.get_by_role("button", name="Trigger")).to_be_focused()
    expect(page.get_by_role("dialog")).to_have_count(0)
    page.keyboard.press("Enter")
    page.keyboard.type("typed\n")
    tab_to(row(card(page, "Runs"), "typed").get_by_role("link"))
    tab_to(page.get_by_role("button", name="Cancel"))
    tab_to(page.get_by_role("button", name="Cancel run"))
    expect(status_of(page)).to_have_text("Cancelled")


def test_form_opens_again_in_the_frame_in_which_it_was_closed(page, served):
    form = open_form(page, served, "reopened")
    form.get_by_label("Arguments").fill("discarded")
    page.get_by_role("main").get_by_role("button", name="Trigger").evaluate(
        "(button) => { document.querySelector('dialog').close(); button.click(); }"
    )
    expect(form.get_by_label("Arguments")).to_be_focused()
    page.keyboard.type("kept\n")
    expect(page.locator("dialog")).to_have_count(0)
    assert [run["Args"] for run in runs_of(served, "reopened")] == [["kept"]]


def test_markup_stays_text(page, served):
    body = {"Args": [MARKUP], "Environments": [{"name": "A", "value": MARKUP}]}
    run = ended(served, "hostile", **body)
    schedule = post(served, "/job-schedules/hostile", {"Schedule": "@yearly", **body})["Id"]
    post(served, "/queues/hostile/pause", {"Reason": MARKUP})
    views = ["/", "/hostile", f"/hostile/schedules/{schedule}", "runs", "schedules", "changes", "events"]
    for view in (*views, f"runs?schedule={schedule}&q={MARKUP}", f"/hostile/{run}"):
        visit(page, f"{served.url}/#{view}")
        if "q=" in view:
            expect(page.get_by_label("Arguments or id")).to_have_value(MARKUP)
        else:
            expect(page.get_by_role("main")).to_contain_text(MARKUP)
        expect(page.locator("main img")).to_have_count(0)
    expect(page.get_by_role("log")).to_have_text(MARKUP)


def test_masked_result_and_warning_are_shown(page, tmp_path):
    (tmp_path / "pw").write_text("hunter2 ")
    login = {
        "Command": ["/bin/sh", "-c", "echo $PW > $SLIMFAAS_RESULT_FILE"],
        "Environments": [{"name": "PW", "valueFrom": {"file": str(tmp_path / "pw")}}],
        "KeepResult": True,
    }
    with node(tmp_path / "data", {"login": login}) as own:
        visit(page, f"{own.url}/#/login/{ended(own, 'login')}")
        expect(card(page, "Result")).to_contain_text("Masked")
        expect(page.get_by_role("main")).to_contain_text("Warning: the secret file of PW has white space")
        page.goto("about:blank")


def test_result_is_shown_and_a_literal_value_takes_a_click(page, served):
    visit(page, f"{served.url}/#/answer/{ended(served, 'answer')}")
    expect(card(page, "Result")).to_contain_text(MARKUP)
    expect(card(page, "Result")).to_contain_text("Truncated")
    value = page.get_by_text("hunter2").filter(visible=True)
    expect(value).to_have_count(0)
    page.get_by_text("PASSWORD", exact=True).click()
    expect(value).to_have_count(1)


def test_requeued_run_is_started_early_and_found_by_its_key(page, served):
    form = open_form(page, served, "requeued")
    form.get_by_label("Concurrency key").fill(MARKUP)
    confirm(page, "Trigger")
    until(lambda: len(runs_of(served, "requeued")) == 2, "the run is requeued")
    _, first = served.client.runs(job="requeued")
    visit(page, f"{served.url}/#/{first.ref}")
    fact(page, "Requeued as").get_by_role("link").click()
    press(page, "Start now")
    expect(status_of(page)).to_have_text("Failed")
    fact(page, "Key").get_by_role("link").click()
    expect(card(page, "Results").locator("tbody tr")).to_have_count(2)
    expect(row(page, "Requeued").last).to_contain_text("Requeued")
