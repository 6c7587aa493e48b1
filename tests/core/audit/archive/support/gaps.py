"""Compares an archive that has random gaps with the history store of a node that has the whole log.

An answer may differ only in what it declares as unknown: a period that it lacks, a `Partial` row, an `OutcomeUnknown`,
or a gap without its snapshot.
"""

from contextlib import closing, contextmanager
from functools import partial
from itertools import pairwise

import msgspec

from slimjobs.core.audit.archive import replay
from slimjobs.core.audit.archive.errors import ArchiveUnavailable
from slimjobs.core.audit.archive.index.snapshots import encode_state
from slimjobs.core.audit.archive.queries import ArchiveQueries
from slimjobs.core.node.history.offline import open_history
from slimjobs.eventlog.events.runs import parse_run_id
from slimjobs.eventlog.raft import HardState
from slimjobs.eventlog.storage.store import Storage, StorageOptions
from slimjobs.projections.history.gaps import gaps_of
from slimjobs.projections.history.views import ChangeFilter, HistoryStatus, RunFilter
from tests.core.audit.archive.support.indexes import IndexedArchive, all_pages, folded
from tests.core.node.history.support.logs import UnsyncedDirectory

# What a partial run must have right, without and with the snapshots after the gaps.
IDENTITY = {"Id", "Job", "RetryOf", "Requeues", "Group", "Priority", "ConcurrencyKey", "Path"}
OUTCOME = {"FinishTimestamp", "RequeuedAs", "ReplacedBy"}
SEEDED_INPUT = {"Args", "Image", "Parameters", "Definition"}
SEEDED_OUTCOME = {"Status", "Reason", "ExitCode", "Attempts", "InQueueTimestamp", "StartTimestamp"}
EVENT_LISTS = ("Events", "LogEvents")


@contextmanager
def node_history(entries, directory):
    directory.mkdir()
    with closing(Storage.open(UnsyncedDirectory(directory), "0" * 32, StorageOptions())) as storage:
        storage.write_hard_state(HardState(entries[-1].term, 1))
        storage.append(None, list(entries))
        storage.sync()
    with open_history(directory) as history:
        yield history


def archive_with_gaps(records, rng, *, loses_snapshots):
    """It has one to three gaps. With `loses_snapshots`, the snapshot after a gap may be late or missing."""
    indices = [index for index, _ in records[:-1]]
    cuts = sorted(rng.sample(indices, 2 * rng.randint(1, 3)))
    cuts[0] *= rng.random() > 0.25
    archive, per_part = IndexedArchive(records, keep_values=True), rng.randint(3, 20)
    archive.copy(cuts[0], per_part=per_part)
    for dropped, copied in list(pairwise([*cuts, records[-1][0]]))[1::2]:
        late = rng.choice([index for index in indices if index >= dropped])
        archive.log.dropped = dropped
        archive.log.snapshots = rng.choice([[dropped], [late], []]) if loses_snapshots else [dropped]
        try:
            archive.copy(copied, per_part=per_part).add_index()
        except ArchiveUnavailable:
            assert not archive.log.snapshots
    return archive


def assert_right_or_unknown(archive, node, rng, samples):
    """Returns the runs that the archive lists."""
    with archive.view() as view:
        comparison = _Comparison(view, node)
        listed = comparison.check_list(RunFilter())
        for _ in range(2):
            early, late = sorted(rng.choice(archive.log.records)[1].at for _ in range(2))
            comparison.check_list(RunFilter(from_ms=early, to_ms=late + 1))
            comparison.check_list(RunFilter(from_ms=late, statuses=(HistoryStatus.FAILED,)))
            comparison.check_list(RunFilter(active_at=late))
        for group in [run for run in listed.values() if "Progress" in run][:2]:
            items = comparison.check_list(RunFilter(group=parse_run_id(group["Id"])))
            assert all(key in items for key, run in listed.items() if _is_last_try_in(group, run))
        comparison.check_changes()
        comparison.check_details(rng.sample(list(listed.values()), min(samples, len(listed))))
        for _, record in rng.sample(archive.log.records, 4):
            _check_replay(view, archive.log.records, record.at, is_seeded=comparison.is_seeded)
    return list(listed.values())


def _check_replay(view, records, at, *, is_seeded):
    last = max(index for index, record in records if record.at <= at)
    try:
        state = replay.state_at_index(view, replay.index_at(view, at))
    except replay.NoState:
        assert not is_seeded or any(gap.first - 1 <= last < gap.last for gap in view.gaps())
    else:
        assert encode_state(state) == encode_state(folded(records, last))


def _is_last_try_in(group, run):
    return run.get("Group") == group["Id"] and "RequeuedAs" not in run


def _waits(run):
    """A snapshot does not say in which order one record has enqueued its runs."""
    return [wait | {"Ids": set(wait["Ids"])} for wait in run["Waits"]]


def _by_id(rows):
    assert len({row.id for row in rows}) == len(rows)
    return {row.id: msgspec.to_builtins(row) for row in rows}


class _Comparison:
    def __init__(self, view, node):
        self.view, self.node, self.gaps = view, node, view.gaps()
        self.is_seeded = all(view.snapshots.between(gap.last, gap.last) for gap in self.gaps)
        self.true = _by_id(all_pages(partial(node.runs, RunFilter()))[0])
        with closing(ArchiveQueries(view)) as queries:
            # Commands warn about a gap without such a snapshot.
            assert all(seed.has_snapshot_at_gap_end for seed in queries.seeded.seeds) == self.is_seeded
            self.listed = _by_id(all_pages(partial(queries.runs, RunFilter()), 7)[0])

    def is_lost(self, index):
        return any(gap.first <= int(float(index)) <= gap.last for gap in self.gaps)

    def check_list(self, where):
        with closing(ArchiveQueries(self.view)) as queries:
            rows, start, _ = all_pages(partial(queries.runs, where))
        found, expected = _by_id(rows), _by_id(all_pages(partial(self.node.runs, where))[0])
        for key, run in found.items():
            assert run == self.listed[key], (run, self.listed[key])
            assert key in expected or (run["Partial"] and (run["Reason"] == "OutcomeUnknown" or not self.is_seeded))
            self.check_run(run, self.true[key])
        since = where.from_ms or where.active_at or 0
        until = where.to_ms or (since + 1 if where.active_at else float("inf"))
        lacks_period = any(gap.from_ms < until and since < gap.to_ms for gap in gaps_of(start))
        for key in expected.keys() - found.keys():
            row = self.node.row(parse_run_id(key)).value
            if self.is_seeded:
                assert (lacks_period, row.ended_at >= 0, self.is_lost(row.end_index)) == (True,) * 3, (where, row)
            elif key in self.listed:
                assert self.listed[key]["Partial"], (where, row)
            else:
                assert self.is_lost(row.index), (where, row)
                assert lacks_period or row.status is HistoryStatus.DELETED or not since <= row.ended_at < until
        complete = [key for key, run in found.items() if not run["Partial"]]
        assert complete == [key for key in expected if key in complete]
        return found

    def check_run(self, run, true):
        fields = (run.keys() | true.keys()) - {"Retried", "Retries", "Waits", *EVENT_LISTS}
        if "NotChecked" in run:  # it declares these as unknown, which only a later gap justifies
            failed_in = self.node.row(parse_run_id(run["Id"])).value.end_index
            assert any(map(self.is_lost, range(failed_in, self.node.progress.index + 1))), run
            fields -= {"NotChecked", "SucceededRetry", "MadeUpBy", "Dismissal", "DismissedWhileOpen", "SettledBy"}
        if run["Partial"]:
            fields = IDENTITY | (SEEDED_INPUT if self.is_seeded else set())
            if run["Reason"] != "OutcomeUnknown":
                fields |= OUTCOME | (SEEDED_OUTCOME if self.is_seeded else set())
                fields |= {"Status"} if true["FinishTimestamp"] >= 0 else set()
            elif self.is_seeded:
                assert self.is_lost(self.node.row(parse_run_id(run["Id"])).value.end_index)
        wrong = {key: (run.get(key), true.get(key)) for key in fields if run.get(key) != true.get(key)}
        assert not wrong, (wrong, run)
        assert run["Retried"] == any(each["RetryOf"] == run["Id"] for each in self.listed.values())

    def check_details(self, listed):
        with closing(ArchiveQueries(self.view)) as queries:
            for row in listed:
                run_id = parse_run_id(row["Id"])
                run, true = (msgspec.to_builtins(each.run(run_id).value) for each in (queries, self.node))
                assert {key: run[key] for key in row} == row, (row, run)
                self.check_run(run, true)
                if not run["Partial"]:
                    for key in EVENT_LISTS:  # a notification may be delivered after its run has expired
                        assert run[key] == [each for each in true[key] if not self.is_lost(each["Index"])]
                    assert queries.output(run_id).value == self.node.output(run_id).value
                    if self.is_seeded:
                        assert _waits(run) == _waits(true), (run["Waits"], true["Waits"])

    def check_changes(self):
        with closing(ArchiveQueries(self.view)) as queries:
            found, start, _ = all_pages(partial(queries.changes, ChangeFilter()))
        expected = all_pages(partial(self.node.changes, ChangeFilter()))[0]
        for change, true in zip(found, (each for each in expected if not self.is_lost(each.index)), strict=True):
            assert change == true or (change.partial and not self.is_seeded), (change, true)
        for lost in (each for each in expected if self.is_lost(each.index)):
            assert any(gap.from_ms <= lost.at <= gap.to_ms for gap in gaps_of(start))
