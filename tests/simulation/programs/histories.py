"""The history of each host: the real store, with its copy from peers, beside a simulated log.

The store is a real SQLite file in a folder that belongs to the log's incarnation, so it is lost with the disk.
"""

from pathlib import Path
from tempfile import TemporaryDirectory

import trio

from slimjobs.core.node.history.live import LiveHistory
from slimjobs.core.node.history.queries.conditions import ALL_ROWS
from slimjobs.core.node.history.queries.reader import HistoryReader
from slimjobs.core.node.history.store.limits import NoSpace, StoreDisplaced
from slimjobs.eventlog.events.record import decode_record
from slimjobs.eventlog.raft import EntryKind
from slimjobs.eventlog.storage.errors import StorageError
from slimjobs.eventlog.utc import DAY_MS
from slimjobs.projections.history.views import HistoryCondition
from tests.core.node.history.support.oracle import assert_equals_fold, fold_runs
from tests.simulation.checkers.invariants import Invariant
from tests.support.simulated_files import SimulatedFiles


class AgingFiles(SimulatedFiles):
    """Files that grow old in simulated time, so that timed retention drops them."""

    def __init__(self):
        super().__init__()
        self._created_at = {}

    def open_writable(self, name):
        self._created_at.setdefault(name, trio.current_time())
        return super().open_writable(name)

    def rename(self, name, to):
        super().rename(name, to)
        self._created_at[to] = trio.current_time()

    def age_seconds(self, name):
        return trio.current_time() - self._created_at.get(name, trio.current_time())


class StoreFiles:
    """The simulated files, at the location of a real folder."""

    def __init__(self, files, folder):
        self._files, self.location = files, str(folder)

    def __getattr__(self, name):
        return getattr(self._files, name)


class CheckedHistory(LiveHistory):
    """Notes which runs its store has had since the disk was last full, and errors that no simulated fault explains."""

    def __init__(self, histories, process, node, log, retention):
        super().__init__(node, process.checked_machine, log, retention, is_durable=False)
        self._histories, self._process = histories, process
        self.had = histories.had.setdefault(log.incarnation, set())

    @property
    def is_settled(self):
        is_done = self.health.condition in (HistoryCondition.COMPLETE, HistoryCondition.GAPS)
        return is_done and not self._facts.lacks_space and self._index == self._machine.settled

    @property
    def reader(self):
        return HistoryReader(self._writer.tables.connection, ALL_ROWS)

    def _step(self, node):
        self._histories.latest_ms = max(self._histories.latest_ms, node.now_ms)
        try:
            return super()._step(node)
        except OSError, StorageError, NoSpace, StoreDisplaced:
            raise
        except Exception as error:
            self._histories.errors.append(error)
            raise
        finally:
            if node.demanded_bytes:
                assert self._process.host.was_full, f"{self._process.name} demands space, and its disk was never full"
                self.had.clear()

    def _note_facts(self, writer):
        super()._note_facts(writer)
        if self._writer is not None:
            self.had.update(stored_runs(writer.tables.connection))

    def _finish(self, node):
        """A store that is behind continues at the next start. The real one depends on the speed of the machine."""
        self.close()


def stored_runs(connection):
    return {run for (run,) in connection.execute("SELECT id FROM runs")}


class Histories:
    """`had`: for each incarnation of a disk, the runs that its store has had. `latest_ms`: the furthest clock."""

    def __init__(self, retention):
        self.had, self.errors, self.latest_ms = {}, [], 0
        self._retention, self._folder = retention, TemporaryDirectory()

    def folder_of(self, incarnation):
        folder = Path(self._folder.name, incarnation)
        folder.mkdir(exist_ok=True)
        return folder

    def open(self, process, node, opened):
        """The history of a process that has opened its directory."""
        folder = self.folder_of(opened.incarnation)
        return CheckedHistory(
            self, process, node, opened.log_source(StoreFiles(process.files, folder)), self._retention
        )

    def check(self, processes):
        """After the faults, each store must be the fold of the common log, and have all that any disk has kept."""
        if self.errors:
            raise self.errors[0]
        consistency = processes[0].cluster.consistency
        entries = (each for each in consistency.entries if each.kind is EntryKind.RECORD)
        records = [(each.index, decode_record(each.payload)) for each in entries]
        since_ms = max(self.latest_ms, consistency.state.at) - self._retention.days * DAY_MS
        retained = {run for run, known in fold_runs(records)[0].items() if known["enqueued_at"] > since_ms}
        kept = retained & set().union(*(process.history.had for process in processes))
        for process in processes:
            reader = process.history.reader
            consistency.checked.count(Invariant.HISTORY)
            assert_equals_fold(reader, records)
            consistency.checked.count(Invariant.HISTORY_KEPT)
            lost = kept - stored_runs(reader.tables.connection)
            assert not lost, f"{process.name} lacks {sorted(lost)[:3]}, and begins at {reader.progress.start}"

    def close(self):
        self._folder.cleanup()
