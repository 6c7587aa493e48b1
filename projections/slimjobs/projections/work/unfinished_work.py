"""Finds the unfinished run that does a failure's work, wherever it waits.

Take a failed `send`, which follows `export`. It is *under way* while any of these is queued or running:

    its retry
    a `send` by hand with its input, if that fits no other item
    a run of the same work of `export`, since that starts a new `send`

This is derived from the runs whenever somebody asks, so it cannot disagree with them.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from functools import cached_property, partial
from itertools import chain
from typing import Final, NamedTuple

from slimjobs.eventlog.events.runs import RUN_ID_BYTES, RunId, split_ids
from slimjobs.projections.definitions.chains import Link
from slimjobs.projections.state import Queue, Run, State, unpack_queued
from slimjobs.projections.work import identity, unfinished_tries
from slimjobs.projections.work.failed_runs import NO_INPUT, NO_RUN, Failed, FailedRuns, Field
from slimjobs.projections.work.identity import OWN_TIME, RunWork
from slimjobs.projections.work.work_index import Kind, WorkIndex, WorkIndexes

RUNS_PER_STEP: Final = 100

_MAX_EXAMINED: Final = 100
"""So many runs with one input are matched with items. The further items with that input count as similar."""

_SPARE_RUNS: Final = 1000


# The indexes --------------------------------------------------------------------------------------------------------


def note_enqueued(state: State, run: RunId, queue: Queue) -> None:
    index = state.work_indexes.by_queue.get(queue.name)
    if index is not None:
        index.pending += run
        index.added += 1


def note_end(state: State, run: RunId, queue: Queue) -> None:
    """The run has ended or was deleted. An index is dropped once most of its runs have ended."""
    indexes = state.work_indexes
    indexes.of_active.pop(run, None)
    unfinished_tries.note_end(state, queue)
    index = indexes.by_queue.get(queue.name)
    others = queue.order.length + len(queue.holders)
    if index is not None and (not others or index.added > 2 * others + _SPARE_RUNS):
        del indexes.by_queue[queue.name]


def _indexes(state: State) -> WorkIndexes:
    indexes = state.work_indexes
    configuration = state.next_version, len(state.current), state.level
    if indexes.configuration != configuration:
        indexes.configuration = configuration
        indexes.by_queue.clear()
        indexes.of_active.clear()
    return indexes


def _index_of(state: State, name: str) -> WorkIndex | None:
    """It may have `pending` runs. None if the job has no unfinished run."""
    queue = state.queues.get(name)
    if queue is None or not queue.has_unfinished_runs:
        return None
    by_queue = _indexes(state).by_queue
    if name not in by_queue:
        runs = bytearray()
        for run in chain(queue.holders, map(queue.order.run_at, queue.order.after(-1))):
            runs += run
        by_queue[name] = WorkIndex(runs)
    return by_queue[name]


def _decode_some(state: State, index: WorkIndex) -> None:
    size = RUNS_PER_STEP * RUN_ID_BYTES
    for run in split_ids(index.pending[:size]):
        if identity.is_unfinished(state, run):
            for kind, digest in _digests(state, identity.work_of_unfinished(state, run)):
                index.put(kind, digest, run)
    del index.pending[:size]


def _digests(state: State, run: RunWork) -> Iterator[tuple[Kind, bytes]]:
    if run.goes_by_input:
        yield from ((Kind.INPUT, each) for each in run.inputs)
    else:
        yield Kind.WORK, run.work
        if run.raises_doubt:
            yield from ((Kind.SIMILAR, each) for each in run.inputs)
    definition = state.versions[run.event.definition].definition
    if definition.on_success or definition.on_failure:
        for work in set(identity.works_of_follow_ups(state, run.work, definition, run.event.scheduled_at)):
            yield Kind.FOLLOW_UP, work


def _find(state: State, name: str, kind: Kind, digest: bytes, limit: int = _MAX_EXAMINED) -> list[RunId]:
    index = _index_of(state, name)
    if index is None:
        return []
    while index.pending:
        _decode_some(state, index)
    return index.find(kind, digest, partial(identity.is_unfinished, state), limit)


def _jobs_before(state: State, name: str) -> list[str]:
    """The jobs with unfinished runs that may lead to a run of this one, at any depth."""
    found = state.chains(with_former=True).before(name, Link.FOLLOW_UP)
    return [job for job in found if job in state.queues and state.queues[job].has_unfinished_runs]


def prepare(state: State, name: str) -> Iterator[None]:
    """Yields after decoding `RUNS_PER_STEP` runs. A reader calls it first, so that a long queue blocks nobody."""
    if name not in state.failed_runs:
        return
    for job in (name, *_jobs_before(state, name)):
        while (index := _index_of(state, job)) is not None and index.pending:
            _decode_some(state, index)
            yield


def runs_with_work(state: State, name: str, work: bytes) -> list[RunId]:
    """All unfinished runs of this job that were given this work, sorted. Folds may use it."""
    return sorted(_find(state, name, Kind.WORK, work, len(state.queued) + len(state.active)))


def entry_of_active(state: State, run: Run) -> Failed:
    """The entry that the run's failure would get, without its time and admission. Folds may use it."""
    cache = _indexes(state).of_active
    if run.run not in cache:
        cache[run.run] = identity.new_entry(identity.work_of_run(state, run), run.run, 0, 0)
    return cache[run.run]


# The runs for an entry ----------------------------------------------------------------------------------------------


class OtherRuns(NamedTuple):
    """The unfinished runs that concern an entry."""

    doing: RunId | None = None
    """It does the entry's work, or will start the follow-up that does."""
    similar: RunId | None = None
    """It may be the entry's work, sent again. Only set without `doing`, and not sought if the entry has a doubt."""
    is_of_parent: bool = False
    """`doing` is a run of an earlier job in the chain."""


_NO_OTHERS: Final = OtherRuns()


class UnfinishedWork:
    """Answers for the entries of one definition's list. It is valid until the state changes."""

    def __init__(self, state: State, name: str) -> None:
        self._state = state
        self._name = name
        self._row = state.failed_runs.get(name, FailedRuns())
        self._is_idle = _index_of(state, name) is None
        self._matches: dict[bytes, tuple[dict[RunId, RunId], list[RunWork]]] = {}

    def of(self, entry: Failed) -> OtherRuns:
        """The entry need not be listed."""
        own = _NO_OTHERS if self._is_idle else self._own_runs(entry)
        if own.doing is not None or entry.parent == NO_RUN:
            return own
        of_parent = next(filter(None, (before.run_that_leads_to(entry) for before in self._before)), None)
        return own if of_parent is None else OtherRuns(of_parent, is_of_parent=True)

    @cached_property
    def _before(self) -> list[UnfinishedWork]:
        return [UnfinishedWork(self._state, job) for job in _jobs_before(self._state, self._name)]

    def run_that_leads_to(self, follow_up: Failed) -> RunId | None:
        """A run of this job that may start the follow-up's work again."""
        for run in _find(self._state, self._name, Kind.FOLLOW_UP, follow_up.work):
            if self._is_for_time(run, follow_up):
                return run
        # A run without a key may do the parent's work, although its own digest differs.
        parents = self._row.find(Field.RUN, follow_up.parent) or self._row.find(Field.FIRST, follow_up.parent)
        return self._own_runs(self._row.at(parents[0])).doing if parents else None

    def _own_runs(self, entry: Failed) -> OtherRuns:
        state = self._state
        for run in _find(state, self._name, Kind.WORK, entry.work):
            if self._admission(run) >= entry.admission and self._is_for_time(run, entry):
                return OtherRuns(run)
        if entry.input == NO_INPUT:
            return _NO_OTHERS
        by_input = self._runs_by_input(entry)
        if by_input != _NO_OTHERS or entry.doubt:
            return by_input
        for run in _find(state, self._name, Kind.SIMILAR, entry.input, 2):
            if identity.is_similar(identity.work_of_unfinished(state, run), entry):
                return OtherRuns(similar=run)
        return _NO_OTHERS

    def _runs_by_input(self, entry: Failed) -> OtherRuns:
        first = next(iter(_find(self._state, self._name, Kind.INPUT, entry.input, 1)), None)
        if first is None:
            return _NO_OTHERS
        is_alone = entry.parent == NO_RUN and not entry.instant and self._entries_by_input[entry.input] <= 1
        if is_alone and self._admission(first) >= entry.admission:  # the usual case needs no decoding
            return OtherRuns(first)
        if entry.input not in self._matches:
            self._matches[entry.input] = self._match(entry.input)
        doing, examined = self._matches[entry.input]
        if entry.run in doing:
            return OtherRuns(doing[entry.run])
        return OtherRuns(similar=next((run.event.run for run in examined if identity.is_similar(run, entry)), None))

    @cached_property
    def _entries_by_input(self) -> Counter[bytes]:
        return Counter(self._row.inputs())

    def _match(self, digest: bytes) -> tuple[dict[RunId, RunId], list[RunWork]]:
        """Which of the runs with this input does the entry of each failed run, and one such run of each kind."""
        doing: dict[RunId, RunId] = {}
        examined: dict[bool, RunWork] = {}
        for run in _find(self._state, self._name, Kind.INPUT, digest):
            work = identity.work_of_unfinished(self._state, run)
            examined.setdefault(work.is_by_hand, work)
            for position in identity.done_by(self._state, self._row, work, self._admission(run), doing):
                doing[self._row.at(position).run] = run
        return doing, list(examined.values())

    def _admission(self, run: RunId) -> int:
        active = self._state.active.get(run)
        return self._state.next_admission if active is None else active.admission

    def _is_for_time(self, run: RunId, entry: Failed) -> bool:
        """A run for an earlier scheduled time does no later one."""
        if not entry.instant or entry.work.startswith(OWN_TIME):
            return True
        found = self._state.active.get(run) or unpack_queued(self._state.queued[run])
        return found.scheduled_at is None or found.scheduled_at >= entry.instant


class UnfinishedWorks:
    """Shares each list's `UnfinishedWork` among the questions of one request, since it may read the whole list once."""

    def __init__(self, state: State) -> None:
        self.state = state
        self._index = state.index
        self._by_name: dict[str, UnfinishedWork] = {}

    def of(self, name: str) -> UnfinishedWork:
        if self.state.index != self._index:  # the reader has paused
            self._index = self.state.index
            self._by_name.clear()
        if name not in self._by_name:
            self._by_name[name] = UnfinishedWork(self.state, name)
        return self._by_name[name]
