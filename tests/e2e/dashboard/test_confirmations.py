"""Something changes while a dialog is open. The confirmation still does only what the dialog has said."""

import re
from contextlib import closing

import pytest
from playwright.sync_api import expect

from tests.e2e.dashboard.support.axe import violations
from tests.e2e.dashboard.support.browser import card, confirm, press, visit
from tests.e2e.dashboard.support.jobs import SUCCEEDS, ended, post, runs_of
from tests.support.clusters import cluster
from tests.support.nodes import node

pytestmark = pytest.mark.usefixtures("failing_requests")

CHANGED = "This has changed since you saw it."
SCHEDULE = "/job-schedules/report/acme"
YEARLY = "30 2 1 1 *"


@pytest.fixture
def repaired(tmp_path):
    """The job `invoice` fails until this file exists."""
    return tmp_path / "repaired"


@pytest.fixture
def served(tmp_path, context, repaired):
    jobs = {
        "invoice": {"Command": ["sh", "-c", f"test -e {repaired}"], "BackoffLimit": 0, "TtlSecondsAfterFinished": 600},
        "report": SUCCEEDS | {"NumberParallelJob": 3},
    }
    with node(tmp_path / "data", jobs) as running:
        yield running
        context.close()  # its pages would poll the stopped node


def fail(served, *customers):
    return [ended(served, "invoice", customer) for customer in customers]


def missing(served):
    return [item["Run"] for item in served.get("/missing?job=invoice")["Items"]]


def retried(served):
    return [run["RetryOf"] for run in runs_of(served, "invoice") if run["RetryOf"]]


def put(served, path, body):
    assert served.request("PUT", path, body).status < 300


def pause_of(served):
    return served.get("/jobs/status?job=report")["Definitions"][0]["Pause"]


def open_dialog(page, served, path, button):
    visit(page, f"{served.url}/#{path}")
    page.get_by_role("button", name=button).first.click()
    dialog = page.get_by_role("dialog")
    expect(dialog).to_be_visible()
    return dialog


def open_edit(page, served):
    put(served, SCHEDULE, {"Schedule": YEARLY})
    dialog = open_dialog(page, served, "/report/schedules/acme", "Edit")
    return dialog, dialog.get_by_label("Schedule", exact=True)


def before_next_request(page, pattern, act):
    """`act` gets the next request with a condition, and must answer it."""
    page.route(re.compile(rf"{pattern}.*ifVersion="), act, times=1)


def lose_response(route):
    assert route.fetch().ok
    route.abort()


def test_dismiss_all_gives_up_only_the_failures_that_it_has_counted(page, served):
    fail(served, "a", "b", "c")
    dialog = open_dialog(page, served, "/invoice", "Dismiss all")
    expect(dialog).to_contain_text("This gives up 3 items.")
    fourth = fail(served, "d")
    confirm(page, "Dismiss")
    expect(page.locator(".toast")).to_contain_text("Given up: 3 items. Still listed: 1 item.")
    assert missing(served) == fourth


def test_run_again_starts_only_the_item_that_it_has_counted(page, served):
    first = fail(served, "a")
    dialog = open_dialog(page, served, "/invoice", "Run all again")
    expect(dialog).to_contain_text("Run 1 item again?")
    fail(served, "b", "c")
    confirm(page, "Run again")
    expect(page.locator(".toast")).to_contain_text("Triggered 1 run.")
    assert retried(served) == first


@pytest.mark.parametrize("path", ["/invoice", "/invoice/{run}", ""], ids=["list", "run", "overview"])
def test_dismissal_of_work_that_a_colleague_has_done_says_so(page, served, repaired, path):
    [run] = fail(served, "a")
    open_dialog(page, served, path.format(run=run), re.compile("^Dismiss(?! all)"))
    repaired.touch()
    served.until_status("invoice", post(served, f"/runs/{run}/retry")["Id"], "Succeeded")
    confirm(page, "Dismiss")
    expect(page.locator(".toast")).to_contain_text("Nothing was dismissed: the work was done meanwhile")
    assert not served.get(f"/runs/{run}").get("Dismissal")


def test_dismissal_of_a_failure_whose_retry_has_failed_too_says_so(page, served):
    [run] = fail(served, "a")
    served.until_status("invoice", post(served, f"/runs/{run}/retry")["Id"], "Failed")
    open_dialog(page, served, f"/invoice/{run}", re.compile("^Dismiss$"))
    confirm(page, "Dismiss")
    expect(page.locator(".toast")).to_contain_text("This failure of invoice is dismissed.")
    assert missing(served) == []


def test_dismissal_whose_response_was_lost_blames_no_colleague(page, served):
    fail(served, "a")
    dialog = open_dialog(page, served, "/invoice", "Dismiss all")
    before_next_request(page, "/dismiss", lose_response)
    press(dialog, "Dismiss")
    expect(dialog.get_by_role("alert")).to_contain_text("may or may not")
    later = fail(served, "b")
    confirm(page, "Dismiss")
    expect(page.locator(".toast")).to_contain_text("Your earlier try may have gone through.")
    assert missing(served) == later


def test_pause_asks_before_it_replaces_that_of_a_colleague(page, served):
    dialog = open_dialog(page, served, "/report", "Pause queue")
    dialog.get_by_label("Reason").fill("mine")
    theirs = post(served, "/queues/report/pause", {"Reason": "<b>disk</b>"})["Pause"]
    dialog.get_by_label("Reason").press("Enter")
    expect(dialog).to_contain_text(f"{CHANGED} The queue 'report' is now paused: <b>disk</b>")
    expect(dialog.get_by_role("button", name="Close")).to_be_focused()
    assert violations(page) == []
    assert pause_of(served) == theirs
    confirm(page, "Pause queue")
    assert pause_of(served)["Reason"] == "mine"


@pytest.mark.parametrize(
    ("target", "path"), [("/queues/report", "/report"), ("/queues/report", ""), ("/pools/all", "")]
)
def test_resume_asks_before_it_ends_a_newer_pause(page, served, target, path):
    post(served, f"{target}/pause", {"Reason": "old"})

    def pause_again(route):
        post(served, f"{target}/pause", {"Reason": "new"})
        route.continue_()

    before_next_request(page, "/resume", pause_again)
    expect(open_dialog(page, served, path, "Resume")).to_contain_text("is now paused: new")
    assert len(served.get("/attention")) == 1
    confirm(page, "Resume")
    assert served.get("/attention") == []


def test_edit_asks_before_it_replaces_the_weekdays_of_a_colleague(page, served):
    dialog, expression = open_edit(page, served)
    expression.fill("45 3 1 1 *")
    put(served, SCHEDULE, {"Schedule": "30 2 * 2 1-5"})
    press(dialog, "Save")
    expect(dialog).to_contain_text(re.compile(f"{CHANGED} It is now: .*02:30"))
    assert served.get(SCHEDULE)["Schedule"] == "30 2 * 2 1-5"
    expression.fill("45 3 * 2 1-5")
    confirm(page, "Save")
    assert served.get(SCHEDULE)["Schedule"] == "45 3 * 2 1-5"


def test_old_value_is_saved_after_a_save_whose_response_was_lost(page, served):
    dialog, expression = open_edit(page, served)
    expression.fill("45 3 1 1 *")
    before_next_request(page, "/job-schedules/", lose_response)
    press(dialog, "Save")
    expect(dialog.get_by_role("alert")).to_contain_text("may or may not")
    assert served.get(SCHEDULE)["Schedule"] == "45 3 1 1 *"
    expression.fill(YEARLY)
    confirm(page, "Save")
    assert served.get(SCHEDULE)["Schedule"] == YEARLY


@pytest.mark.parametrize(("button", "action"), [("Remove", "Remove schedule"), ("Pause", "Pause")])
def test_schedule_that_has_got_other_input_is_not_stopped_unseen(page, served, button, action):
    put(served, SCHEDULE, {"Schedule": YEARLY, "Args": ["old"]})

    def edit(route):
        put(served, SCHEDULE, {"Schedule": YEARLY, "Args": ["new"]})
        route.continue_()

    before_next_request(page, "/job-schedules/", edit)
    dialog = open_dialog(page, served, "/report/schedules/acme", f"{button}: schedule")
    if button == "Remove":
        press(dialog, action)
    expect(dialog).to_contain_text(re.compile(f"{CHANGED} It is now: .* with new"))
    assert not served.get(SCHEDULE)["Paused"]
    confirm(page, action)
    assert all(each["Paused"] for each in served.get("/job-schedules/report"))


def test_bulk_action_that_would_take_more_runs_asks_again(page, served):
    fail(served, "a", "b")
    visit(page, f"{served.url}/#runs?status=Failed")
    page.get_by_label("Select all runs of this page").check()
    press(card(page, "Selection"), "Delete")

    def count_one_less(route):
        route.continue_(url=re.sub(r"(ifVersion=\d+)-2", r"\1-1", route.request.url))

    before_next_request(page, "/runs/delete", count_one_less)
    press(page.get_by_role("dialog"), "Delete 2 runs")
    expect(page.get_by_role("dialog")).to_contain_text(CHANGED)
    assert len(served.get("/job/invoice")) == 2
    confirm(page, "Delete 2 runs")
    assert served.get("/job/invoice") == []


def test_service_that_cannot_check_is_not_trusted_silently(page, served):
    dialog = open_dialog(page, served, "/report", "Pause queue")
    # A node of release 0.11.0 refuses the parameter, as this one refuses any that it does not know.
    before_next_request(page, "/pause", lambda route: route.continue_(url=route.request.url.replace("ifV", "ifOldV")))
    press(dialog, "Pause queue")
    expect(dialog).to_contain_text("cannot check")
    assert pause_of(served) is None
    confirm(page, "Pause queue")
    assert pause_of(served) is not None


@pytest.mark.parametrize("is_applied", [False, True], ids=["before the commit", "after the commit"])
def test_save_across_a_change_of_leader_edits_once_and_blames_nobody(page, tmp_path, is_applied):
    with cluster(tmp_path, {"report": SUCCEEDS}) as nodes, closing(page):
        leader, shown, _ = nodes.leader_first()
        dialog, expression = open_edit(page, shown)
        expression.fill("45 3 1 1 *")

        def lose_leader(route):
            if is_applied:
                assert route.fetch().ok
            leader.kill()
            route.continue_()  # the follower forwards it to the dead leader, and then to the next

        before_next_request(page, "/job-schedules/", lose_leader)
        press(dialog, "Save")
        saved = page.locator(".toast", has_text="The schedule is now")
        error = dialog.locator(".form-error:not(:empty)")
        expect(saved.or_(error)).to_be_visible()
        if error.is_visible():  # the election has outlasted the request
            shown.until(lambda: shown.get("/cluster").get("Leader") not in (None, "", leader.name), "another leads")
            confirm(page, "Save")
        expect(saved).to_contain_text("03:45")
        assert shown.get(SCHEDULE)["Schedule"] == "45 3 1 1 *"
        assert len(shown.get("/changes?kind=Schedule")) == 2  # its addition, and one edit
