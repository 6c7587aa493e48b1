"""What a history store must contain, from the fold of the state alone. It shares no code with the store's mapping."""

from collections import Counter

from msgspec.structs import asdict

from slimjobs.eventlog.events.cluster import DefinitionDeclared, DefinitionRemoved
from slimjobs.eventlog.events.runs import KeyUsed, RunDeleted, RunsExpired, parse_run_id, run_id_text
from slimjobs.eventlog.utc import DAY_MS, HOUR_MS
from slimjobs.projections.fold import apply_events, begin_record
from slimjobs.projections.history.gaps import gaps_of
from slimjobs.projections.history.rows import OUTCOME_UNKNOWN, StoredTrigger
from slimjobs.projections.history.views import ChangeFilter, ChangeTopic, RunFilter, StatsFilter
from slimjobs.projections.runs.listing import detail_of_run
from slimjobs.projections.state import State


def all_pages(query, where, limit=7):
    """The rows of all pages of `reader.runs` or `reader.changes`."""
    page = query(where, limit)
    rows = list(page.value)
    while page.next is not None:
        page = query(where, limit, page.next)
        rows += page.value
    return rows


def ids_of(runs):
    """The binary ids of runs in a query's result."""
    return [parse_run_id(run.id) for run in runs]


def fold_runs(records):
    """Each run as the state last showed it, and the index and name of each change of a definition."""
    state, runs, changes = State(), {}, []
    for index, record in records:
        begin_record(state, index, record.at)
        for event in record.events:
            apply_events(state, (event,))
            if isinstance(event, DefinitionDeclared | DefinitionRemoved):
                changes.append((index, event.name))
            elif isinstance(event, RunsExpired):
                for run in event.runs:
                    runs[run]["listed"] = False
            elif isinstance(event, RunDeleted):
                runs[event.run]["listed"] = False
                if runs[event.run]["ended_at"] < 0:
                    runs[event.run] |= {"status": "Deleted", "reason": "", "ended_at": record.at, "end": index}
            elif not isinstance(event, KeyUsed) and (detail := detail_of_run(state, getattr(event, "run", b""), ())):
                row, known = detail.row, runs.setdefault(event.run, {"index": index, "listed": True, "end": None})
                known |= {"job": detail.job, "status": row.status, "reason": row.reason, "attempts": row.attempts}
                known |= {"enqueued_at": row.in_queue_timestamp, "admitted_at": row.start_timestamp}
                known |= {"ended_at": row.finish_timestamp, "args": detail.definition.args, "path": detail.path}
                if row.finish_timestamp >= 0 and known["end"] is None:
                    known["end"] = index
    return runs, changes


def assert_equals_fold(reader, records):
    """The store has all that it claims to have, and nothing that the log does not say. Returns where it begins."""
    first = reader.runs(RunFilter(), 1)
    start, progress = first.start, reader.progress
    expected, changes = fold_runs((index, record) for index, record in records if index <= first.index)
    listed = all_pages(reader.runs, RunFilter())
    ids = dict(zip(ids_of(listed), listed, strict=True))
    assert len(ids) == len(listed)
    rows = {row.id: row for row in reader.tables.runs(ids)}
    stored = [rows[run] for run in ids]
    paths = {each.seq: each.path for each in reader.tables.at(StoredTrigger, "triggers", (row.seq for row in stored))}
    assert [row.index for row in stored] == sorted((row.index for row in stored), reverse=True)
    gaps = gaps_of(start)

    def is_in_gap(index):
        """Before the oldest snapshot of release 0.1.0, the log has records but no state."""
        return (index <= progress.snapshot_index and start.partial) or any(gap.first <= index < gap.end for gap in gaps)

    for row in stored:
        if row.reason == OUTCOME_UNKNOWN:
            assert reader.run(row.id).value.partial
            assert is_in_gap(expected[row.id]["end"]), f"{run_id_text(row.id)} has no outcome, and {start} no such gap"
            continue
        wanted = {key: value for key, value in expected[row.id].items() if key != "end"}
        if row.partial and reader.run(row.id).value.definition is None:
            del wanted["args"]
        item = ids[row.id]
        found = asdict(item) | {"index": row.index, "listed": row.listed, "path": paths.get(row.seq, "")}
        found |= {"enqueued_at": item.in_queue_timestamp, "admitted_at": item.start_timestamp}
        found |= {"ended_at": item.finish_timestamp}
        assert {key: found[key] for key in wanted} == wanted, item.id
    for run, known in expected.items():
        is_in_range = known["end"] is None or known["end"] >= start.index or known["ended_at"] > start.at
        may_be_lost = progress.dropped_unfinished or (known["end"] or first.index + 1) <= progress.snapshot_index
        if start.gaps and known["end"] is not None and not is_in_gap(known["end"]) and not progress.dropped_unfinished:
            assert run in ids or known["index"] < gaps[0].end, f"{run_id_text(run)} is missing between gaps: {start}"
        if is_in_range and not (start.partial and known["index"] < start.index and may_be_lost):
            assert run in ids, f"{run_id_text(run)} is missing from a history that begins at {start}: {known}"
    assert start.index > 1 or (start.at, start.partial) == (0, False)
    shown = [(each.index, each.name) for each in all_pages(reader.changes, ChangeFilter(kind=ChangeTopic.DEFINITION))]
    # A store that has gone back to a snapshot keeps the later changes while it reads their records again.
    if ahead := [each for each in shown[::-1] if each[0] > first.index]:
        logged = [each for each in fold_runs(records)[1] if each[0] > first.index]
        assert ahead == [each for each in logged if each in ahead]
    shown = [each for each in shown if each[0] <= first.index]
    is_covered = {index: not any(gap.first <= index < gap.end for gap in gaps) for index, _ in (*shown, *changes)}
    assert [each for each in shown[::-1] if is_covered[each[0]]] == [each for each in changes if is_covered[each[0]]]
    for step in (60_000, HOUR_MS, DAY_MS):
        counted = Counter(
            (row.ended_at // step * step, row.job, "Cancelled" if row.reason == "Cancelled" else row.status)
            for row in stored
            if row.ended_at >= 0
        )
        summed = Counter()
        for each in reader.stats(StatsFilter(0, 1 << 60, step)).value:
            for status in ("Succeeded", "Failed", "Deleted", "Cancelled"):
                summed[each.from_ms, each.job, status] += getattr(each, status.lower())
        assert +summed == counted
    return start
