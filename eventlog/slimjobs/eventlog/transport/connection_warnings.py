"""Rate-limited warnings about connections: once a minute for each unknown address, once per reason for each peer."""

from __future__ import annotations

import logging
import time
from collections.abc import Callable
from typing import Final

REPEAT_SECONDS: Final = 60.0
MAX_ADDRESSES: Final = 256
MAX_REASONS: Final = 16
OTHER_ADDRESSES: Final = "other addresses"

logger: Final = logging.getLogger(__name__)


class ConnectionWarnings:
    """Logs problems with connections, and remembers (within limits) what it has logged."""

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        self._clock = clock
        self._logged_at: dict[str, float] = {}
        self._suppressed: dict[str, int] = {}
        self._reasons: dict[str, set[str]] = {}

    def warn_address(self, host: str, reason: str) -> None:
        """Warns once a minute for each address, with the number of warnings that were suppressed."""
        now = self._clock()
        if host not in self._logged_at and len(self._logged_at) >= MAX_ADDRESSES:
            for expired in [each for each, at in self._logged_at.items() if now - at >= REPEAT_SECONDS]:
                del self._logged_at[expired]
                self._suppressed.pop(expired, None)
            host = host if len(self._logged_at) < MAX_ADDRESSES else OTHER_ADDRESSES
        if now - self._logged_at.get(host, -REPEAT_SECONDS) < REPEAT_SECONDS:
            self._suppressed[host] = self._suppressed.get(host, 0) + 1
            return
        self._logged_at[host] = now
        suppressed = self._suppressed.pop(host, 0)
        more = f" (and {suppressed:,} more from this address since the last warning)" if suppressed else ""
        logger.warning("a connection from %s was closed: %s%s", host, _printable(reason), more)

    def warn_peer(self, peer: str, reason: str, level: int = logging.WARNING) -> None:
        """Warns once for each reason until `forget`, since a peer is redialed continually."""
        if peer not in self._reasons and len(self._reasons) >= MAX_ADDRESSES:  # any address can claim a peer's name
            self.warn_address(OTHER_ADDRESSES, f"{peer}: {reason}")
            return
        reasons = self._reasons.setdefault(peer, set())
        if reason not in reasons and len(reasons) < MAX_REASONS:
            reasons.add(reason)
            logger.log(level, "no connection %s: %s", peer, _printable(reason))

    def forget(self, peer: str) -> None:
        """Resets the warnings about a peer, after a successful connection."""
        self._reasons.pop(peer, None)


def _printable(reason: str) -> str:
    """Replaces unprintable characters, so that a remote host cannot forge log messages."""
    return "".join(character if character.isprintable() else "?" for character in reason)
