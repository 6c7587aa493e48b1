"""Notes which schedules have succeeded in the parts of an archive, without building a row for each run.

Say one of 10,000 customers fails on Monday. A run by hand can settle that time only until the customer's next success.
To find that success, it is enough to know the schedule and the time of Tuesday's 10,000 runs.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from typing import Final

import msgspec

from slimjobs.core.audit.archive.view import ArchiveView
from slimjobs.core.node.history.queries.schedule_edits import Forms
from slimjobs.core.node.history.store.tables import EACH, Tables, json_array
from slimjobs.eventlog.events.schedules import schedule_id_text


class _Line(msgspec.Struct, gc=False):
    """The fields of `ScheduleFired` and `RunSucceeded` that a part's keys lack."""

    run: str
    schedule: str = ""
    instant: int = 0
    only_own_time: bool = False


_decode_line: Final = msgspec.json.Decoder(_Line).decode


class FiredSuccesses:
    """A table in a temporary store. All methods raise `ArchiveError`."""

    def __init__(self, view: ArchiveView, tables: Tables) -> None:
        self._view = view
        self._tables = tables
        columns = "schedule, part, run, instant, only_own_time"
        create = f"CREATE TABLE fired_successes ({columns}, PRIMARY KEY (schedule, part, run)) WITHOUT ROWID"
        tables.connection.execute(create)

    def note(self, successes: Collection[str], parts: Iterable[int]) -> set[str]:
        """Notes those of the runs that a schedule has fired, and returns the others. They succeed in these parts."""
        enqueuing_parts = self._view.parts_that_enqueue(successes)
        fired = {line.run: line for _, line in self._lines(enqueuing_parts, "ScheduleFired", successes)}
        rows = [
            (fired[end.run].schedule, part, end.run, fired[end.run].instant, end.only_own_time)
            for part, end in self._lines(parts, "RunSucceeded", fired)
        ]
        self._tables.connection.execute("BEGIN IMMEDIATE")
        self._tables.connection.executemany("INSERT OR IGNORE INTO fired_successes VALUES (?, ?, ?, ?, ?)", rows)
        self._tables.connection.execute("COMMIT")
        return set(successes).difference(run for _, _, run, _, _ in rows)

    def part_that_settles(self, forms: Forms, instant: int, parts: range) -> int | None:
        """The first of these parts in which a noted run succeeds that settles this time."""
        select = f"""SELECT min(part) FROM fired_successes WHERE schedule IN {EACH} AND part >= ? AND part < ?
            AND instant >= ? AND NOT only_own_time"""
        part = self._tables.number(select, (_texts(forms), parts.start, parts.stop, instant), -1)
        return None if part < 0 else part

    def runs_of(self, forms: Forms, parts: range) -> list[str]:
        """The noted runs of this schedule that succeed in these parts."""
        select = f"SELECT run FROM fired_successes WHERE schedule IN {EACH} AND part >= ? AND part < ?"
        rows = self._tables.tuples(tuple[str], "run", select, (_texts(forms), parts.start, parts.stop))
        return [run for (run,) in rows]

    def _lines(self, parts: Iterable[int], kind: str, runs: Collection[str]) -> Iterator[tuple[int, _Line]]:
        for number in parts:
            for line, keys in zip(*self._view.part(number), strict=True):
                if keys.type == kind and keys.run in runs:
                    yield number, _decode_line(line)


def _texts(forms: Forms) -> str:
    return json_array(map(schedule_id_text, forms))
