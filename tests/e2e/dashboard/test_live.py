"""The page follows the service without disturbing the viewer, and survives the loss of nodes."""

import re
from urllib.parse import urlsplit

import pytest
from playwright.sync_api import expect

from tests.e2e.dashboard.support.browser import NARROW, card, confirm, fact, press, row, visit
from tests.e2e.dashboard.support.jobs import SLEEPS, SUCCEEDS, WAITS, ended, post
from tests.e2e.dashboard.support.refusals import unavailable
from tests.support.clusters import cluster
from tests.support.nodes import node
from tests.support.ports import free_port
from tests.support.processes import paused, until

LONG_NAME = "a_very.long-name-of-a-job-that-a-cron-job-has-000052"
COUNTS = 'for line in $(seq 3000); do echo "line $line"; [ $line -lt 200 ] || sleep 0.2; done'
FLOODS = "while true; do head -c 200000 /dev/urandom | base64 -w 0; sleep 0.1; done"
JOBS = {
    "greet": SLEEPS,
    "silent": {"Command": ["/bin/true"]},
    "counts": {"Command": ["/bin/sh", "-c", COUNTS], "NumberParallelJob": 3},
    "floods": {"Command": ["/bin/sh", "-c", FLOODS]},
    "busy": SLEEPS,
    "waits": WAITS,
    LONG_NAME: SLEEPS,
    **{f"job-{number}": WAITS for number in range(40)},
}
SET_HIDDEN = "(isHidden) => { window.isHidden = isHidden; document.dispatchEvent(new Event('visibilitychange')) }"

# A hundred parts have already arrived, and each takes 10 ms.
PARTS_READ_BEFORE_A_TIMER = """async () => {
  const { openOutput } = await import("./static/lib/output-stream.js");
  let parts = 0;
  const pull = (body) => (parts < 100 ? body.enqueue(new Uint8Array(1)) : body.close());
  const realFetch = fetch;
  window.fetch = async (url, options) =>
    url === "output" ? new Response(new ReadableStream({ pull })) : realFetch(url, options);
  performance.now = () => 10 * parts;
  const output = await openOutput("output", {}, new AbortController().signal);
  const timer = new Promise((resolve) => setTimeout(() => resolve(parts)));
  await output.read(() => parts++);
  return timer;
}"""


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    with node(tmp_path_factory.mktemp("node"), JOBS) as running:
        yield running


@pytest.fixture
def start(served):
    """Starts runs, which are deleted after the test. List it before `page`, so that the page is closed by then."""
    started = []

    def start_run(job, *arguments):
        started.append(served.trigger(job, *arguments))
        served.until_status(job, started[-1], "Running")
        return started[-1]

    yield start_run
    post(served, f"/runs/delete?id={','.join(started)}")


@pytest.fixture
def no_fallback_poll(context):
    """A view also reads now and then without a change. This turns that off, so that it cannot hide a lost update."""

    def rewrite(route):
        response = route.fetch()
        script, count = re.subn(r"(?<=MAX_AGE_INTERVALS = )\d+", "1e15", response.text())
        assert count == 1
        route.fulfill(response=response, body=script)

    context.route("**/static/all.js", rewrite)


@pytest.mark.usefixtures("no_fallback_poll")
def test_updates_appear_and_link_to_output(page, served):
    visit(page, served.url)
    expect(page.locator(".figures a", has_text="Running").locator("strong")).to_have_text("0")
    expect(card(page, "Running")).to_have_count(0)
    expect(page.locator("#nodes")).to_contain_text("leader")
    running, waiting = served.trigger("greet", "first"), served.trigger("greet", "second")
    card(page, "Queued").get_by_text(waiting).click()
    expect(page.locator(".notice")).to_contain_text("The only slot of 'greet' is held")
    page.get_by_role("link", name="Events").click()
    card(page, "Latest events").get_by_text(running).first.click()
    expect(page.get_by_role("log")).to_have_text("started first")
    post(served, f"/runs/{running}/cancel")
    expect(page.locator(".page-header")).to_contain_text("Cancelled")
    page.go_back()
    page.go_back()
    expect(page.locator(".page-header")).to_contain_text("Running")
    expect(page.get_by_role("log")).to_have_text("started second")


@pytest.mark.usefixtures("no_fallback_poll")
def test_new_schedule_appears(page, served):
    visit(page, f"{served.url}/#/greet")
    expect(card(page, "Schedules")).to_contain_text("No schedules.")
    post(served, "/job-schedules/greet", {"Schedule": "30 6 * * *", "TimeZone": "Europe/Paris", "Args": ["42"]})
    expect(card(page, "Schedules")).to_contain_text("Every day at 06:30 (Europe/Paris)42")


def test_empty_output_is_named(page, served):
    visit(page, f"{served.url}/#/silent/{ended(served, 'silent')}")
    expect(card(page, "Output")).to_contain_text("This attempt wrote no output.")


@pytest.mark.usefixtures("no_fallback_poll")
def test_updates_keep_focus_selection_and_input(page, served):
    ahead, chosen = served.trigger("waits", "ahead"), served.trigger("waits", "chosen")
    visit(page, f"{served.url}/#runs?job=waits")
    page.get_by_label("Arguments or id").fill("half a wo")
    page.get_by_role("link", name=chosen).focus()
    row(page, chosen).locator("code").evaluate("(element) => getSelection().selectAllChildren(element)")
    served.client.request("DELETE", f"/job/waits/{ahead}")
    expect(row(page, served.trigger("waits"))).to_be_visible()
    expect(page.get_by_role("link", name=chosen)).to_be_focused()
    expect(page.get_by_label("Arguments or id")).to_have_value("half a wo")
    assert page.evaluate("getSelection().toString()") == "chosen"


@pytest.mark.usefixtures("no_fallback_poll")
def test_rows_stay_while_runs_are_selected(page, served):
    chosen = served.trigger("job-1")
    visit(page, f"{served.url}/#runs?job=job-1&status=Queued")
    page.get_by_label(f"Select {chosen}").check()
    later = served.trigger("job-1")
    post(served, f"/runs/{chosen}/cancel")
    expect(page.locator("tbody tr")).to_have_text([re.compile(f"Cancelled.*{chosen}")])
    expect(page.get_by_label(f"Select {chosen}")).to_be_checked()
    press(page, "Deselect")
    expect(page.locator("tbody tr")).to_have_text([re.compile(later)])


def test_output_follows_until_scrolled(start, page, served):
    visit(page, f"{served.url}/#/counts/{start('counts')}")
    output = page.get_by_role("log")
    expect(output).to_contain_text("line 203")
    assert output.evaluate("(pre) => pre.scrollHeight - pre.scrollTop - pre.clientHeight") < 2
    output.evaluate(
        "(pre) => { pre.scrollTop = 40; getSelection().setBaseAndExtent(pre.firstChild, 0, pre.firstChild, 6) }"
    )
    expect(output).to_contain_text(f"line {len(output.inner_text().splitlines()) + 10}")
    assert output.evaluate("(pre) => [pre.scrollTop, getSelection().toString()]") == [40, "line 1"]


def test_navigation_keeps_scroll_position(page, served):
    served.trigger("job-2")
    visit(page, served.url)
    link = card(page, "Queued").locator("a.id").first
    run = link.inner_text()
    link.click()
    expect(page.get_by_role("heading", name=run)).to_be_in_viewport()
    page.go_back()
    expect(card(page, "Queued").get_by_role("link", name=run)).to_be_in_viewport()


def test_long_queue_hides_neither_oldest_nor_running(start, page, served):
    running, oldest = start("busy"), served.trigger("job-39")
    post(served, "/jobs", [{"Name": name} for name in ("busy", "job-3", "job-4") for _ in range(200)])
    visit(page, served.url)
    expect(card(page, "Queued")).to_contain_text(oldest)
    expect(card(page, "Queued").get_by_role("link", name=re.compile(r"All 6\d\d"))).to_be_visible()
    page.get_by_label("Find a job").fill("bus")
    expect(card(page, "Jobs").locator("a.job")).to_have_text(["busy"])
    card(page, "Jobs").get_by_role("link", name="busy").click()
    expect(row(card(page, "Runs"), running)).to_contain_text("Running")
    expect(row(card(page, "Runs"), "#1")).to_be_visible()
    post(served, "/runs/delete?job=busy&status=Queued")


def test_long_texts_fit_narrow_screen(start, page, served):
    run = start(LONG_NAME, "x" * 500)
    page.set_viewport_size({**NARROW, "width": 360})
    for view in ("/", f"/{LONG_NAME}", f"runs?job={LONG_NAME}", f"/{LONG_NAME}/{run}"):
        visit(page, f"{served.url}/#{view}")
        status = page.locator(".status").get_by_text("Running").first
        status.scroll_into_view_if_needed()
        expect(status).to_be_in_viewport(ratio=0.95)
        assert page.evaluate("[scrollX, document.documentElement.scrollWidth]") == [0, 360]


def test_endless_output_does_not_block_page(start, page, served):
    page.goto(f"{served.url}/#/floods/{start('floods')}")
    expect(card(page, "Output")).to_contain_text("This is the end of the output")
    page.wait_for_timeout(2000)
    page.get_by_role("link", name="slimjobs").click()
    expect(page.get_by_role("heading", name="Overview")).to_be_visible()


def test_reading_output_lets_the_browser_handle_other_events(page, served):
    visit(page, served.url)
    assert page.evaluate(PARTS_READ_BEFORE_A_TIMER) <= 10


def test_hidden_tab_makes_no_requests(start, page, served):
    page.add_init_script("window.isHidden = true; Object.defineProperty(document, 'hidden', { get: () => isHidden })")
    sent, closed = [], []
    page.on("request", lambda request: request.resource_type == "fetch" and sent.append(request))
    page.on("requestfailed", lambda request: closed.append(request))
    page.on("requestfinished", lambda request: closed.append(request))
    page.goto(f"{served.url}/#/counts/{start('counts')}")
    page.wait_for_timeout(1500)
    assert sent == []
    page.evaluate(SET_HIDDEN, False)
    expect(page.get_by_role("log")).to_contain_text("line 201")
    page.evaluate(SET_HIDDEN, True)
    page.wait_for_timeout(1000)
    before = len(sent)
    page.wait_for_timeout(2500)
    assert (sent[before:], [request for request in sent if request not in closed]) == ([], [])
    lines = len(page.get_by_role("log").inner_text().splitlines())
    page.evaluate(SET_HIDDEN, False)
    expect(page.get_by_role("log")).to_contain_text(f"line {lines + 5}")


@pytest.mark.usefixtures("no_fallback_poll", "failing_requests")
def test_ten_windows_share_six_connections(start, context, served):
    failed = set()
    context.on("response", lambda each: each.status >= 400 and failed.add((each.status, urlsplit(each.url).path)))
    # Playwright gives every page the focus. On a desktop, only one window has it.
    context.add_init_script("document.hasFocus = () => window.hasFocus === true")
    run, pages = start("counts"), [context.new_page() for _ in range(10)]
    for page in pages:
        page.goto(f"{served.url}/#/counts/{run}")
    with pages[0].expect_request("**/logs?*follow=true*"):
        pages[0].evaluate("window.hasFocus = true")
    lines = len(b"".join(served.client.stream(f"/runs/{run}/logs")).splitlines()) + 10
    for page in pages:
        expect(page.get_by_role("log")).to_contain_text(f"line {lines}")
    post(served, f"/runs/{run}/cancel")
    for page in pages:
        expect(page.locator(".page-header")).to_contain_text("Cancelled")
    assert failed <= {(404, f"/job/counts/{run}")}  # it may leave the state between a page's two reads


def test_first_load_takes_few_requests(page, served):
    paths = []
    page.on("request", lambda request: paths.append(urlsplit(request.url).path))
    visit(page, f"{served.url}/#/silent")
    files = {path for path in paths if path.startswith("/static/")}
    assert files == {"/static/all.js", "/static/all.css", "/static/icon.svg"}


@pytest.mark.usefixtures("no_fallback_poll")
def test_tabs_share_one_wait_and_hand_it_over(context, served):
    # Away from localhost, a page on plain HTTP has no Web Locks.
    context.add_init_script("delete Navigator.prototype.locks")
    context.add_init_script("Object.defineProperty(document, 'hidden', { get: () => window.isHidden === true })")
    pages, askers = [context.new_page() for _ in range(4)], []
    for page in pages:
        visit(page, f"{served.url}/#/job-6")
    context.on("request", lambda request: "/log/index" in request.url and askers.append(request.frame.page))

    def only_asker():
        """The tab that goes on asking, and whose reports bring a new run to all."""
        until(lambda: pages[0].title() and askers[-2:] in ([each, each] for each in pages), "one tab asks twice")
        del askers[:-1]
        run = served.trigger("job-6")
        for each in pages:
            expect(row(card(each, "Runs"), run)).to_be_visible()
        [asker] = set(askers)
        return asker

    for leave in (lambda asker: asker.evaluate(SET_HIDDEN, True), lambda asker: asker.close()):
        asker = only_asker()
        pages.remove(asker)
        leave(asker)
    only_asker()


@pytest.mark.usefixtures("failing_requests", "no_fallback_poll")
def test_busy_node_is_not_reported_as_lost(page, served):
    first, refused = served.trigger("job-7"), []

    def refuse(route):
        refused.append(urlsplit(route.request.url).path)
        route.fulfill(**unavailable("This node is busy.", {"retry-after": "1"}))

    visit(page, f"{served.url}/#/job-7")
    page.route(re.compile(r"/(jobs/status|runs|cluster)\b"), refuse)
    second = served.trigger("job-7")
    until(lambda: page.title() and "/jobs/status" in refused, "a read is refused")
    page.route("**/log/index*", refuse)
    expect(page.locator(".notice", has_text="out of date")).to_have_count(0)
    expect(page.locator(".notice", has_text="out of date")).to_contain_text("This node is busy.")
    assert {"/log/index", "/cluster"} <= set(refused)
    expect(page.locator("#session .state")).to_have_text("Live")
    expect(page.locator("#nodes")).to_contain_text("leader")
    expect(row(card(page, "Runs"), first)).to_be_visible()
    page.unroute_all(behavior="ignoreErrors")
    expect(row(card(page, "Runs"), second)).to_be_visible()
    expect(page.locator(".notice", has_text="out of date")).to_have_count(0)


def test_only_end_of_log_is_read(page, served):
    latest = [served.trigger("job-5") for _ in range(70)][-1]
    with page.expect_response(lambda each: each.request.method == "GET" and "/events?" in each.url) as received:
        page.goto(f"{served.url}/#events")
    expect(page.get_by_role("link", name=latest)).to_be_visible()
    assert latest in received.value.text()
    assert "DefinitionDeclared" not in received.value.text()


@pytest.mark.usefixtures("failing_requests")
def test_page_works_without_history(start, page, served):
    run = start("counts")
    rebuilding = unavailable("The history is being rebuilt.")
    page.route(re.compile(r"\d/(runs|stats|changes)"), lambda route: route.fulfill(**rebuilding))
    overview = served.get("/jobs/overview")
    overview["Jobs"] = [job | {"Lane": None, "UsualMilliseconds": None} for job in overview["Jobs"]]
    page.route("**/jobs/overview?*", lambda route: route.fulfill(json=overview))
    visit(page, served.url)
    expect(row(card(page, "Jobs"), "counts")).to_contain_text("The history is not available.")
    expect(card(page, "Outcomes")).to_contain_text("being rebuilt")
    card(page, "Running").get_by_role("link", name=run).click()
    expect(page.get_by_role("log")).to_contain_text("line 1")
    expect(fact(page, "Started")).to_be_visible()


@pytest.mark.usefixtures("failing_requests")
def test_suspended_node_shows_alert_until_resumed(page, served):
    visit(page, served.url)
    with paused(served.pid):
        expect(page.get_by_role("alert")).to_contain_text("does not respond")
    expect(page.get_by_role("alert")).to_be_hidden()


@pytest.mark.usefixtures("failing_requests", "no_fallback_poll")
def test_page_reconnects_after_restart(page, tmp_path):
    with node(tmp_path, {"greet": SLEEPS}, SlimFaas__HttpPort=free_port()) as own:
        visit(page, own.ready().url)
        own.kill()
        expect(page.get_by_role("alert")).to_contain_text("does not respond")
        expect(card(page, "Jobs")).to_contain_text("greet")
        own.start().ready()
        expect(card(page, "Running")).to_contain_text(own.trigger("greet"))
        expect(page.get_by_role("alert")).to_be_hidden()


@pytest.mark.usefixtures("failing_requests")
def test_page_survives_leader_kill_and_loss_of_quorum(page, tmp_path):
    with cluster(tmp_path, {"greet": SUCCEEDS}) as nodes:
        leader, shown, other = nodes.leader_first()
        visit(page, f"{shown.url}/#/greet")
        expect(page.locator("#nodes")).to_contain_text(f"{leader.name} leader")
        press(page, "Trigger")
        page.get_by_label("Arguments").fill("typed before")
        leader.kill()
        expect(page.locator("#nodes")).to_contain_text(f"{leader.name} unreachable")
        confirm(page, "Trigger")
        expect(row(card(page, "Runs"), "typed before")).to_contain_text("Succeeded")
        other.kill()
        expect(page.get_by_role("alert")).to_contain_text("There is no leader")
        with page.expect_request("**/jobs/overview?*") as sent:
            page.get_by_role("link", name="Overview").click()
        assert "consistency=stale" in sent.value.url
        expect(row(card(page, "Jobs"), "greet")).to_be_visible()
        other.start()
        expect(page.get_by_role("alert")).to_be_hidden()
        expect(card(page, "Needs attention")).to_contain_text(leader.name)
