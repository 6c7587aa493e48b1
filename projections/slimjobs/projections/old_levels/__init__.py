"""The rules and tables that only old event levels have, so that an old log gives the same state as in its release.

Take a schedule that skips a time. `schedules.folds` has what that changes at every level. Level 10 also counted such
times, so `folds` here first calls `skipped_times`, and then today's fold. When the level is raised, `upgrade` turns the
old tables into today's, and empties them.

Only `fold` and `snapshot` import this package. Three things about old levels stay among today's folds:

- the check of the level before a step that a level has added
- the handling of what an old level has left in the state for longer, such as `JobOutcomes.durations`
- the calls of `State.old_rules`, for the few old steps that belong in the middle of a fold

To retire the rules of a further level, move their functions to a module here, and their tables to `tables`. Call them
from `folds`, and raise `FIRST_CURRENT_LEVEL`. Each function checks the level itself, or finds its table empty.
"""

from typing import Final

FIRST_CURRENT_LEVEL: Final = 11
"""From this event level on, today's folds need nothing of this package."""
