"""The file of a full backup: it is read back as written, and every change or loss of a byte is noticed."""

import io

import pytest

from slimjobs.core.node.backups import blocks

BEGIN, END = blocks.BackupBegin("c1", 3, 7), blocks.BackupEnd(9, 1_800_000_000_000)
BLOCKS = [
    (blocks.BlockKind.SNAPSHOT, b"state"),
    (blocks.BlockKind.HISTORY, b"old"),
    (blocks.BlockKind.HISTORY, b"older"),
]


def parts():
    writer = blocks.BlockWriter(BEGIN)
    return [writer.first, *(writer.block(*each) for each in BLOCKS), writer.value(blocks.BlockKind.END, END)]


CONTENT = b"".join(parts())


def verify(content):
    return blocks.BlockReader(io.BytesIO(content).read).finish()


def test_backup_round_trips():
    reader = blocks.BlockReader(io.BytesIO(CONTENT).read)
    assert (reader.begin, list(reader.blocks()), reader.finish(), reader.size) == (BEGIN, BLOCKS, END, len(CONTENT))


def test_every_truncation_is_noticed():
    for length in range(len(CONTENT)):
        with pytest.raises(blocks.BrokenBackup, match=r"incomplete|empty|not a file of"):
            verify(CONTENT[:length])


def test_every_flipped_bit_is_noticed():
    for at in range(len(CONTENT)):
        for bit in range(8):
            with pytest.raises(blocks.BrokenBackup):
                verify(CONTENT[:at] + bytes([CONTENT[at] ^ 1 << bit]) + CONTENT[at + 1 :])


@pytest.mark.parametrize("order", [(0, 1, 2, 4), (0, 1, 3, 2, 4), (0, 1, 2, 2, 3, 4), (0, 1, 2, 3, 4, 4)])
def test_missing_moved_and_repeated_blocks_are_noticed(order):
    with pytest.raises(blocks.BrokenBackup, match="damaged"):
        verify(b"".join(parts()[number] for number in order))


def test_failure_of_the_node_is_reported():
    writer = blocks.BlockWriter(BEGIN)
    with pytest.raises(blocks.BrokenBackup, match=r"could not finish it\. The disk failed"):
        verify(writer.first + writer.value(blocks.BlockKind.FAILURE, "The disk failed."))


def test_later_format_is_named():
    with pytest.raises(blocks.NewerBackup, match="its format is 2"):
        verify(b"slimjobs-backup 2\nanything")
