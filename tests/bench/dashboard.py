"""The dashboard in Chromium, in front of a node with a long queue and a long history.

python -m tests.bench.dashboard [HISTORY QUEUED]      other sizes than those of `make bench`
python -m tests.bench.overview                        only the last part, with many jobs and schedules
"""

import statistics
import sys
import tempfile
import time
from pathlib import Path

from tests.bench import overview
from tests.bench.cpu_time import processor_seconds
from tests.bench.history import rebuild
from tests.bench.table import Row, print_table
from tests.core.node.history.support.month import JOBS, NODE, write_month
from tests.support.nodes import node

TABS, LOADS = 10, 5
CPU_SECONDS = 30
BATCH = 1000
QUICK, *BLOCKED = JOBS
DEFINITIONS = {
    QUICK: {"Command": ["true"], "TtlSecondsAfterFinished": 3600},  # an expiry is a change, also in an idle period
    **{job: {"Command": ["sleep", "3600"]} for job in BLOCKED},
}

# The time from the start of navigation to the frame after the overview's jobs were inserted.
PAINTED = """window.painted = new Promise((resolve) => new MutationObserver(() => {
  if (document.querySelector("main[data-loaded]")) {
    requestAnimationFrame(() => setTimeout(() => resolve(performance.now())));
  }
}).observe(document, { subtree: true, attributeFilter: ["data-loaded"] }))"""


def fill_queues(served, queued):
    """The first run of each blocked job holds its only slot."""
    triggers = [{"Name": BLOCKED[number % len(BLOCKED)]} for number in range(queued + len(BLOCKED))]
    for start in range(0, len(triggers), BATCH):
        served.client.request("POST", "/jobs", triggers[start : start + BATCH])
    return sum(each["Queued"] for each in served.client.request("GET", "/jobs/status").body["Definitions"])


def request_ms(served, target):
    taken = []
    for number in range(LOADS):
        began = time.perf_counter()
        served.client.request("GET", target, None, {"Accept": f"application/json, x/{number}"})  # not from the cache
        taken.append(1000 * (time.perf_counter() - began))
    return f"{statistics.median(taken):.0f} ms"


def open_tab(context, url):
    """Opens a tab. Returns the ms until its first useful paint, and the number of requests until it shows all."""
    page, requests = context.new_page(), []
    page.on("request", lambda request: requests.append(request))
    page.add_init_script(PAINTED)
    page.goto(url)
    page.get_by_role("link", name=QUICK).first.wait_for()
    page.locator("main:not(:has-text('Loading…'))").wait_for()
    return page.evaluate("window.painted"), len(requests)


def cpu_share(served, *, busy):
    """The node's share of a core. If `busy`, a run starts and ends every second, so that every tab keeps reading."""
    used, began = processor_seconds(served.pid), time.monotonic()
    for _ in range(CPU_SECONDS):
        if busy:
            served.trigger(QUICK)
        time.sleep(1)
    return (processor_seconds(served.pid) - used) / (time.monotonic() - began)


def main(history=1_000_000, queued=50_000):
    from tests.e2e.dashboard.support.browser import chromium  # the other parts need no Playwright

    settings = {
        "SlimData__Name": NODE,
        "SlimData__RetentionBytes": "100Gi",
        "SlimFaas__MaxQueuedJobs": f"{queued + BATCH}",
    }
    with tempfile.TemporaryDirectory(dir=".") as folder:
        directory = Path(folder).absolute()
        write_month(directory, history)
        rebuild(directory)
        with node(directory, DEFINITIONS, **settings) as served, chromium() as browser:
            queued = fill_queues(served, queued)
            ended = sum(
                each["Succeeded"] + each["Failed"]
                for each in served.client.request("GET", "/stats?from=0&step=1d").body
            )
            now = time.time_ns() // 1_000_000
            rows = [Row("runs", f"{queued:,} queued, {ended:,} in the history", "")]
            for name, target in {
                "/jobs/status?rows=5": "/jobs/status?rows=5",
                "/jobs/recent": "/jobs/recent",
                "/jobs/overview": "/jobs/overview",
                "/jobs/overview, 30 days": f"/jobs/overview?from={now - 30 * 86_400_000}",
                "/jobs/at, now": f"/jobs/at?time={now}",
                "/jobs/at, two weeks ago": f"/jobs/at?time={now - 14 * 86_400_000}",
                "/runs for a slot timeline": f"/runs?job={BLOCKED[0]}&started=true&from={now - 86_400_000}",
            }.items():
                rows.append(Row(name, request_ms(served, target), ""))
            loads = []
            for _ in range(LOADS):
                with browser.new_context() as context:
                    loads.append(open_tab(context, served.url))
            paint_ms, requests = statistics.median(ms for ms, _ in loads), min(count for _, count in loads)
            rows.append(Row("first useful paint, empty cache", f"{paint_ms:.0f} ms", "under 1000 ms"))
            rows.append(Row("requests of a first load", f"{requests}, with those for data", ""))
            alone = {busy: cpu_share(served, busy=busy) for busy in (False, True)}
            for browsers, where in ((1, "one browser"), (TABS, f"{TABS} browsers")):
                contexts = [browser.new_context() for _ in range(browsers)]
                for number in range(TABS):
                    open_tab(contexts[number % browsers], served.url)
                for busy, name in ((False, "nothing changes"), (True, "a run every second")):
                    share = cpu_share(served, busy=busy)
                    measured = f"{share - alone[busy]:.1%} of a core, besides {alone[busy]:.1%} without them"
                    rows.append(Row(f"{TABS} visible tabs in {where}, {name}", measured, "under 3 %"))
                for context in contexts:
                    context.close()
            served.stop()
    return rows + overview.main()


if __name__ == "__main__":
    print_table("The dashboard", main(*map(int, sys.argv[1:])))
