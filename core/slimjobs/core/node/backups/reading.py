"""Reads a backup of schedules in our format or in SlimFaas', whole or as a summary.

A node verifies its backup every minute, so the summary is made one line at a time.
"""

from __future__ import annotations

import hashlib
import re
from contextlib import suppress
from itertools import islice
from typing import BinaryIO, Final

import msgspec

from slimjobs.core.node.backups.document import BackupHead, UnusableBackup, errors_of, read_head
from slimjobs.core.text_encoding import EncodingError, to_utf8
lazy from slimjobs.core.node.backups.slimfaas import convert

_SLIMFAAS_START: Final = re.compile(rb'\s*\{\s*"Hashsets"')
_HEAD_LINES: Final = 6
_QUEUES: Final = b'"Queues"'
_END: Final = b"]}\n"


class BackupSummary(msgspec.Struct, frozen=True):
    """The fields of a `BackupHead`, with only the number of its entries. For `errors` see `ConvertedBackup`."""

    cluster: str
    index: int
    time: int
    sha256: str
    count: int
    errors: tuple[str, ...] = ()


def read_any(content: bytes, now_ms: int, *, edited: bool = False) -> BackupHead:
    """As `read_head`, but also converts a backup of SlimFaas, whose schedules are due from `now_ms`."""
    with suppress(EncodingError):  # `read_head` reports it
        content = to_utf8(content)
    if not _SLIMFAAS_START.match(content):
        return read_head(content, edited=edited)
    return convert(content, now_ms)


def read_summary(file: BinaryIO) -> BackupSummary:
    """Summarise a backup. One that is damaged or laid out differently is read whole. Raises `UnusableBackup`."""
    if (summary := _from_lines(file)) is not None:
        return summary
    file.seek(0)
    head = read_any(file.read(), now_ms=0)
    return _summary(head, head.count)


def _from_lines(file: BinaryIO) -> BackupSummary | None:
    lines = list(islice(file, _HEAD_LINES))
    if lines and lines[-1].startswith(_QUEUES):
        lines.append(file.readline())
    try:
        head = read_head(b"".join(lines) + _END, edited=True)
    except UnusableBackup:
        return None
    digest = hashlib.sha256(b"".join(bytes(each) + b"\n" for each in head.queues))
    for count, line in enumerate(file, len(head.queues) + 1):
        if line.endswith(b"},\n"):
            digest.update(line[:-2] + b"\n")
            continue
        digest.update(line[:-1])
        is_complete = line.endswith(b"}\n") and file.read(len(_END) + 1) == _END
        is_intact = is_complete and not head.schedules and digest.hexdigest() == head.sha256
        return _summary(head, count) if is_intact else None
    return None


def _summary(head: BackupHead, count: int) -> BackupSummary:
    return BackupSummary(head.cluster, head.index, head.time, head.sha256, count, errors_of(head))
