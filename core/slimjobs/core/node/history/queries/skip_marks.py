"""Reads the skipped times of some definitions as marks of their lanes, and counts those that were made up.

Say a dump is due every three hours, the service is down until 11:00, and someone then makes up for 06:00. The history
has one row for 03:00 to 09:00. The schedule's expression splits it into three marks, and the second is made up, since a
run for that very time has succeeded.

One outage may leave a row for each of 10,000 schedules. So only a job's newest ranges are split, and if the jobs have
too many rows, SQLite adds up the older ones without decoding them.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from typing import Final, NamedTuple

import msgspec

from slimjobs.core.configuration.cron import Timetable, is_time_zone, parse_cron
from slimjobs.core.node.history.queries import skips
from slimjobs.core.node.history.queries.conditions import Conditions, Scope, visible
from slimjobs.core.node.history.queries.schedule_edits import select_forms
from slimjobs.core.node.history.store.schema import NOT_SUCCEEDED
from slimjobs.core.node.history.store.tables import EACH, LAST_SEQ, Tables, json_array
from slimjobs.eventlog.events.schedules import ScheduleAdded, schedule_id_text
from slimjobs.projections.history.marks import Axis, Mark, MarkKind
from slimjobs.projections.history.rows import StoredSkip, value_key
from slimjobs.projections.history.views import ChangeTopic
from slimjobs.projections.state import DEFAULT_DEFINITION

CHUNK_ROWS: Final = 500

MAX_SPLIT_RANGES: Final = 100
"""For each job. Its older ranges are one band each."""

MAX_READ_SKIPS: Final = 20_000
MIN_READ_SKIPS_PER_JOB: Final = 1000
"""Once so many rows were read in all, a job that has had its minimum gets no more of them read."""

_DEFINITION: Final = f"""CASE WHEN EXISTS (
    SELECT 1 FROM subjects WHERE key = '{value_key(ChangeTopic.DEFINITION, "")}' || job
) THEN job ELSE '{DEFAULT_DEFINITION}' END"""

_HAS_SUCCESS: Final = f"""EXISTS (
    SELECT 1 FROM origins INDEXED BY origins_by_time WHERE instant = due AND schedule IN ({{schedules}}) AND EXISTS (
        SELECT 1 FROM runs WHERE seq = origins.seq AND NOT {NOT_SUCCEEDED} AND job = own_job AND {{{{visible}}}}))"""

# The parameter lists each span's schedule, job, first and last time. `times` jumps from one time with a run to the
# next, so the runs of other schedules cost little. An edit may have given the schedule a new id before the make-up.
_COUNT_MADE_UP: Final = f"""WITH RECURSIVE times (number, own, own_job, due, until) AS (
    SELECT key, from_hex(json_extract(value, '$[0]')), json_extract(value, '$[1]'),
        (SELECT min(instant) FROM origins WHERE instant >= json_extract(value, '$[2]')), json_extract(value, '$[3]')
    FROM json_each(?)
    UNION ALL
    SELECT number, own, own_job, (SELECT min(instant) FROM origins WHERE instant > due), until
    FROM times WHERE due < until
) SELECT number, count(*) AS total FROM times WHERE due <= until AND CASE
    WHEN EXISTS (SELECT 1 FROM edits WHERE old = own)
    THEN {_HAS_SUCCESS.format(schedules=select_forms("own", "at >= due", only_later=True))}
    ELSE {_HAS_SUCCESS.format(schedules="own")} END
GROUP BY number"""


class _Span(NamedTuple):
    """Skipped times of one schedule that become one mark."""

    skip: StoredSkip
    definition: str
    first: int
    last: int
    times: int


class SkipMarkQuery:
    """Reads the skips of these definitions. The caller must be allowed to see them."""

    def __init__(
        self, tables: Tables, scope: Scope, names: Sequence[str], axis: Axis, check_cancelled: Callable[[], None]
    ) -> None:
        self._tables = tables
        self._scope = scope
        self._names = names
        self._axis = axis
        self._check_cancelled = check_cancelled
        self._split_ranges = Counter[str]()

    def marks(self) -> Iterator[tuple[str, Mark]]:
        """Each mark with its definition, in no particular order."""
        first = self._first_seq()
        last = self._tables.number("SELECT max(seq) FROM skips", default=-1)
        resets = skips.clock_resets(self._tables, first) if first <= last else {}
        names = list(self._names)
        read = Counter[str]()
        while names and first <= last:
            self._check_cancelled()
            where = self._of(names, first, last)
            chunk = f"SELECT * FROM skips WHERE {where.sql} ORDER BY seq DESC LIMIT {CHUNK_ROWS}"
            definitions = dict(self._tables.tuples(tuple[int, str], f"seq, {_DEFINITION}", chunk, where.parameters))
            rows = sorted(self._tables.at(StoredSkip, "skips", definitions), key=lambda row: -row.seq)
            spans = [span for row in rows for span in self._spans(row, definitions[row.seq], resets)]
            yield from self._with_make_ups(spans)
            if len(rows) < CHUNK_ROWS:
                return
            last = min(definitions) - 1
            read.update(definitions.values())
            if read.total() >= MAX_READ_SKIPS:
                for name in [name for name in names if read[name] >= MIN_READ_SKIPS_PER_JOB]:
                    names.remove(name)
                    yield from self._added_up(name, first, last)

    def _first_seq(self) -> int:
        """No earlier row was recorded on the axis or after it, so none of them can reach it."""

        def is_recent(seq: int) -> bool:
            select = "SELECT at FROM skips WHERE seq >= ? ORDER BY seq LIMIT 1"
            return self._tables.number(select, (seq,), default=LAST_SEQ) >= self._axis.from_ms

        end = self._tables.number("SELECT max(seq) + 1 FROM skips")
        return bisect_left(range(end), True, key=is_recent)

    def _of(self, names: Sequence[str], first: int, last: int) -> Conditions:
        where = visible(self._scope).between(first, last)
        where.add("last >= ?", self._axis.from_ms)
        if DEFAULT_DEFINITION not in names:  # this only saves time
            where.add(f"job IN {EACH}", json_array(names))
        where.add(f"{_DEFINITION} IN {EACH}", json_array(names))
        return where

    def _spans(self, skip: StoredSkip, definition: str, resets: dict[int, int]) -> list[_Span]:
        axis = self._axis
        last = skips.valid_until(skip, resets)
        if last < skip.first or skip.first >= axis.to_ms:
            return []
        if skip.count > 1 and self._split_ranges[definition] < MAX_SPLIT_RANGES:
            self._split_ranges[definition] += 1
            timetable = self._timetable_of(skip)
            if timetable is not None:
                bursts = timetable.bursts(max(skip.first, axis.from_ms), min(last, axis.to_ms - 1), axis.slice_ms)
                return [_Span(skip, definition, *burst) for burst in bursts]
        return [_Span(skip, definition, skip.first, last, skip.count)]

    def _timetable_of(self, skip: StoredSkip) -> Timetable | None:
        """None unless the schedule still has exactly the skipped times in that range."""
        known = self._tables.current_value(value_key(ChangeTopic.SCHEDULE, schedule_id_text(skip.schedule)))
        if known is None or not isinstance(known.event, ScheduleAdded) or not is_time_zone(known.event.plan.time_zone):
            return None
        timetable = Timetable(parse_cron(known.event.plan.expression), known.event.plan.time_zone)
        has_ends = all(any(timetable.bursts(end, end, 1)) for end in (skip.first, skip.last))
        return timetable if has_ends and timetable.count(skip.first, skip.last) == skip.count else None

    def _with_make_ups(self, spans: Sequence[_Span]) -> Iterator[tuple[str, Mark]]:
        seen = visible(self._scope)
        select = _COUNT_MADE_UP.format(visible=seen.sql)
        wanted = [(span.skip.schedule.hex(), span.skip.job, span.first, span.last) for span in spans]
        parameters = (msgspec.json.encode(wanted).decode(), *seen.parameters * 2)
        made_up = dict(self._tables.tuples(tuple[int, int], "number, total", select, parameters))
        for number, span in enumerate(spans):
            schedule = schedule_id_text(span.skip.schedule) if span.times == 1 else ""
            done = min(made_up.get(number, 0), span.times)
            yield span.definition, Mark(MarkKind.SKIPPED, span.first, span.last, span.times, schedule, done)

    def _added_up(self, name: str, first: int, last: int) -> Iterator[tuple[str, Mark]]:
        """Each row counts as its last time, and as not made up."""
        axis = self._axis
        while True:
            self._check_cancelled()
            where = self._of([name], first, last)
            chunk = f"SELECT seq, last FROM skips WHERE {where.sql} ORDER BY seq DESC LIMIT {10 * CHUNK_ROWS}"
            slices = self._tables.tuples(
                tuple[int, int, int, int],
                "lowest, since, until, total",
                f"""SELECT min(seq) AS lowest, min(last) AS since, max(last) AS until, count(*) AS total
                FROM ({chunk}) GROUP BY (last - ?) / ?""",
                (*where.parameters, axis.from_ms, axis.slice_ms),
            )
            if not slices:
                return
            for _, since, until, total in slices:
                yield name, Mark(MarkKind.SKIPPED, since, until, total)
            last = min(slices)[0] - 1
