"""Small values that are rewritten in place: the hard state, and the marker of how much of the log is durable.

A file has two slots, each with a number and a checksum. They are a page apart, so that no torn write affects both. The
higher number wins. The file has its full size from the start, so a full disk never prevents a rewrite.

**The hard state is written and synced in one slot, then in the other, and only then acknowledged.** So if one slot is
unreadable, the other is never older than what was acknowledged. Either the unreadable slot was being written, and its
value was not acknowledged yet; or it was corrupted later, and the other has the same value. Opening the file repairs a
slot that a crash left behind. No crash leaves both slots unreadable.

The marker may be old, which only weakens what it proves. Its slots are written in turn, with one sync each.

A failed sync ends the process. The next process still reads what was written, although it is not on the disk and no
later sync will put it there. So opening the file also rewrites the slot that was written last, unless the other one is
unreadable.
"""

from __future__ import annotations

import hashlib
import struct
from typing import Final, NamedTuple

from slimjobs.eventlog.raft.types import HardState, NodeId, Term
from slimjobs.eventlog.storage.errors import Damage
from slimjobs.eventlog.storage.files import Files, open_file

HARD_STATE: Final = "hard-state"
MARKER: Final = "marker"

SLOT_OFFSETS: Final = (0, 4096)
_SLOT: Final = struct.Struct("<8sQQQ")
_CHECKSUM_BYTES: Final = 8
SLOTS_FILE_BYTES: Final = SLOT_OFFSETS[1] + _SLOT.size


class Slot(NamedTuple):
    """The content of a slot: a write counter, and two values such as term and vote."""

    number: int
    one: int
    two: int


class Slots:
    """The two slots of one file. `newest` is the one that counts."""

    def __init__(self, files: Files, name: str, key: bytes, file: int) -> None:
        self._files, self._name, self._key, self._file = files, name, key, file
        self._slots = [self._read(offset) for offset in SLOT_OFFSETS]

    def check(self) -> None:
        """Raises `Damage` if neither slot is readable."""
        if self._slots == [None, None]:
            raise Damage(f"{self._files.location}/{self._name}", 0, "two slots that cannot be read", "at least one")

    @property
    def newest(self) -> Slot:
        self.check()
        return max(slot for slot in self._slots if slot is not None)

    @property
    def stale(self) -> int:
        """The position of the older or unreadable slot; 0 if both are the same."""
        return 1 if self._slots[0] == self.newest and self._slots[1] != self.newest else 0

    @property
    def differ(self) -> bool:
        return self._slots[0] != self._slots[1]

    @property
    def both_readable(self) -> bool:
        return None not in self._slots

    def write(self, position: int, slot: Slot) -> None:
        """Writes one slot durably."""
        self._slots[position] = None
        self._files.write(self._file, self._packed(slot), SLOT_OFFSETS[position])
        self._files.sync(self._file)
        self._slots[position] = slot

    def close(self) -> None:
        self._files.close(self._file)

    def _packed(self, slot: Slot) -> bytes:
        content = _SLOT.pack(bytes(_CHECKSUM_BYTES), *slot)[_CHECKSUM_BYTES:]
        return self._checksum(content) + content

    def _read(self, offset: int) -> Slot | None:
        raw = self._files.read(self._file, _SLOT.size, offset)
        if len(raw) < _SLOT.size or raw[:_CHECKSUM_BYTES] != self._checksum(raw[_CHECKSUM_BYTES:]):
            return None
        _, number, one, two = _SLOT.unpack(raw)
        return Slot(number, one, two)

    def _checksum(self, content: bytes) -> bytes:
        # With the name in the checksum, a slot copied from another file is invalid.
        person = self._name.encode()
        return hashlib.blake2b(content, digest_size=_CHECKSUM_BYTES, key=self._key, person=person).digest()


def create_slots(files: Files, name: str, key: bytes) -> None:
    """Creates the file with zeros in both slots, durably except for its name, and allocates all its space."""
    with open_file(files, name, writable=True) as file:
        files.write(file, bytes(SLOTS_FILE_BYTES), 0)
        slots = Slots(files, name, key, file)
        for position in range(len(SLOT_OFFSETS)):
            slots.write(position, Slot(0, 0, 0))


def has_slots_layout(content: bytes) -> bool:
    """Whether this may be the content of such a file, with any key, or of one whose creation was interrupted."""
    if len(content) < SLOTS_FILE_BYTES:
        return not any(content)
    return len(content) == SLOTS_FILE_BYTES and not any(content[_SLOT.size : SLOT_OFFSETS[1]])


def open_slots(files: Files, name: str, key: bytes) -> Slots:
    """Opens an existing file for rewriting. Raises `Damage` if it is missing or unreadable.

    The file is synced first. A killed process may have left one slot unsynced, and writing the other would risk both.
    """
    if name not in files.names():
        raise Damage(f"{files.location}/{name}", 0, "no file", "two slots")
    file = files.open_writable(name)
    files.sync(file)
    slots = Slots(files, name, key, file)
    try:
        slots.check()
    except Damage:
        files.close(file)
        raise
    return slots


def read_slots(files: Files, name: str, key: bytes) -> Slot:
    """The newest slot of a file that another process may use. Raises `Damage` if it is unreadable."""
    with open_file(files, name) as file:
        return Slots(files, name, key, file).newest


class HardStateFile:
    """Term and vote. `state` is the last acknowledged value, or a later one."""

    def __init__(self, slots: Slots) -> None:
        self._slots = slots
        newest = slots.newest
        self._number = newest.number
        self.state = HardState(Term(newest.one), NodeId(newest.two))

    # Slot 1 is normally written last. If it is older, the last write was to slot 0, and is repeated first.
    def repair(self) -> None:
        """Makes both slots durable with the newest value, after a crash, a failed sync or corruption."""
        newest, behind = self._slots.newest, self._slots.stale if self._slots.differ else 1
        if self._slots.differ and behind == 1 and self._slots.both_readable:
            self._slots.write(0, newest)
        self._slots.write(behind, newest)

    def write(self, state: HardState) -> None:
        """Makes the state durable in both slots; the module's docstring says why."""
        self._number += 1
        for position in range(len(SLOT_OFFSETS)):
            self._slots.write(position, Slot(self._number, state.term, state.vote))
        self.state = state

    def close(self) -> None:
        self._slots.close()


class MarkerFile:
    """The marker: the log is certainly durable up to the batch `number`.

    `index` is the last index that the log had when the marker was written.
    """

    def __init__(self, slots: Slots) -> None:
        self._slots = slots
        self._written, self.number, self.index = slots.newest

    def repair(self) -> None:
        """Rewrites the newest slot, whose sync may have failed, or the one that is unreadable."""
        behind = self._slots.stale
        self._slots.write(1 - behind if self._slots.both_readable else behind, self._slots.newest)

    def write(self, number: int, index: int) -> None:
        self._written += 1
        self._slots.write(self._slots.stale, Slot(self._written, number, index))
        self.number, self.index = number, index

    def close(self) -> None:
        self._slots.close()
