"""The overview of a copy that was recovered with `--paused`."""

from playwright.sync_api import expect

from tests.e2e.dashboard.support.browser import visit
from tests.support.nodes import node, slimjobs

JOBS = {"report": {"Command": ["true"]}}


def test_overview_says_that_the_copy_is_paused_and_resumes_it(page, tmp_path):
    with node(tmp_path, JOBS) as service:
        service.settle()
        service.stop()
        assert slimjobs("cluster", "recover", "--paused", "--yes", "--directory", str(tmp_path)).returncode == 0
        service.start()
        run = service.trigger("report")
        visit(page, service.url)
        notice = page.get_by_role("listitem").filter(has_text="No run starts and no notification is sent")
        expect(notice).to_contain_text("slimjobs pool resume all")
        notice.get_by_role("button", name="Resume pool all").click()
        service.until_status("report", run, "Succeeded")
        expect(notice).to_have_count(0)
