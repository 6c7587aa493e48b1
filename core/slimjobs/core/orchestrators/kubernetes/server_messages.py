"""What the API server, and whoever speaks through it, says to people: policies have been seen to say 40 KB.

All of it is kept, in memory, in the log, in messages. So it is cut as it is read, here and nowhere else.
"""

from __future__ import annotations

from typing import Final

import msgspec

from slimjobs.core.configuration.relaxed_json import shortened

MAX_MESSAGE_LENGTH: Final = 1000
"""In characters. What the Pod Security Standards find wrong with a plain pod has 600."""


class WithMessage(msgspec.Struct, frozen=True, kw_only=True):
    """Something with a `message`."""

    message: str = ""

    def __post_init__(self) -> None:
        if len(self.message) > MAX_MESSAGE_LENGTH:
            msgspec.structs.force_setattr(self, "message", shortened(self.message, MAX_MESSAGE_LENGTH))
