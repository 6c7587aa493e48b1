"""What reads cost the leader of three nodes, and what they do to triggers within the chart's limit of 400m.

    python -m tests.bench.reads [costs] [limited]

`limited` needs root.
"""

from __future__ import annotations

import http.client
import statistics
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Final

from tests.bench.cpu_time import processor_seconds
from tests.bench.slimjobs_contender import BODY
from tests.bench.table import Row, at_most, print_table
from tests.bench.three_nodes import JOB, three_nodes
from tests.bench.wrk import KEY, HttpRequest, WrkResult, require_wrk, wrk
from tests.e2e.support.cgroups import processor_limit
from tests.support.nodes import Node
from tests.support.ports import LOOPBACK

COSTS_TITLE: Final = "The leader's processor time for a read, as a multiple of a trigger's"
LIMITED_TITLE: Final = "Triggers beside readers, with a leader that is limited to 400m"

CLIENTS: Final = 64
ROUNDS: Final = 3
SECONDS: Final = 2
LIMITED_SECONDS: Final = 15
MILLICORES: Final = 400
TRIGGERS_PER_SECOND: Final = 20

AIMS: Final = {
    "/health": 0.6,
    "/job/{name}/{id}": 1.2,
    "/runs/{id}": 2,
    "/job/{name}?limit=100": 2.5,
    "/runs?limit=100": 4,
    "/jobs/status": 2,
}
DIFFERENT_AIMS: Final = {"/runs/{id}": 3, "/runs?limit=100": 6}
UNSHARED: Final = {"Accept": f"application/json, x/{KEY}"}
"""Makes every request differ from the others, so that each builds its own response."""


@contextmanager
def _leader_with_runs(count: int) -> Iterator[tuple[Node, list[str]]]:
    """The leader of new nodes with so many queued runs, and their ids."""
    require_wrk()
    with tempfile.TemporaryDirectory(dir=".") as folder, three_nodes(Path(folder)) as nodes:
        leader = nodes.leader()
        _trigger(leader)._replace(body="{}").send()  # it keeps the only slot
        yield leader, [_trigger(leader).send()["Id"] for _ in range(count)]


def _trigger(leader: Node) -> HttpRequest:
    return HttpRequest(leader.port, "POST", f"/job/{JOB}", BODY)


def costs() -> list[Row]:
    rounds = [_costs_in_triggers() for _ in range(ROUNDS)]
    medians = {key: statistics.median(each[key] for each in rounds) for key in rounds[0]}
    rows = [Row("a trigger", f"{1000 * medians['trigger']:.2f} ms", "")]
    for path, aim in AIMS.items():
        equal, different = medians[path], medians[f"{path} unshared"]
        verdict = at_most(DIFFERENT_AIMS[path], different, "a trigger") if path in DIFFERENT_AIMS else ""
        rows.append(Row(f"GET {path}, equal requests", f"{equal:.2f}", at_most(aim, equal, "a trigger")))
        rows.append(Row(f"GET {path}, different requests", f"{different:.2f}", verdict))
    return rows


def _costs_in_triggers() -> dict[str, float]:
    """Reads come first, while 200 runs are queued. The trigger's own cost is in seconds."""
    with _leader_with_runs(200) as (leader, runs):
        seconds = {}
        for path in AIMS:
            read = HttpRequest(leader.port, "GET", path.replace("{name}", JOB))
            seconds[path] = _seconds_each(leader, read, runs[-1:])
            seconds[f"{path} unshared"] = _seconds_each(leader, read._replace(headers=UNSHARED), runs)
        trigger = _seconds_each(leader, _trigger(leader))
    return {"trigger": trigger} | {key: each / trigger for key, each in seconds.items()}


def _seconds_each(leader: Node, request: HttpRequest, ids: Sequence[str] = ()) -> float:
    before = processor_seconds(leader.pid)
    responses = wrk(request, CLIENTS, SECONDS, ids=ids).responses
    return (processor_seconds(leader.pid) - before) / responses


def limited() -> list[Row]:
    with _leader_with_runs(1000) as (leader, _), processor_limit(leader.pid, MILLICORES), ThreadPoolExecutor() as pool:
        page, term = HttpRequest(leader.port, "GET", "/runs?limit=1000"), leader.get("/cluster")["Term"]
        alone = _paced_triggers(
            leader
        )  # first, because the node still serves readers for a while after `wrk` has ended
        rows = [
            Row(f"{TRIGGERS_PER_SECOND} triggers a second of one client", _percentiles(alone), ""),
            Row(f"{CLIENTS} readers of equal pages alone", _served(wrk(page, CLIENTS, LIMITED_SECONDS)), ""),
        ]
        for kind, read in (("equal", page), ("different", page._replace(headers=UNSHARED))):
            readers = pool.submit(wrk, read, CLIENTS, LIMITED_SECONDS, may_refuse=True)
            beside = _paced_triggers(leader)
            aim = at_most(3, beside[98] / alone[98], "the p99 without them")
            rows.append(
                Row(f"triggers beside {CLIENTS} readers of {kind} pages of 1,000 runs", _percentiles(beside), aim)
            )
            rows.append(Row("  the readers", _served(readers.result()), ""))
        rows.append(Row("512 callers of triggers", _served(wrk(_trigger(leader), 512, LIMITED_SECONDS)), ""))
        rows.append(Row("elections", str(leader.get("/cluster")["Term"] - term), ""))
    return rows


def _paced_triggers(leader: Node) -> list[float]:
    """The percentiles from 1 to 99 of the time of a trigger, in seconds."""
    times, end = [], time.perf_counter() + LIMITED_SECONDS
    with closing(http.client.HTTPConnection(LOOPBACK, leader.port, timeout=30)) as connection:
        while (began := time.perf_counter()) < end:
            connection.request("POST", f"/job/{JOB}", BODY)
            response = connection.getresponse()
            assert response.read()
            assert response.status == 202
            times.append(time.perf_counter() - began)
            time.sleep(max(0.0, 1 / TRIGGERS_PER_SECOND - times[-1]))
    return statistics.quantiles(times, n=100, method="inclusive")


def _percentiles(seconds: list[float]) -> str:
    return f"p50 {1000 * seconds[49]:.1f} ms, p99 {1000 * seconds[98]:.1f} ms"


def _served(result: WrkResult) -> str:
    rate = result.rate * (1 - result.refused / result.responses)
    return f"{rate:,.1f} /s served, {result.refused} refused, p99 {result.p99_us / 1e6:.2f} s"


if __name__ == "__main__":
    for name in sys.argv[1:] or ("costs", "limited"):
        title, measure = {"costs": (COSTS_TITLE, costs), "limited": (LIMITED_TITLE, limited)}[name]
        print_table(title, measure())
