"""A node loads the rules of old event levels only for an old log. The frozen logs check what these rules do."""

import subprocess
import sys

import pytest

from slimjobs.eventlog.events.levels import EVENT_LEVEL
from slimjobs.projections.old_levels import FIRST_CURRENT_LEVEL

FOLD = """
import sys
from slimjobs.eventlog.events.cluster import ClusterFounded, DefinitionDeclared, DefinitionRemoved, LevelRaised
from slimjobs.eventlog.events.definitions import Definition, Source
from slimjobs.projections.fold import apply_events
from slimjobs.projections.snapshot import restore, snapshot_frames
from slimjobs.projections.state import State

state = State()
apply_events(state, [ClusterFounded("c1"), LevelRaised(int(sys.argv[1]))])
apply_events(state, [DefinitionDeclared(number=1, name="dump", source=Source.CONFIGURATION, definition=Definition())])
apply_events(restore(snapshot_frames(state)), [DefinitionRemoved("dump")])
print("slimjobs.projections.old_levels.folds" in sys.modules)
"""


@pytest.mark.parametrize(("level", "is_loaded"), [(EVENT_LEVEL, False), (FIRST_CURRENT_LEVEL - 1, True)])
def test_only_an_old_log_loads_the_old_rules(level, is_loaded):
    done = subprocess.run([sys.executable, "-c", FOLD, str(level)], check=True, capture_output=True, text=True)
    assert done.stdout.strip() == str(is_loaded)
