"""Reads a duration such as `1h30m`, in a query or in the configuration."""

from __future__ import annotations

import re
from typing import Final

_DURATION: Final = re.compile(r"(?:(\d{1,6})w)?(?:(\d{1,6})d)?(?:(\d{1,6})h)?(?:(\d{1,8})m)?(?:(\d{1,10})s)?", re.A)
_UNIT_SECONDS: Final = (604_800, 86_400, 3600, 60, 1)


def parse_duration(text: str) -> int | None:
    """A positive duration in ms; None if the text is not one. A bare number counts as seconds."""
    found = _DURATION.fullmatch(f"{text}s" if text.isdigit() else text)
    seconds = found and sum(int(count) * unit for count, unit in zip(found.groups("0"), _UNIT_SECONDS, strict=True))
    return seconds * 1000 if seconds else None
