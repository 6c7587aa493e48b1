"""How long a job's latest successes took, for the early warning of a deadline. They are packed, the latest last."""

from __future__ import annotations

import struct
from typing import Final

DURATIONS_LEVEL: Final = 12

KEPT: Final = 20
"""More would follow a change of the job too slowly. With fewer, one odd run would count too much."""

_DURATION: Final = struct.Struct("<I")
_MAX_MS: Final = 2**32 - 1  # 49 days


def with_success(packed: bytes, duration_ms: int) -> bytes:
    return (packed + _DURATION.pack(min(max(duration_ms, 0), _MAX_MS)))[-KEPT * _DURATION.size :]


def sorted_ms(packed: bytes) -> list[int]:
    """The quickest comes first."""
    return sorted(each for (each,) in _DURATION.iter_unpack(packed))
