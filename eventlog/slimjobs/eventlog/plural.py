"""The words after a number in a message, so that none says "1 runs are queued"."""

from __future__ import annotations


def plural(count: int | str, singular: str, several: str = "") -> str:
    """Such as "run" or "runs". With both forms, also "run is" or "runs are". `count` may be a text, as "Too many"."""
    return singular if count in (1, "1") else several or f"{singular}s"
