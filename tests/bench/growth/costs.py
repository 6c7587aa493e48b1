"""What an operation costs in processor time, in the node and in the command that asks it."""

from __future__ import annotations

import statistics
from collections.abc import Callable
from typing import Final, NamedTuple

from tests.bench.cpu_time import children_seconds, processor_seconds
from tests.support.builds import Build
from tests.support.nodes import Node

COMMAND_SECONDS: Final = 3600
MAX_ROUNDS: Final = 5
ENOUGH_SECONDS: Final = 1.0
"""An operation is repeated until it has taken this much processor time, or `MAX_ROUNDS` times."""

Costs = dict[str, float | str]
"""For each operation its processor seconds, or why it does not work."""


class NotWorking(Exception):
    """An operation was refused, or gave a wrong result."""


class Cost(NamedTuple):
    """Processor seconds. `total` includes the node's."""

    node: float
    total: float


def cost_of(node: Node, operation: Callable[[], object]) -> Cost:
    """The median cost of an operation. No round gets a response that the node has kept from an earlier one."""
    rounds: list[Cost] = []
    while len(rounds) < MAX_ROUNDS and sum(each.total for each in rounds) < ENOUGH_SECONDS:
        _append_record(node)
        total_before, node_before = children_seconds(), processor_seconds(node.pid)
        operation()
        rounds.append(Cost(processor_seconds(node.pid) - node_before, children_seconds() - total_before))
    return Cost(*map(statistics.median, zip(*rounds, strict=True)))


def _append_record(node: Node) -> None:
    for action in ("pause", "resume"):
        node.client.request("POST", f"/pools/all/{action}")
    node.settle()


def or_failure(measure: Callable[[], float]) -> float | str:
    try:
        return measure()
    except NotWorking as error:
        return str(error)


def run_command(build: Build, *arguments: object, codes: tuple[int, ...] = (0,), **settings: str) -> str:
    """The output of a command that must exit with one of these codes."""
    done = build.run(*arguments, timeout=COMMAND_SECONDS, **settings)
    if done.returncode not in codes:
        raise NotWorking(f"exit code {done.returncode}: {(done.stderr or done.stdout).strip()[-150:]}")
    return done.stdout


def get(node: Node, target: str) -> object:
    """The body of a response that must succeed."""
    response = node.request("GET", target)
    if response.status != 200:
        raise NotWorking(f"{response.status}: {response.body['detail']}")
    return response.body
