"""The digests of a run's images on its page."""

from playwright.sync_api import expect

from tests.e2e.dashboard.support.browser import card, visit
from tests.support.nodes import node

OLD, NEW = (f"sha256:{digit * 64}" for digit in "ab")


def test_attempts_are_named_only_if_their_images_differ(page, tmp_path):
    def add_digests(route):  # processes have none
        run = route.fetch().json()
        starts = [each for each in run["Events"] if each["Type"] == "AttemptStarted"]
        for start, digest in zip(starts, digests, strict=False):
            start["ImageDigest"] = digest
        route.fulfill(json=run)

    with node(tmp_path, {"twice": {"Command": ["false"]}}, SlimFaas__BackoffSeconds="0.1") as served:
        run, digests = served.trigger("twice"), []
        served.until_status("twice", run, "Failed")
        page.route(f"**/runs/{run}", add_digests)
        visit(page, f"{served.url}/#/twice/{run}")
        expect(card(page, "Details")).to_contain_text("Exit code")
        expect(card(page, "Details")).not_to_contain_text("Image digest")
        for first, lines in ((NEW, [NEW]), (OLD, [f"{OLD} in attempt 1", f"{NEW} in attempt 2"])):
            digests[:] = first, NEW
            page.reload()
            expect(card(page, "Details").locator("dd div", has_text="sha256")).to_have_text(lines)
        assert page.evaluate("document.documentElement.scrollWidth <= innerWidth")
        page.unroute_all(behavior="wait")
        page.goto("about:blank")
