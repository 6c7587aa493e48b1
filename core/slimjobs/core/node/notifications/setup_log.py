"""Log messages that name a node's webhooks and signed hooks, and say which of their parts have changed.

They never have a part of a URL or secret, nor a hash of one, which would confirm a guess.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

import structlog

SetupParts = dict[str, object]

_SHOWN: Final = ("job", "faults", "signature", "usable")
"""The parts whose values are logged. Others are only compared."""

_log: structlog.typing.FilteringBoundLogger = structlog.get_logger("slimjobs.configuration")


class SetupLog:
    """Logs `NOUN` for a new name, and later `NOUN changed` and `NOUN removed`."""

    def __init__(self, noun: str) -> None:
        self._noun = noun
        self._known: dict[str, SetupParts] = {}

    def update(self, setups: Iterable[tuple[str, SetupParts]]) -> None:
        """Compare these, which are all that exist now, with those of the last call."""
        previous, self._known = self._known, {}
        for name, parts in setups:
            old, new = previous.pop(name, {}), parts
            if not parts["usable"]:  # once its file is back, it is compared with what it was before
                new = old | parts
            self._known[name] = new
            shown = {key: parts[key] for key in _SHOWN if key in parts}
            if not old:
                _log.info(self._noun, name=name, **shown)
            elif old != new:
                changed = sorted(key for key in old | new if old.get(key) != new.get(key))
                _log.info(f"{self._noun} changed", name=name, changed=changed, **shown)
        for name in previous:
            _log.info(f"{self._noun} removed", name=name)
