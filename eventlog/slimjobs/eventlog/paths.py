"""Says whether a path exists, and raises `OSError` if that cannot be known.

`Path.exists`, `Path.is_file` and `Path.is_dir` answer False after any error. An archive that this user may not read
would then count as altered, and a file on a failing disk as one to create again. Use `os.path` where any error should
mean no, as for a feature of the kernel.
"""

from __future__ import annotations

import os
import stat
from os import PathLike


def exists(path: str | PathLike[str]) -> bool:
    return _mode(path) is not None


def is_file(path: str | PathLike[str]) -> bool:
    return stat.S_ISREG(_mode(path) or 0)


def is_dir(path: str | PathLike[str]) -> bool:
    return stat.S_ISDIR(_mode(path) or 0)


def _mode(path: str | PathLike[str]) -> int | None:
    try:
        return os.stat(path).st_mode
    except FileNotFoundError, NotADirectoryError:
        return None
