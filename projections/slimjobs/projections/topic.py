"""What each topic of the state declares: its folds, its snapshot tables, and how it follows a clock reset."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, MutableMapping, Sequence
from itertools import batched
from operator import setitem
from typing import Any, Final

import msgspec

from slimjobs.eventlog.events.record import Event
from slimjobs.projections.state import State

_BLOCK_ROWS: Final = 64


Fold = Callable[[State, Any], None]
"""Applies one event, at the time `state.at`. In a broken log it raises `UnexpectedEvent` or `KeyError`."""


class UnexpectedEvent(Exception):
    """An event cannot follow those before it. The message completes a sentence that begins with the event."""


def no_change(state: State, event: Event) -> None:
    """The fold of events that only mark a position in the log, or inform its readers."""


def in_batches[Row](rows: Iterable[Row]) -> Iterator[Sequence[Row]]:
    """Groups small rows into blocks. Encoding them one by one would block the event loop for much longer."""
    return batched(rows, _BLOCK_ROWS, strict=False)


def one_per_block[Row](rows: Iterable[Row]) -> Iterator[Sequence[Row]]:
    """Gives each row its own block.

    A block is copied several times, so use this for rows that can be large, such as a run with 256 KiB of overrides.
    """
    return ([row] for row in rows)


class SnapshotTable[Row](msgspec.Struct, frozen=True):
    """One kind of row in a snapshot. `save` returns the rows, and `restore` adds one of them to a new state.

    `number` (1 to 127) identifies the table in stored snapshots, so it is never changed or reused. Nodes compare the
    bytes, so `save` must give the same order on every node, and no rows below the event level that added the table.
    """

    number: int
    row: type[Row]
    save: Callable[[State], Iterable[Row]]
    restore: Callable[[State, Row], None]
    blocks: Callable[[Iterable[Any]], Iterator[Sequence[Any]]] = in_batches


def mapping_table[Row](
    number: int,
    row: type[tuple[str, Row]],
    mapping: Callable[[State], MutableMapping[str, Row]],
    *,
    sort: bool = True,
) -> SnapshotTable[tuple[str, Row]]:
    """A table of the items of a mapping in the state: sorted by key, or else in the order of their insertion."""
    return SnapshotTable(
        number,
        row,
        save=lambda state: sorted(mapping(state).items()) if sort else mapping(state).items(),
        restore=lambda state, item: setitem(mapping(state), *item),
    )


class Topic(msgspec.Struct, frozen=True):
    """A part of the state. Whatever its `folds` keep must be in its `tables`, or be rebuilt when they are restored.

    `reset_clock` gets the new time after a `ClockReset`. It clamps every time that the folds took from the log to that.
    """

    folds: Mapping[type[Event], Fold]
    tables: tuple[SnapshotTable[Any], ...]
    reset_clock: Callable[[State, int], None]
