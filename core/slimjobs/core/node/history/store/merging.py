"""Stores runs that may already have a row: those of a snapshot, and those of a peer."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from typing import Final

from msgspec.structs import replace

from slimjobs.core.node.history.store.tables import EACH, Tables, json_array
from slimjobs.eventlog.events.runs import RunEnqueued, parse_run_id
from slimjobs.projections.history.mapping import Located, NewRows, RowMapper
from slimjobs.projections.history.merging import inherit_caller, merged_run
from slimjobs.projections.history.rows import OUTCOME_UNKNOWN, HistoryProgress, StoredRun, StoredTrigger
from slimjobs.projections.history.rules import map_events
from slimjobs.projections.history.views import HistoryOutput, HistoryStatus
from slimjobs.projections.runs.follow_ups import parent_of

_RETRIES_PER_STEP: Final = 100


def save_snapshot_runs(
    tables: Tables, mapper: RowMapper, events: Sequence[Located], through: int, clusters: Sequence[str]
) -> None:
    """Store the runs of a snapshot, from their events up to `through`. A run's existing row keeps its details.

    `clusters` are the snapshot's `cluster_ids`.
    """
    rows = map_events(mapper, events)
    enqueued = [event for _, _, _, event in events if type(event) is RunEnqueued]
    # `FollowUpEnqueued` is an event of the parent, which may have expired or be stored before its follow-up.
    for event in enqueued:
        if parent := parent_of(clusters, event.run, event.job, event.overrides):
            rows.runs[event.run].parent = parse_run_id(parent)
    ids = [event.run for event in enqueued]
    stored, positions = {row.id: row for row in tables.runs(ids)}, _Positions(tables, rows.runs.values())
    triggers, rows.triggers = {each.seq: each for each in rows.triggers}, []
    for run in ids:
        row = rows.runs[run]
        if (old := stored.get(run)) is not None:
            rows.runs[run] = replace(merged_run(row, old, through), seq=old.seq)
            if old.ended_at >= 0:
                mapper.count(old, -1)
            continue
        trigger, row.seq = triggers.get(row.seq), positions.free_from(row.seq)
        if trigger is not None:
            rows.triggers.append(replace(trigger, seq=row.seq))
    tables.save(rows)


def save_peer_runs(
    tables: Tables,
    mapper: RowMapper,
    progress: HistoryProgress,
    runs: Sequence[StoredRun],
    triggers: Iterable[StoredTrigger],
    outputs: Iterable[tuple[int, HistoryOutput]],
) -> int:
    """Store a peer's runs, with their triggers and outputs. Returns how many were new here, or added something."""
    stored = {row.id: row for row in tables.runs([row.id for row in runs])}
    rows, positions = NewRows(), _Positions(tables, runs)
    seqs: dict[int, int] = {}
    trigger_of = {each.seq: each for each in triggers}
    for theirs in runs:
        own = stored.get(theirs.id)
        if own is not None:
            row = merged_run(own, theirs, progress.index)
            row.seq = own.seq if row.is_from_snapshot else row.seq
        elif theirs.listed or theirs.end_index > progress.index:
            continue  # it was trimmed here while it was in the state, so only a snapshot can bring it back
        else:
            events = [each for each in theirs.events if theirs.index + each.index <= progress.index]
            row = replace(theirs, seq=positions.free_from(theirs.seq), holds_slot=False, events=events)
        seqs[theirs.seq] = row.seq
        if row == own:
            continue
        if own is not None:
            _remove(tables, mapper, own, row.seq)
        if (own is None or own.seq != row.seq) and theirs.seq in trigger_of:
            rows.triggers.append(replace(trigger_of[theirs.seq], seq=row.seq))
        if row.ended_at >= 0:
            mapper.count(row)
        rows.runs[row.id] = row
    rows.outputs = [(seqs[seq], output) for seq, output in outputs if seq in seqs]
    tables.save(rows)
    _update_last_ended(tables, progress, rows.runs.values())
    _complete_retries(tables, seqs.values())
    return len(rows.runs)


def _complete_retries(tables: Tables, originals: Collection[int]) -> None:
    """Copy the caller of each run at these `seq` to its tries and retries, which may have been stored before it."""
    select = f"""SELECT seq FROM runs INDEXED BY runs_by_original
        WHERE retry_of IS NOT NULL AND retry_of IN (SELECT id FROM runs WHERE seq IN {EACH})"""
    pending: list[int] = []
    while True:
        pending += (seq for (seq,) in tables.tuples(tuple[int], "seq", select, (json_array(originals),)))
        if not pending:
            return
        retries = tables.at(StoredRun, "runs", pending[-_RETRIES_PER_STEP:])
        del pending[-_RETRIES_PER_STEP:]
        known = {row.id: row for row in tables.runs({row.retry_of for row in retries if row.retry_of})}
        changed = NewRows()
        for row in retries:
            assert row.retry_of is not None
            inherit_caller(completed := replace(row), known[row.retry_of])
            if completed != row:
                changed.runs[row.id] = completed
        originals = [row.seq for row in changed.runs.values()]
        # An update would leave the column `caller` as it is.
        tables.connection.execute(f"DELETE FROM runs WHERE seq IN {EACH}", (json_array(originals),))
        tables.save(changed)


def _remove(tables: Tables, mapper: RowMapper, row: StoredRun, new_seq: int) -> None:
    """Remove a row that is about to be stored again at `new_seq`."""
    if row.ended_at >= 0:
        mapper.count(row, -1)
    tables.connection.execute("DELETE FROM runs WHERE seq = ?", (row.seq,))
    if new_seq != row.seq:
        tables.connection.execute("DELETE FROM triggers WHERE seq = ?", (row.seq,))
        tables.connection.execute("UPDATE outputs SET seq = ? WHERE seq = ?", (new_seq, row.seq))


def _update_last_ended(tables: Tables, progress: HistoryProgress, runs: Collection[StoredRun]) -> None:
    outcomes = [row for row in runs if row.ended_at >= 0 and row.status is not HistoryStatus.DELETED]
    known = tables.runs({progress.last_ended.get(row.queue or row.job) or row.id for row in outcomes})
    last = {row.queue or row.job: row for row in known if row.reason != OUTCOME_UNKNOWN}
    for row in outcomes:
        if row.end_index > last.setdefault(row.queue or row.job, row).end_index:
            last[row.queue or row.job] = row
    progress.last_ended |= {queue: row.id for queue, row in last.items()}


class _Positions:
    """Finds a free `seq` for each new row. A run from a snapshot has a made-up `seq`, which may be taken here."""

    def __init__(self, tables: Tables, runs: Iterable[StoredRun]) -> None:
        self._tables = tables
        self._checked = {row.seq for row in runs}
        self._taken = {row.seq for row in tables.at(StoredRun, "runs", self._checked)}

    def free_from(self, seq: int) -> int:
        while seq in self._taken or (seq not in self._checked and self._tables.at(StoredRun, "runs", (seq,))):
            seq += 1
        self._taken.add(seq)
        return seq
