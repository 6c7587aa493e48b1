"""An invented event level, for tests of what a cluster does until its level has risen.

The code writes no level below that of the previous release, and may have no addition beyond it yet. So these tests
declare that some existing additions belong to the next level.
"""

from contextlib import contextmanager

import pytest

from slimjobs.eventlog.events import levels

PRESENT_LEVEL = levels.EVENT_LEVEL
NEXT_LEVEL = PRESENT_LEVEL + 1


@contextmanager
def added_at_next_level(*additions):
    """Each addition is a struct, or a struct and the name of its field. The declarations keep their other options."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(levels, "EVENT_LEVEL", NEXT_LEVEL)
        for addition in additions:
            if isinstance(addition, tuple):
                table, key = levels._added_members[addition[0]], addition[1]
            else:
                table, key = levels._added_types, addition
            patch.setitem(table, key, table[key]._replace(level=NEXT_LEVEL))
        levels._layout.cache_clear()
        try:
            yield
        finally:
            levels._layout.cache_clear()
