"""The errors of failed runs in lists, and what a viewer is told about runs that it may not see."""

import re

import pytest
from playwright.sync_api import expect

from slimjobs.testing import Simulation
from tests.e2e.dashboard.support.browser import NARROW, card, keep_signed_in, press, row, visit
from tests.e2e.dashboard.support.jobs import ended, post, runs_of
from tests.support.nodes import node

TOKENS = {name: f"a-token-of-{name}-0123456789abcdefghij" for name in ("admin", "reader", "starter")}
MARKUP = "<img src=x onerror=alert(1)>"
PRIVATE = {"Visibility": "Private", "TtlSecondsAfterFinished": 3600}
MISSING = "a" * 16


def failing(script, **keys):
    return {"Command": ["sh", "-c", f"{script}; exit 3"], "BackoffLimit": 0, **PRIVATE, **keys}


JOBS = {
    "dump": failing(rf"printf 'begin\n10%%\r\033[31m{MARKUP}\033[0m\033]0;title\007\r\n\n \n'", Visibility="Public"),
    "long": failing("head -c 60000 /dev/zero | tr '\\0' x", KeepFailedOutputBytes=65536),
    "silent": failing(":"),
    "item": failing("echo bad item"),
    "album": {"GroupOf": ["item"], **PRIVATE},
}
ERRORS = {
    "item": "bad item",
    "silent": "",
    "long": f"{'x' * 300}…",
    "dump": MARKUP,
}


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    folder = tmp_path_factory.mktemp("errors")
    roles = {"admin": "", "reader": "read dump", "starter": "trigger long"}
    (folder / "tokens").write_text("".join(f"{name}:{TOKENS[name]} {role}\n" for name, role in roles.items()))
    settings = {"SlimFaas__TrustedNetworks": "none", "SlimFaas__AccessTokenFile": str(folder / "tokens")}
    with node(folder / "data", JOBS, **settings) as running:
        running.trigger("dump")  # as an external caller, so that such callers see its output
        running.headers = {"Authorization": f"Bearer {TOKENS['admin']}"}
        running.trigger("long", headers={"Authorization": f"Bearer {TOKENS['starter']}"})
        running.trigger("silent")
        post(running, "/job/album", {"Items": [{"Name": "item"}]})

        def is_complete():
            failed = running.get("/runs?status=Failed&tail=9")
            return (len(failed), sum(bool(run.get("Output")) for run in failed)) == (5, 3)

        running.until(is_complete, "all runs have failed, and their output is kept")
        yield running


def errors_in(scope):
    return scope.locator("td[data-label=Error]")


def test_lists_show_errors_and_read_each_output_once(page, served):
    keep_signed_in(page, TOKENS["admin"])
    asked = []
    page.on("request", lambda sent: re.search("tail=|/logs", sent.url) and asked.append(sent.url))
    visit(page, f"{served.url}/#runs")
    # A run without output is asked for again later, so the number of requests depends on the time.
    assert all(run["Id"] in asked[0] for run in served.get("/runs"))
    [item] = runs_of(served, "item")
    of_album = f"the item item/{item['Id']} failed (exit 3): bad item"
    assert sorted(errors_in(page).all_text_contents()) == sorted([of_album, *ERRORS.values()])
    expect(page.get_by_role("columnheader", name="Arguments")).to_have_count(0)
    assert row(page, "long").bounding_box()["height"] < 70
    page.set_viewport_size(NARROW)
    assert page.evaluate("document.documentElement.scrollWidth") == NARROW["width"]

    row(page, "album").get_by_text("1 of 1 item").click()
    expect(errors_in(card(page, "Failed items"))).to_have_text([ERRORS["item"]])
    page.evaluate("location.hash = '#/'")
    lines = card(page, "Needs attention").get_by_role("listitem")
    expect(lines.filter(has_text="dump").locator(".run-error")).to_have_text(MARKUP)
    expect(lines.filter(has_text="silent")).to_contain_text("(exit 3)")
    page.evaluate("location.hash = '#/dump'")
    expect(errors_in(card(page, "Runs"))).to_have_text([MARKUP])
    [dump] = runs_of(served, "dump")
    assert sum(dump["Id"] in url for url in asked) == 1
    assert not any("/logs" in url for url in asked)


@pytest.mark.parametrize(("viewer", "job"), [(None, "dump"), ("reader", "dump"), ("starter", "long")])
@pytest.mark.usefixtures("failing_requests")
def test_viewer_learns_nothing_about_hidden_runs_and_is_not_told_that_there_are_none(page, served, viewer, job):
    if viewer:
        keep_signed_in(page, TOKENS[viewer])
    visit(page, f"{served.url}/#runs")
    expect(errors_in(page)).to_have_text([ERRORS[job]])
    page.evaluate("location.hash = '#runs?q=absent'")
    advice = "" if viewer else " Sign in to see more."
    scope = "The search looks in arguments and parameters, not in the names of jobs, errors or output."
    expect(card(page, "Results")).to_have_text(f"No runs match, as far as you may see.{advice} {scope}")

    texts = []
    for run in (runs_of(served, "silent")[0]["Id"], MISSING):
        page.evaluate("run => location.hash = `#/silent/${run}`", run)
        expect(page.get_by_role("main")).to_contain_text(run)
        texts.append(page.get_by_role("main").inner_text().replace(run, "ID"))
    assert texts[0] == texts[1]
    assert ("The run ID is either hidden from you" if viewer else "Sign in to see the run ID") in texts[0]


@pytest.mark.usefixtures("failing_requests")
def test_link_to_a_private_run_opens_after_signing_in(page, served):
    visit(page, f"{served.url}/#/item/{runs_of(served, 'item')[0]['Id']}")
    press(page.get_by_role("main"), "Sign in")
    page.get_by_label("Token").fill(TOKENS["admin"])
    page.keyboard.press("Enter")
    expect(page.get_by_role("log")).to_have_text(ERRORS["item"])


@pytest.mark.usefixtures("failing_requests")
def test_runs_are_listed_if_their_errors_are_refused(page, served):
    keep_signed_in(page, TOKENS["admin"])
    page.route(re.compile("tail="), lambda route: route.continue_(url=route.request.url.replace("tail=", "unknown=")))
    visit(page, f"{served.url}/#runs")
    expect(row(page, "dump")).to_contain_text("exit 3")
    expect(errors_in(page)).to_have_count(0)


def test_last_line_before_a_timeout_is_no_error_and_the_page_of_the_run_has_the_reason(page):
    job = {"Command": ["export"], "ActiveDeadlineSeconds": 5400}
    with Simulation({"Configurations": {"export": job}}) as simulation:
        simulation.job("export", takes=9000, output="row 5 of 9\n")
        run = simulation.client.trigger("export")
        simulation.advance(6000)
        assert simulation.client.request("GET", "/runs?tail=1").body[0]["Output"] == "row 5 of 9\n"
        for view in ("/", "runs", "/export"):
            visit(page, f"{simulation.url}/#{view}")
            expect(page.get_by_role("main")).to_contain_text("timed out after 90 min")
            expect(page.get_by_role("main")).not_to_contain_text(re.compile("row 5|DeadlineExceeded"))
        visit(page, f"{simulation.url}/#/export/{run.id}")
        expect(page.locator(".notice.bad")).to_have_text("Timed out after 90 min (DeadlineExceeded)")
        expect(page.get_by_role("main")).to_contain_text("The run timed out after 90 min (DeadlineExceeded).")
        expect(page.get_by_role("main")).not_to_contain_text(
            re.compile("not finished|[:,] DeadlineExceeded|Retries", re.I)
        )
        expect(page.get_by_role("main")).to_contain_text("Further attempts")
        page.close()  # it would poll the ended simulation


def test_row_of_a_job_has_the_same_cause_as_its_fault(page, tmp_path):
    with node(tmp_path / "data", {"typo": {"Command": [str(tmp_path / "missing")], "BackoffLimit": 0}}) as running:
        ended(running, "typo")
        visit(page, running.url)
        expect(card(page, "Needs attention")).to_contain_text("(could not start)")
        expect(row(card(page, "Jobs"), "typo")).to_contain_text("could not start")
        page.close()  # it would poll the stopped node
