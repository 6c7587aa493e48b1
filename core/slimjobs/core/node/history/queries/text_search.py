"""The SQL that searches the arguments and parameters of runs. It never compares the text with a hidden value.

It reads the columns `args`, whose capital letters `store.tables` explains, and decodes no row.
`slimjobs.projections.runs.selection` searches the state with the same result.
"""

from __future__ import annotations

from typing import Final

from slimjobs.eventlog.events.roles import Rights

_ARGUMENTS: Final = "substr(args, 1, instr(args || 'P', 'P'))"

_SHOWN: Final = "definitions, json_each(substr(definitions.args, nullif(instr(definitions.args, 'S'), 0) + 1)) AS shown"
"""A row for each parameter with `Shown` of each definition. `key` is its name, and `value` its default."""

_PREFIX: Final = "lower(shown.key) || '='"
_POSITION: Final = f"instr(triggers.args, 'P' || {_PREFIX})"
_REST: Final = f"substr(triggers.args, {_POSITION} + 1)"

_ASSIGNMENT: Final = f"""CASE
    WHEN {_POSITION} THEN substr({_REST}, 1, instr({_REST} || 'P', 'P'))
    WHEN instr(triggers.args, 'H' || {_PREFIX}) THEN NULL
    ELSE {_PREFIX} || shown.value END"""
"""`name=value` with the given value or else the default. NULL if the value is withheld, or if there is none."""

_IN_SHOWN_VALUES: Final = f"""EXISTS (
    SELECT 1 FROM {_SHOWN} LEFT JOIN triggers ON triggers.seq = runs.seq WHERE number = runs.definition AND CASE
        WHEN name || ' ' || shown.key IN (SELECT name || ' ' || shown.key FROM {_SHOWN} WHERE replaced IS NULL)
        THEN instr({_ASSIGNMENT}, ?) END)"""


def text_condition(viewer: Rights) -> str:
    """A condition on `runs`. Each of its placeholders takes the case-folded text."""
    given, is_visible = ("args", "1") if viewer.is_admin else (_ARGUMENTS, "NOT has_template")
    in_input = f"""coalesce(
        (SELECT CASE WHEN instr({given}, ?) THEN 1 WHEN substr(args, 1, 1) != 'D' THEN 0 END
            FROM triggers WHERE triggers.seq = runs.seq),
        definition IN (SELECT number FROM definitions WHERE {is_visible} AND instr({_ARGUMENTS}, ?)))"""
    if not viewer.has_role:
        return in_input
    # Picking out the shown values is slow. For an administrator, `in_input` has searched all but the defaults.
    may_match = f"instr({_PREFIX} || shown.value, ?)" if viewer.is_admin else "1"
    return f"({in_input} OR +definition IN (SELECT number FROM {_SHOWN} WHERE {may_match}) AND {_IN_SHOWN_VALUES})"
