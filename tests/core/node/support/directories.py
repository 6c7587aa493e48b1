"""Data directories with a given log, and the machines that start from them."""

from __future__ import annotations

from slimjobs.core.machine.machine import Machine
from slimjobs.core.machine.settings import MachineSettings
from slimjobs.core.node.startup import cluster_in_log, start_of
from slimjobs.eventlog.raft import Entry, EntryKind, Index, Term
from slimjobs.eventlog.storage.store import Storage
from slimjobs.projections.state import State
from tests.eventlog.storage.support.entries import append, opened, state
from tests.support.simulated_files import SimulatedFiles

PEERS = MachineSettings(name="b", peers={"a": "a:1", "b": "b:1", "c": "c:1"})


def no_op(index: int) -> Entry:
    return Entry(Index(index), Term(1), EntryKind.NO_OP, b"")


def directory(*entries: Entry) -> Storage:
    """A directory with this log. Nothing in it is known to be committed."""
    storage = opened(SimulatedFiles())
    storage.write_hard_state(state(1))
    append(storage, entries)
    return storage


def node_in(storage: Storage) -> Machine:
    """The node of this directory, before any peer has connected."""
    start, cluster = start_of(storage, seed=1), cluster_in_log(storage)
    return Machine(start, State(), storage.writable_bytes, "new", PEERS, storage.is_blank, cluster)
