"""The charts and figures of all jobs, with more rows than `/stats` gives."""

import csv
from collections import Counter

import pytest
from playwright.sync_api import expect

from tests.bench.growth.installations import hourly_jobs
from tests.e2e.dashboard.support.browser import card, visit
from tests.support.builds import CURRENT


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
