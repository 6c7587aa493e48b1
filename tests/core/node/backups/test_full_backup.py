"""A backup is complete or fails, whatever happens to the node's log while it is sent."""

import io
from contextlib import closing
from types import SimpleNamespace

import pytest

from slimjobs.core.node.backups.blocks import BlockKind, BlockReader, BrokenBackup
from slimjobs.core.node.backups.full_backup import FullBackups
from slimjobs.eventlog.raft import Entry
from slimjobs.eventlog.storage.segments import segment_names
from tests.core.decide.support.log_builder import CONFIGURATIONS, LogBuilder
from tests.core.node.history.support.logs import LoggedDirectory


@pytest.fixture
def log(tmp_path):
    builder = LogBuilder()
    builder.configure(CONFIGURATIONS[0])
    with closing(LoggedDirectory(tmp_path, builder)) as log:
        log.write()
        yield log


async def no_history(_first_index):
    for chunk in ():
        yield chunk


async def back_up(log, meanwhile):
    """A backup of the log. `meanwhile` gets the node's machine after the request was accepted."""
    machine = SimpleNamespace(settled=log.storage.last_index, state=log.builder.state)
    node = SimpleNamespace(history=SimpleNamespace(export_before=no_history), wall_ms=log.builder.state.at)
    blocks = await FullBackups(node, machine, log.source()).open(machine.settled)
    meanwhile(machine)
    return BlockReader(io.BytesIO(b"".join([block async for block in blocks])).read)


async def test_backup_has_the_log_while_the_node_reloads_its_state(log):
    backup = await back_up(log, lambda machine: setattr(machine, "settled", 0))
    blocks = [block for block in backup.blocks() if block.kind is BlockKind.ENTRIES]
    indices = [entry.index for block in blocks for entry in block.decode(list[Entry])]
    assert indices == [index for index, _ in log.records]
    assert backup.finish().index == log.storage.last_index


async def test_backup_fails_when_the_log_is_dropped(log):
    backup = await back_up(log, lambda _: [log.files.remove(name) for name in segment_names(log.files)])
    with pytest.raises(BrokenBackup, match="dropped a part of its log"):
        backup.finish()


async def test_backup_fails_when_its_snapshot_is_dropped(log):
    log.snapshot()
    backup = await back_up(log, lambda _: next(log.directory.glob("*.snap")).unlink())
    with pytest.raises(BrokenBackup, match="dropped a part of its log"):
        backup.finish()
