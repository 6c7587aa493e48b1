"""The list of runs: its download, filters that are pasted from its rows, and a retry that is refused."""

import csv
import io
import json

import pytest
from playwright.sync_api import expect

from tests.e2e.dashboard.support.browser import NARROW, card, fact, keep_signed_in, press, row, visit
from tests.e2e.dashboard.support.jobs import FAILS, WAITS, ended, post
from tests.support.nodes import configuration, node
from tests.support.processes import until

ACME = "Acme, Inc"
READER = "reader-token-0123456789abcdefghijk"
PARAMETERS = {"CUSTOMER": {"Shown": True}, "SECRET": {}}
BILLS = 'echo "billing $*"; echo "$CUSTOMER is locked;=1+1"; exit 3'
JOBS = {
    "bill": FAILS | {"Command": ["sh", "-c", BILLS, "sh"], "Parameters": PARAMETERS},
    "report": WAITS | {"Parameters": PARAMETERS},
    "label": {"Command": ["true"], "Parameters": PARAMETERS},
    "dump": FAILS | {"Command": ["test", "-e"]},
}


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    (tokens := tmp_path_factory.mktemp("access") / "tokens").write_text(f"ada:{READER} read\n")
    with node(tmp_path_factory.mktemp("node"), JOBS, SlimFaas__AccessTokenFile=str(tokens)) as running:
        yield running


@pytest.fixture(scope="module")
def runs(served):
    """The ids of two failures by their customers, and of a cancelled run."""
    failed = {
        name: ended(served, "bill", "a b", "--to", "2026-03-01", Parameters={"CUSTOMER": name, "SECRET": "hunter2"})
        for name in (ACME, "=Zeta")
    }
    until(lambda: all("Output" in each for each in served.get("/runs?job=bill&tail=1")), "the output is kept")
    served.client.cancel(cancelled := served.trigger("report"))
    return failed | {"cancelled": cancelled}


def listed(page):
    return card(page, "Results").locator("td.run-id a")


def downloaded(page):
    with page.expect_download() as saved:
        press(page, "Download CSV")
    return list(csv.DictReader(io.StringIO(saved.value.path().read_text())))


def search(page, served, label, text):
    visit(page, f"{served.url}/#runs")
    page.get_by_label(label).fill(text)
    press(page, "Search")


def test_download_has_the_parameters_and_the_error(page, served, runs):
    visit(page, f"{served.url}/#runs?job=bill")
    zeta, acme = downloaded(page)
    assert json.loads(acme["Parameters"]) == {"CUSTOMER": ACME, "SECRET": "hunter2"}
    assert acme["Error"] == "exit 3: Acme, Inc is locked;'=1+1"
    assert zeta["Error"].startswith("exit 3: =Zeta")


def test_download_lacks_the_values_that_the_viewer_may_not_see(page, served, runs):
    keep_signed_in(page, READER)
    visit(page, f"{served.url}/#runs?job=bill")
    assert [json.loads(each["Parameters"]) for each in downloaded(page)] == [{"CUSTOMER": "=Zeta"}, {"CUSTOMER": ACME}]


def test_download_follows_a_filter_that_is_only_typed(page, served, runs):
    visit(page, f"{served.url}/#runs?reason=Cancelled")
    page.get_by_label("Reason").clear()
    page.get_by_label("Parameter").fill(f"CUSTOMER='{ACME}'")
    assert [each["Id"] for each in downloaded(page)] == [runs[ACME]]
    expect(listed(page)).to_have_text([runs[ACME]])


def test_download_of_changes_follows_a_filter_that_is_only_typed(page, served):
    visit(page, f"{served.url}/#changes")
    page.get_by_label("Caller").fill("nobody")
    assert downloaded(page) == []


@pytest.mark.parametrize(
    ("label", "text", "found"),
    [
        ("Parameter", f"CUSTOMER='{ACME}'", ACME),
        ("Parameter", f"CUSTOMER={ACME}", ACME),
        ("Parameter", f"CUSTOMER='{ACME}' SECRET=hunter2", ACME),
        ("Reason", "cancelled", "cancelled"),
    ],
)
def test_pasted_filter_finds_its_row(page, served, runs, label, text, found):
    search(page, served, label, text)
    expect(listed(page)).to_have_text([runs[found]])


@pytest.mark.parametrize("value", ['"x"', "'q'", r"a\ b", "a B=c"])
def test_parameter_that_is_typed_as_it_is_finds_its_run(page, served, value):
    run = served.client.request("POST", "/job/label", {"Parameters": {"CUSTOMER": value}}).body["Id"]
    search(page, served, "Parameter", f"CUSTOMER={value}")
    expect(listed(page)).to_have_text([run])


@pytest.mark.parametrize(
    ("text", "values"),
    [
        ("CUSTOMER=18 SECRET=s", {"CUSTOMER": "18", "SECRET": "s"}),
        ('CUSTOMER="c d"', {"CUSTOMER": "c d"}),
        ("CUSTOMER='e f'", {"CUSTOMER": "'e f'"}),
    ],
)
def test_ambiguous_parameter_offers_its_other_meaning(page, served, text, values):
    run = served.client.request("POST", "/job/label", {"Parameters": values}).body["Id"]
    search(page, served, "Parameter", text)
    card(page, "Results").get_by_role("link", name="search for").click()
    expect(listed(page)).to_have_text([run])


@pytest.mark.parametrize(
    ("text", "offer"),
    [
        ("report/ada+1@example.com:eu", "show its runs"),
        ("report / acme", "show its runs"),
        ("1 of 3 items", "ItemsFailed"),
        ("1 of 1 item", "ItemsFailed"),
    ],
)
def test_pasted_words_get_a_hint(page, served, text, offer):
    search(page, served, "Arguments or id", text)
    expect(card(page, "Results").get_by_role("link", name=offer)).to_be_visible()


def test_pasted_input_leads_to_its_row(page, served, runs):
    visit(page, f"{served.url}/#runs")
    for text in (row(page, runs[ACME]).locator("code").first.inner_text(), f"CUSTOMER='{ACME}'"):
        search(page, served, "Arguments or id", text)
        page.get_by_role("link", name="search for that input").click()
        expect(listed(page)).to_have_text([runs[ACME]])


@pytest.mark.parametrize("label", ["Reason", "Arguments or id"])
def test_pasted_cause_leads_to_its_reason(page, served, runs, label):
    search(page, served, label, "exit 3")
    expect(card(page, "Results")).to_contain_text("No runs match. “exit 3” is among the runs with the reason")
    page.get_by_role("link", name="BackoffLimitExceeded").click()
    expect(row(page, runs[ACME])).to_be_visible()


def test_search_says_where_it_has_looked(page, served):
    search(page, served, "Arguments or id", "is locked")
    expect(card(page, "Results")).to_contain_text("not in the names of jobs, errors or output")


def test_pasted_schedule_is_found_with_its_runs(page, served):
    for alias, customer in (("customer-17", "Bea & Co"), ("customer-170", "170")):
        body = {"Schedule": "@yearly", "Parameters": {"CUSTOMER": customer}}
        served.client.request("PUT", f"/job-schedules/report/{alias}", body)
    run = post(served, "/job-schedules/report/customer-17/run")["Id"]
    for text in ("report/customer-17", "CUSTOMER='Bea & Co'"):
        visit(page, f"{served.url}/#schedules")
        page.get_by_label("Text").fill(text)
        press(page, "Search")
        expect(card(page, "All schedules").locator("tbody tr")).to_have_count(1)
        expect(card(page, "All schedules")).to_contain_text("CUSTOMER='Bea & Co'")
    search(page, served, "Arguments or id", "report/customer-17")
    page.get_by_role("link", name="show its runs").click()
    expect(listed(page)).to_have_text([run])


def test_dismissed_failure_is_marked_unless_its_work_was_done_before(page, served, tmp_path):
    done = ended(served, "dump", tmp_path / "file")
    (tmp_path / "file").touch()
    ended(served, "dump", tmp_path / "file")
    failed = ended(served, "dump", tmp_path / "other")
    visit(page, f"{served.url}/#runs?job=dump")
    expect(row(page, failed).locator(".status.bad")).to_have_text("Failed")
    post(served, "/queues/dump/dismiss", {"Reason": "a ticket"})
    expect(row(page, failed).locator(".badge")).to_have_text(["Dismissed"])
    expect(row(page, failed).locator(".status.neutral")).to_have_text("Failed")
    expect(row(page, done).locator(".badge")).to_have_text(["Work done"])


def test_line_of_output_is_set_apart_from_the_input(page, served, runs):
    visit(page, f"{served.url}/#runs?job=bill")
    label = row(page, runs[ACME]).locator(".run-error").evaluate("(each) => getComputedStyle(each, '::before').content")
    assert label == '"Output: "'


def test_parameter_fits_its_field(page, served):
    page.set_viewport_size({"width": 1280, "height": 800})
    visit(page, f"{served.url}/#runs?param=CUSTOMER%3D17")
    field = page.get_by_label("Parameter")
    field.focus()
    assert field.evaluate("(input) => input.scrollWidth - input.clientWidth") == 0


def test_line_does_not_break_inside_an_option(page, served, runs):
    fault = {"Kind": "WorkLate", "Severity": "Fault", "Job": "bill", "Text": "late", "Subject": "", "Nodes": []}
    remedy = "slimjobs schedule make-up bill --from 2026-03-01 --to 2026-03-04"
    page.route("**/attention*", lambda route: route.fulfill(json=[fault | {"Remedy": remedy, "Timestamp": 0}]))
    page.set_viewport_size(NARROW)
    lines_of_option = """(code) => Array.from({ length: 30 }, (_, extra) => {
        Object.assign(code.style, { display: "block", width: `${11 + extra}ch` });
        const texts = document.createTreeWalker(code, NodeFilter.SHOW_TEXT);
        while (!texts.nextNode().data.includes("--to"));
        const [range, at] = [new Range(), texts.currentNode.data.indexOf("--to")];
        range.setStart(texts.currentNode, at);
        range.setEnd(texts.currentNode, at + 4);
        return range.getClientRects().length;
    })"""
    visit(page, served.url)
    assert set(card(page, "Needs attention").locator("li .quiet").evaluate(lines_of_option)) == {1}
    visit(page, f"{served.url}/#/bill/{runs[ACME]}")
    for code in (card(page, "Definition").locator("code").first, fact(page, "Arguments").locator("code")):
        assert set(code.evaluate(lines_of_option)) == {1}
    expect(fact(page, "Arguments")).to_have_text("'a b' --to 2026-03-01")


@pytest.mark.usefixtures("failing_requests")
def test_refused_retry_says_that_none_was_retried_and_names_the_runs(page, tmp_path):
    def allowing(*regions):
        job = WAITS | {"Parameters": {"REGION": {"Enum": regions}}}
        return configuration({"sync": job})

    with node(tmp_path, SlimFaas__JobsConfiguration=allowing("eu", "us")) as own:
        post(own, "/jobs", [{"Name": "sync", "Parameters": {"REGION": each}} for each in ["us"] * 265 + ["eu"] * 5])
        post(own, "/runs/cancel?job=sync")
    with node(tmp_path, SlimFaas__JobsConfiguration=allowing("eu")) as own:
        until(
            lambda: (
                "us"
                not in json.dumps(own.get("/jobs/status?job=sync&rows=0")["Definitions"][0]["Definition"]["Parameters"])
            ),
            "the new definition",
        )
        refused = {each["Id"] for each in own.get("/runs?param=REGION%3Dus&limit=1000")}
        visit(page, f"{own.url}/#runs?reason=Cancelled")
        page.get_by_label("Select all runs of this page").check()
        press(page, "Select all that match")
        press(card(page, "Selection"), "Retry")
        dialog = page.get_by_role("dialog")
        press(dialog, "Retry 270 runs")
        expect(dialog.get_by_role("alert")).to_contain_text("No run was retried, because 265 of 270 runs were refused.")
        expect(dialog).to_contain_text("265 runs: ")
        dialog.get_by_text("259 further runs").click()
        assert set(dialog.get_by_role("link").all_inner_texts()) == refused
        assert own.get("/runs?status=Queued") == []
