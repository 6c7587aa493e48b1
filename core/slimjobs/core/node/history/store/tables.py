"""Rows to SQL and back.

Python releases the GIL for every step of a statement, and a busy event loop keeps it for half a millisecond. So one
statement writes many rows, and many rows are read as one value. `sqlite3` binds `int`, `str` and `bytearray` at once,
but looks for an adapter for any other value, which takes five times as long. So the rows of runs pass '' or -1
in place of None, and their statement turns that into NULL.
"""

from __future__ import annotations

import hashlib
import sqlite3
from collections.abc import Collection, Iterable, Sequence
from functools import cache, reduce
from itertools import batched
from operator import iadd
from typing import Final, cast

import msgspec

from slimjobs.core.node.history.store.links import link_changes, link_moved_times, link_runs
from slimjobs.core.node.history.store.migrations import is_known
from slimjobs.core.node.history.store.schema import PERIOD_MS, STATUS_CODES
from slimjobs.eventlog.events.actors import Actor
from slimjobs.eventlog.events.cluster import DefinitionDeclared
from slimjobs.eventlog.events.definitions import Definition, Overrides, ParameterValue
from slimjobs.eventlog.events.levels import added, encode
from slimjobs.eventlog.events.runs import RunId
from slimjobs.projections.history.mapping import NewRows
from slimjobs.projections.history.rows import CurrentValue, HistoryProgress, StoredRun, kind_of_cause
from slimjobs.projections.history.statistics import DAILY_STEP_MS, Sums
from slimjobs.projections.runs.parameters import withheld_names

Value = int | str | bytes | bytearray | None

RUN_BYTES: Final = (
    "length(body) + coalesce((SELECT length(body) FROM triggers WHERE triggers.seq = runs.seq), 0)"
    " + coalesce((SELECT sum(length(body)) FROM outputs WHERE outputs.seq = runs.seq), 0)"
)
"""SQL for the size of a run with its trigger and outputs."""

_ROWS_PER_STATEMENT: Final = (48, 6, 1)
"""An INSERT has one of these numbers of rows. Few sizes keep the cache of prepared statements small."""

_SHORT_ROW_BYTES: Final = 16 * 1024
"""Longer rows are read one by one. As one hexadecimal value, they would take eight times their size."""

_IDS_PER_STATEMENT: Final = 128
_FOLD_STEP: Final = 4096

_RUN_VALUES: Final = (
    "(?, ?, ?, ?, nullif(?, ''), nullif(?, ''), ?, nullif(?, ''), ?, ?, nullif(?, -1), nullif(?, -1), ?, ?,"
    " nullif(?, ''), ?)"
)
_RUN_UPDATE: Final = "ON CONFLICT (seq) DO UPDATE SET " + ", ".join(
    f"{column} = excluded.{column}"
    for column in (
        "schedule",
        "status",
        "reason",
        "enqueued_at",
        "delay_ms",
        "admitted_at",
        "ended_at",
        "listed",
        "body",
    )
)
_PERIOD_UPDATE: Final = """ON CONFLICT (period) DO UPDATE SET
    first_ended = min(first_ended, excluded.first_ended), last_enqueued = max(last_enqueued, excluded.last_enqueued)"""
_OUTPUT_UPDATE: Final = """ON CONFLICT (seq, attempt) DO UPDATE SET failed = excluded.failed, body = excluded.body
    WHERE NOT excluded.failed"""

LAST_SEQ: Final = 2**63 - 1

_encode = msgspec.msgpack.Encoder().encode


@added(3, "seeding", optional=True)
@added(10, "is_upgraded", optional=True)
class Meta(msgspec.Struct):
    """`incarnation` is that of the data directory. `entry` is the digest of the log's entry at `progress.index`.

    While a snapshot is being stored, `seeding` has the index instead, and `progress.index` is 0. So neither queries nor
    an earlier release mistake the half-stored rows for a complete store.
    """

    incarnation: str
    entry: bytes
    progress: HistoryProgress
    seeding: int | None = None
    is_upgraded: bool = False
    """Nothing is left for `upgrade`. A release up to 0.9.0 drops this field whenever it writes to the store."""


class Tables:
    """The tables of one connection. The caller begins and ends transactions. Implements `RowSource`."""

    def __init__(self, connection: sqlite3.Connection) -> None:
        self.connection = connection

    # Reading --------------------------------------------------------------------------------------------------------

    def bodies[T](self, kind: type[T], select: str, parameters: Sequence[Value] = ()) -> list[T]:
        """The decoded `body` of each row of a SELECT, in no particular order."""
        short = f"CASE WHEN length(body) <= {_SHORT_ROW_BYTES} THEN hex(body) END"
        count, longest, digits = self.connection.execute(
            f"SELECT count(*), max(length(body)), group_concat({short}, '') FROM ({select})", parameters
        ).fetchone()
        if (longest or 0) > _SHORT_ROW_BYTES:
            rows = self.connection.execute(f"SELECT CAST(body AS BLOB) FROM ({select})", parameters).fetchall()
            return [msgspec.msgpack.decode(body, type=kind) for (body,) in rows]
        array = b"\xdd" + count.to_bytes(4) + bytes.fromhex(digits or "")
        return cast("list[T]", _decoder(_list_of(kind)).decode(array))

    def tuples[T](self, kind: type[T], columns: str, select: str, parameters: Sequence[Value] = ()) -> list[T]:
        """These columns of each row of a SELECT, in no particular order. They cannot be blobs."""
        text = self.value(f"SELECT json_group_array(json_array({columns})) FROM ({select})", parameters)
        return msgspec.json.decode(str(text), type=_list_of(kind))

    def value(self, select: str, parameters: Sequence[Value] = ()) -> Value:
        """The first column of the first row; None without rows."""
        row = self.connection.execute(select, parameters).fetchone()
        return None if row is None else row[0]

    def number(self, select: str, parameters: Sequence[Value] = (), default: int = 0) -> int:
        """Like `value`, for an integer."""
        value = self.value(select, parameters)
        return value if isinstance(value, int) else default

    def at[T](self, kind: type[T], table: str, seqs: Iterable[int]) -> list[T]:
        """The rows of a table with these values of `seq`."""
        return self.bodies(kind, f"SELECT body FROM {table} WHERE seq IN {EACH}", (json_array(seqs),))

    def meta(self) -> Meta | None:
        """None if the store has an unknown schema, or is new."""
        if not is_known(self.number("PRAGMA user_version")):
            return None
        return next(iter(self.bodies(Meta, "SELECT body FROM meta")), None)

    def runs(self, ids: Collection[RunId]) -> list[StoredRun]:
        """See `RowSource`."""
        select = f"SELECT body FROM runs WHERE id IN ({', '.join('?' * _IDS_PER_STATEMENT)})"
        padded: list[Value] = [*map(bytearray, ids), *[0] * (-len(ids) % _IDS_PER_STATEMENT)]
        batches = batched(padded, _IDS_PER_STATEMENT, strict=True)
        return [row for batch in batches for row in self.bodies(StoredRun, select, batch)]

    def definition(self, number: int) -> DefinitionDeclared | None:
        """See `RowSource`."""
        found = self.bodies(DefinitionDeclared, "SELECT body FROM definitions WHERE number = ?", (number,))
        return found[0] if found else None

    def present_number(self, number: int) -> int:
        """The number of the current definition with the name of this one; 0, which none has, if it was removed."""
        select = """SELECT number FROM definitions WHERE name = (SELECT name FROM definitions WHERE number = ?)
            AND replaced IS NULL ORDER BY number DESC LIMIT 1"""
        return self.number(select, (number,))

    def current_value(self, key: str) -> CurrentValue | None:
        """See `RowSource`."""
        return next(iter(self.bodies(CurrentValue, "SELECT body FROM subjects WHERE key = ?", (key,))), None)

    # Writing --------------------------------------------------------------------------------------------------------

    def save_meta(self, meta: Meta) -> None:
        self._insert("REPLACE INTO meta", [(1, encode(meta))])

    def delete_runs(self, seqs: Iterable[int]) -> None:
        """Delete runs with their triggers and outputs."""
        values = json_array(seqs)
        for table in ("runs", "triggers", "outputs"):
            self.connection.execute(f"DELETE FROM {table} WHERE seq IN {EACH}", (values,))

    def save(self, rows: NewRows) -> None:
        """Insert or update rows."""
        callers = _Callers()
        self._save_runs(rows, callers)
        self._save_changes(rows, callers)
        self._insert("INSERT OR IGNORE INTO callers", callers.rows())
        skips = [(row.seq, row.at, row.job, row.schedule, row.last, row.private, _encode(row)) for row in rows.skips]
        self._insert("INSERT OR IGNORE INTO skips", skips)
        link_moved_times(self.connection, rows.skips)

    def _save_runs(self, rows: NewRows, callers: _Callers) -> None:
        runs = [
            (
                row.seq,
                bytearray(row.id),
                row.job,
                row.definition,
                "" if (caller := callers.number_of(row.actor, row.cause, row.owner)) is None else caller,
                row.origin or "",
                STATUS_CODES[row.status],
                row.reason,
                row.enqueued_at,
                row.delay_ms,
                row.admitted_at,
                row.ended_at,
                +row.private,
                +row.listed,
                row.retry_of or "",
                bytearray(_encode(row)),
            )
            for row in rows.runs.values()
        ]
        self._insert("INSERT INTO runs", runs, _RUN_UPDATE, _RUN_VALUES)
        link_runs(self.connection, rows.runs.values())
        self._insert("INSERT INTO periods", _periods(rows.runs.values()), _PERIOD_UPDATE)
        triggers = [(each.seq, _searchable_input(each.overrides), bytearray(_encode(each))) for each in rows.triggers]
        self._insert("REPLACE INTO triggers", triggers, values="(?, CAST(? AS TEXT), ?)")
        outputs = [(seq, each.attempt, bool(each.error), _encode(each)) for seq, each in rows.outputs]
        self._insert("INSERT INTO outputs", outputs, _OUTPUT_UPDATE)

    def _save_changes(self, rows: NewRows, callers: _Callers) -> None:
        definitions = [
            (
                number,
                each.name,
                each.definition.pod_template is not None,
                _default_input(each.definition),
                _encode(each),
            )
            for number, each in rows.definitions.items()
        ]
        self._insert("REPLACE INTO definitions (number, name, has_template, args, body)", definitions)
        for number, seq in rows.replaced.items():
            self.connection.execute("UPDATE definitions SET replaced = ? WHERE number = ?", (seq, number))
        self._insert("REPLACE INTO subjects", [(key, _encode(each)) for key, each in rows.values.items() if each])
        if removed := [key for key, each in rows.values.items() if each is None]:
            self.connection.execute(f"DELETE FROM subjects WHERE key IN {EACH}", (json_array(removed),))
        changes = [
            (
                each.seq,
                each.at,
                each.kind.value,
                each.job,
                callers.number_of(each.actor, each.cause),
                each.private,
                _encode(each),
            )
            for each in rows.changes
        ]
        self._insert("REPLACE INTO changes", changes)
        link_changes(self.connection, rows.changes)
        dependencies = [(each.seq, each.at, each.event.name, _encode(each)) for each in rows.dependencies]
        self._insert("REPLACE INTO dependencies", dependencies)

    def add_sums(self, hours: Iterable[Sums]) -> None:
        """Add sums of hours to the stored ones, and to those of their days."""
        totals: dict[str, Sums] = {}
        for hour in hours:
            for step in (hour.step, DAILY_STEP_MS):
                empty = Sums(step, hour.start // step * step, hour.job, hour.private)
                totals.setdefault(empty.key, empty).add(hour)
        if not totals:
            return
        for stored in self.bodies(Sums, f"SELECT body FROM sums WHERE key IN {EACH}", (json_array(totals),)):
            stored.add(totals[stored.key])
            totals[stored.key] = stored
        empty_keys = {key for key, each in totals.items() if each.is_empty}
        if empty_keys:
            self.connection.execute(f"DELETE FROM sums WHERE key IN {EACH}", (json_array(empty_keys),))
        kept = [(key, each.job, each.private, _encode(each)) for key, each in totals.items() if key not in empty_keys]
        self._insert("INSERT INTO sums", kept, "ON CONFLICT (key) DO UPDATE SET body = excluded.body")

    def _insert(self, head: str, rows: Sequence[Sequence[Value]], tail: str = "", values: str = "") -> None:
        """`values` is the SQL of one row; by default a parameter for each column."""
        done = 0
        for count in _ROWS_PER_STATEMENT:
            while len(rows) - done >= count:
                statement = _statement(head, count, values or len(rows[0]), tail)
                self.connection.execute(statement, reduce(iadd, rows[done : done + count], []))
                done += count


class _Callers:
    """Numbers the callers of some rows by a hash of their names."""

    def __init__(self) -> None:
        self._numbers: dict[tuple[tuple[str, ...], str], int] = {}

    def number_of(self, actor: Actor | None, cause: str, owner: str = "") -> int | None:
        names: tuple[str, ...] = ()
        if actor is not None:
            names = actor.kind, actor.address, actor.pod, actor.service_account, actor.user, actor.name
        elif (kind := kind_of_cause(cause)) is not None:
            names = kind, "", "", "", "", ""
        elif not owner:
            return None
        if (number := self._numbers.get((names, owner))) is None:
            digest = hashlib.blake2b(_encode((*names, owner) if owner else names), digest_size=6).digest()
            number = self._numbers[names, owner] = int.from_bytes(digest, signed=True)
        return number

    def rows(self) -> list[tuple[str, int]]:
        """Their rows of `callers`."""
        rows = [(name.casefold(), number) for (names, _), number in self._numbers.items() for name in names if name]
        return rows + [(OWNER_PREFIX + owner, number) for (_, owner), number in self._numbers.items() if owner]


OWNER_PREFIX: Final = "Owner "
"""Marks the owner of a run among the names of its caller. The other names are in lower case, so none can equal it."""


EACH: Final = "(SELECT value FROM json_each(?))"
"""SQL for the values of a parameter made by `json_array`."""


def json_array(values: Iterable[int | str | tuple[object, ...]]) -> str:
    """Many values as one parameter."""
    return msgspec.json.encode(list(values)).decode()


def within(sizes: Iterable[tuple[int, int]], max_bytes: int) -> list[int]:
    """Take the leading `seq` of these (seq, size) pairs, up to and including the one that reaches `max_bytes`."""
    seqs = []
    for seq, size in sizes:
        seqs.append(seq)
        if (max_bytes := max_bytes - size) <= 0:
            break
    return seqs


def _list_of[T](kind: type[T]) -> type[list[T]]:
    return list[kind]  # type: ignore[valid-type]  # a runtime type


@cache
def _decoder(kind: object) -> msgspec.msgpack.Decoder[object]:
    return msgspec.msgpack.Decoder(kind)


@cache
def _statement(head: str, rows: int, values: str | int, tail: str) -> str:
    row = values if isinstance(values, str) else f"({', '.join('?' * values)})"
    return f"{head} VALUES {', '.join([row] * rows)} {tail}"


def _case_folded(text: str) -> bytes:
    """Case-fold a text and encode it as UTF-8.

    It works in pieces, since `casefold` needs up to 16 bytes a character.
    """
    return b"".join([text[at : at + _FOLD_STEP].casefold().encode() for at in range(0, len(text), _FOLD_STEP)])


def _searchable_input(overrides: Overrides) -> bytes | None:
    """The text to search in a run's overrides: its arguments, then `P` and `name=value` for each parameter.

    `D` stands for the definition's arguments, and `H` precedes each of the `withheld_names`. Case-folded text has none
    of these capital letters, so no search can match or forge them.
    """
    args = None if overrides.args is None else b" ".join(map(_case_folded, overrides.args))
    if not overrides.parameters:
        return args
    withheld = withheld_names(overrides)
    values = (
        (b"H" if each.name in withheld else b"") + _case_folded(f"{each.name}={each.value}")
        for each in overrides.parameters
    )
    return b"P".join((b"D" if args is None else args, *values))


def _default_input(definition: Definition) -> str:
    """`_searchable_input` for a run without overrides. Its defaults only count towards a page's size.

    If parameters have `Shown`, `S` and a JSON object with their names and defaults follow. Those are searched.
    """
    defaults = tuple(ParameterValue(each.name, each.default or "") for each in definition.parameters)
    text = _searchable_input(Overrides(args=definition.args, parameters=defaults)) or b""
    if shown := {each.name: each.default for each in definition.parameters if each.shown}:
        text += b"S" + msgspec.json.encode({name: default and default.casefold() for name, default in shown.items()})
    return text.decode()


def _periods(runs: Iterable[StoredRun]) -> list[tuple[int, int, int]]:
    first_ended: dict[int, int] = {}
    last_enqueued: dict[int, int] = {}
    for row in runs:
        if row.seq > last_enqueued.get(period := row.enqueued_at // PERIOD_MS, 0):
            last_enqueued[period] = row.seq
        if row.ended_at >= 0 and row.seq < first_ended.get(period := row.ended_at // PERIOD_MS, LAST_SEQ):
            first_ended[period] = row.seq
    return [(each, first_ended.get(each, LAST_SEQ), last_enqueued.get(each, 0)) for each in first_ended | last_enqueued]
