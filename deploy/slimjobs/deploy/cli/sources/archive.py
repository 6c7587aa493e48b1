"""An archive in the place of a data directory, for the commands that have `--archive`. All raise `CommandError`."""

from __future__ import annotations

import signal
import sys
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager

from slimjobs.core.audit.archive import replay
from slimjobs.core.audit.archive.gaps import describe_gap
from slimjobs.core.audit.archive.index.files import open_index_store
from slimjobs.core.audit.archive.keys import read_keys
from slimjobs.core.audit.archive.queries import ArchiveQueries
from slimjobs.core.audit.archive.seeds import GapSeed
from slimjobs.core.audit.archive.stores import open_store
from slimjobs.core.audit.archive.view import ArchiveView, MissingEntries, open_view
from slimjobs.core.node.history.api import HistoryError
from slimjobs.core.node.history.restarts import Restart
from slimjobs.deploy.cli.arguments.filters import NO_END, HistoryFilter
from slimjobs.deploy.cli.arguments.options import MAX_MS, MIN_TIME_MS, ArchiveLocation
from slimjobs.deploy.cli.client import Row
from slimjobs.deploy.cli.sources.archive_errors import archive_errors, warn
from slimjobs.deploy.cli.sources.event_log import restarts_in
from slimjobs.deploy.cli.sources.history_source import Listing, SchedulesUnknown
from slimjobs.deploy.cli.sources.offline import plain_json
from slimjobs.deploy.cli.sources.offline_history import OfflineHistory, schedule_rows
from slimjobs.deploy.exits import CommandError, ExitCode
from slimjobs.deploy.streams import progress
from slimjobs.eventlog.events.record import Record
from slimjobs.eventlog.raft.types import Index
from slimjobs.eventlog.utc import utc_offset_millis
from slimjobs.projections.state import State


@contextmanager
def open_archive(archive: ArchiveLocation, *, quiet: bool = False) -> Iterator[ArchiveView]:
    """Open an archive, and convert the errors of reading it during the block into `CommandError`.

    With a public key, it also prints how far the signed checkpoint reaches, unless it is `quiet`.
    """
    with archive_errors(), ExitStack() as stack:
        keys = None if archive.public_key is None else read_keys(archive.public_key)[0]
        store, index = open_store(archive.location), open_index_store(archive.location, archive.index_location)
        with progress("parts") as report:
            view = stack.enter_context(open_view(store, index, keys, report, warn))
        if archive.index_location is not None and not view.indexed_parts:
            warn(f"{archive.index_location} has no usable index of this archive, so all parts were read")
        if keys is not None and not quiet:
            when = "" if (last := view.last_line(view.last_index)) is None else f", {utc_offset_millis(last.at)}"
            warn(f"verifying against the checkpoint of {keys[0].label}, which reaches index {view.last_index}{when}")
        try:
            yield view
        except replay.NoState as error:
            raise CommandError(ExitCode.FAILED, f"{error}. {_advice(view, error.gap)}") from None


class _ArchivedHistory(OfflineHistory):
    kind = "archive"
    _queries: ArchiveQueries

    def __init__(self, queries: ArchiveQueries, archive: ArchiveLocation) -> None:
        super().__init__(queries, archive.location)
        self._view = queries.seeded.view
        self.signatures = "not checked, for lack of --public-key" if archive.public_key is None else "checked"
        self._period: tuple[int, int] | None = None  # what the command's result concerns; None: all time

    def restarts(self, since: int) -> list[Restart]:
        """This reads only the parts with these events. A list of changes would read all that have any change."""
        return _restarts(self._view)

    def last_event_before(self, at: int) -> int:
        return replay.last_time_before(self._view, at)

    def active_schedules(self, job: str | None, at: int) -> Iterator[Row]:
        index = replay.index_at(self._view, at)
        if any(gap.first == index for gap in self._view.gaps()):  # the next record is lost, but this one is enough
            index -= 1
        try:
            state = replay.state_at_index(self._view, index)
        except replay.NoState:
            raise SchedulesUnknown("the archive has no snapshot between its gap and the recovery") from None
        return (row for row in schedule_rows(state, job) if not row["Paused"])

    def gaps_touching(self, first: int, last: int) -> list[tuple[int, int]]:
        seeded = self._queries.seeded
        touching = [seeded.period_of(seed) for seed in seeded.seeds_touching(first, last)]
        missing = self.missing_periods()  # gaps that follow each other are joined here
        return [(start, end) for start, end in missing if any(start <= each[0] <= end for each in touching)]

    def limit_gap_warnings(self, first: int, last: int) -> None:
        self._period = first, last

    def rows(self, listing: Listing, where: HistoryFilter, limit: int | None) -> Iterator[Row]:
        self._period = self._period or (0, NO_END)  # for example, any gap may hide a job's latest run
        return super().rows(listing, where, limit)

    def run(self, run_id: str) -> Row | None:
        run = super().run(run_id)
        if run is not None and self._period is None and not run["Partial"]:
            has_ended = run["FinishTimestamp"] >= 0
            self._period = run["InQueueTimestamp"], run["FinishTimestamp"] + 1 if has_ended else NO_END
        return run

    def warn_of_gaps(self) -> None:
        for seed in self._queries.seeded.seeds_touching(*self._period or (0, NO_END)):
            warn(f"{describe_gap(self._view, seed.gap)}; {_consequence(seed)}")

    def _last_state(self) -> State | None:
        try:
            return replay.state_at_index(self._view, self._view.last_index)
        except replay.NoState:
            return None

    def run_without_waits(self, run_id: str) -> Row | None:
        detail = self._find(self._queries.run_without_waits, run_id)
        return None if detail is None else plain_json(detail)

    def check_search(self, where: HistoryFilter) -> list[str]:
        unsearched = self._queries.unsearched
        fields = [f"the parameter {name}" for name in sorted(unsearched.parameters | unsearched.filtered_parameters)]
        if unsearched.concurrency_key:
            fields.append("the concurrency key")
        message = f"could not search {', '.join(fields)}: the archive has only digests of the values"
        if unsearched.concurrency_key or unsearched.filtered_parameters or unsearched.is_named_by(where.text or ""):
            return [message]
        if fields:
            warn(message)
        return []


@contextmanager
def open_archived_history(archive: ArchiveLocation, *, quiet: bool = False) -> Iterator[OfflineHistory]:
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))  # so that temporary stores are removed
    with open_archive(archive, quiet=quiet) as view, closing(ArchiveQueries(view)) as queries:
        history = _ArchivedHistory(queries, archive)
        try:
            yield history
        except HistoryError as error:
            raise CommandError(ExitCode.FAILED, str(error)) from None
        except CommandError:  # a gap may be the reason why a run or its output was not found
            history.warn_of_gaps()
            raise
        history.warn_of_gaps()


def _restarts(view: ArchiveView) -> list[Restart]:
    types = ("ClusterFounded", "BackupRestored")
    records = view.records(view.parts_with_types(types), lambda line: line.type in types)
    return [restart for _, record in records for restart in restarts_in(record)]


def _consequence(seed: GapSeed) -> str:
    if seed.has_snapshot_at_gap_end:
        return "runs around it may be missing or incomplete"
    until = "" if seed.state is None else f" until {utc_offset_millis(seed.state.at)}"
    return (
        f"no snapshot follows it{until}, so runs that were unfinished then may be missing from later periods too, and "
        "the reasons of waits may be wrong"
    )


def archived_state_at(archive: ArchiveLocation, target: int) -> State:
    """See `event_log.state_at`."""
    with open_archive(archive) as view:
        return _state_at(view, target)


@contextmanager
def archived_records_after(
    archive: ArchiveLocation, target: int | None, until_ms: int
) -> Iterator[tuple[State, Iterator[tuple[int, Record]]]]:
    """See `event_log.records_after`. The records end at a gap after `until_ms`."""
    with open_archive(archive) as view:
        log = replay.unbroken_log_until(view, until_ms)
        state = _oldest_state(view, log) if target is None else _state_at(view, target)
        if log.gap is not None and state.index < log.gap.last:
            raise replay.NoState(view, log.gap)
        yield state, view.records_between(state.index + 1, log.last)


class ArchiveReplayer:
    """Stands in for `event_log.Replayer` in the audit of a period.

    It does not apply the records: only the index of `state` advances.
    """

    def __init__(self, view: ArchiveView, period: tuple[int, int]) -> None:
        self._view, self._period, self._log = view, period, replay.unbroken_log_until(view, period[1])
        self.state = replay.oldest_state(view, self._log)
        self._start, self.start_ms = self.state.index, self.state.at
        if period[0] <= self.start_ms:
            _name_gap(view, self._log.gap)

    def rewound(self) -> ArchiveReplayer:
        self.state.index = self._start
        return self

    def restarts(self) -> list[Restart]:
        return _restarts(self._view)

    def last_event_before(self, at: int) -> int:
        return replay.last_time_before(self._view, at)

    @property
    def has_first_start(self) -> bool:
        return replay.gap_before(self._view, 1) is None

    def partial(self) -> Iterator[tuple[Index, Record]]:
        """The records between a gap and its snapshot."""
        return self._view.records_between(1 if self._log.gap is None else self._log.gap.last + 1, self._start)

    def describe_start(self) -> str:
        when = utc_offset_millis(self.start_ms)
        return f"the archive {self._view.location} has a gap before {when}; audit each side by itself"

    def __iter__(self) -> Iterator[Record]:
        for index, record in replay.schedule_records(self._view, self._start + 1, self._log.last, self._period):
            self.state.index = index
            yield record


def _state_at(view: ArchiveView, target: int) -> State:
    index = replay.index_at(view, target) if MIN_TIME_MS <= target < MAX_MS else target
    state = replay.state_at_index(view, index)
    if view.last_index < target < MIN_TIME_MS:
        raise CommandError(ExitCode.FAILED, f"the archive {view.location} ends at index {state.index}")
    _name_gap(view, replay.gap_before(view, index))
    return state


def _oldest_state(view: ArchiveView, log: replay.UnbrokenLog) -> State:
    state = replay.oldest_state(view, log)
    _name_gap(view, log.gap)
    return state


def _name_gap(view: ArchiveView, gap: MissingEntries | None) -> None:
    if gap is not None:
        warn(f"{describe_gap(view, gap)}; it continues with a node's snapshot {_resumption(view, gap)}")


def _resumption(view: ArchiveView, gap: MissingEntries) -> str:
    """Where the first snapshot after a gap is; empty if there is none."""
    snapshots = view.snapshots.between(gap.last, view.last_index)
    return f"at index {snapshots[0].index}, {utc_offset_millis(snapshots[0].at)}" if snapshots else ""


def _advice(view: ArchiveView, gap: MissingEntries) -> str:
    earlier = "" if gap.first == 1 else "stay before the gap, "
    others = f"{earlier}or use --directory on a node that still has the period; 'history' and 'explain' read past a gap"
    if resumption := _resumption(view, gap):
        return f"The next state that it has is {resumption}: begin after that, {others}"
    return f"No snapshot after the gap was found in its index: run the archiver, which fetches one, {others}"
