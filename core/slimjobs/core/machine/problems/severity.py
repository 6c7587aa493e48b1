"""An entry of `Problems`, with its severity."""

from __future__ import annotations

from typing import NamedTuple

from slimjobs.core.ports import NOTE_SUFFIX


class Problem(NamedTuple):
    """Something that an administrator should know."""

    text: str
    is_harmless: bool = False
    """It is listed, but the metric of problems does not count it, so it raises no alert."""


def cron_job_problem(name: str, stored: str) -> Problem:
    """A problem of a CronJob. `DiscoveryRefused` stores it as a text, in which a suffix marks a harmless one."""
    return Problem(f"CronJob '{name}': {stored}", is_harmless=stored.endswith(NOTE_SUFFIX))
