"""The offsets at which the values of a parsed text begin. Only errors need them, so they are stored compactly.

As objects, the offsets would take more memory than the values. So when a container has been parsed, the offsets of its
content are packed into one array for the whole text.
"""

from __future__ import annotations

from array import array
from collections.abc import Iterable, Iterator
from typing import Final

import msgspec

_FIELDS: Final = 5


class Offsets(msgspec.Struct, gc=False):
    """Where a value and its key begin in the text. The children mirror the members or items of the value."""

    key: int = 0
    value: int = 0
    is_unquoted: bool = False
    """Whether it is a scalar of YAML without quotes."""
    first_child: int = 0
    child_count: int = 0


class OffsetTable:
    """The packed offsets of one text."""

    def __init__(self) -> None:
        self._numbers = array("I")

    def set_children(self, parent: Offsets, children: Iterable[Offsets]) -> None:
        """Store the offsets of a container's content. Later changes to these objects have no effect."""
        parent.first_child = len(self._numbers) // _FIELDS
        for child in children:
            self._numbers.extend(msgspec.structs.astuple(child))
        parent.child_count = len(self._numbers) // _FIELDS - parent.first_child

    def child(self, parent: Offsets, index: int) -> Offsets:
        """The offsets of a member or item."""
        start = (parent.first_child + index) * _FIELDS
        key, value, is_unquoted, first_child, child_count = self._numbers[start : start + _FIELDS]
        return Offsets(key, value, bool(is_unquoted), first_child, child_count)

    def children(self, parent: Offsets) -> Iterator[Offsets]:
        """The offsets of all members or items."""
        return (self.child(parent, index) for index in range(parent.child_count))
