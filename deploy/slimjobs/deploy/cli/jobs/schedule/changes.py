"""Says what `schedule set` has changed, and what it has kept although the command leaves it out.

Somebody moves a schedule by 15 minutes, and clears its end:

    changed Schedule: 15 9 * * * -> 30 9 * * *
    reset NotAfter: 2030-01-31 -> (not set)
    kept TimeZone: America/New_York
"""

from __future__ import annotations

import json
import shlex
from collections.abc import Collection, Iterator
from typing import Final

from slimjobs.deploy.cli.client import Row
from slimjobs.deploy.cli.jobs.schedule.repetitions import settings_of
from slimjobs.deploy.cli.printing.run_text import parameter_words
from slimjobs.deploy.cli.printing.tables import truncate

_NAMING_KEYS: Final = frozenset({"Id", "Name", "Source", "Alias"})
_DEFAULTS: Final = {"TimeZone": "UTC", "Paused": False, "ConcurrencyPolicy": "Allow", "StartingDeadlineSeconds": 200}


def change_lines(former: Row, present: Row, given: Collection[str]) -> Iterator[str]:
    """A line for each key that differs between two versions of a schedule. The request has set the `given` ones."""
    for key in settings_of({**former, **present}):
        if former.get(key) != present.get(key):
            yield _line("changed" if key in given else "reset", key, former, present)
    if former.get("Owner") != present.get("Owner"):
        yield _line("changed", "Owner", former, present)


def kept_lines(former: Row, present: Row, patch: Row) -> Iterator[str]:
    """A line for each key that the patch has left alone, unless it has its default."""
    for key, value in settings_of(present).items():
        if key == "Parameters":
            named = patch.get(key) or {}
            if others := {name: each for name, each in value.items() if name not in named}:
                yield f"kept {key}: {truncate(_value_text({key: others}, key))}"
        elif key not in patch and key not in _NAMING_KEYS and value == former.get(key) != _DEFAULTS.get(key):
            yield f"kept {key}: {truncate(_value_text(present, key))}"


def _line(verb: str, key: str, former: Row, present: Row) -> str:
    return f"{verb} {key}: {truncate(_value_text(former, key))} -> {truncate(_value_text(present, key))}"


def _value_text(schedule: Row, key: str) -> str:
    value = schedule.get(key)
    if value is None:
        return "(not set)"
    if key == "Args" and value:
        return shlex.join(value)
    if key == "Parameters":
        return " ".join(parameter_words(schedule))
    if key == "Environments":  # the values may be passwords
        return " ".join(f"{variable['name']}=..." for variable in value)
    return value if isinstance(value, str) else json.dumps(value)
