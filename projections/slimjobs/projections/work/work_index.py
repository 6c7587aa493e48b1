"""A cache that finds a queue's unfinished runs by the digest of their work. `unfinished_work` fills and reads it.

Take 100,000 queued payments, and one that has failed. To tell whether it is under way, each queued run is decoded once,
and then takes 17 bytes here. A queue has no index until somebody asks, so jobs without failures pay nothing.

No snapshot has it. Of `by_queue`, a fold may read only `Kind.WORK`, whose digests depend on nothing but the run.
"""

from __future__ import annotations

import enum
from collections import defaultdict
from collections.abc import Callable
from typing import Final

from slimjobs.eventlog.events.runs import RUN_ID_BYTES, RunId
from slimjobs.projections.definitions.chains import Chains
from slimjobs.projections.work.failed_runs import Failed

_KEY_BYTES: Final = 7
"""Of a digest's last eight bytes, the first chooses the bucket, and these are stored."""

_ENTRY_BYTES: Final = _KEY_BYTES + RUN_ID_BYTES


class Kind(enum.IntEnum):
    """What a digest says about its run."""

    WORK = 0  # it does this work
    INPUT = 1  # it does the oldest item with this input
    SIMILAR = 2  # it has this input, and does the work that it was given
    FOLLOW_UP = 3  # it may start a follow-up that does this work


class WorkIndex:
    """Runs that have ended stay until a search meets them, or the index is dropped."""

    __slots__ = ("_buckets", "added", "pending")

    def __init__(self, runs: bytearray) -> None:
        self.pending = runs
        """The concatenated ids of the runs that are not decoded yet."""
        self.added = len(runs) // RUN_ID_BYTES
        """How many runs it has got, including those that have ended."""
        self._buckets: defaultdict[int, bytearray] = defaultdict(bytearray)

    def put(self, kind: Kind, digest: bytes, run: RunId) -> None:
        self._buckets[kind << 8 | digest[-_KEY_BYTES - 1]] += digest[-_KEY_BYTES:] + run

    def find(self, kind: Kind, digest: bytes, is_unfinished: Callable[[RunId], bool], limit: int) -> list[RunId]:
        bucket = self._buckets.get(kind << 8 | digest[-_KEY_BYTES - 1])
        found: list[RunId] = []
        key = digest[-_KEY_BYTES:]
        start = 0
        while bucket and len(found) < limit and (start := bucket.find(key, start)) >= 0:
            run = RunId(bytes(bucket[start + _KEY_BYTES : start + _ENTRY_BYTES]))
            if start % _ENTRY_BYTES:
                start += 1
            elif is_unfinished(run):
                found.append(run)
                start += _ENTRY_BYTES
            else:
                del bucket[start : start + _ENTRY_BYTES]
        return found

    def keep_only(self, is_unfinished: Callable[[RunId], bool]) -> None:
        for bucket in self._buckets.values():
            entries = (bucket[start : start + _ENTRY_BYTES] for start in range(0, len(bucket), _ENTRY_BYTES))
            bucket[:] = b"".join(each for each in entries if is_unfinished(RunId(bytes(each[_KEY_BYTES:]))))


class WorkIndexes:
    """All that is cached about the work of unfinished runs."""

    __slots__ = ("by_queue", "chains", "chains_configuration", "configuration", "of_active", "tries")

    def __init__(self) -> None:
        self.by_queue: dict[str, WorkIndex] = {}
        self.chains: dict[bool, Chains] = {}
        """The results of `State.chains`, for the definitions that `chains_configuration` stands for."""
        self.chains_configuration: object = None
        self.configuration: object = None
        """Changes with the definitions, on which `by_queue` and `of_active` depend."""
        self.of_active: dict[RunId, Failed] = {}
        """For some active runs, the entry that their failure would get."""
        self.tries: dict[str, WorkIndex] = {}
        """By queue (see `unfinished_tries`). `Kind.INPUT` with `NO_INPUT` has those that any success outdates."""
