"""Committed records exactly as they are stored, for archivers. This is also the JSON of `GET /log/records`."""

from __future__ import annotations

import msgspec


class StoredRecord(msgspec.Struct, frozen=True, rename="pascal", gc=False):
    """A record in the format of the log."""

    index: int
    payload: bytes


class RecordPage(msgspec.Struct, frozen=True, rename="pascal"):
    """The records among the log's entries from `First` to before `Next`. The log is committed up to `Committed`."""

    cluster: str
    event_level: int
    committed: int
    first: int
    next: int
    records: list[StoredRecord]
