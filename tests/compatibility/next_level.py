"""A build that raises the event level, for tests of upgrades.

The working tree stays at the level of the last release until its first addition. An upgrade to it would meanwhile show
neither the hold, nor the rise, nor that the release refuses to start afterwards.
"""

import shutil

from slimjobs.eventlog.events.levels import EVENT_LEVEL
from tests.support.builds import CURRENT, REPOSITORY, from_tree


def build_above(level, tree):
    """A build that supports more than this level, and its own level: the working tree, or a patched copy in `tree`."""
    if level < EVENT_LEVEL:
        return CURRENT, EVENT_LEVEL
    unfinished_bytecode = shutil.ignore_patterns("*.pyc.*")  # other processes rename these at any time
    for portion in REPOSITORY.glob("*/slimjobs"):
        shutil.copytree(portion, tree / portion.relative_to(REPOSITORY), ignore=unfinished_bytecode)
    levels = tree / "eventlog/slimjobs/eventlog/events/levels.py"
    before, after = levels.read_text().split(f"EVENT_LEVEL: Final = {EVENT_LEVEL}\n")
    levels.write_text(f"{before}EVENT_LEVEL: Final = {level} + 1\n{after}")
    return from_tree("next-level", tree), level + 1
