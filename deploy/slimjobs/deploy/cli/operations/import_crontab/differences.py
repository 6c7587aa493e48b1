"""Notes on what an imported crontab will do differently, or may not do as its author expects."""

from __future__ import annotations

import os
import re
from collections.abc import Iterator

from slimjobs.core.configuration.cron.grammar import CronExpression
from slimjobs.deploy.cli.operations.import_crontab.machine import CronDefaults
from slimjobs.deploy.cli.operations.import_crontab.syntax import Entry


def general_notes(defaults: CronDefaults) -> Iterator[str]:
    """What differs for every crontab."""
    yield f"imported for the user {defaults.user}, but jobs run as the user of the service"
    yield "runs of a job wait for each other; NumberParallelJob lets them overlap as with cron"
    yield "output is stored, not mailed"
    yield "jobs do not get the variables of /etc/environment and /etc/default/locale"
    if not os.path.isdir(defaults.home):
        yield _missing_home(defaults.home)


def variable_notes(name: str, value: str) -> Iterator[str]:
    """What differs for an assignment."""
    if name in ("MAILTO", "MAILFROM") and value:
        yield f"{name} has no effect; for e-mail on failure, add a webhook with an smtp:// URL and 'Faults: true'"
    elif name == "RANDOM_DELAY":
        yield "RANDOM_DELAY has no effect; runs start on time"
    elif name == "CRON_TZ":
        yield "CRON_TZ sets the zone of the schedules below; Debian's cron ignores it, and uses the machine's"
    elif name == "TZ":
        yield "as with cron, TZ applies to the commands, not to their schedules"
    elif name == "HOME" and not os.path.isdir(value):
        yield _missing_home(value)
    elif re.search(r"\$[{A-Z]|^~/", value):
        yield f"as with cron, nothing in the value of {name} is expanded"


def entry_notes(entry: Entry, schedule: CronExpression, zone: str) -> Iterator[str]:
    """What differs for a command."""
    if schedule.text.split() != entry.times.split():
        yield f"for cron, '{' '.join(entry.times.split())}' means '{schedule.text}'"
    # Cron follows the clock if the minute or hour begins with `*`, and otherwise runs each time once.
    hours, follows_clock = schedule.hours, any(field[0] == "*" for field in entry.times.split()[:2])
    is_at_night = not {23, 0, 1, 2, 3}.isdisjoint(hours.values) and not hours.wildcard
    if is_at_night and (follows_clock or hours.stepped or len(hours.values) == 24) and not zone.endswith("UTC"):
        yield "in a night when the clocks change, the number of runs may differ from cron's"
    if entry.stdin is not None:
        yield "as with cron, % ends the command, and the rest is its input"
    if entry.script.endswith("\r"):
        yield "as with cron, the carriage return at the end is part of the command"
    if re.search(r"(?<![&|<>\\])&(\s|\)|$)", entry.script):
        yield "background processes are killed soon after the command ends; remove the &, or end with wait"
    if "&>" in entry.script:
        yield "unless SHELL is bash, &> may start a background process, which is soon killed; write > FILE 2>&1"


def _missing_home(home: str) -> str:
    return f"the home directory {home} does not exist here; unlike with cron, a job cannot start without it"
