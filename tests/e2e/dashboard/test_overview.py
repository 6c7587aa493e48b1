"""The overview of 200 jobs that have all failed: its order, its bounded lists, and what it draws again."""

import csv
from collections import Counter
from urllib.parse import parse_qs, urlsplit

import pytest
from playwright.sync_api import expect

from tests.e2e.dashboard.support.browser import NARROW, card, confirm, keep_signed_in, press, visit
from tests.e2e.dashboard.support.cron_jobs import cron_jobs, kinds_by_name
from tests.e2e.dashboard.support.jobs import SUCCEEDS, post
from tests.e2e.dashboard.support.past import DAY, START_MS, TOKEN, TRIGGER_TOKEN
from tests.support.nodes import node
from tests.support.processes import until

NAMES = sorted(kinds_by_name(200))
RECOVERED = NAMES[0]

# Counts the elements that are made, by name. Hides the node's time, to which the page would adjust its own.
COUNT_ELEMENTS = """{
  window.built = {};
  for (const name of ["createElement", "createElementNS"]) {
    const real = document[name];
    document[name] = (...given) => {
      built[given.at(-1)] = (built[given.at(-1)] ?? 0) + 1;
      return real.apply(document, given);
    };
  }
  const header = Headers.prototype.get;
  Headers.prototype.get = function (name) { return name === "Date" ? null : header.call(this, name) };
}"""
NO_ATTENTION = """{
  const real = fetch;
  window.fetch = (url, options) => (url.startsWith("attention") ? new Promise(() => {}) : real(url, options));
}"""
READ_ALL_PAGES = """(list, selector) => {
  const pages = [];
  for (let next; next?.ariaDisabled !== "true"; ) {
    next?.click();
    pages.push([...list.querySelectorAll(selector)].map((each) => each.textContent));
    next = list.querySelector(".pager [data-key=Next]");
  }
  return pages;
}"""


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    with cron_jobs(tmp_path_factory.mktemp("cron"), len(NAMES), all_failing=True, past_ms=DAY) as running:
        running.until_status(RECOVERED, running.trigger(RECOVERED), "Succeeded")
        running.settle()
        yield running


@pytest.fixture
def page(page):
    keep_signed_in(page, TOKEN)
    return page


def listed(page):
    return card(page, "Jobs").locator("a.job")


def test_failures_come_first_and_pages_reach_every_job(page, served):
    page.set_viewport_size(NARROW)
    visit(page, served.url)
    headings = page.get_by_role("heading", level=2).all_inner_texts()
    assert headings[:2] == ["Needs attention", "Jobs"]
    attention = card(page, "Needs attention")
    expect(attention.locator(".run-error").first).to_be_in_viewport()
    assert page.locator("main tbody tr").count() == 20 + 1  # jobs and the pool

    entries = served.get("/attention")
    first = attention.locator("> ul > li a.job").all_inner_texts()
    assert len(first) <= 5 * len({(each["Kind"], each["Severity"]) for each in entries})
    attention.get_by_text(f"{len(entries) - len(first)} more").click()
    press(attention, "Show all")
    expect(attention.get_by_role("button", name="Next")).to_be_visible()
    pages = attention.evaluate(READ_ALL_PAGES, "details a.job")
    assert max(map(len, pages)) == 20
    named = first + [name for names in pages for name in names]
    assert sorted(named) == sorted(each["Job"] for each in entries)
    assert set(named) == set(NAMES[1:])

    for start in range(20, 200, 20):
        press(card(page, "Jobs"), "Next")
        expect(listed(page)).to_have_text([*NAMES[1:], RECOVERED][start : start + 20])
        expect(listed(page).first).to_be_in_viewport()
        expect(card(page, "Jobs").get_by_role("button", name="Next")).to_be_focused()
    expect(card(page, "Jobs").get_by_role("button", name="Next")).to_be_disabled()


def test_page_is_loading_until_it_knows_what_needs_attention(page, served):
    page.add_init_script(NO_ATTENTION)
    page.goto(served.url)
    expect(page.locator(".page-header")).to_contain_text("Loading…")


def test_every_failure_has_its_error_and_no_request_names_many_runs(page, served):
    """The header `Link` of a page that was cut repeats the ids, and nginx by default takes only 4 KiB of headers."""
    asked = []
    page.on("request", lambda sent: asked.extend(parse_qs(urlsplit(sent.url).query).get("id", [])))
    visit(page, f"{served.url}/#/?attention=all")
    attention = card(page, "Needs attention")
    shown = attention.locator("> ul > li .run-error").all_text_contents()
    attention.locator("summary").click()
    failing = len(NAMES) - 1
    while len(shown) < failing:
        folded = attention.locator("details .run-error")
        expect(folded).to_have_count(min(20, failing - len(shown)))
        shown += folded.all_text_contents()
        attention.get_by_role("button", name="Next").dispatch_event("click")
    errors = [kind.error for name, kind in kinds_by_name(200).items() if name != RECOVERED]
    assert sorted(shown) == sorted(" ".join(each.split()) for each in errors)
    assert max(len(ids.split(",")) for ids in asked) <= 50


def test_role_trigger_has_pages_of_jobs(context, served):
    page = context.new_page()
    keep_signed_in(page, TRIGGER_TOKEN)
    visit(page, f"{served.url}/#/?page=2")
    expect(card(page, "Your runs")).to_be_visible()
    jobs = sorted([*NAMES, "default"])
    expect(listed(page)).to_have_text(jobs[20:40])
    press(card(page, "Jobs"), "Previous")
    pages = card(page, "Jobs").evaluate(READ_ALL_PAGES, "a.job")
    assert pages == [jobs[start : start + 20] for start in range(0, len(jobs), 20)]
    assert page.url.endswith("/#/?page=11")


def test_order_search_and_page_are_in_the_url(page, served):
    visit(page, f"{served.url}/#/?period=7d&page=99&sort=constructor")
    expect(card(page, "Jobs")).to_contain_text("181 to 200 of 200")
    order = page.get_by_label("Order of the jobs")

    order.select_option("failed")
    runs = list(csv.DictReader(served.request("GET", "/runs?format=csv").text.splitlines()))
    ended, failed = Counter(run["Job"] for run in runs), Counter(r["Job"] for r in runs if r["Status"] == "Failed")
    expect(listed(page)).to_have_text(sorted(NAMES, key=lambda name: -failed[name] / ended[name])[:20])

    order.select_option("ended")
    expect(listed(page).first).to_have_text(RECOVERED)

    order.select_option("next")
    page.get_by_label("Find a job").press_sequentially("Dumps the")
    dumps = [name for name in NAMES if name.startswith("db-dump")]
    dumps.sort(key=lambda name: served.get(f"/job-schedules/{name}")[0]["NextExecutionTimestamp"])
    expect(listed(page)).to_have_text(dumps)
    assert page.url == f"{served.url}/#/?period=7d&sort=next&q=Dumps+the"

    listed(page).first.click()
    expect(page.get_by_role("heading", level=1)).to_have_text(dumps[0])
    for come_back in (page.go_back, page.reload):
        come_back()
        expect(order).to_have_value("next")
        expect(page.get_by_label("Find a job")).to_have_value("Dumps the")
        expect(listed(page)).to_have_text(dumps)


def test_typing_goes_on_while_responses_are_late(page, served):
    visit(page, served.url)
    held = []
    page.route("**/jobs/overview?q=*", lambda route: held.append(route))
    search = page.get_by_label("Find a job")
    search.press("s")
    until(lambda: page.title() and held, "the page asks")
    page.keyboard.type("item")
    assert len(held) == 1  # so no response can overtake another

    held.pop().continue_()
    until(lambda: page.title() and held, "the page asks again")
    assert "q=sitem&" in held[0].request.url
    page.keyboard.type("ap-1")
    held.pop().continue_()
    page.unroute("**/jobs/overview?q=*")
    expect(listed(page)).to_have_text([name for name in NAMES if name.startswith("sitemap-1")])
    expect(search).to_have_value("sitemap-1")
    expect(search).to_be_focused()


def test_refresh_of_a_thousand_failing_jobs_loads_under_300_kb(page, tmp_path):
    responses = []
    page.on("requestfinished", lambda sent: responses.append(sent.response()))
    with cron_jobs(tmp_path, 1000, all_failing=True, past_ms=DAY) as large:
        visit(page, large.url)
        expect(card(page, "Jobs")).to_contain_text("1 to 20 of 1,000")
        expect(card(page, "Pools")).to_be_visible()
        # A slow machine may have read a route twice, so the largest response of each counts.
        sizes = Counter()
        for response in [each for each in responses if each.request.resource_type == "fetch" and each.status == 200]:
            url = urlsplit(response.url)
            key = url.path, *sorted(parse_qs(url.query)), *parse_qs(url.query).get("id", [])
            sizes[key] = max(sizes[key], len(response.body()))
        page.goto("about:blank")
    paths = {path for path, *_ in sizes}
    assert {"/jobs/overview", "/attention", "/stats", "/pools"} <= paths
    assert not paths & {"/jobs/status", "/jobs/recent"}
    assert sizes.total() < 300_000, sizes


@pytest.mark.usefixtures("failing_requests")
def test_older_node_is_named_and_the_rows_stay(page, served):
    """During a rolling upgrade, a load balancer sends the page's requests to either release."""

    def ask_older_node(route):
        route.continue_(url=f"{route.request.url}&notInThisRelease=true")

    page.route("**/jobs/overview?*", ask_older_node)
    visit(page, served.url)
    expect(page.get_by_role("main")).to_contain_text("An older node has responded")
    expect(card(page, "Jobs")).to_have_count(0)
    page.unroute_all(behavior="wait")
    expect(listed(page)).to_have_count(20)

    page.route("**/jobs/overview?*", ask_older_node)
    page.get_by_label("Find a job").fill("sitemap")
    expect(page.locator(".notice", has_text="out of date")).to_contain_text("An older node has responded")
    expect(listed(page)).to_have_count(20)
    page.unroute_all(behavior="wait")
    expect(listed(page)).to_have_text([name for name in NAMES if name.startswith("sitemap")])
    expect(page.locator(".notice", has_text="out of date")).to_have_count(0)


def test_new_user_gets_no_empty_cards(page, tmp_path):
    headings = page.get_by_role("heading", level=2)
    with node(tmp_path / "empty") as empty:
        visit(page, empty.url)
        expect(headings).to_have_text(["Jobs"])
        expect(card(page, "Jobs")).to_contain_text("There are no jobs. Declare them in the jobs configuration.")
        expect(page.locator(".figures")).to_have_count(0)
        page.goto("about:blank")
    with node(tmp_path / "declared", {"hello": SUCCEEDS}) as declared:
        visit(page, declared.url)
        expect(headings).to_have_text(["Jobs", "Pools"])
        expect(page.locator("td[data-label='Last run']")).to_have_text("None yet")
        press(page, "Trigger hello")
        confirm(page, "Trigger")
        expect(page.locator("td[data-label='Last run']")).to_contain_text("Succeeded")
        expect(page.locator(".job-lane a[data-kind=Succeeded]")).to_have_count(1)
        expect(headings).to_have_text(["Jobs", "Outcomes", "Pools"])
        page.goto("about:blank")


def test_only_what_has_changed_is_built(page, served):
    def built(*names):
        return page.evaluate("(names) => names.map((name) => built[name] ?? 0)", names)

    page.clock.install(time=START_MS / 1000)
    page.add_init_script(COUNT_ELEMENTS)
    visit(page, f"{served.url}/#/?period=30d")  # this axis moves only every half hour
    row = card(page, "Jobs").locator(f"tr[data-key={NAMES[1]}]")
    page.evaluate("built = {}")
    for _ in range(2):
        next_run = row.locator("[data-label='Next run']")
        before = next_run.inner_text()
        page.clock.fast_forward(60_000)
        expect(next_run).not_to_have_text(before)
    assert built("tr", "td", "rect", "time", "code") == [0, 0, 0, 0, 0]

    # A read that overlaps the pause can have `PausedJobs` without the row's `Pause`. The row then changes twice.
    def pause_before_read(route):
        post(served, f"/queues/{NAMES[1]}/pause")
        route.continue_()

    page.route("**/jobs/overview?*", pause_before_read, times=1)
    page.clock.fast_forward(60_000)
    expect(row).to_contain_text("Paused")
    assert built("td") == [row.locator("td").count()]
    post(served, f"/queues/{NAMES[1]}/resume")
