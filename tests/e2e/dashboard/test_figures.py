"""The overview's slots and pools, and the lane of the job `default`."""

import json
import re

import pytest
from playwright.sync_api import expect

from tests.e2e.dashboard.support.browser import card, press, visit
from tests.e2e.dashboard.support.jobs import FAILS, SLEEPS, ended, post
from tests.support.nodes import node

JOBS = {
    "Default": {**FAILS, "Command": ["/bin/sh", "-c", "exit $0"]},
    "import": {**SLEEPS, "NumberParallelJob": 10, "Pool": "db"},
    "report": {**SLEEPS, "NumberParallelJob": 10, "Pool": "db"},
    "resize": {**SLEEPS, "NumberParallelJob": 20},
    "album": {"GroupOf": ["resize"], "NumberParallelJob": 50},
}


def configuration(jobs):
    return json.dumps({"Configurations": jobs, "Pools": {"all": {"Slots": 8}, "db": {"Slots": 2}}})


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    """The job `gone` has failed twice, and has been removed."""
    first = configuration(JOBS | {"gone": {**FAILS, "TtlSecondsAfterFinished": 0}})
    with node(tmp_path_factory.mktemp("node"), SlimFaas__JobsConfiguration=first) as running:
        for _ in range(2):
            ended(running, "gone")
        running.until(lambda: running.get("/job/gone") == [], "its runs have expired")
        running.stop()
        yield running.start(SlimFaas__JobsConfiguration=configuration(JOBS)).ready()


def job_row(page, name):
    return card(page, "Jobs").locator(f"tr[data-key={name}]")


def test_slots_are_those_that_pools_and_limits_allow(page, served):
    running = page.locator(".figures a", has_text="Running")
    served.trigger("import")
    visit(page, f"{served.url}/#/import")
    expect(running).to_have_text("Running1of 2 slots")
    visit(page, served.url)
    expect(running).to_have_text("Running1of 8 slots")
    expect(job_row(page, "import").locator(".badge")).to_have_text("1 running")
    served.client.limit_queue("resize", 3)
    expect(running).to_contain_text("of 6 slots")  # one of `default`, two of `db` and three of `resize`
    post(served, "/job/album", {"Items": [{}]})
    expect(running).to_have_text("Running2of 6 slots, and 1 group")


def test_pools_and_their_jobs_are_bounded(page, served):
    jobs = [f"job-{number}" for number in range(30)]
    many = [served.get("/pools")[1] | {"Name": f"pool-{number}", "Jobs": jobs} for number in range(12)]
    page.route("**/pools", lambda route: route.fulfill(json=many))
    visit(page, served.url)
    pools = card(page, "Pools")
    expect(pools.locator("tbody tr")).to_have_count(10)
    expect(pools.locator("[data-label=Jobs]").first).to_have_text(f"{', '.join(jobs[:10])} and 20 more")
    press(pools, "Next")
    expect(pools.locator("td.name")).to_have_text(["pool-10", "pool-11"])


def test_default_has_the_failures_of_undeclared_names_but_not_of_removed_jobs(page, served):
    *succeeded, failed = [ended(served, "undeclared", code) for code in ("0", "0", "0", "1")]
    visit(page, served.url)
    lane = job_row(page, "default").locator(".job-lane")
    expect(lane.locator("a")).to_have_count(2)
    expect(lane.locator("a[data-kind=Failed]")).to_have_accessible_name(re.compile("^Failed after"))
    lane.locator("a[data-kind=Failed] .sign").click()
    expect(page.get_by_role("heading", level=1)).to_contain_text(re.compile(f"undeclared.*{failed}"))
    page.go_back()
    band = lane.locator("a[data-kind=Succeeded]")
    expect(band).to_have_accessible_name(re.compile("^3 successful runs"))
    page.goto(f"{served.url}/{band.get_attribute('href')}")  # the failure's sign covers so short a band
    expect(page.locator("td.run-id a")).to_have_text(succeeded[::-1])
