"""Keeps the reading of a configuration within the node's memory.

Reading asks for memory in steps, and the process is measured before each. An estimate for the whole would have to
assume the worst, and refuse configurations that fit.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, TypeVar

import msgspec
import trio

from slimjobs.core.configuration.jobs import Configuration
from slimjobs.core.configuration.texts import ReserveMemory
from slimjobs.core.json.memory_cost import cost, shape_of_msgpack
from slimjobs.core.node.configuration.files import ConfigurationTooLarge
from slimjobs.core.node.memory.budget import REQUEST_MARGIN_BYTES, MemoryBudget
from slimjobs.core.node.memory.reservations import Reservation
from slimjobs.eventlog.events.levels import encode

MINIMUM_RELOAD_BYTES: Final = 2 << 20
"""A reload may always make the process this much larger. An operator may need it to end a shortage."""

NEW_JOB_BYTES: Final = 3328
NEW_SCHEDULE_BYTES: Final = 768
"""What a node takes for one besides its fields, such as a queue, counters and rows of the history. Measured."""

_T = TypeVar("_T")


def reserve_at_start(memory: MemoryBudget) -> ReserveMemory:
    """For the first load. Nothing else runs yet, so it may use the budget's reserve."""

    def reserve(name: str, size: int) -> None:
        if memory.limit is not None and memory.used() + size > memory.limit - REQUEST_MARGIN_BYTES:
            raise ConfigurationTooLarge(name)

    return reserve


def reserve_for_reload(memory: MemoryBudget, reservation: Reservation) -> ReserveMemory:
    """For one reload in a thread.

    Each step waits for the event loop, also without a limit. A leader may be deciding another node's proposal, and
    under a CPU limit, parsing meanwhile would double that time.
    """
    always_allowed = memory.used() + MINIMUM_RELOAD_BYTES

    async def is_granted(size: int) -> bool:
        return memory.used() + size <= always_allowed or await reservation.reserve(size)

    def reserve(name: str, size: int) -> None:
        if not trio.from_thread.run(is_granted, size):
            raise ConfigurationTooLarge(name)

    return reserve


def sharing_unchanged(configuration: Configuration, previous: Configuration) -> Configuration:
    """An equal configuration that uses the previous one's objects for the jobs and schedules that have not changed.

    The state refers to those objects too. New copies would also keep the memory around them from being returned.
    """

    def shared(new: Mapping[str, _T], old: Mapping[str, _T]) -> dict[str, _T]:
        return {name: old[name] if old.get(name) == value else value for name, value in new.items()}

    return msgspec.structs.replace(
        configuration,
        definitions=shared(configuration.definitions, previous.definitions),
        schedules=shared(configuration.schedules, previous.schedules),
    )


def proposal_cost(configuration: Configuration, previous: Configuration) -> int:
    """What a configuration takes on its way into the log and the state, besides the decoded copy that exists."""
    total = 0
    for name, definition in configuration.definitions.items():
        total += _part_cost(definition) + (0 if name in previous.definitions else NEW_JOB_BYTES)
    for name, schedules in configuration.schedules.items():
        # The log has an expression as text. Its parsed form lists every minute and day, and is never copied.
        total += sum(_part_cost(each.plan("UTC")) for each in schedules)
        total += NEW_SCHEDULE_BYTES * max(len(schedules) - len(previous.schedules.get(name, ())), 0)
    return total


def _part_cost(part: msgspec.Struct) -> int:
    shape = shape_of_msgpack(encode(part))._replace(objects=1)
    return cost(shape) - shape.decoded
