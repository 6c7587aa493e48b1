"""Writes runs straight into a history store. That is much faster than a log, so a test can have very many."""

from contextlib import closing, contextmanager
from typing import NamedTuple

from slimjobs.core.node.history.queries.conditions import ALL_ROWS
from slimjobs.core.node.history.queries.reader import HistoryReader
from slimjobs.core.node.history.store.schema import open_for_writing
from slimjobs.core.node.history.store.tables import Meta, Tables
from slimjobs.eventlog.events.cluster import DefinitionDeclared
from slimjobs.eventlog.events.definitions import Definition, Source
from slimjobs.eventlog.events.runs import CANCELLED, RunId, run_id_text
from slimjobs.projections.history.mapping import RowMapper
from slimjobs.projections.history.rows import POSITION_BITS, HistoryProgress, StoredRun
from slimjobs.projections.history.views import HistoryStatus

_OUTCOMES = {
    "Succeeded": (HistoryStatus.SUCCEEDED, ""),
    "Failed": (HistoryStatus.FAILED, "BackoffLimitExceeded"),
    "Cancelled": (HistoryStatus.FAILED, CANCELLED),
    "Deleted": (HistoryStatus.DELETED, ""),
    "Running": (HistoryStatus.RUNNING, ""),
    "Queued": (HistoryStatus.QUEUED, ""),
}


class PastRun(NamedTuple):
    """`start` and `end` are -1 if the run has none. `queue` is its definition, if that is not `job`."""

    job: str
    outcome: str
    enqueued: int
    start: int
    end: int
    version: int = 1
    queue: str = ""
    private: bool = False
    owner: str = ""
    schedule: bytes | None = None


def id_at(position):
    """The id of the run at this position among those that `store_of` was given."""
    return run_id_text(RunId(position.to_bytes(10)))


@contextmanager
def store_of(directory, runs):
    """Yields a function that gives a reader for a scope. The runs must be in the order of their triggers."""
    with closing(open_for_writing(directory / "history.sqlite")) as connection:
        connection.execute("PRAGMA synchronous = OFF")
        tables = Tables(connection)
        mapper = RowMapper(tables, HistoryProgress(index=1))
        numbers = {}
        for position, run in enumerate(runs):
            name = run.queue or run.job
            number = numbers.setdefault((name, run.version, run.private), len(numbers) + 1)
            mapper.rows.definitions[number] = DefinitionDeclared(number, name, Source.CONFIGURATION, Definition())
            row = _row(position, number, run)
            mapper.rows.runs[row.id] = row
            if run.end >= 0:
                mapper.count(row)
        connection.execute("BEGIN")
        tables.save(mapper.rows)
        tables.add_sums(mapper.sums.values())
        tables.save_meta(Meta("", b"", mapper.progress))
        connection.execute("COMMIT")
        yield lambda scope=ALL_ROWS: HistoryReader(connection, scope)


def _row(position, definition, run):
    status, reason = _OUTCOMES[run.outcome]
    return StoredRun(
        seq=(position + 1) << POSITION_BITS,
        id=RunId(position.to_bytes(10)),
        job=run.job,
        queue=run.queue,
        definition=definition,
        private=run.private,
        partial=False,
        recorded_at=run.enqueued,
        cause="internal",
        actor=None,
        ahead=0,
        taken=0,
        enqueued_at=run.enqueued,
        admitted_at=run.start,
        ended_at=run.end,
        status=status,
        reason=reason,
        owner=run.owner,
        schedule=run.schedule,
    )
