"""The log as consensus sees it: the term of every entry, the newest entries, and how far they are saved and committed.

Older entries are only on the disk. When one is needed, `Ready.load` asks for it, and the loaded entries are kept as a
window beside the newest ones.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from slimjobs.eventlog.raft.options import Start
from slimjobs.eventlog.raft.terms import Terms
from slimjobs.eventlog.raft.types import Entry, Index, Term

ENTRY_OVERHEAD_BYTES: Final = 128
"""Memory for an entry besides its payload, so that empty entries are limited too."""


def memory_size(entries: Sequence[Entry]) -> int:
    """The approximate memory that these entries take, in bytes."""
    return sum([len(entry.payload) for entry in entries]) + ENTRY_OVERHEAD_BYTES * len(entries)


class Log:
    """The indices are ordered: `first_index - 1 <= snapshot_index <= applied <= commit <= last_index`.

    Entries up to `submitted` were given to the disk, and those up to `persisted` are durable. Committed entries up to
    `applied` were returned for applying.
    """

    def __init__(self, start: Start, max_cached_bytes: int) -> None:
        self._max_cached_bytes = max_cached_bytes
        self.snapshot_index = start.snapshot_index
        self.snapshot_term = start.snapshot_term
        self.first_index = start.first_index
        self.terms = Terms(initial_terms(start), start.last_index)
        self.persisted = self.submitted = start.last_index
        self.applied = start.snapshot_index
        self.commit = max(start.snapshot_index, min(start.commit, start.last_index))
        self.restart_after: Index | None = None
        self.truncate_after: Index | None = None
        self._cached: list[Entry] = []
        self._cached_from = Index(start.last_index + 1)
        self._cached_bytes = 0
        self._window: Sequence[Entry] = ()
        if not self.matches(start.snapshot_index, start.snapshot_term):
            self.replace(start.snapshot_index, start.snapshot_term)

    @property
    def last_index(self) -> Index:
        """The last entry, durable or not."""
        return self.terms.last_index

    @property
    def has_unsaved(self) -> bool:
        """Whether there are changes that the disk has not been given."""
        truncates = self.restart_after is not None or self.truncate_after is not None
        return truncates or self.submitted < self.terms.last_index

    def term_at(self, index: Index) -> Term | None:
        """The term at `index`; None if there is no entry, or it is no longer known."""
        return self.terms.at(index)

    def matches(self, index: Index, term: Term) -> bool:
        """Whether the entry at `index` has this term. If so, the logs are equal up to there (log matching, §5.3)."""
        return self.terms.at(index) == term

    # Raft §5.4.1: the log with the later last term is more up to date; with equal last terms, the longer one is.
    def is_up_to_date(self, last_index: Index, last_term: Term) -> bool:
        """Whether a log that ends like this is at least as up to date as this one."""
        return (last_term, last_index) >= (self.terms.last_term, self.last_index)

    def append(self, entries: Sequence[Entry]) -> None:
        """Adds entries after the last one."""
        for entry in entries if entries[0].term != entries[-1].term else entries[-1:]:
            self.terms.extend(entry.index, entry.term)
        self._cached.extend(entries)
        self._cached_bytes += memory_size(entries)

    def missing(self, entries: Sequence[Entry]) -> Sequence[Entry]:
        """These entries from the first new or conflicting one on (figure 2)."""
        for position, entry in enumerate(entries):
            if not self.matches(entry.index, entry.term):
                return entries[position:]
        return ()

    def truncate(self, after: Index) -> None:
        """Removes every entry after `after`. Committed entries cannot be removed."""
        if after < self.commit:
            raise AssertionError(f"a committed entry would be truncated: after {after}, committed {self.commit}")
        self.terms.truncate(after)
        keep = max(0, after + 1 - self._cached_from)
        self._cached_bytes -= memory_size(self._cached[keep:])
        del self._cached[keep:]
        self._cached_from = min(self._cached_from, Index(after + 1))
        if after < self.submitted:
            self.truncate_after = after if self.truncate_after is None else min(after, self.truncate_after)
        self.submitted = min(self.submitted, after)
        self.persisted = min(self.persisted, after)
        self._window = ()

    # Raft §7: a snapshot replaces a log without its last entry, since that log is shorter or conflicts with it.
    def replace(self, index: Index, term: Term) -> None:
        """Replaces the whole log with a durable snapshot."""
        self.snapshot_index, self.snapshot_term = index, term
        self.first_index = Index(index + 1)
        self.terms = Terms([(index, term)], index)
        self._cached, self._cached_bytes, self._cached_from = [], 0, self.first_index
        self._window = ()
        self.persisted = self.submitted = self.commit = self.applied = index
        self.restart_after, self.truncate_after = index, None

    def compact(self, index: Index, first_index: Index) -> None:
        """A snapshot of `index` is durable, and entries before `first_index` may be gone."""
        term = self.term_at(index)
        if term is None or index < self.snapshot_index:
            return
        self.snapshot_index, self.snapshot_term = index, term
        self.first_index = max(self.first_index, first_index)
        self.terms.forget_before(Index(self.first_index - 1))

    def take_unsaved(self) -> tuple[Index | None, Index | None, Sequence[Entry]]:
        """Returns `restart_after`, `truncate_after` and `entries` for the next `Ready`."""
        restart_after, self.restart_after = self.restart_after, None
        truncate_after, self.truncate_after = self.truncate_after, None
        entries = self._cached[self.submitted + 1 - self._cached_from :] if self.submitted < self.last_index else ()
        self.submitted = self.last_index
        return restart_after, truncate_after, entries

    def saved(self, index: Index) -> None:
        """Entries up to `index` are durable, so old ones may be dropped from memory."""
        self.persisted = max(self.persisted, index)
        count, droppable = 0, self.persisted + 1 - self._cached_from
        while self._cached_bytes > self._max_cached_bytes and count < droppable:
            self._cached_bytes -= len(self._cached[count].payload) + ENTRY_OVERHEAD_BYTES
            count += 1
        del self._cached[:count]
        self._cached_from = Index(self._cached_from + count)

    def loaded(self, entries: Sequence[Entry]) -> None:
        """Keeps entries that were read from the disk, unless the log was truncated there meanwhile."""
        self._window = entries if entries and self.matches(entries[-1].index, entries[-1].term) else ()

    @property
    def has_loaded(self) -> bool:
        return bool(self._window)

    def forget_loaded_before(self, index: Index) -> None:
        """Drops the loaded entries if all of them are before `index`."""
        if self._window and self._window[-1].index < index:
            self._window = ()

    def in_memory(self, low: Index, high: Index) -> Sequence[Entry] | None:
        """Returns entries from `low` on, up to `high` or fewer; None if `low` has to be loaded."""
        if low >= self._cached_from:
            return self._cached[low - self._cached_from : high + 1 - self._cached_from]
        window = self._window
        if not window or not window[0].index <= low <= window[-1].index:
            return None
        return window[low - window[0].index : high + 1 - window[0].index]

    def to_load(self, low: Index, high: Index) -> tuple[Index, Index]:
        """The part of `low..high` to read from the disk, if `low` is not in memory."""
        return low, min(high, Index(self._cached_from - 1))

    def take_committed(self) -> Sequence[Entry]:
        """Committed entries that are in memory and were not returned for applying yet."""
        taken: list[Entry] = []
        while self.applied < self.commit:
            entries = self.in_memory(Index(self.applied + 1), self.commit)
            if not entries:
                break
            taken += entries
            self.applied = entries[-1].index
        return taken


def initial_terms(start: Start) -> Sequence[tuple[Index, Term]]:
    """The terms of the log at startup.

    They include the term of the entry before the first one, if it is known, because an append is checked against its
    preceding entry.
    """
    before = Index(start.first_index - 1)
    if before == start.snapshot_index:
        return [(before, start.snapshot_term), *start.terms]
    return [(before, Term(0)), *start.terms] if before == 0 else start.terms
