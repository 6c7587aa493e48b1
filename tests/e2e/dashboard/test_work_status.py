"""A run's page draws the progress that its job prints, and says how its last try ended."""

import pytest
from playwright.sync_api import expect

from tests.e2e.dashboard.support.browser import card, fact, visit
from tests.support.nodes import node


def test_bar_follows_the_output_until_the_run_ends(page, tmp_path, held):
    script = "echo '40% page <b>200</b> of 500'; hold page; echo 99.99%; hold noise; seq 200; hold"
    with node(tmp_path / "data", {"convert": {"Command": held.command(script)}}) as served:
        visit(page, f"{served.url}/#/convert/{served.trigger('convert')}")
        progress = card(page, "Progress")
        expect(progress).to_contain_text("40%page <b>200</b> of 500")
        expect(progress.get_by_role("progressbar")).to_have_attribute("aria-valuenow", "40")
        held.release("page")
        expect(progress).to_have_text("Progress99.9%")
        held.release("noise")
        for _ in range(2):  # the page has drawn one response before it asks for the next
            page.wait_for_event("response", lambda each: "progress=true" in each.url and not each.json()["Percent"])
        expect(progress).to_have_text("Progress99.9%")
        held.release()
        expect(progress).to_have_count(0)
        page.goto("about:blank")


@pytest.mark.parametrize(("code", "words"), [(0, "succeeded"), (3, "failed (exit 3)")])
def test_first_try_says_how_the_last_one_ended(page, tmp_path, held, code, words):
    command = held.command(f"cd {tmp_path}; if mkdir first || mkdir second; then exit 1; fi; hold")
    job = {"Command": command, "Requeue": {"Times": 2, "DelaySeconds": 1}}
    with node(tmp_path / "data", {"convert": job}) as served:
        run = served.trigger("convert")
        held.ready()
        visit(page, f"{served.url}/#/convert/{run}")
        notice = page.locator(".notice", has_text="This run was requeued.")
        expect(notice).to_contain_text("Try 3 is running")
        held.release(code=code)
        expect(notice).to_contain_text(f"Try 3, the last one, {words}: ")
        notice.get_by_role("link").click()
        expect(fact(page, "Try")).to_have_text("3")
        expect(notice).to_have_count(0)
        page.goto("about:blank")
