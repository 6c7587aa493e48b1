"""The charts and figures of all jobs: with more rows than `/stats` gives, and in front of an older node."""

import csv
from collections import Counter

import pytest
from playwright.sync_api import expect

from slimjobs.http.dashboard.files import ALL_MODULES, file_response
from tests.bench.growth.installations import hourly_jobs
from tests.e2e.dashboard.support.browser import card, visit
from tests.e2e.dashboard.support.jobs import FAILS, SUCCEEDS, ended
from tests.support.builds import CURRENT, FIFTH_CODE, extract_release
from tests.support.nodes import node


@pytest.mark.release_check
def test_charts_of_many_hourly_jobs(page):
    with hourly_jobs(CURRENT, 400) as served:
        assert served.request("GET", "/stats?from=0").status == 400
        runs = list(csv.DictReader(served.request("GET", "/runs?format=csv").text.splitlines()))
        failures = Counter(run["Job"] for run in runs if run["Status"] == "Failed")
        visit(page, f"{served.url}/#at")
        expect(card(page, "Outcomes")).to_contain_text(" succeeded, ")
        visit(page, f"{served.url}/#/?period=30d")
        expect(card(page, "Outcomes")).to_contain_text(
            f"{len(runs) - failures.total():,} succeeded, {failures.total():,} failed."
        )
        expect(card(page, "Jobs").locator("tbody tr")).to_have_count(20)
        job, failed = max(failures.items())  # the last by name, which only the search shows
        page.get_by_label("Find a job").fill(job)
        marks = page.locator(f"tr[data-key={job}] .job-lane a[data-kind=Failed]")
        expect(marks.first).to_be_attached()
        names = [mark.get_attribute("aria-label") for mark in marks.all()]
        assert sum(1 if name.startswith("Failed") else int(name.split()[0]) for name in names) == failed
        page.goto("about:blank")


@pytest.mark.usefixtures("failing_requests")
def test_older_node_gives_the_same_figures(page, tmp_path):
    script = file_response(ALL_MODULES, b"").body
    page.route("**/static/all.js", lambda route: route.fulfill(body=script, content_type="text/javascript"))
    old = extract_release(tmp_path / "released", release=FIFTH_CODE)
    with node(tmp_path / "data", {"works": SUCCEEDS, "fails": FAILS}, build=old) as served:
        for job in ("works", "works", "fails"):
            ended(served, job)
        with page.expect_response(lambda response: "sum=jobs" in response.url and response.status == 400):
            visit(page, f"{served.url}/#at")
        expect(card(page, "Outcomes")).to_contain_text("2 succeeded, 1 failed.")
