"""What a run used, how it differs from the last success, and what starts its job."""

import re

from playwright.sync_api import expect

from tests.e2e.dashboard.support.browser import card, fact, row, visit
from tests.support.nodes import node


def test_known_amounts_are_shown(page, tmp_path):
    def add_peak(route):  # it needs a cgroup
        body = route.fetch().json()
        for each in body if isinstance(body, list) else [body]:
            each.update(PeakMemoryBytes=1536 << 20, CpuSeconds=0)
        route.fulfill(json=body)

    with node(tmp_path, {"twice": {"Command": ["false"]}}, SlimFaas__BackoffSeconds="0.1") as served:
        for _ in range(2):  # one run alone gets no chart
            run = served.trigger("twice")
            served.until_status("twice", run, "Failed")
        visit(page, f"{served.url}/#/twice")
        expect(card(page, "Peak memory")).to_have_count(0)
        card(page, "CPU time").locator("circle").last.click()
        expect(fact(page, "CPU time")).to_have_text(re.compile(r"s in attempt 1.*s in attempt 2$"))
        expect(fact(page, "Peak memory")).to_have_count(0)

        page.goto("about:blank")  # this page has cached copies, so its next read could get a 304 without a body
        page.route(re.compile(rf"/runs(\?|/{run}$)"), add_peak)
        visit(page, f"{served.url}/#/twice")
        expect(card(page, "Peak memory")).to_contain_text("highest 1.5 GiB")
        expect(card(page, "CPU time")).to_contain_text("highest 0 ms")
        card(page, "Peak memory").locator("circle").last.click()
        expect(fact(page, "Peak memory")).to_have_text("1.5 GiBIncludes the page cache")
        page.unroute_all(behavior="wait")
        page.goto("about:blank")


def test_run_is_compared_and_job_names_what_starts_it(page, tmp_path):
    jobs = {
        "check": {"Command": ["test", "good", "="]},
        "nightly": {"GroupOf": ["check"]},
        "load": {"Command": ["true"], "OnFailure": ["check"]},
    }
    with node(tmp_path, jobs, SlimFaas__BackoffSeconds="0.1") as served:
        for argument, status in (("good", "Succeeded"), ("good", "Succeeded"), ("<b>bad", "Failed")):
            run = served.trigger("check", argument)
            served.until_status("check", run, status)
        visit(page, f"{served.url}/#/check/{run}")
        comparison = card(page, "Since the last success")
        expect(comparison).to_contain_text("Args good → '<b>bad'")
        expect(row(comparison, "Run time").get_by_role("cell")).to_have_text(["Run time", *[re.compile(r"\d")] * 3])
        comparison.get_by_role("link").click()
        expect(comparison).to_contain_text("Nothing differs in the definition or the input.")
        visit(page, f"{served.url}/#/check")
        expect(card(page, "Started by").locator("dt, dd")).to_have_text(["Group", "nightly", "Failure of", "load"])
        page.goto("about:blank")
