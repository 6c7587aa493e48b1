"""The filter "Job" of Runs and Changes offers the names of the jobs, without loading all definitions."""

import pytest
from playwright.sync_api import expect

from slimjobs.testing import Simulation
from tests.e2e.dashboard.support.axe import violations
from tests.e2e.dashboard.support.browser import card, visit


def simulation_of(count):
    return Simulation({"Configurations": {f"job-{number:03}": {"Command": ["work"]} for number in range(count)}})


@pytest.mark.parametrize("view", ["runs", "changes"])
def test_few_jobs_are_a_list_that_includes_those_without_runs(page, view):
    with simulation_of(3) as simulation:
        requested = []
        page.on("request", lambda sent: requested.append(sent.url))
        visit(page, f"{simulation.url}/#{view}")
        expect(page.locator("select[name=job] option")).to_contain_text(["All", "job-000", "job-001", "job-002"])
        assert [url for url in requested if "jobs/status" in url] == []
        page.close()  # it would poll the ended simulation


def test_many_jobs_are_suggested_while_the_viewer_types(page):
    with simulation_of(60) as simulation:
        simulation.client.trigger("job-001")
        simulation.client.trigger("job-059")
        visit(page, f"{simulation.url}/#runs")
        field = page.locator("input[name=job]")
        suggestions = page.locator("#job-names option")
        expect(suggestions).to_have_count(50)
        field.press_sequentially("job-059")
        expect(suggestions).to_have_count(1)
        expect(suggestions).to_have_attribute("value", "job-059")
        assert violations(page) == []
        field.press("Enter")
        expect(card(page, "Results").locator("a.job")).to_have_text(["job-059"])
        expect(field).to_have_value("job-059")
        page.close()
