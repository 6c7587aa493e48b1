"""The page of a run while it is stopped, while its output is read, across a change of leader, and in containers."""

import re

import pytest
from playwright.sync_api import expect

from tests.e2e.containers.support.engines import BUSYBOX, real_engine
from tests.e2e.containers.support.worlds import node_on
from tests.e2e.dashboard.support.browser import card, confirm, fact, press, row, visit
from tests.e2e.dashboard.support.jobs import FAILS, ended
from tests.support.clusters import cluster
from tests.support.jobs import HeldJob, held_command
from tests.support.nodes import node

ONCE = {"BackoffLimit": 0, "TtlSecondsAfterFinished": 600}
JOBS = {
    "stubborn": ONCE | {"Command": held_command("trap 'hold cleanup; exit 1' TERM; hold")},
    "fast": ONCE | {"Command": held_command("seq 5000; hold; seq 5001 100000; echo the last line")},
    "twice": FAILS | {"BackoffLimit": 1},
}


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    with node(tmp_path_factory.mktemp("node"), JOBS, SlimFaas__BackoffSeconds="0.1") as running:
        yield running


@pytest.fixture
def job(tmp_path):
    return HeldJob(tmp_path)


def status(page):
    return page.locator(".page-header .status")


def phases(page):
    return card(page, "Timeline").locator("li > :first-child")


def test_cancelled_run_is_stopping_in_every_view_and_never_waits_to_restart(page, served, job):
    run = served.trigger("stubborn", job.argument)
    job.ready()
    served.until_status("stubborn", run, "Running")
    served.client.cancel(run)
    job.ready("cleanup")
    for view in ("runs", "/stubborn", "/"):
        visit(page, f"{served.url}/#{view}")
        expect(row(page, run).locator(".status")).to_have_text("Stopping")
    visit(page, f"{served.url}/#/stubborn/{run}")
    expect(status(page)).to_have_text("Stopping")
    job.release("cleanup")
    expect(status(page)).to_have_text("Cancelled")
    expect(card(page, "Timeline")).to_contain_text("Attempt 1")
    expect(card(page, "Timeline")).not_to_contain_text("Waiting to restart")


def test_time_from_the_exit_to_the_end_of_a_cancelled_run_is_stopping(page, served, job):
    def with_later_end(route):
        shown = route.fetch().json()
        route.fulfill(json=shown | {"FinishTimestamp": shown["FinishTimestamp"] + 5000})

    run = served.trigger("stubborn", job.argument)
    job.ready()
    served.until_status("stubborn", run, "Running")
    job.release("cleanup")
    served.client.cancel(run)
    served.until_status("stubborn", run, "Failed")
    page.route(re.compile(rf"/runs/{run}(\?|$)"), with_later_end)
    visit(page, f"{served.url}/#/stubborn/{run}")
    expect(phases(page).last).to_have_text("Stopping")
    page.unroute_all(behavior="ignoreErrors")


def test_view_says_when_it_is_held_and_leads_to_the_end(page, served, job):
    run = served.trigger("fast", job.argument)
    job.ready()
    visit(page, f"{served.url}/#/fast/{run}")
    output, note = page.get_by_role("log"), card(page, "Output").get_by_role("status")
    expect(output).to_contain_text("5000")
    output.evaluate("(pre) => { pre.scrollTop = 40 }")
    job.release()
    expect(status(page)).to_have_text("Succeeded")
    expect(note).to_contain_text("The view is held")
    assert "the last line" not in output.inner_text()
    press(page, "Show the newest lines")
    expect(output).to_contain_text("the last line")
    expect(note).to_contain_text("This is the end of the output")


def test_failure_of_several_attempts_reads_as_a_sentence(page, served):
    visit(page, f"{served.url}/#/twice/{ended(served, 'twice')}")
    expect(page.locator(".notice.bad")).to_contain_text("The last of 2 attempts failed with exit code 3")
    expect(card(page, "Events")).to_contain_text("The run failed in the last of 2 attempts with exit code 3.")


@pytest.mark.usefixtures("failing_requests")
def test_output_is_followed_and_run_is_cancelled_across_a_change_of_leader(page, job, tmp_path):
    script = "trap 'echo cleaning; hold cleanup; exit 1' TERM; echo before; hold first; echo after; hold"
    with cluster(tmp_path, {"long": ONCE | {"Command": job.command(script)}}) as nodes:
        leader, shown, _ = nodes.leader_first()
        run = shown.trigger("long")
        job.ready("first")
        visit(page, f"{shown.url}/#/long/{run}")
        output = page.get_by_role("log")
        expect(output).to_have_text("before")
        press(page, "Cancel")
        leader.kill()
        job.release("first")
        expect(page.locator("#nodes")).to_contain_text(f"{leader.name} unreachable")
        expect(output).to_have_text("before after")
        confirm(page, "Cancel run")
        expect(status(page)).to_have_text("Stopping")
        expect(output).to_have_text("before after cleaning")
        job.release("cleanup")
        expect(status(page)).to_have_text("Cancelled")
        assert len(job.pids("first")) == 1


@pytest.fixture(scope="module")
def engine():
    with real_engine("podman") as running:
        running.load_busybox("busybox:2")
        yield running


@pytest.fixture(scope="module")
def on_containers(engine, tmp_path_factory):
    definition = ONCE | {
        "Image": BUSYBOX,
        "ImagesWhitelist": ["busybox:*"],
        "Command": ["sleep", "86400"],
        "Container": {"Network": "host"},
        "Resources": {"Limits": {"memory": "64Mi"}},
    }
    with node_on(engine, tmp_path_factory.mktemp("containers"), {"render": definition}) as running:
        yield running


def open_options(page, served):
    visit(page, f"{served.url}/#/render")
    press(page, "Trigger")
    form = page.get_by_role("dialog")
    form.get_by_text("More options").click()
    return form


@pytest.mark.usefixtures("failing_requests")
def test_image_and_resources_reach_the_container(page, engine, on_containers):
    form = open_options(page, on_containers)
    image, memory = form.get_by_label("Image"), form.get_by_label("memory limit")
    image.fill("alpine:3")
    press(form, "Check")
    expect(image).to_have_attribute("aria-invalid", "true")
    image.fill("busybox:2")
    memory.fill("1Gi")
    press(form, "Check")
    expect(memory).to_have_attribute("aria-invalid", "true")
    memory.fill("32Mi")
    confirm(page, "Trigger")
    run = next(on_containers.client.runs(job="render"))
    visit(page, f"{on_containers.url}/#/{run.ref}")
    expect(status(page)).to_have_text("Running")
    expect(fact(card(page, "Definition"), "Image")).to_have_text("busybox:2")
    expect(card(page, "Definition")).to_contain_text("32Mi")
    [container] = (engine.inspect(name) for name in engine.names() if run.id in name)
    assert container["Config"]["Image"].endswith("busybox:2")
    assert container["HostConfig"]["Memory"] == 32 << 20
    on_containers.client.delete(run)


def test_run_whose_image_never_came_has_not_run(page, on_containers):
    run = on_containers.trigger("render", Image="busybox:absent")
    on_containers.until_status("render", run, "ImagePullBackOff")
    on_containers.client.cancel(run)
    visit(page, f"{on_containers.url}/#/render/{run}")
    expect(status(page)).to_have_text("Cancelled")
    expect(fact(page, "Got a slot")).to_be_visible()
    expect(fact(page, "Ran")).to_have_count(0)
    expect(card(page, "Timeline")).not_to_contain_text("restart")
    visit(page, f"{on_containers.url}/#runs")
    expect(row(page, run)).to_contain_text("Cancelled")
    expect(row(page, run).locator("[data-label=Ran]:not(:empty)")).to_have_count(0)
