"""The one reader for the small text files that people save: configurations, tokens, secrets, keys and items.

The result is UTF-8 (see `text_encoding`), but may have invalid bytes: a secret keeps them, and a parser reports their
line. A file with NUL bytes is no text, and is refused. So is a file above the `limit` in bytes, which is never cut.
All functions block, and raise `TextFileError`.
"""

from __future__ import annotations

import os
import stat
import sys
from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext
from pathlib import Path
from typing import BinaryIO

from slimjobs.core.text_encoding import to_utf8


class TextFileError(Exception):
    """Why a file cannot be read. The message has neither its name nor its content, since both may be secret."""


class NotText(TextFileError):
    """The file has NUL bytes."""


def read_text_file(path: str | Path, limit: int) -> bytes:
    """Read a file, or a pipe to its end."""
    return _read(lambda: open(path, "rb"), limit)


def read_regular_text_file(path: str | Path, limit: int) -> bytes:
    """Read a file for a caller that must not wait: a pipe or a device is refused."""
    return _read(lambda: open_regular(path), limit)


def read_text_argument(path: str | Path, limit: int) -> bytes:
    """Read a file that a command line names, where `-` is stdin."""
    if str(path) != "-":
        return read_text_file(path, limit)
    return _read(lambda: nullcontext(sys.stdin.buffer), limit) if sys.stdin else b""


def open_regular(path: str | Path) -> BinaryIO:
    """Open a regular file. Raises OSError, also for a pipe or a device, which could block for ever."""
    descriptor = os.open(path, os.O_RDONLY | os.O_NONBLOCK | os.O_NOCTTY)
    if not stat.S_ISREG(os.fstat(descriptor).st_mode):
        os.close(descriptor)
        raise OSError("it is not a regular file")
    return open(descriptor, "rb")


def _read(open_file: Callable[[], AbstractContextManager[BinaryIO]], limit: int) -> bytes:
    try:
        with open_file() as file:
            content = file.read(limit + 1)
        if len(content) > limit:
            raise TextFileError(f"it is larger than the limit of {limit} bytes")
        content = to_utf8(content)
        if b"\0" in content:
            raise NotText("it has NUL bytes, like UTF-16 without a byte order mark; save it as UTF-8 text")
        return content
    except OSError as error:
        raise TextFileError(error.strerror or str(error)) from error
    except ValueError as error:  # a broken encoding, or a NUL in the path
        raise TextFileError(str(error)) from None
