"""How to open each dialog of the showcase."""

from playwright.sync_api import expect

from tests.e2e.dashboard.support.browser import press


def _trigger(page):
    press(page, "Trigger")
    page.get_by_label("Arguments").fill("'uploads/summer party.mov' --height 720")
    page.get_by_text("More options").click()
    page.get_by_label("memory limit").fill("4Gi")
    press(page, "Check")
    expect(page.get_by_label("memory limit")).to_have_attribute("aria-invalid", "true")


def _add_schedule(page):
    press(page, "Add schedule")
    page.get_by_label("Schedule", exact=True).fill("30 6 * * MON-FRI")
    expect(page.locator(".preview li")).to_have_count(5)


def _edit_schedule(page):
    page.get_by_role("button", name="Edit").click()
    expect(page.locator(".preview li")).to_have_count(5)


def _explain_declared_schedule(page):
    page.get_by_role("row").filter(has_text="Configuration").get_by_role("button", name="Edit").first.click()


def _cancel_selection(page):
    page.get_by_label("Select all runs of this page").check()
    press(page, "Cancel")


def _sign_in(page):
    press(page, "Sign out")
    press(page.get_by_role("banner"), "Sign in")


DIALOGS = {
    "trigger": ("job", _trigger),
    "add-schedule": ("job", _add_schedule),
    "pause": ("job", lambda page: press(page, "Pause queue")),
    "limit": ("job", lambda page: press(page, "Limit queue")),
    "delete": ("running-run", lambda page: press(page, "Delete")),
    "remove-schedule": ("schedule", lambda page: page.get_by_role("button", name="Remove").click()),
    "edit-schedule": ("schedule", _edit_schedule),
    "declared-schedule": ("schedules", _explain_declared_schedule),
    "run-now": ("schedule", lambda page: page.get_by_role("button", name="Run now").click()),
    "selection": ("runs", _cancel_selection),
    "sign-in": ("overview", _sign_in),
}
"""For each dialog: its view, and a function that opens it there."""
