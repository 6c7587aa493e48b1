"""Notices that a directory is a file copy, as after `cp -a` or the restore of a tar archive.

A copy can keep the owner and the other times of a file, but not its birth time. So an empty file records in its name
when a witness file was born, as in `birth-time-1767225600000000000`. In a copy, the witness has another birth time. A
`chown`, a remount and a `mv` within the file system change nothing, and neither does a snapshot of the disk.

The witness must be a file that is only ever written in place. Open it for writing first: overlayfs then copies it to
the upper layer, where it gets its final birth time.
"""

from __future__ import annotations

import contextlib
import ctypes
import os
import re
import struct
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from slimjobs.eventlog import paths
from slimjobs.eventlog.storage.files import PRIVATE_FILE_MODE, sync_directory

BIRTH_TIME_FILE: Final = re.compile(r"birth-time-\d+")

_AT_FDCWD: Final = -100
_STATX_BTIME: Final = 0x800
_STATX: Final = struct.Struct("=I76xqI164x")
"""The fields `stx_mask` and `stx_btime` of `struct statx`, which is the same on all architectures."""


@contextlib.contextmanager
def noticing_copy(witness: Path) -> Iterator[bool]:
    """Yields whether the locked directory of this file is a copy. Raises OSError.

    The directory stops being a copy only if the block succeeds, so the next start repeats a block that has crashed.
    """
    born = birth_time_ns(witness)
    if born is None:
        yield False
        return
    directory = witness.parent
    own = directory / f"birth-time-{born}"
    others = [path for path in directory.iterdir() if BIRTH_TIME_FILE.fullmatch(path.name) and path != own]
    yield bool(others)
    for other in others:
        other.replace(own)  # unlike a new file, this needs no space
        other.unlink(missing_ok=True)  # `replace` does nothing if a backup tool has made them links to one file
    if others:
        sync_directory(directory)
    elif not paths.exists(own):
        with contextlib.suppress(OSError):  # a node must start on a full disk, and its next start tries again
            own.touch(PRIVATE_FILE_MODE)
            sync_directory(directory)


def birth_time_ns(path: Path) -> int | None:
    """When this file was created. None if the file system, the kernel or the C library does not tell."""
    statx = getattr(ctypes.CDLL(None), "statx", None)
    result = ctypes.create_string_buffer(_STATX.size)
    if statx is None or statx(_AT_FDCWD, os.fsencode(path), 0, _STATX_BTIME, result) != 0:
        return None
    mask, seconds, nanoseconds = _STATX.unpack(result.raw)
    return seconds * 10**9 + nanoseconds if mask & _STATX_BTIME and seconds > 0 else None
