"""What external callers see, signing in, and the page behind a path prefix."""

import json
import re

import pytest
from playwright.sync_api import expect

from tests.e2e.dashboard.support.browser import card, confirm, fact, press, row, visit
from tests.e2e.dashboard.support.jobs import FAILS, SLEEPS, ended
from tests.e2e.dashboard.support.prefix_proxy import prefix_proxy
from tests.support.nodes import node
from tests.support.processes import until

TOKEN = "a-token-of-alice-0123456789abcdefghij"
JOBS = {
    "open": {**FAILS, "AllowedOverrides": ["Args"], "NumberParallelJob": 2, "Visibility": "Public"},
    "secret": {**SLEEPS, "Visibility": "Private"},
}
SCHEDULES = {"open": [{"Schedule": "0 0 29 2 *"}]}


@pytest.fixture(scope="module")
def tokens(tmp_path_factory):
    path = tmp_path_factory.mktemp("access") / "tokens"
    path.write_text(f"alice:{TOKEN}\n")
    return path


@pytest.fixture(scope="module")
def served(tmp_path_factory, tokens):
    settings = {
        "SlimFaas__TrustedNetworks": "192.0.2.0/24",
        "SlimFaas__AccessTokenFile": str(tokens),
        "SlimFaas__JobsConfiguration": json.dumps({"Configurations": JOBS, "Schedules": SCHEDULES}),
    }
    with node(tmp_path_factory.mktemp("node"), **settings) as running:
        yield running


def sign_in(page, token=TOKEN, *, lasting=False):
    press(page.get_by_role("banner"), "Sign in")
    page.get_by_label("Token").fill(token)
    page.get_by_label("Stay signed in").set_checked(lasting)
    confirm(page, "Sign in")
    expect(page.get_by_role("button", name="Sign out")).to_be_visible()


def test_external_caller_has_no_dead_buttons(page, served):
    """No request of this test may fail."""
    headers = {"Authorization": f"Bearer {TOKEN}"}
    internal = ended(served, "open", headers=headers)
    own = ended(served, "open")
    for view in ("runs", "schedules", "changes", "events", "at", "/"):
        visit(page, f"{served.url}/#{view}")
        expect(page.get_by_role("main")).not_to_contain_text("secret")
        expect(page.get_by_role("checkbox").or_(page.get_by_label("Caller"))).to_have_count(0)
    expect(page.locator("#nodes")).to_be_empty()
    expect(page.get_by_role("main").get_by_role("button")).to_have_text(["Sign in", "Trigger"])
    card(page, "Jobs").get_by_role("link", name="open").click()
    expect(page.get_by_role("main").get_by_role("button")).to_have_text(["Trigger", "Add schedule"])
    press(page, "Trigger")
    expect(page.get_by_role("dialog").locator("label")).to_have_text(["Arguments"])
    confirm(page, "Trigger")
    visit(page, f"{served.url}/#/open/{internal}")
    expect(page.get_by_role("button", name="Retry")).to_have_count(0)
    visit(page, f"{served.url}/#/open/{own}")
    press(page, "Retry")
    expect(fact(page, "Retry of")).to_have_text(own)


@pytest.mark.usefixtures("failing_requests")
def test_sign_in_names_a_setting_only_on_request(page, served):
    visit(page, served.url)
    press(page.get_by_role("banner"), "Sign in")
    dialog = page.get_by_role("dialog")
    expect(dialog.locator("p").first).to_have_text("You see only public jobs. Enter a token to see more.")
    expect(page.get_by_label("Token")).to_be_focused()
    reason = dialog.get_by_text("SlimFaas__TrustedNetworks")
    expect(reason).to_be_hidden()
    dialog.get_by_text("Why do I need one?").click()
    expect(reason).to_be_visible()


@pytest.mark.usefixtures("failing_requests")
def test_sign_in_shows_private_job_and_names_actor(page, served):
    urls = []
    page.on("request", lambda request: urls.append(request.url))
    visit(page, f"{served.url}/#/secret")
    expect(page.get_by_role("main")).to_contain_text("private")
    press(page.get_by_role("main"), "Sign in")
    for token, message in (("wrong", "does not accept"), ("två ord", "only ASCII")):
        page.get_by_label("Token").fill(token)
        page.keyboard.press("Enter")
        expect(page.get_by_label("Token")).to_have_accessible_description(re.compile(message))
    page.get_by_label("Token").fill(f" {TOKEN} ")
    confirm(page, "Sign in")
    expect(page.get_by_role("button", name="Sign out")).to_be_visible()
    press(page, "Trigger")
    confirm(page, "Trigger")
    row(card(page, "Runs"), "alice").get_by_role("link").click()
    page.reload()
    expect(page.get_by_role("log")).to_have_text("started")
    assert TOKEN not in json.dumps([urls, page.context.storage_state()])
    press(page, "Sign out")
    expect(page.get_by_role("heading", level=1)).to_have_text("Not found")
    page.go_back()
    expect(page.get_by_role("heading", level=1)).to_have_text("Not allowed")


@pytest.mark.usefixtures("failing_requests")  # an update may be sent just after the token is gone
def test_dialog_of_new_caller_stays_open(page, served):
    visit(page, served.url)
    sign_in(page)
    held = []

    def hold_first_external(route):
        if held or "authorization" in route.request.headers:
            route.continue_()
        else:
            held.append(route)

    page.route("**/log/index*", hold_first_external)
    press(page, "Sign out")
    until(lambda: page.title() and held, "the wait is held")  # routes run only during a call to the browser
    press(page, "Switch to the dark theme")  # draws the page before that wait ends
    press(page.get_by_role("banner"), "Sign in")
    with page.expect_request("**/log/index*"):  # the next wait
        held[0].continue_()
    page.unroute_all(behavior="ignoreErrors")
    expect(page.get_by_role("dialog")).to_be_visible()


def test_cluster_is_not_read_between_signing_out_and_the_new_identity(page, served):
    page.clock.install()
    visit(page, served.url)
    sign_in(page)
    expect(card(page, "Jobs")).to_contain_text("secret")
    delayed, without_token = [], []
    page.route("**/whoami*", lambda route: delayed.append(route), times=1)
    page.on("request", lambda sent: "authorization" in sent.headers or without_token.append(sent.url))
    press(page, "Sign out")
    until(lambda: page.title() and delayed, "it asks who the viewer is")
    page.clock.set_system_time(page.evaluate("Date.now()") / 1000 + 10)  # the cluster is read every 10 s
    page.clock.run_for(1100)
    delayed[0].continue_()
    expect(page.get_by_role("banner").get_by_role("button", name="Sign in")).to_be_visible()
    assert [url for url in without_token if "/cluster" in url] == []


def test_lasting_sign_in_covers_all_tabs(context, page, served):
    visit(page, served.url)
    sign_in(page, lasting=True)
    other = context.new_page()
    visit(other, served.url)
    expect(card(other, "Jobs")).to_contain_text("secret")
    press(page, "Sign out")
    expect(card(other, "Jobs").locator("a.job")).to_have_text(["open"])


@pytest.mark.usefixtures("failing_requests")
def test_revoked_token_signs_out(page, served, tokens):
    token = "a-token-of-bob-0123456789abcdefghijkl"
    tokens.write_text(f"alice:{TOKEN}\nbob:{token}\n")
    headers = {"Authorization": f"Bearer {token}"}
    until(lambda: served.client.request("GET", "/whoami", None, headers).body["Internal"], "the file is read again")
    visit(page, served.url)
    sign_in(page, token)
    tokens.write_text(f"alice:{TOKEN}\n")
    expect(page.get_by_text("no longer accepts your token")).to_be_visible()
    expect(card(page, "Jobs").locator("a.job")).to_have_text(["open"])


def test_page_works_behind_path_prefix(page, served):
    with prefix_proxy(served.port, "/tools/jobs") as url:
        visit(page, url)
        sign_in(page)
        press(page, "Trigger open")
        confirm(page, "Trigger")
        page.locator(".toast").get_by_role("link").click()
        expect(page.get_by_role("log")).to_have_text("broken")
        press(page, "Retry")
        expect(fact(page, "Retry of")).to_be_visible()
        assert page.url.startswith(url)
        page.close()
