"""Truncates the messages of the API server and its admission webhooks, which can reach 40 KB.

They end up in memory, in the event log and in log messages, so they are truncated once, when they are decoded.
"""

from __future__ import annotations

from typing import Final

import msgspec

from slimjobs.core.json.relaxed import shortened

MAX_MESSAGE_LENGTH: Final = 1000
"""In characters. A Pod Security violation of a plain pod takes 600."""


class WithMessage(msgspec.Struct, frozen=True, kw_only=True):
    """The base of decoded objects that have a `message`."""

    message: str = ""

    def __post_init__(self) -> None:
        if len(self.message) > MAX_MESSAGE_LENGTH:
            msgspec.structs.force_setattr(self, "message", shortened(self.message, MAX_MESSAGE_LENGTH))
