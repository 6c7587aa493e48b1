"""The entries of "Needs attention" that only Kubernetes causes, on the real control plane."""

import re
from contextlib import closing, contextmanager

import pytest
from playwright.sync_api import expect

from tests.e2e.dashboard.support.axe import overflowing, violations
from tests.e2e.dashboard.support.browser import NARROW, WIDE, card, visit
from tests.e2e.support.any_cluster import Namespace, serving
from tests.e2e.support.manifests import NAMESPACE, SLIMFAAS_RULES, one, path_of
from tests.e2e.support.namespaces import temporary_namespace
from tests.e2e.support.node_pods import ACCOUNT, PODS, pod_by_name
from tests.e2e.support.unstarted import JOB, why, with_pod
from tests.support.clocks import MovableClock
from tests.support.jobs import HeldJob
from tests.support.nodes import configuration


@pytest.fixture
def clock(tmp_path):
    return MovableClock(tmp_path)


@pytest.fixture
def start(plane, admin, clock, tmp_path):
    """Starts a node with the job `sync`. A second start continues the first one's data."""
    with temporary_namespace(admin) as name:
        namespace = Namespace(plane.kubeconfig("admin"), admin, name)

        @contextmanager
        def serve(job):
            with serving(
                namespace, tmp_path / "data", {"sync": job}, no_proxy="127.0.0.1", **clock.environment
            ) as node:
                yield node

        yield serve


def line_of(page, node, kind):
    """Wait for the entry of this kind. Returns it and its line, which must have its whole remedy."""
    [entry] = node.until(lambda: [each for each in node.get("/attention") if each["Kind"] == kind], f"it has {kind}")
    visit(page, node.url)
    line = card(page, "Needs attention").get_by_role("listitem").filter(has_text=entry["Remedy"])
    expect(line.locator("span.bad")).to_be_visible()
    expect(page.locator(".page-header")).not_to_contain_text("Nothing needs attention")
    for size in (NARROW, WIDE):
        page.set_viewport_size(size)
        assert overflowing(page) == []
    assert violations(page) == []
    return entry, line


def test_blocked_run_has_the_message_of_kubernetes_and_leads_to_the_run(page, start, clock):
    with start(with_pod(serviceAccountName="nobody")) as node, closing(page):
        run = node.trigger("sync")
        node.until(lambda: "Error creating" in why(node, "sync", run), "its pod is refused")
        clock.shift(61)
        _, line = line_of(page, node, "RunBlocked")
        expect(line).to_contain_text(re.compile('^sync: unable to start .* service account is missing: .*"nobody" not'))
        expect(line.locator("time")).to_have_count(1)
        line.get_by_role("link", name="Open run").click()
        expect(page.get_by_role("heading", level=1)).to_contain_text(run)
        expect(page.get_by_role("main")).to_contain_text('"nobody" not found')


def test_missing_image_has_the_advice_for_a_corrected_job_and_leads_to_the_runs(page, start):
    with start({"Image": "nobody/has:this"}) as node:
        run = node.trigger("sync")
        node.until_status("sync", run, "ImagePullBackOff")
    with start(JOB) as node, closing(page):
        entry, line = line_of(page, node, "ImageNotPulled")
        assert "slimjobs cancel" in entry["Remedy"]
        expect(line).to_contain_text("sync cannot pull its image")
        line.get_by_role("link", name="Open runs").click()
        card(page, "Results").get_by_role("link", name=run).click()
        expect(page.get_by_role("main")).to_contain_text("no such image: nobody/has:this")


def test_stuck_run_leads_to_the_run_and_ends_with_its_pod(page, start, clock, tmp_path):
    held = HeldJob(tmp_path)
    job = with_pod(terminationGracePeriodSeconds=600) | {"Command": held.command('trap "" TERM; hold')}
    with start(job) as node, closing(page):
        run = node.trigger("sync")
        held.ready()
        node.until_status("sync", run, "Running")
        node.client.cancel(run)
        clock.shift(900)
        node.until(lambda: "does not terminate" in why(node, "sync", run), "its pod is overdue")
        _, line = line_of(page, node, "RunStuck")
        expect(line).to_contain_text("switch it off, and only then delete that Node")
        expect(line.get_by_role("link", name="Open run")).to_have_attribute("href", f"#/sync/{run}")
        held.release()
        expect(line).to_have_count(0)


def test_faults_of_the_installation_have_the_lines_to_add(page, plane, admin, demo, tmp_path):
    role = f"{path_of(one(demo, 'Role', ACCOUNT))}/{ACCOUNT}"
    assert admin.request("PATCH", role, {"rules": SLIMFAAS_RULES}).status == 200
    environment = {
        "SlimFaas__JobsConfiguration": configuration({"sync": JOB}),
        "SlimFaas__HttpPort": "0",
        "SlimFaas__TrustedNetworks": "127.0.0.0/8",
    }
    with pod_by_name(plane, NAMESPACE, PODS[0], environment, tmp_path / "pod") as node, closing(page):
        _, line = line_of(page, node.ready(), "PodsNotGated")
        expect(line).to_contain_text(re.compile(r"^The service may not patch pods.*verbs: \[patch\]"))
        _, line = line_of(page, node, "NoVolume")
        expect(line).to_contain_text(re.compile(r"^The data directory is on no volume.*volumeMounts"))
