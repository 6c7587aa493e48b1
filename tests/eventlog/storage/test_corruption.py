"""Every byte of every file is flipped, and every file is truncated at every length.

Opening gives either the undamaged part or a clear error, never a wrong state.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator

import pytest

from slimjobs.eventlog.raft.types import Entry, Index
from slimjobs.eventlog.storage.errors import Damage, StorageError
from slimjobs.eventlog.storage.identity import IDENTITY
from slimjobs.eventlog.storage.slots import MARKER
from slimjobs.eventlog.storage.store import Storage
from tests.eventlog.storage.support.entries import append, entries, frames_of, log_of, opened, snapshot, state
from tests.support.simulated_files import SimulatedFiles

LAST = 24
PROVEN = 22
"""What is proven after a kill: the last batch says what was durable when it was written."""
MARKED = 18
"""What is proven by the marker, even if the end of the log is gone."""


Corruption = Callable[[SimulatedFiles], Iterator[tuple[str, SimulatedFiles]]]


def small_log(clean: bool) -> SimulatedFiles:
    """A directory with four segments (with a truncation) and a spare one, two snapshots and two votes."""
    files = SimulatedFiles()
    storage = opened(files)
    storage.write_hard_state(state(1, 7))
    append(storage, entries(1, 6))
    storage.update_marker()
    append(storage, entries(7, 12, size=90))
    snapshot(storage, 8)
    storage.publish(Index(8))
    append(storage, entries(13, 18, size=90))
    storage.write_hard_state(state(2, 9))
    append(storage, entries(15, 18, term=2, size=90), truncate_after=14)
    snapshot(storage, 14)
    storage.publish(Index(14))
    append(storage, entries(19, 20, term=2))
    append(storage, entries(21, PROVEN, term=2))
    append(storage, entries(PROVEN + 1, LAST, term=2))
    storage.preallocate()
    if clean:
        storage.close()
    files.kill()
    return files


def expected_log() -> list[Entry]:
    return entries(1, 6) + entries(7, 14, size=90) + entries(15, 18, 2, size=90) + entries(19, LAST, 2)


def open_and_check(files: SimulatedFiles) -> Storage | StorageError:
    """Open the directory, and check that it holds a prefix of the expected log. Returns the storage, or the error."""
    try:
        storage = opened(files)
    except StorageError as refusal:
        return refusal
    low = storage.first_index
    assert list(storage.snapshot_frames()) == (frames_of(low - 1) if storage.snapshot else [])
    assert log_of(storage) == expected_log()[low - 1 : storage.last_index]
    assert storage.hard_state == state(2, 9)
    return storage


def flipped(files: SimulatedFiles) -> Iterator[tuple[str, SimulatedFiles]]:
    for name in files.names():
        for offset in range(len(files.contents(name))):
            mask = 1 << offset % 8
            files.flip(name, offset, mask)
            yield f"bit {mask:#04x} of {name} at {offset}", files.copy()
            files.flip(name, offset, mask)


def truncated(files: SimulatedFiles) -> Iterator[tuple[str, SimulatedFiles]]:
    for name in files.names():
        content = files.contents(name)
        for length in range(len(content)):
            files.replace(name, content[:length])
            yield f"{name} cut to {length}", files.copy()
        files.replace(name, content)


def test_sample_log_has_every_file_kind() -> None:
    for clean in (True, False):
        files = small_log(clean)
        kinds = [name.split("-")[0] for name in files.names()]
        assert kinds.count("segment") == 5
        assert kinds.count("snapshot") == 2
        assert {IDENTITY, MARKER, "hard"} <= set(kinds)
        storage = open_and_check(files)
        assert isinstance(storage, Storage)
        assert storage.last_index == LAST
        assert storage.report.torn is None


@pytest.mark.slow
@pytest.mark.parametrize("corrupt", [flipped, truncated])
def test_corruption_after_clean_stop_loses_nothing(corrupt: Corruption) -> None:
    for description, files in corrupt(small_log(clean=True)):
        outcome = open_and_check(files)
        assert isinstance(outcome, StorageError) or outcome.last_index == LAST, description


@pytest.mark.slow
@pytest.mark.parametrize(("corrupt", "proven"), [(flipped, PROVEN), (truncated, MARKED)])
def test_corruption_after_kill_keeps_proven_entries(corrupt: Corruption, proven: int) -> None:
    for description, files in corrupt(small_log(clean=False)):
        outcome = open_and_check(files)
        assert isinstance(outcome, StorageError) or outcome.last_index >= proven, description


def test_damage_names_file_offset_and_remedy() -> None:
    files = small_log(clean=True)
    segment = [name for name in files.names() if name.startswith("segment")][-2]
    files.flip(segment, 60)
    with pytest.raises(Damage) as refused:
        opened(files)
    assert refused.value.file.endswith(segment)
    assert refused.value.offset == 0
    assert "checksum" in refused.value.found
    assert "known to be durable" in refused.value.expected
    assert "slimjobs log verify" in str(refused.value)
