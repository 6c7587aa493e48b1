"""The committed log, read from the nodes' directories. Everything else must agree with it.

A node that is far behind, or has lost its disk, continues from a snapshot, without the entries before it. So whenever
the nodes have healed, the new part of the log is read from a node that has it, before the next fault takes it away.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping
from pathlib import Path

import msgspec

from slimjobs.eventlog.events import runs as run_events
from slimjobs.eventlog.events.record import Event, Record, decode_record
from slimjobs.eventlog.raft import Entry, EntryKind, Index
from slimjobs.eventlog.storage.files import DirectoryOnDisk
from slimjobs.eventlog.storage.log_reader import read_log
from slimjobs.eventlog.storage.snapshots import SnapshotReader
from slimjobs.projections.fold import apply
from slimjobs.projections.snapshot import restore, state_hash
from slimjobs.projections.state import State
from tests.deploy.cluster.support.client_history import ClientHistory, ListedRuns, ShownRun, contradiction
from tests.support.clusters import Cluster


class CommittedLog:
    """Every committed entry, from the first on."""

    def __init__(self) -> None:
        self.entries: list[Entry] = []

    def refresh(self, cluster: Cluster) -> None:
        """Add what was committed since the last call."""
        rows = cluster.members()
        readers = {member.name: read_log(member.directory) for member in cluster}
        begins = {name: reader.stat().first_index for name, reader in readers.items()}
        assert min(begins.values()) <= len(self.entries) + 1, (begins, "no node has the next entry", len(self.entries))
        for name in sorted(rows, key=lambda each: -int(rows[each]["CommitIndex"])):
            committed, known = rows[name]["CommitIndex"], len(self.entries)
            if known < committed and begins[name] <= known + 1:
                entries = list(readers[name].entries(Index(known + 1)))[: committed - known]
                assert [entry.index for entry in entries] == list(range(known + 1, known + 1 + len(entries)))
                self.entries += entries

    def states(self) -> Iterator[tuple[Entry, Record | None, State]]:
        """Each entry, its record if it has one, and the state after it. The state is a single object that changes."""
        state = State()
        for entry in self.entries:
            record = decode_record(entry.payload) if entry.kind is EntryKind.RECORD else None
            if record is not None:
                apply(state, entry.index, entry.payload, record)
            yield entry, record, state


def replay_directory(directory: Path, entries: list[Entry], up_to: int) -> State:
    """The state that a stopped node's files give at this index. Fails if its log differs from `entries`."""
    reader, files = read_log(directory), DirectoryOnDisk(directory)
    extent = reader.stat()
    state = State() if extent.first_index <= 1 else restore(SnapshotReader(files, min(extent.snapshots)).frames())
    for entry in reader.entries():
        if entry.index <= up_to:
            assert entry == entries[entry.index - 1], (directory, entry, entries[entry.index - 1])
        if state.index < entry.index <= up_to and entry.kind is EntryKind.RECORD:
            apply(state, entry.index, entry.payload, decode_record(entry.payload))
    assert reader.verify().usable, (directory, reader.verify())
    return state


def assert_same_everywhere(cluster: Cluster, log: CommittedLog, up_to: int) -> None:
    """Check that the files of all nodes, each replayed separately, give the same state and the same chain."""
    states = {member.name: replay_directory(member.directory, log.entries, up_to) for member in cluster}
    assert len({state.chain for state in states.values()}) == 1, {
        name: state.chain.hex() for name, state in states.items()
    }
    assert len({state_hash(state) for state in states.values()}) == 1


class RunRecord(msgspec.Struct):
    """The events of one run in the log."""

    id: str
    job: str
    token: str
    enqueued_at: Index
    deleted_at: Index | None = None
    ends: list[type[Event]] = msgspec.field(default_factory=list)
    attempts: list[int] = msgspec.field(default_factory=list)

    @property
    def deleted(self) -> bool:
        return self.deleted_at is not None


def run_records(log: CommittedLog) -> list[RunRecord]:
    """All runs. Fails if an id was enqueued twice."""
    runs: dict[bytes, RunRecord] = {}
    for entry, record, _ in log.states():
        for event in record.events if record is not None else ():
            match event:
                case run_events.RunEnqueued(run, job, _, overrides):
                    assert run not in runs, run_events.run_id_text(run)
                    [token] = overrides.args or ()
                    runs[run] = RunRecord(run_events.run_id_text(run), job, token, entry.index)
                case run_events.RunSucceeded(run) | run_events.RunFailed(run):
                    assert not runs[run].deleted, runs[run]
                    runs[run].ends.append(type(event))
                case run_events.RunDeleted(run):
                    assert not runs[run].deleted, runs[run]
                    runs[run].deleted_at = entry.index
                case run_events.AttemptStarted(run, attempt):
                    runs[run].attempts.append(attempt)
    return list(runs.values())


def assert_kept(history: ClientHistory, runs: list[RunRecord]) -> None:
    """Check that every acknowledged run is in the log once, at or before the index of the response.

    The log has no run that was not requested.
    """
    by_token = {run.token: run for run in runs}
    assert len(by_token) == len(runs), "something was enqueued twice"
    for trigger in history.accepted:
        present = [by_token[token] for token in trigger.intent.tokens]
        assert [(run.id, run.job) for run in present] == [(each, trigger.intent.job) for each in trigger.ids], (
            trigger,
            present,
        )
        assert all(run.enqueued_at <= trigger.response.index for run in present), (trigger, present)
    by_id = {run.id: run for run in runs}
    for deleted in history.deleted:
        at = by_id[deleted.id].deleted_at
        assert at is not None, deleted
        assert at <= deleted.response.index, (deleted, at)
    intents = [
        *(trigger.intent for trigger in history.accepted),
        *(trigger.intent for trigger in history.unknown),
    ]
    assert by_token.keys() <= {token for intent in intents for token in intent.tokens}


def assert_refused_absent(history: ClientHistory, runs: list[RunRecord]) -> None:
    """Check that what was refused is not in the log.

    A run whose outcome is unknown is there with the id that the response named, if it named one, or is not there.
    """
    ids = {run.token: run.id for run in runs}
    for intent in history.rejected:
        assert not ids.keys() & set(intent.tokens), (intent, "was refused, and done")
    for unknown in history.unknown:
        present = tuple(ids[token] for token in unknown.intent.tokens if token in ids)
        assert present in ((), unknown.ids) or not unknown.ids, (unknown, present)


def assert_ended(runs: list[RunRecord], starts: Counter[str], max_attempts: Mapping[str, int]) -> None:
    """Check that every run ended once, with as many processes as the log counts attempts.

    Nobody watched the end of a deleted run. So it may have had more processes than the log knows, up to `max_attempts`
    for its job.
    """
    assert starts.keys() <= {run.id for run in runs}
    for run in runs:
        assert len(run.ends) == 1 or (run.deleted and not run.ends), run
        assert len(set(run.attempts)) == len(run.attempts), run
        if run.ends:
            assert starts[run.id] == len(run.attempts), (run, starts[run.id])
        else:
            assert len(run.attempts) <= starts[run.id] <= max_attempts[run.job], (run, starts[run.id])


def assert_reads_consistent(history: ClientHistory, log: CommittedLog) -> int:
    """Check every list and run that was shown against the log at the index of its response. Returns their number."""
    reads: list[ListedRuns | ShownRun] = [*history.listed, *history.shown]
    following = iter(sorted(reads, key=lambda each: each.response.index))
    each = next(following, None)
    for entry, _, state in log.states():
        while each is not None and each.response.index == entry.index:
            problem = contradiction(state, each)
            assert not problem, problem
            each = next(following, None)
    assert each is None, (each, "has an index beyond the log")
    return len(reads)
