"""The versions that a conditional request names: those of a pause, a limit and a schedule.

Ada opens the form that pauses a queue, and sees the version `none`. Bob pauses the queue, which gives the pause a
version. Ada's request still names `none`, so it is refused instead of replacing his pause.

A version is a digest of what its viewer may see. So it is the same on every node, and it cannot confirm a guess of a
hidden value.
"""

from __future__ import annotations

from collections.abc import Container
from hashlib import blake2b
from typing import Final

from msgspec.structs import replace

from slimjobs.core.configuration.fields.rendering import visible_overrides
from slimjobs.eventlog.events.levels import encode
from slimjobs.eventlog.events.roles import Rights
from slimjobs.eventlog.events.schedules import Plan
from slimjobs.eventlog.utc import utc_offset_seconds
from slimjobs.projections.views import Restriction

CONDITIONS_LEVEL: Final = 12

NONE: Final = "none"
"""The version of something that does not exist."""


def restriction_version(restriction: Restriction | None) -> str:
    """Only for callers with a role, since it covers the reason."""
    return NONE if restriction is None else _digest(restriction)


def schedule_version(plan: Plan, shown: Container[str], viewer: Rights, *, is_paused: bool) -> str:
    """It does not change when the schedule fires."""
    return _digest((replace(plan, overrides=visible_overrides(plan.overrides, shown, viewer)), is_paused))


def restriction_text(restriction: Restriction, *, with_reason: bool) -> str:
    """Scripts match this text in the output of `slimjobs status`: do not reword it."""
    text = f"limited to {restriction.slots}" if restriction.slots else "paused"
    if restriction.until is not None:
        text += f" until {utc_offset_seconds(restriction.until)}"
    return f"{text}: {restriction.note}" if restriction.note and with_reason else text


def _digest(value: object) -> str:
    return blake2b(encode(value), digest_size=8).hexdigest()
