"""A viewer follows the form for a schedule that a CronJob on a real API server declares."""

import json
from contextlib import closing

import pytest
from playwright.sync_api import expect

from tests.cluster.api import by_kubeconfig
from tests.core.orchestrators.kubernetes.support.cron_jobs import ADOPT, cron_job
from tests.e2e.dashboard.support.browser import card, confirm, row, visit
from tests.e2e.support.any_cluster import Namespace, serving
from tests.e2e.support.namespaces import temporary_namespace

ANNOTATION = "SlimFaas/Schedules"
LEAP_DAY = "0 3 29 2 *"
LATER = "30 4 29 2 *"


@pytest.fixture(scope="module")
def installation(kubeconfig, tmp_path_factory):
    with by_kubeconfig(kubeconfig) as admin, temporary_namespace(admin) as name:
        namespace = Namespace(kubeconfig, admin, name)
        with serving(namespace, tmp_path_factory.mktemp("cron") / "data", {}) as node:
            yield namespace, node


@pytest.mark.usefixtures("failing_requests")  # the edit gives the schedule a new id while the page reads the old one
@pytest.mark.parametrize("name", ["annotated", "adopted"])
def test_keys_from_the_form_change_the_schedule(page, installation, name):
    namespace, node = installation
    annotations = ADOPT if name == "adopted" else {ANNOTATION: json.dumps([{"Schedule": LEAP_DAY}])}
    namespace.post("batch", "cronjobs", cron_job(name, annotations=annotations, spec={"schedule": LEAP_DAY}))
    with closing(page):
        visit(page, f"{node.url}/#schedules")
        listed = row(page, name)
        expect(listed.get_by_role("button")).to_have_text(["Run now", "Edit", "Pause"])
        listed.get_by_role("button", name="Edit").click()
        form = page.get_by_role("dialog")
        expect(form).to_contain_text("spec.schedule" if name == "adopted" else ANNOTATION)
        expect(form.get_by_role("button")).to_have_text(["Close"])
        form.get_by_label("Schedule", exact=True).fill(LATER)
        expect(form.locator("pre")).to_contain_text(LATER)
        entry = json.loads(f"{{{form.locator('pre').inner_text()}}}")
        confirm(page, "Close")

        change = {"metadata": {"annotations": {ANNOTATION: json.dumps([entry])}}}
        if name == "adopted":
            change = {"spec": {"schedule": entry["Schedule"]}}
        assert namespace.api.request("PATCH", namespace.path("batch", "cronjobs", name), change).status == 200
        listed.get_by_role("link", name="04:30").click()
        changes = card(page, "Changes").locator("td[data-label=Change]")
        expect(changes).to_have_text(["Schedule added", "Schedule removed", "Schedule added"])
