"""Estimates the memory that a node needs to propose a configuration that it has read. No I/O."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

import msgspec

from slimjobs.core.configuration.document.jobs import Configuration
from slimjobs.core.json.memory_cost import cost, shape_of_msgpack
from slimjobs.eventlog.events.levels import encode

NEW_JOB_BYTES: Final = 3328
NEW_SCHEDULE_BYTES: Final = 768
"""The measured overhead of a new schedule; `NEW_JOB_BYTES` is that of a new job.

It covers what a node keeps besides the fields, such as a queue, counters and rows of the history.
"""


def sharing_unchanged(configuration: Configuration, previous: Configuration) -> Configuration:
    """An equal configuration that uses the previous one's objects for the jobs and schedules that have not changed.

    The state refers to those objects too. New copies would also keep the memory around them from being returned.
    """

    def shared[T](new: Mapping[str, T], old: Mapping[str, T]) -> dict[str, T]:
        return {name: old[name] if old.get(name) == value else value for name, value in new.items()}

    return msgspec.structs.replace(
        configuration,
        definitions=shared(configuration.definitions, previous.definitions),
        schedules=shared(configuration.schedules, previous.schedules),
    )


def proposal_cost(configuration: Configuration, previous: Configuration) -> int:
    """The bytes that a configuration needs on its way into the log and the state, besides its decoded copy."""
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
