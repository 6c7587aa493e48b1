"""Only snapshots of event level 2 wrap their blocks in the envelope that release 0.1.0 can read."""

import msgspec
import pytest

from slimjobs.eventlog.events.cluster import LevelRaised
from slimjobs.eventlog.events.levels import EVENT_LEVEL, FIRST_LEVEL
from slimjobs.projections.snapshot import restore, snapshot_frames
from tests.compatibility.samples import states

# The start of `[["", [false, "", 0], table, rows]]`.
ENVELOPE = msgspec.msgpack.encode([["", [False, "", 0], 0, 0]])[:-2]


@pytest.mark.parametrize("level", range(FIRST_LEVEL, EVENT_LEVEL + 1))
def test_only_level_2_has_the_envelope(level):
    raised = [[LevelRaised(level)]] if level > FIRST_LEVEL else []
    frames = list(snapshot_frames(states.folded([*states.EVERY_TABLE, *raised])))
    assert (ENVELOPE in b"".join(frames)) == (level == 2)
    restored = restore(frames)
    assert (restored.level, list(snapshot_frames(restored))) == (level, frames)
