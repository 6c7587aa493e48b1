"""How soon the page shows a change or an outage, on a clock that stands still while the node works."""

import pytest

from tests.e2e.dashboard.support.browser import card, row
from tests.e2e.dashboard.support.jobs import WAITS, post
from tests.e2e.dashboard.support.refusals import unavailable
from tests.support.nodes import node
from tests.support.processes import until

STEP_SECONDS = 0.5

# Lists the requests and bodies that the page waits for. Hides the node's time, to which the page would adjust its own.
INSTRUMENTS = """{
  window.pending = [];
  window.sent = [];
  for (const [owner, name] of [[window, "fetch"], [Response.prototype, "text"], [Response.prototype, "json"]]) {
    const real = owner[name];
    owner[name] = function (url = "body", options) {
      pending.push(url);
      sent.push(url);
      return real.call(this, url, options).finally(() => pending.splice(pending.indexOf(url), 1));
    };
  }
  const header = Headers.prototype.get;
  Headers.prototype.get = function (name) { return name === "Date" ? null : header.call(this, name) };
}"""
NEVER_RESPOND = """() => {
  window.fetch = (url, { signal }) => new Promise((_, reject) => {
    signal.throwIfAborted();
    signal.addEventListener("abort", reject);
  });
}"""
# Holds back each response, or each body, until `release`. Notes every text that blames the service.
HOLD_BACK = """(part) => {
  const real = window.fetch;
  let resume;
  const resumed = new Promise((resolve) => (resume = resolve));
  Object.assign(window, { held: [], blames: [] });
  window.release = (isConnectionAlive) => ((window.fetch = real), isConnectionAlive && resume());
  const hold = (url, signal) => new Promise((resolve, reject) => {
    held.push(url);
    resumed.then(resolve);
    signal.throwIfAborted();
    signal.addEventListener("abort", () => reject(new DOMException("", "AbortError")));
  });
  window.fetch = async (url, options) => {
    if (part === "response") return hold(url, options.signal).then(() => real(url, options));
    const response = await real(url, { ...options, headers: {} });
    const text = await response.text();
    return Object.assign(response, { text: () => hold(url, options.signal).then(() => text) });
  };
  new MutationObserver(() => blames.push(...(document.body.textContent.match(/not respond|out of date/) ?? [])))
    .observe(document.body, { subtree: true, childList: true, characterData: true });
}"""


class Tab:
    """The view of a job, in virtual time."""

    def __init__(self, page, served):
        self._page, self._served = page, served
        page.clock.install(time="2030-01-01T00:00:00Z")
        page.clock.pause_at("2030-01-02T00:00:00Z")
        page.add_init_script(INSTRUMENTS)
        page.goto(f"{served.url}/#/waits")
        self.within(2, card(page, "Runs").is_visible)

    def within(self, seconds, condition):
        """Advance the page's clock until the condition holds. Fail if that takes longer than this."""
        for _ in range(int(seconds / STEP_SECONDS)):
            self._settle()
            self._page.clock.run_for(int(1000 * STEP_SECONDS))
            self._settle()
            if condition():
                return
        pytest.fail(f"not within {seconds} s on the page's clock")

    def _settle(self):
        def waits_only_for_a_change():
            long_poll = f"log/index?after={self._served.get('/log/index')['Index']}&"
            return all(url.startswith(long_poll) for url in self._page.evaluate("pending"))

        until(waits_only_for_a_change, "the page has all its responses")


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    with node(tmp_path_factory.mktemp("node"), {"waits": WAITS}) as running:
        yield running


@pytest.fixture
def tab(page, served):
    post(served, "/runs/delete?job=waits&status=Queued")  # the view lists only five
    return Tab(page, served)


# The fallback poll, every 16 s, could bring at most one of these runs in time.
def test_list_shows_each_change_within_four_seconds(tab, page, served):
    for _ in range(3):
        tab.within(4, row(card(page, "Runs"), served.trigger("waits")).is_visible)


def test_chart_is_read_every_ten_seconds_while_things_change(tab, page, served):
    for _ in range(2):
        page.evaluate("sent.length = 0")
        served.trigger("waits")
        tab.within(10, lambda: page.evaluate("sent.some((url) => url.startsWith('stats?'))"))


def test_silent_node_is_reported_within_fifteen_seconds(tab, page):
    page.evaluate(NEVER_RESPOND)
    tab.within(15, page.get_by_role("alert").filter(has_text="does not respond").is_visible)


@pytest.mark.parametrize(
    ("part", "waited_ms", "is_connection_alive"),
    [("body", 7000, True), ("response", 0, False)],
    ids=["busy-at-the-last-moment", "connection-lost-in-sleep"],
)
def test_stopped_browser_does_not_blame_the_node(tab, page, served, part, waited_ms, is_connection_alive):
    page.evaluate(HOLD_BACK, part)
    run = served.trigger("waits")
    tab.within(6, lambda: page.evaluate("held.some((url) => url.startsWith('log/index'))"))
    page.evaluate("location.hash = '#/waits?period=1h'")  # the view reads too
    until(lambda: page.evaluate("held.some((url) => url.startsWith('jobs/status'))"), "the view reads")
    page.clock.run_for(waited_ms)
    page.clock.fast_forward(60_000)  # each timer fires once, late, as after a blocked thread or a closed lid
    page.evaluate("release", is_connection_alive)
    tab.within(15, row(card(page, "Runs"), run).is_visible)
    run = served.trigger("waits")
    tab.within(20, row(card(page, "Runs"), run).is_visible)
    assert page.evaluate("blames") == []


def test_silent_node_is_reported_within_fifteen_seconds_after_the_browser_has_stopped(tab, page, served):
    page.evaluate(HOLD_BACK, "response")
    served.trigger("waits")
    tab.within(6, lambda: page.evaluate("held.some((url) => url.startsWith('log/index'))"))
    page.clock.fast_forward(60_000)
    tab.within(15, page.get_by_role("alert").filter(has_text="does not respond").is_visible)


def test_invalid_body_is_not_called_silence(tab, page):
    page.route("**/changes?*", lambda route: route.fulfill(body="<html>"))
    page.evaluate("location.hash = '#changes'")
    tab.within(2, page.get_by_text("The response is not valid JSON.").is_visible)


@pytest.mark.usefixtures("failing_requests")
def test_busy_node_is_reported_after_ten_seconds(tab, page, served):
    busy = unavailable("This node is busy.", {"retry-after": "1"})
    page.route("**/jobs/status?*", lambda route: route.fulfill(**busy))
    page.evaluate("sent.length = 0")
    served.trigger("waits")
    tab.within(4, lambda: page.evaluate("sent.some((url) => url.startsWith('jobs/status?'))"))
    tab.within(11, page.locator(".notice", has_text="out of date").is_visible)  # it is drawn once a second
