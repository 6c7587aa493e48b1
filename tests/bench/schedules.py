"""A node's processor time for a request about one schedule, beside 100 schedules of the same job and beside 10,000.

    python -m tests.bench.schedules [MANY]

Each schedule has an alias, a parameter and a concurrency key. The two nodes take turns, since the speed of a shared
machine changes.
"""

from __future__ import annotations

import http.client
import json
import statistics
import sys
from collections.abc import Callable, Iterable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from typing import Final, NamedTuple

from tests.bench.cpu_time import processor_seconds
from tests.bench.served import served_node
from tests.bench.table import Row, at_most, print_table
from tests.support.nodes import Node, configuration
from tests.support.ports import LOOPBACK

TITLE: Final = "A request beside few and many schedules"
FEW: Final = 100
MANY: Final = 10_000
ROUNDS: Final = 7
REQUESTS: Final = 50
CALLERS: Final = 16
AIM: Final = 2

PATH: Final = "/job-schedules/report"
JOB: Final = {
    "Command": ["true"],
    "NumberParallelPerKey": 1,
    "Parameters": {"CUSTOMER": {"Required": True, "Shown": True}},
}


class Request(NamedTuple):
    method: str
    path: str
    status: int
    body: str | None = None


def _body(customer: int, hour: int) -> str:
    schedule = {"Schedule": f"{customer % 60} {hour} 29 2 *", "TimeZone": "Europe/Paris"}
    return json.dumps(schedule | {"Parameters": {"CUSTOMER": str(customer)}, "ConcurrencyKey": str(customer)})


def _put(customer: int, hour: int, status: int) -> Request:
    return Request("PUT", f"{PATH}/customer-{customer}", status, _body(customer, hour))


KINDS: Final[Mapping[str, Callable[[int], Request]]] = {
    "PUT, new": lambda customer: _put(customer, 8, 201),
    "PUT, unchanged": lambda customer: _put(customer, 8, 200),
    "PUT, changed": lambda customer: _put(customer, 9, 200),
    "GET": lambda customer: Request("GET", f"{PATH}/customer-{customer}", 200),
    "POST": lambda customer: Request("POST", PATH, 201, _body(customer, 10)),
    "POST of a double": lambda customer: Request("POST", PATH, 201, _body(customer, 9)),
}
"""The requests for a new customer, in their order."""


def main(many: int = MANY) -> list[Row]:
    with _node_with(FEW) as small, _node_with(many) as large:
        rounds = [[_measure(node, many + REQUESTS * number) for node in (small, large)] for number in range(ROUNDS)]
    rows = []
    for kind in KINDS:
        few_ms, many_ms = (1000 * statistics.median(each[side][kind] for each in rounds) for side in (0, 1))
        shown = f"{few_ms:.2f} ms and {many_ms:.2f} ms: {many_ms / few_ms:.2f} times"
        rows.append(Row(f"{kind}, beside {FEW} and {many:,}", shown, at_most(AIM, many_ms / few_ms, "as much")))
    return rows


@contextmanager
def _node_with(schedules: int) -> Iterator[Node]:
    limit = str(schedules + len(KINDS) * REQUESTS)
    with served_node(
        SlimFaas__JobsConfiguration=configuration({"report": JOB}),
        SlimFaas__MaxSchedules=limit,
        SlimFaas__MaxSchedulesPerJob=limit,
    ) as node:
        shares = [[_put(each, 8, 201) for each in range(first, schedules, CALLERS)] for first in range(CALLERS)]
        with ThreadPoolExecutor(CALLERS) as callers:
            list(callers.map(_send, [node] * CALLERS, shares))
        yield node


def _measure(node: Node, first: int) -> dict[str, float]:
    """The seconds for each kind of request, with its work in the history. The new schedules are then removed again."""
    seconds, added = {}, set()
    for kind, request in KINDS.items():
        node.settle()
        before = processor_seconds(node.pid)
        added.update(_send(node, map(request, range(first, first + REQUESTS))))
        node.settle()
        seconds[kind] = (processor_seconds(node.pid) - before) / REQUESTS
    _send(node, (Request("DELETE", f"{PATH}/{each}", 204) for each in added))
    return seconds


def _send(node: Node, requests: Iterable[Request]) -> list[str]:
    """Send requests one after the other. Returns the ids in the responses."""
    ids = []
    with closing(http.client.HTTPConnection(LOOPBACK, node.port)) as connection:
        for each in requests:
            connection.request(each.method, each.path, each.body)
            response = connection.getresponse()
            content = response.read()
            assert response.status == each.status, (each, response.status, content)
            if each.method != "DELETE":
                ids.append(json.loads(content)["Id"])
    return ids


if __name__ == "__main__":
    print_table(TITLE, main(*map(int, sys.argv[1:])))
