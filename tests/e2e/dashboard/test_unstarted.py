"""A run whose pod fits no machine of the real control plane is not shown as running."""

import pytest
from playwright.sync_api import expect

from tests.cluster.api import by_kubeconfig
from tests.e2e.dashboard.support.browser import card, row, visit
from tests.e2e.support.any_cluster import Namespace, serving
from tests.e2e.support.namespaces import temporary_namespace
from tests.e2e.support.unstarted import JOB, why, with_pod
from tests.support.clocks import MovableClock

JOBS = {
    "train": {**with_pod(nodeSelector={"gpu": "large"}), "NumberParallelJob": 8},
    "flaky": {**JOB, "Command": ["false"], "BackoffLimit": 10},
}


@pytest.fixture(scope="module")
def served(plane, tmp_path_factory):
    """Eight runs have waited for two minutes, and a later one is between its attempts."""
    directory = tmp_path_factory.mktemp("unstarted")
    clock = MovableClock(directory)
    clock.shift(-120)
    with by_kubeconfig(plane.kubeconfig("admin")) as admin, temporary_namespace(admin) as name:
        namespace = Namespace(plane.kubeconfig("admin"), admin, name)
        with serving(namespace, directory / "data", JOBS, no_proxy="127.0.0.1", **clock.environment) as running:
            runs = [(job, running.trigger(job)) for job in ["train"] * 8 + ["flaky"]]
            running.until(lambda: all(why(running, *run) for run in runs), "each run waits")
            clock.shift(0)
            yield running


def test_overview_counts_them_apart_and_gives_no_all_clear(page, served):
    visit(page, served.url)
    expect(row(card(page, "Not started"), "train")).to_contain_text("0/1 nodes are available")
    expect(row(card(page, "Jobs"), "train").locator(".badge")).to_have_text(["8 not started"])
    expect(row(card(page, "Jobs"), "flaky").locator(".badge")).to_have_text(["1 running"])
    expect(page.locator(".figures > a").first).to_have_text("Running1of 9 slots, and 8 not started")
    expect(card(page, "Running")).to_contain_text("flaky")
    expect(card(page, "Running")).not_to_contain_text("train")
    expect(page.locator(".page-header")).not_to_contain_text("Loading")
    expect(page.locator(".page-header")).not_to_contain_text("Nothing needs attention")


def test_page_of_the_job_has_the_cause(page, served):
    visit(page, f"{served.url}/#/train")
    expect(page.locator(".notice", has_text="8 runs have not started")).to_contain_text("0/1 nodes are available")
    expect(card(page, "Runs").get_by_text("not started")).to_have_count(8)
    expect(page.locator(".figures > a").first).to_have_text("Running0of 8 slots, and 8 not started")
