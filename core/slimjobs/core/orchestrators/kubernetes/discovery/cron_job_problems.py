"""The errors and warnings of a CronJob, with the places from which `slimjobs check` finds their lines. Pure."""

from __future__ import annotations

import re
from typing import NamedTuple

from slimjobs.core.configuration.severity import InputWarning


class CronJobPlace(NamedTuple):
    """A value in a CronJob."""

    steps: tuple[str | int, ...]
    """The keys and indexes that lead to it."""
    line: int = 0
    """A line within its text, counted from 1; 0 for the whole value."""


class CronJobError(NamedTuple):
    """A reason to refuse a CronJob. The log stores only `text`, so the text must name the place too."""

    place: CronJobPlace
    text: str


class CronJobWarning(NamedTuple):
    """Something in a CronJob that has no effect."""

    place: CronJobPlace
    warning: InputWarning


def field_place(path: str) -> CronJobPlace:
    """The place of a path such as `spec.containers[0].image`."""
    return CronJobPlace(tuple(int(step) if step.isdecimal() else step for step in re.findall(r"\w+", path)))


def annotation_place(key: str, line: int = 0) -> CronJobPlace:
    """The place of one of the CronJob's own annotations."""
    return CronJobPlace(("metadata", "annotations", key), line)


def field_error(path: str, reason: str) -> CronJobError:
    """An error whose text begins with the path of its field."""
    return CronJobError(field_place(path), f"{path}: {reason}")
