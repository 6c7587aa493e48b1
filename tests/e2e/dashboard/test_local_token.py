"""A viewer on the node's machine who is not trusted gets no all-clear, and signs in with the file `local-token`."""

import re

import pytest
from playwright.sync_api import expect

from tests.e2e.dashboard.support.browser import card, confirm, press, visit
from tests.e2e.dashboard.support.jobs import FAILS, ended
from tests.support.nodes import node
from tests.support.ports import free_port

pytestmark = pytest.mark.usefixtures("failing_requests")

JOBS = {"dump": {**FAILS, "Visibility": "Private"}}
UNTRUSTED = {"SlimFaas__TrustedNetworks": "192.0.2.0/24"}
NO_ALL_CLEAR = "You see only public jobs, so this page cannot tell you whether anything else needs attention."


@pytest.fixture
def served(tmp_path):
    """`dump` has failed. The browser's address is not trusted."""
    with node(tmp_path, JOBS, SlimFaas__HttpPort=free_port()) as running:
        ended(running.ready(), "dump")
        running.stop()
        running.start(**UNTRUSTED)
        yield running.ready()


def sign_in(page, served):
    press(page.get_by_role("main"), "Sign in")
    token = page.get_by_label("Token")
    expect(token).to_have_accessible_description(re.compile("local-token in the node's data directory"))
    token.fill((served.directory / "local-token").read_text())
    confirm(page, "Sign in")
    expect(card(page, "Needs attention")).to_contain_text("dump failed")


def test_external_viewer_gets_no_all_clear_and_signs_in(page, served):
    for view in ("runs", "runs?status=Failed", "schedules", "changes", "events", "at", "/"):
        visit(page, f"{served.url}/#{view}")
        expect(page.get_by_role("main")).to_contain_text("as far as you may see. Sign in to see more.")
    expect(page.locator(".notice")).to_contain_text(NO_ALL_CLEAR)
    expect(page.locator(".page-header .details")).to_have_count(0)
    expect(card(page, "Needs attention")).to_have_count(0)
    sign_in(page, served)
    expect(page.get_by_text(NO_ALL_CLEAR)).to_have_count(0)


def test_viewer_who_cannot_sign_in_is_told_why_it_is_external(page, served):
    remote = served.get("/whoami") | {"SignIn": False, "TokenKinds": []}
    page.route("**/whoami", lambda route: route.fulfill(json=remote))
    visit(page, served.url)
    expect(page.locator(".notice")).to_have_text(f"{NO_ALL_CLEAR} {remote['Reason']}")


def test_any_read_after_a_restart_signs_out_instead_of_giving_an_all_clear(page, served):
    visit(page, served.url)
    sign_in(page, served)
    # The page misses the restart, as it does a quick one, so it has no reason to ask who the viewer is.
    unchanged = served.get("/log/index")
    page.route("**/log/index*", lambda route: route.fulfill(json=unchanged))
    page.route("**/whoami", lambda route: route.abort())
    with page.expect_response("**/log/index*"):
        pass
    served.stop()
    served.start(**UNTRUSTED)
    served.ready()
    page.evaluate("location.hash = '#/?period=7d'")
    expect(page.locator(".toast")).to_have_text(re.compile("no longer accepts your token"))
    expect(page.get_by_role("main")).not_to_contain_text("Nothing needs attention")
    assert "dump" not in page.content()
    page.unroute_all(behavior="ignoreErrors")
    sign_in(page, served)


def test_stale_token_does_not_lock_out_the_nodes_own_user(page, tmp_path):
    (tmp_path / "tokens").write_text("alice:a-token-of-alice-0123456789abcdefghij\n")
    with node(tmp_path / "data", JOBS, SlimFaas__AccessTokenFile=str(tmp_path / "tokens")) as own:
        page.goto(f"{own.ready().url}/whoami")  # an open dashboard could find the token before the visit does
        page.evaluate("localStorage.setItem('slimjobs.token /', 'of-an-earlier-start')")
        visit(page, own.url)
        expect(page.locator(".toast")).to_have_text(re.compile("no longer accepts your token"))
        expect(card(page, "Jobs")).to_contain_text("dump")
        assert page.evaluate("localStorage.length") == 0
        page.close()
