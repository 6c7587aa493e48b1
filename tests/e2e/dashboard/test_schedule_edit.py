"""Editing a schedule changes only its times. Each test reads the schedule through REST before and after."""

import hashlib
import json
import re
from datetime import UTC, datetime

import pytest
import yaml
from playwright.sync_api import expect

from slimjobs.client import Client
from tests.e2e.dashboard.support.browser import confirm, fact, keep_signed_in, press, row, visit
from tests.e2e.dashboard.support.past import SECOND, START_MS, TOKEN, TRIGGER_TOKEN, made_up_past, node_at

NOW_MS = int(datetime(2030, 1, 10, 8, 30, tzinfo=UTC).timestamp()) * SECOND
TOKENS = {role: hashlib.sha256(role.encode()).hexdigest() for role in ("operate", "read")}
JOB = {
    "Command": ["true"],
    "Visibility": "Public",
    "MaxPriority": 5,
    "Parameters": {"ACCOUNT": {"Shown": True}, "SECRET": {}, "LIMIT": {"Type": "integer"}},
}
CONFIGURATION = {
    "Configurations": {"report": JOB, "declared": JOB},
    "Schedules": {"declared": [{"Schedule": "0 0 29 2 *", "NotAfter": "2040-01-01"}]},
}
NIGHTLY = {"Schedule": "30 2 * * *"}
WHOLE = NIGHTLY | {
    "TimeZone": "Europe/Paris",
    "NotBefore": "2030-01-01T12:30:00+01:00",
    "NotAfter": "2031-12-31",
    "Args": ["two words", "", "12345678901234567890"],
    "Environments": [{"name": "EMPTY", "value": ""}, {"name": "BARE"}, {"name": "KEY", "value": "a\nb"}],
    "Parameters": {"ACCOUNT": "acme", "SECRET": "hush", "LIMIT": 9007199254740993},
    "Priority": -2,
    "BackoffLimit": 0,
    "ConcurrencyKey": "acme",
    "ConcurrencyPolicy": "Forbid",
    "StartingDeadlineSeconds": 7200,
    "Paused": True,
}


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    folder = tmp_path_factory.mktemp("edit")
    with made_up_past(folder, CONFIGURATION, START_MS):
        pass
    with (folder / "tokens").open("a") as tokens:
        tokens.writelines(f"{role}:{token} {role}\n" for role, token in TOKENS.items())
    with node_at(folder, CONFIGURATION, NOW_MS) as running:
        yield running.ready()


def send(served, method, path, body=None, token=TOKEN):
    return Client(served.url, token=token).request(method, path, body).body


def add(served, body, token=TOKEN):
    """Adds a schedule without an alias, and returns its path."""
    return f"/job-schedules/report/{send(served, 'POST', '/job-schedules/report', body, token)['Id']}"


def edit(page, served, path, token=TOKEN):
    keep_signed_in(page, token)
    _, _, job, schedule = path.split("/")
    visit(page, f"{served.url}/#/{job}/schedules/{schedule}")
    page.get_by_role("button", name="Edit").click()
    return page.get_by_role("dialog")


def expression(form):
    return form.get_by_label("Schedule", exact=True)


def differences(before, after):
    keys = {*before, *after} - {"NextExecutionTimestamp", "Version"}
    return {key: after.get(key) for key in keys if before.get(key) != after.get(key)}


def test_edit_of_the_times_loses_nothing_else(page, served):
    path = add(served, WHOLE)
    before = served.get(path)
    form = edit(page, served, path)
    expect(form.locator(".preview strong")).to_have_text("Every day at 02:30 (Europe/Paris)")
    expect(form.get_by_label("Start")).to_have_value(WHOLE["NotBefore"])
    expect(form).not_to_contain_text("owner")
    expression(form).fill("30 3 * * *")
    expect(form.locator(".preview li").first).to_contain_text("2030-01-11 08:00:00 UTC+5:30")
    confirm(page, "Save")
    expect(fact(page, "Cron")).to_have_text("30 3 * * *")
    expect(fact(page, "Allowed lateness")).to_have_text("2 h")
    assert differences(before, served.get(path)) == {"Schedule": "30 3 * * *"}


def test_row_edits_the_zone_and_the_bounds_and_shows_warnings(page, served):
    path = "/job-schedules/report/bounded"
    before = send(served, "PUT", path, NIGHTLY | {"NotBefore": "2029-01-01"})
    keep_signed_in(page, TOKEN)
    visit(page, f"{served.url}/#schedules")
    row(page, "bounded").get_by_role("button", name="Edit").click()
    page.get_by_label("Time zone").fill("Asia/Tokyo")
    page.get_by_label("First day").fill("")
    page.get_by_label("Last day").fill("2030-01-01")
    expect(page.locator(".preview")).to_have_text("It would never fire.")
    confirm(page, "Save")
    expect(page.locator(".toast", has_text="Warning")).to_contain_text("2030-01-01")
    changes = {"TimeZone": "Asia/Tokyo", "NotBefore": None, "NotAfter": "2030-01-01", "Ended": True}
    assert differences(before, served.get(path)) == changes


@pytest.mark.usefixtures("failing_requests")
def test_wrong_times_are_shown_at_their_field_and_not_saved(page, served):
    path = add(served, NIGHTLY)
    before = served.get(path)
    form = edit(page, served, path)
    expression(form).fill("61 2 * * *")
    with page.expect_response(lambda response: response.request.method == "PATCH"):
        press(form, "Save")
    expect(expression(form)).to_have_accessible_description(re.compile("61"))
    assert served.get(path) == before


def test_passed_over_time_is_made_up_with_a_button(page, served):
    path = add(served, {"Schedule": "0 20 * * *", "Args": ["moved"]})
    form = edit(page, served, path)
    expression(form).fill("0 8 * * *")
    expect(form.locator(".preview")).to_contain_text("If this is saved now, the move passes over")
    confirm(page, "Save")
    passed_over = served.get(path)["PassedOver"]
    warning = page.locator(".toast", has_text="has no run")
    expect(warning).to_be_visible()
    expect(warning).not_to_contain_text("slimjobs")
    press(warning, "Make up Thu 2030-01-10 13:30:00 UTC+5:30")
    expect(page.get_by_text("Triggered report")).to_be_visible()
    assert served.get(path)["LastOutcome"]["ScheduledTimestamp"] == passed_over


@pytest.mark.parametrize(
    ("owner", "editor", "body"),
    [(TOKENS["operate"], TOKEN, NIGHTLY), (TOKEN, TOKENS["operate"], WHOLE), ("", TOKEN, NIGHTLY)],
    ids=["of an operator", "with values hidden from the editor", "of an external caller"],
)
def test_other_callers_schedule_keeps_its_owner_and_input(page, served, owner, editor, body):
    path = add(served, body, owner)
    before = served.get(path)
    expression(edit(page, served, path, editor)).fill("30 3 * * *")
    confirm(page, "Save")
    assert differences(before, served.get(path)) == {"Schedule": "30 3 * * *"}


@pytest.mark.usefixtures("failing_requests")
def test_change_by_somebody_else_is_kept(page, served):
    path = "/job-schedules/report/contested"
    send(served, "PUT", path, NIGHTLY | {"Args": ["old"]})
    form = edit(page, served, path)
    form.get_by_label("Last day").fill("2031-12-31")
    theirs = send(served, "PUT", path, {"Schedule": "0 5 * * *", "TimeZone": "Asia/Tokyo", "Args": ["new"]})
    press(form, "Save")
    expect(form).to_contain_text("It is now: Every day at 05:00 (Asia/Tokyo) with new.")
    confirm(page, "Save")
    expect(page.locator(".toast")).to_contain_text("The schedule is now: Every day at 05:00 (Asia/Tokyo)")
    assert differences(theirs, served.get(path)) == {"NotAfter": "2031-12-31"}


def test_unchanged_form_undoes_no_change_by_somebody_else(page, served):
    path = "/job-schedules/report/untouched"
    send(served, "PUT", path, NIGHTLY)
    expect(expression(edit(page, served, path))).to_have_value(NIGHTLY["Schedule"])
    theirs = send(served, "PUT", path, {"Schedule": "0 5 * * *"})
    confirm(page, "Save")
    expect(page.locator(".toast")).to_contain_text("You have changed nothing.")
    assert differences(theirs, served.get(path)) == {}


@pytest.mark.usefixtures("failing_requests")
def test_removed_schedule_is_not_added_again(page, served):
    path = "/job-schedules/report/removed"
    send(served, "PUT", path, NIGHTLY)
    form = edit(page, served, path)
    expression(form).fill("30 3 * * *")
    send(served, "DELETE", path)
    press(form, "Save")
    expect(form.get_by_role("alert")).to_contain_text("Somebody has removed this schedule")
    assert "removed" not in [each.get("Alias") for each in served.get("/job-schedules/report")]


def edit_declared(page, served):
    [declared] = served.get("/job-schedules/declared")
    return edit(page, served, f"/job-schedules/declared/{declared['Id']}")


def test_declared_schedule_has_the_preview_and_ends_in_the_changed_keys(page, served):
    before = served.get("/job-schedules/declared")
    form = edit_declared(page, served)
    expect(form).to_contain_text("in the configuration. Change it there, under Schedules.declared")
    expect(form.get_by_role("button")).to_have_text(["Close"])
    expect(form).to_contain_text("Change a field to see the keys")
    expression(form).fill("*/30 3 * * *")
    form.get_by_label("Time zone").fill("Europe/Paris")
    form.get_by_label("Last day").fill("")
    expect(form).to_contain_text("Remove NotAfter from its entry.")
    expect(form.locator(".preview li").first).to_contain_text("2030-01-11 07:30:00 UTC+5:30")
    assert yaml.safe_load(form.locator("pre").inner_text()) == {"Schedule": "*/30 3 * * *", "TimeZone": "Europe/Paris"}
    expression(form).press("Enter")
    expect(form).to_be_visible()
    assert served.get("/job-schedules/declared") == before


@pytest.mark.parametrize("wrong", ["61 * * * *", "", '"<b>'])
def test_declared_schedule_offers_no_invalid_keys(page, served, wrong, failing_requests):
    form = edit_declared(page, served)
    expression(form).fill("@daily")
    expect(form.locator("pre")).to_have_text('Schedule: "@daily"')
    expression(form).fill(wrong)
    expect(form.locator(".changed-keys")).to_have_text("The keys appear here once the fields are valid.")


def test_schedule_of_a_cron_job_gets_the_keys_as_json(page, served):
    def as_of_cron_job(route):
        route.fulfill(json=json.loads(route.fetch().text().replace('"Configuration"', '"CronJob"')))

    page.route(re.compile(r"jobs/schedules\?"), as_of_cron_job)
    form = edit_declared(page, served)
    expect(form).to_contain_text("in the annotation SlimFaas/Schedules")
    expression(form).fill("@daily")
    form.get_by_label("First day").fill("2031-01-01")
    expect(form.locator("pre")).to_have_text('"Schedule": "@daily",\n"NotBefore": "2031-01-01"')


@pytest.mark.parametrize(
    ("token", "actions"),
    [
        (TOKENS["operate"], ["Run now", "Edit", "Pause", "Remove"]),
        (TOKENS["read"], []),
        ("", ["Run now", "Pause", "Remove"]),
    ],
    ids=["operate", "read", "external"],
)
def test_only_operators_are_offered_the_edit(page, served, token, actions):
    schedule = add(served, NIGHTLY, token="").split("/")[-1]
    keep_signed_in(page, token)
    visit(page, f"{served.url}/#schedules?q={schedule}")
    expect(page.locator("tbody tr")).to_have_count(1)
    expect(page.locator("tbody").get_by_role("button")).to_have_text(actions)


@pytest.mark.usefixtures("failing_requests")
def test_role_trigger_is_told_which_right_it_lacks(page, served):
    keep_signed_in(page, TRIGGER_TOKEN)
    visit(page, f"{served.url}/#schedules")
    expect(page.get_by_role("main")).to_contain_text("needs the right 'read'")


def test_run_now_asks_first(page, served):
    path = add(served, NIGHTLY | {"Args": ["month-end"]})
    keep_signed_in(page, TOKEN)
    visit(page, f"{served.url}/#schedules?q={path.split('/')[-1]}")
    page.get_by_role("button", name="Run now").click()
    expect(page.get_by_role("dialog")).to_contain_text("an extra run with month-end")
    page.keyboard.press("Enter")
    expect(page.get_by_role("dialog")).to_have_count(0)
    page.get_by_role("button", name="Run now").click()
    confirm(page, "Run now")
    assert len(served.get("/runs?q=month-end")) == 1
