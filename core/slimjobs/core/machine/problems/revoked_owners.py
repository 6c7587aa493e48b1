"""Reports the schedules of tokens that no longer exist. They keep firing, which is wrong if the token has leaked."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterator
from typing import Final

from slimjobs.core.machine.problems.kinds import ProblemKind
from slimjobs.core.machine.problems.problem import Problem
from slimjobs.eventlog.events.roles import is_token_name
from slimjobs.eventlog.events.schedules import schedule_id_text
from slimjobs.eventlog.plural import plural
from slimjobs.projections.schedules.tables import Schedule
from slimjobs.projections.state import State

MAX_NAMES: Final = 20
MAX_SCHEDULES: Final = 5


def revoked_owner_problems(state: State, token_names: Collection[str]) -> Iterator[Problem]:
    """One problem for each of the first names that have schedules but no token."""
    by_name: dict[str, list[Schedule]] = defaultdict(list)
    for schedule in state.schedules.by_id.values():
        if (name := schedule.added_by) not in token_names and is_token_name(name):
            by_name[name].append(schedule)
    for name in sorted(by_name)[:MAX_NAMES]:
        listed = ", ".join(f"{each.job}/{schedule_id_text(each.schedule)}" for each in by_name[name][:MAX_SCHEDULES])
        if (more := len(by_name[name]) - MAX_SCHEDULES) > 0:
            listed += f" and {more} more"
        yield Problem(
            f"The token '{name}' no longer exists, but its schedules do: {listed}. "
            f"To remove them: slimjobs schedule remove --owner {name}",
            ProblemKind.OWNER_REVOKED,
            name=name,
        )
    if len(by_name) > MAX_NAMES:
        more = len(by_name) - MAX_NAMES
        tokens = plural(more, "token that no longer exists has", "tokens that no longer exist have")
        text = f"{more} more {tokens} schedules"
        yield Problem(text, ProblemKind.MORE_OWNERS_REVOKED)
