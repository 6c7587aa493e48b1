"""Reads every form of every run from a data directory: of the node that wrote the log, or of a restored one."""

import io
import json
from types import SimpleNamespace

import msgspec
import trio

from slimjobs.core.decide.runs.retries import retry_trigger
from slimjobs.core.node.backups.blocks import BlockReader
from slimjobs.core.node.backups.full_backup import FullBackups
from slimjobs.core.node.backups.recovery import opened_storage
from slimjobs.core.node.backups.restoration import restore_directory
from slimjobs.core.node.history.copies.transfer import export_chunk, request_before
from slimjobs.eventlog.events.record import decode_record
from slimjobs.eventlog.events.roles import ADMINISTRATOR
from slimjobs.eventlog.raft import EntryKind
from slimjobs.eventlog.storage.store import StorageOptions
from slimjobs.http.rendering import run_json
from slimjobs.projections.fold import apply
from slimjobs.projections.history.rows import StoredTrigger
from slimjobs.projections.history.views import RetrySkips, RunFilter
from slimjobs.projections.runs.listing import detail_of_run
from slimjobs.projections.snapshot import restore
from slimjobs.projections.state import unpack_queued
from tests.core.decide.support.log_builder import run_of
from tests.core.node.history.support.logs import UnsyncedDirectory
from tests.core.support.run_story import decided, enqueued_in

RETRY = run_of(100)
NO_LIMIT = 1 << 20


def forms_in_state(state):
    """The forms that a state has, by the name of their struct and the run's id. `RunJson` is `GET /job/NAME/ID`."""
    forms = {("QueuedRun", run): unpack_queued(packed) for run, packed in state.queued.items()}
    for run in (*state.active, *state.finished):
        # An active run changes in place, so keep a copy.
        whole = state.with_input(state.active_or_finished(run))
        forms["Run", run] = msgspec.structs.replace(whole, events=list(whole.events))
    for _, run in list(forms):
        forms["RunJson", run] = run_json(detail_of_run(state, run, {"db", "never"}, state.at), ADMINISTRATOR)
    return forms


def forms_in_history(history):
    """Likewise for a history. `HistoryRunDetailJson` is `GET /runs/ID`."""
    forms = {}
    for source in history.retry_sources(RunFilter(), RetrySkips(), 100, NO_LIMIT).value.sources:
        run = source.id
        forms["RetrySource", run] = source
        forms["StoredRun", run] = row = history.row(run).value
        forms["HistoryRunDetailJson", run] = history.run(run).value
        for trigger in history.transact(lambda seq=row.seq: history.tables.at(StoredTrigger, "triggers", [seq])):
            forms["StoredTrigger", run] = trigger
    return forms


def retry_of(run, state, history):
    """The trigger that retries a run, and the `RunEnqueued` that it would give, for a group with its items."""
    [source] = history.retry_sources(RunFilter(ids=(run,)), RetrySkips(), 1, NO_LIMIT).value.sources
    items = history.items_to_retry([run], RetrySkips(done_items=True), NO_LIMIT) if source.is_group else {}
    trigger = retry_trigger([source], items, [RETRY], ADMINISTRATOR, in_bulk=False)
    return trigger, enqueued_in(decided(state, trigger))


def as_json(struct):
    return json.loads(msgspec.json.encode(struct))


def restore_backup(log, directory, *, with_history):
    """Take a full backup of a `LoggedDirectory`, and do what `cluster recover --from` does. Returns the new state."""

    async def export_before(first_index):
        request = request_before(first_index) if with_history else None
        while request is not None:
            chunk, request = export_chunk(log.store.writer.tables, log.store.writer.progress, request)
            yield chunk

    async def back_up():
        machine = SimpleNamespace(settled=log.storage.last_index, state=log.builder.state)
        node = SimpleNamespace(history=SimpleNamespace(export_before=export_before), wall_ms=log.builder.state.at)
        return b"".join([block async for block in await FullBackups(node, machine, log.source()).open(machine.settled)])

    restore_directory(BlockReader(io.BytesIO(trio.run(back_up)).read), directory, "node")
    with opened_storage(UnsyncedDirectory(directory), StorageOptions()) as storage:
        state = restore(storage.snapshot_frames())
        for entry in storage.entries(storage.first_index):
            if entry.kind is EntryKind.RECORD:
                apply(state, entry.index, entry.payload, decode_record(entry.payload))
    return state
