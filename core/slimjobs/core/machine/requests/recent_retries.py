"""Prevents two concurrent requests from retrying the same work.

A retry of a group or of many runs selects them from its node's history, which may not have the other request's retry
yet. So it names the log index that the history had reached. The leader remembers the retries that it has accepted. It
refuses the request if some of its work was retried after that index, and the node selects again. It also refuses if it
cannot tell, because the index lies before its election or before the retries that it still remembers. So none of this
needs to be stored.

A trigger with a `ReplaceQueued` key is remembered too, since it may supersede the selected runs of that key.
A make-up counts as a retry of the failed run that it names, and of the last run of its owed time.
A schedule's firing is not remembered.
"""

from __future__ import annotations

from array import array
from bisect import bisect_right
from collections.abc import Iterable, Iterator
from hashlib import blake2b
from itertools import chain
from typing import Final

from slimjobs.core.decide.commands import RetryMissing, RunSchedule, Trigger
from slimjobs.eventlog.events.record import Event
from slimjobs.eventlog.events.roles import EXTERNAL_OWNER
from slimjobs.eventlog.events.runs import RUN_ID_BYTES, RunEnqueued, RunId, split_ids
from slimjobs.projections.state import State

RETRIES_KEPT: Final = 10_000


class RecentRetries:
    """The runs that were retried after the log index `known_after`, with the index of each retry."""

    def __init__(self, known_after: int) -> None:
        self.reset(known_after)

    def reset(self, known_after: int) -> None:
        """Forget all retries, and start again at this log index."""
        self._known_after = known_after
        self._indexes = array("Q")
        self._originals = bytearray()

    def add(self, trigger: Trigger, events: Iterable[Event], index: int) -> None:
        """Remember the retries and the replacing runs of a trigger that was accepted at this index."""
        self._remember(chain(_repeated_runs(trigger), _new_keys(events)), index)

    def add_make_up(self, failures: Iterable[RunId], index: int) -> None:
        """Remember that a run for the scheduled time of these failures was accepted at this index."""
        self._remember(failures, index)

    def add_missing(self, command: RetryMissing, index: int) -> None:
        """Remember the failures of all its items. One that got no run only makes another request select again."""
        for item in command.items:
            failed = () if item.failed is None or item.request.retry_of else (item.failed,)
            self._remember(chain(_repeated_runs(command.trigger_for(item)), failed), index)

    def _remember(self, originals: Iterable[bytes], index: int) -> None:
        for run in originals:
            self._indexes.append(index)
            self._originals += run
        if (excess := len(self._indexes) - RETRIES_KEPT) > 0:
            self._known_after = self._indexes[excess - 1]
            del self._indexes[:excess], self._originals[: excess * RUN_ID_BYTES]

    def is_outdated(self, trigger: Trigger) -> bool:
        """Whether a run that the trigger repeats may have been retried or superseded after its `selected_at`."""
        if trigger.selected_at is None:
            return False
        if trigger.selected_at < self._known_after:
            return True
        later = bytes(self._originals[bisect_right(self._indexes, trigger.selected_at) * RUN_ID_BYTES :])
        return not set(split_ids(later)).isdisjoint(chain(_repeated_runs(trigger), _repeated_keys(trigger)))


def failures_made_up_by(command: RunSchedule, state: State) -> list[RunId]:
    """The runs whose work a make-up takes over. `state` must not have the make-up yet."""
    owed = state.owed.by_id.get(command.schedule)
    unmet = None if owed is None or command.instant is None else owed.unmet_at(command.instant)
    last_run = None if unmet is None else unmet.run
    return sorted(run for run in {command.instead_of, last_run} if run is not None)


def _repeated_runs(trigger: Trigger) -> Iterator[RunId]:
    """The ids that identify the work which a trigger retries.

    Two retries of the same piece of work share at least one of them: that of its first run.
    """
    for requested in trigger.runs:
        if requested.retry_of is not None:
            yield requested.retry_of
            yield from (item.retry_of for item in requested.items if item.retry_of is not None)
    if trigger.first_runs:
        yield from split_ids(trigger.first_runs)


def _new_keys(events: Iterable[Event]) -> Iterator[bytes]:
    for event in events:
        if type(event) is RunEnqueued and event.debounce_until is not None:
            yield _key_digest(event.job, event.overrides.concurrency_key, event.owner)


def _repeated_keys(trigger: Trigger) -> Iterator[bytes]:
    for requested in trigger.runs:
        if (key := requested.overrides.concurrency_key) is not None:
            yield from (_key_digest(requested.job, key, owner) for owner in {"", requested.owner})


def _key_digest(job: str, key: str | None, owner: str) -> bytes:
    """A digest of a job and a concurrency key, with the length of a run id.

    External triggers get a different digest, since they supersede only external runs.
    """
    return blake2b(f"{job} {owner == EXTERNAL_OWNER} {key}".encode(), digest_size=RUN_ID_BYTES).digest()
