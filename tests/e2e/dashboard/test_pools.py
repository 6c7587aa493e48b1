"""Pools on the overview and on a job's page."""

import json

from playwright.sync_api import expect

from tests.e2e.dashboard.support.axe import violations
from tests.e2e.dashboard.support.browser import card, confirm, fact, press, visit
from tests.e2e.dashboard.support.jobs import SLEEPS
from tests.support.nodes import node


def test_pool_is_shown_paused_and_resumed(page, tmp_path):
    jobs = {"import": {**SLEEPS, "Pool": "db"}, "ping": {"Command": ["true"], "Pool": "db"}}
    configuration = {"Pools": {"db": {"Slots": 2, "MinHoldSeconds": 3600}}, "Configurations": jobs}
    with node(tmp_path, SlimFaas__JobsConfiguration=json.dumps(configuration)) as served:
        served.trigger("import")
        served.until_status("ping", served.trigger("ping"), "Succeeded")
        visit(page, f"{served.url}/#/")
        expect(card(page, "Pools")).to_contain_text("1 of 2")
        expect(card(page, "Pools")).to_contain_text("1 (at most 2 starts in 1 h)")
        press(page, "Pause pool db")
        page.get_by_role("dialog").get_by_label("Reason").fill("<b>upgrade</b>")
        confirm(page, "Pause pool")
        expect(card(page, "Needs attention")).to_contain_text("<b>upgrade</b>")
        card(page, "Pools").get_by_role("link", name="import").click()
        expect(fact(page, "Pool")).to_have_text("db")
        expect(page.get_by_text("The pool db is paused since")).to_be_visible()
        page.go_back()
        press(card(page, "Pools"), "Resume pool db")
        expect(page.get_by_role("button", name="Pause pool db")).to_be_visible()
        assert served.client.pools()[1].pause is None
        page.goto("about:blank")


def test_all_is_paused_without_a_declared_pool_and_a_job_links_to_it(page, tmp_path):
    with node(tmp_path, {"import": SLEEPS}) as served:
        visit(page, f"{served.ready().url}/#/")
        press(card(page, "Pools"), "Pause pool all")
        confirm(page, "Pause pool")
        visit(page, f"{served.url}/#/import")
        page.locator(".notice", has_text="is paused since").get_by_role("link", name="all").click()
        expect(page.get_by_role("heading", level=1)).to_have_text("Pool all")
        expect(page.get_by_role("main")).to_contain_text("is paused since")
        assert violations(page) == []
        press(page, "Resume pool all")
        expect(page.get_by_role("button", name="Pause pool all")).to_be_visible()
        assert served.client.pools()[0].pause is None
        visit(page, f"{served.url}/#pools/gone")
        expect(page.get_by_role("main")).to_contain_text("There is no pool with this name.")
        page.goto("about:blank")
