"""Says what `schedule set` has changed, since it also resets every setting that the command leaves out.

Somebody moves a schedule by 15 minutes, and does not repeat its zone:

    changed Schedule: 15 9 * * * -> 30 9 * * *
    reset TimeZone: America/New_York -> UTC
"""

from __future__ import annotations

import json
import shlex
from collections.abc import Collection, Iterator

from slimjobs.deploy.cli.client import Row
from slimjobs.deploy.cli.jobs.schedule.repetitions import settings_of
from slimjobs.deploy.cli.printing.run_text import parameter_words
from slimjobs.deploy.cli.printing.tables import truncate


def change_lines(former: Row, present: Row, given: Collection[str]) -> Iterator[str]:
    """A line for each key that differs between two versions of a schedule. `given` has the keys of the request."""
    for key in settings_of({**former, **present}):
        if former.get(key) != present.get(key):
            yield _line("changed" if key in given else "reset", key, former, present)
    if former.get("Owner") != present.get("Owner"):
        yield _line("changed", "Owner", former, present)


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
