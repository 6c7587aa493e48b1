"""Reads the runs of some definitions as the marks of their lanes, without reading every row.

Most runs succeed. The index of outcomes counts them for each slice of the axis, and only the first few and the last
of a slice are read. Other runs have an index of their own, and each is read, so that no failure is overlooked. If a job
has too many of those too, its lane is drawn from the sums of hours. Late successes are counted in a table of their own.
Deadlines are read from one run of each kind and slice.

Indexes know neither the owner of a run nor the name under which it used Default. So a caller that may see only its own
runs, or only some of those names, has all of them read.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Iterator, Sequence
from typing import Final

import msgspec

from slimjobs.core.node.history.api import TOO_SLOW, HistoryTimeout
from slimjobs.core.node.history.queries.conditions import Conditions, Scope, of_runs_in_range, visible
from slimjobs.core.node.history.queries.last_runs import IS_VISIBLE_VERSION, OUTCOMES, own_runs
from slimjobs.core.node.history.queries.skip_marks import SkipMarkQuery
from slimjobs.core.node.history.store.schema import NOT_SUCCEEDED, STATUS_CODES
from slimjobs.core.node.history.store.tables import EACH, Tables, json_array
from slimjobs.eventlog.events.runs import CANCELLED, RunId, run_id_text
from slimjobs.eventlog.utc import DAY_MS
from slimjobs.projections.history.marks import Axis, LaneBuilder, Mark, MarkKind, deadline_marks
from slimjobs.projections.history.rows import OUTCOME_UNKNOWN
from slimjobs.projections.history.statistics import HOURLY_STEP_MS, Sums
from slimjobs.projections.history.views import HistoryStatus, RunFilter
from slimjobs.projections.state import DEFAULT_DEFINITION

SAMPLED_SUCCESSES: Final = 10
"""How many of a slice's first successes are read, to find the earliest start."""

MAX_READ_RUNS: Final = 20_000
MIN_READ_RUNS_PER_JOB: Final = 1000
"""Once so many unsuccessful runs were read in all, each job that has had its minimum is drawn from the sums."""

CHUNK_ROWS: Final = 1000
"""SQLite sorts the rows of a GROUP BY in memory, so it gets this many at a time."""

SUMS_CHUNK_MS: Final = DAY_MS
"""The period whose hourly sums one query reads. A query names each of its rows, and an axis may span a year."""

_ACTIVE: Final = (HistoryStatus.PENDING, HistoryStatus.RUNNING, HistoryStatus.IMAGE_PULL_BACK_OFF)
_SUCCEEDED: Final = f"status = {STATUS_CODES[HistoryStatus.SUCCEEDED]}"
_START: Final = "coalesce(admitted_at, ended_at)"
_KIND: Final = f"""CASE
    WHEN ended_at IS NULL THEN '{MarkKind.RUNNING}'
    WHEN {_SUCCEEDED} THEN '{MarkKind.SUCCEEDED}'
    WHEN status = {STATUS_CODES[HistoryStatus.FAILED]} AND reason IS NOT '{CANCELLED}' THEN '{MarkKind.FAILED}'
    ELSE '{MarkKind.CANCELLED}' END"""

# The parameters are the axis (?1 and ?2), the length of a slice (?3), whether the caller has a role (?4), and the
# definition's name (?5). `slices` jumps from one slice with outcomes to the next, for each version of the definition.
_SLICE_END: Final = "min(at - (at - ?1) % ?3 + ?3, ?2)"
_FIRST_END: Final = f"SELECT ended_at FROM {OUTCOMES} AND definition = +number AND ended_at >= {{}} ORDER BY 1 LIMIT 1"
_IN_SLICE: Final = f"{OUTCOMES} AND definition = +number AND ended_at >= at AND ended_at < {_SLICE_END} AND {{visible}}"
_SLICES: Final = f"""WITH RECURSIVE slices (number, at) AS (
    SELECT number, ({_FIRST_END.format("?1")}) AS at FROM definitions
    WHERE name = ?5 AND at < ?2 AND (?4 OR {IS_VISIBLE_VERSION})
    UNION ALL SELECT number, ({_FIRST_END.format(_SLICE_END)}) FROM slices WHERE at < ?2
) SELECT
    at,
    (SELECT count(*) FROM {_IN_SLICE}) AS outcomes,
    CASE WHEN {{has_late}} THEN (SELECT count(*) FROM {_IN_SLICE} AND +seq IN late_successes) ELSE 0 END AS late,
    (SELECT min(start) FROM (
        SELECT {_START} AS start FROM {_IN_SLICE} AND {_SUCCEEDED} ORDER BY ended_at LIMIT {SAMPLED_SUCCESSES}
    )) AS start,
    (SELECT seq FROM {_IN_SLICE} AND {_SUCCEEDED} ORDER BY ended_at DESC LIMIT 1) AS last
FROM slices WHERE at < ?2"""


class _Runs(msgspec.Struct, array_like=True, gc=False):
    """Runs of one job, definition and kind that end in the same slice."""

    lowest_seq: int
    job: str
    definition: str
    kind: MarkKind
    start: int
    end: int
    count: int
    late: int
    hex_id: str


class LaneQuery:
    """Reads the lanes of these definitions. The caller must be allowed to see them."""

    def __init__(
        self, tables: Tables, scope: Scope, names: Sequence[str], axis: Axis, is_cancelled: Callable[[], bool]
    ) -> None:
        self._tables = tables
        self._scope = scope
        self._axis = axis
        self._is_cancelled = is_cancelled
        self._names = names
        self._summed: set[str] = set()
        """The jobs that have too many unsuccessful runs to read."""
        self._samples = defaultdict[str, list[RunId]](list)
        """By definition, one run for each part of its marks."""

    def lanes(self, with_deadline: Sequence[str] = ()) -> dict[str, list[Mark]]:
        """The marks of the runs and of the skipped times by definition, and for some of them those of deadlines."""
        lanes = self._runs_and_skips()
        for name in with_deadline:
            self._check_cancelled()
            runs = self._tables.runs(self._samples[name])
            lanes[name] += deadline_marks(self._axis, (run.deadline for run in runs if run.deadline is not None))
        return lanes

    def _runs_and_skips(self) -> dict[str, list[Mark]]:
        lanes = {name: LaneBuilder(self._axis) for name in self._names}
        if (owner := self._scope.viewer.only_owner) is not None:
            where, first, last = self._on_axis(self._axis.from_ms)
            self._add_runs(lanes, self._scan("INDEXED BY runs_by_caller", own_runs(where, owner), first, last))
            return {name: lane.marks() for name, lane in lanes.items()}
        self._add_runs(lanes, self._unsuccessful())
        for name in self._names:
            if name in self._summed:
                lanes[name] = self._from_sums(name)
            else:
                self._add_successes(name, lanes[name])
        self._add_runs(lanes, self._unfinished_at_end())
        skips = SkipMarkQuery(self._tables, self._scope, self._names, self._axis, self._check_cancelled)
        for name, mark in skips.marks():
            lanes[name].add(mark)
        return {name: lane.marks() for name, lane in lanes.items()}

    def _on_axis(self, ended_from: int) -> tuple[Conditions, int, int]:
        """Selects the runs that began before the end of the axis, and had not ended before this time."""
        selected = RunFilter(from_ms=ended_from, to_ms=self._axis.to_ms)
        where, first, last = of_runs_in_range(self._tables, self._scope, selected, None)
        where.add(f"{_START} < ? AND reason IS NOT '{OUTCOME_UNKNOWN}'", self._axis.to_ms)
        return where, first, last

    def _unsuccessful(self) -> Iterator[_Runs]:
        """The runs that have ended on the axis without success, except those of jobs that become `_summed`."""
        where, first, last = self._on_axis(self._axis.from_ms)
        where.add("ended_at < ?", self._axis.to_ms)
        read_by_job = Counter[str]()
        read = 0
        for status in (HistoryStatus.FAILED, HistoryStatus.DELETED):
            for runs in self._scan("INDEXED BY runs_by_status", _with_status(where, status), first, last):
                yield runs
                read += runs.count
                if runs.definition != DEFAULT_DEFINITION:  # the sums are by name, and Default has any number of names
                    read_by_job[runs.job] += runs.count
                    if read > MAX_READ_RUNS and read_by_job[runs.job] > MIN_READ_RUNS_PER_JOB:
                        self._summed.add(runs.job)

    def _unfinished_at_end(self) -> Iterator[_Runs]:
        """The runs that hold a slot at the end of the axis, or now if that is earlier."""
        self._summed.clear()
        where, first, last = self._on_axis(self._axis.to_ms)
        if self._axis.to_ms <= self._axis.now_ms:
            yield from self._scan("NOT INDEXED", where, first, last)
            return
        for status in _ACTIVE:
            yield from self._scan("INDEXED BY runs_by_status", _with_status(where, status), first, last)

    def _scan(self, index: str, conditions: Conditions, first: int, last: int) -> Iterator[_Runs]:
        """Read all matching runs in this range of `seq`. Some may belong to other definitions."""
        axis = self._axis
        while True:
            self._check_cancelled()
            where = conditions.between(first, last)
            if DEFAULT_DEFINITION in self._names:
                where.add(f"+job NOT IN {EACH}", json_array(self._summed))
            else:
                where.add(f"+job IN {EACH}", json_array(name for name in self._names if name not in self._summed))
            chunk = f"""SELECT seq, id, job, definition, {_KIND} AS kind, {_START} AS start,
                coalesce(ended_at, max(admitted_at, ?)) AS finish
                FROM runs {index} WHERE {where.sql} ORDER BY seq DESC LIMIT {CHUNK_ROWS}"""
            groups = self._tables.tuples(
                _Runs,
                "lowest, job, coalesce((SELECT name FROM definitions WHERE number = definition), job),"
                "kind, start, finish, total, late, hex(id)",
                f"""SELECT min(seq) AS lowest, job, definition, kind, min(start) AS start, max(finish) AS finish,
                    count(*) AS total, sum(seq IN late_successes) AS late, id
                FROM ({chunk}) GROUP BY job, definition, kind, finish >= ?, (finish - ?) / ?""",
                (axis.now_ms, *where.parameters, axis.to_ms, axis.from_ms, axis.slice_ms),
            )
            yield from groups
            if sum(runs.count for runs in groups) < CHUNK_ROWS:
                return
            last = min(runs.lowest_seq for runs in groups) - 1

    def _add_successes(self, name: str, lane: LaneBuilder) -> None:
        """Add the successes that have ended on the axis. The lane must have its failures already."""
        self._check_cancelled()
        axis, viewer = self._axis, self._scope.viewer
        where = visible(self._scope) if name == DEFAULT_DEFINITION and not viewer.sees_all_jobs else Conditions()
        has_late = self._tables.number("SELECT EXISTS (SELECT 1 FROM late_successes)")
        rows = self._tables.tuples(
            tuple[int, int, int, int | None, int | None, str],
            "at, outcomes, late, start, ended_at, hex(id)",
            f"SELECT * FROM ({_SLICES.format(visible=where.sql, has_late=has_late)}) LEFT JOIN runs ON seq = last",
            (axis.from_ms, axis.to_ms, axis.slice_ms, viewer.has_role, name, *where.parameters * 4),
        )
        outcomes = Counter[int]()
        late = Counter[int]()
        spans: dict[int, tuple[int, int, str]] = {}
        for at, count, late_count, start, end, hex_id in rows:
            number = axis.slice_of(at)
            outcomes[number] += count
            late[number] += late_count
            if start is not None and end is not None:
                other_start, other_end, _ = spans.get(number, (start, end, ""))  # from another version
                spans[number] = min(start, other_start), max(end, other_end), hex_id
        for number, (start, end, hex_id) in spans.items():
            # The failures may include runs whose definition the history lacks, which `outcomes` does not count.
            count = max(outcomes[number] - lane.count_in(MarkKind.FAILED, number), 1)
            self._add(name, lane, Mark(MarkKind.SUCCEEDED, start, end, count, late=late[number]), hex_id)

    def _add_runs(self, lanes: dict[str, LaneBuilder], found: Iterator[_Runs]) -> None:
        for runs in found:
            if runs.definition in lanes:
                mark = Mark(runs.kind, runs.start, runs.end, runs.count, late=runs.late)
                self._add(runs.definition, lanes[runs.definition], mark, runs.hex_id)

    def _add(self, name: str, lane: LaneBuilder, mark: Mark, hex_id: str) -> None:
        """`hex_id` is that of one of the mark's runs."""
        run = RunId(bytes.fromhex(hex_id))
        self._samples[name].append(run)
        lane.add(msgspec.structs.replace(mark, id=run_id_text(run)) if mark.count == 1 else mark)

    def _from_sums(self, job: str) -> LaneBuilder:
        """A lane with a mark for each kind of run in each hour."""
        axis = self._axis
        lane = LaneBuilder(axis)
        last_ms = min(axis.to_ms - 1, axis.now_ms)
        privacies = (False, True) if self._scope.viewer.has_role else (False,)
        for chunk_start in range(axis.from_ms // HOURLY_STEP_MS * HOURLY_STEP_MS, last_ms + 1, SUMS_CHUNK_MS):
            hours = range(chunk_start, min(chunk_start + SUMS_CHUNK_MS, last_ms + 1), HOURLY_STEP_MS)
            keys = json_array(Sums(HOURLY_STEP_MS, hour, job, private).key for hour in hours for private in privacies)
            for sums in self._tables.bodies(Sums, f"SELECT body FROM sums WHERE key IN {EACH}", (keys,)):
                start = max(sums.start, axis.from_ms)
                end = min(sums.start + HOURLY_STEP_MS - 1, last_ms)
                for kind, count in (
                    (MarkKind.SUCCEEDED, sums.succeeded),
                    (MarkKind.FAILED, sums.failed),
                    (MarkKind.CANCELLED, sums.cancelled + sums.deleted),
                ):
                    if count:
                        lane.add(Mark(kind, start, end, count))
        return lane

    def _check_cancelled(self) -> None:
        if self._is_cancelled():
            raise HistoryTimeout(TOO_SLOW)


def _with_status(conditions: Conditions, status: HistoryStatus) -> Conditions:
    where = conditions.copy()
    where.add(f"status = ? AND {NOT_SUCCEEDED}", STATUS_CODES[status])
    return where
