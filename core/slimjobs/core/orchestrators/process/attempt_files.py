"""The files around an attempt: the secrets that are read before it starts, and the result that it leaves.

A secret's value exists only in the runner's memory and in the attempt's environment. Output and results are masked
(`Masker`) before the runner stores them, so no other code needs to know of secrets. All functions block.
"""

from __future__ import annotations

import os
import shutil
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import BinaryIO, Final

from slimjobs.core.orchestrators.process.guard.output import Masker
from slimjobs.core.orchestrators.process.states import Exit, Program
from slimjobs.core.orchestrators.process.uids import is_named_by_uid
from slimjobs.core.ports import MAX_RESULT_BYTES, ObservedResult
from slimjobs.core.text_files import TextFileError, open_regular, read_regular_text_file
from slimjobs.eventlog.storage.descriptors import wait_for_descriptor

MAX_SECRET_BYTES: Final = 64 * 1024
"""The largest secret. Linux refuses to start a process that has a variable of 128 KiB."""


class SecretUnavailable(Exception):
    """A secret cannot be read. The attempt ends with `exit`, and `output` is all of its output.

    Neither has the file's path, which not every caller who sees the run may know.
    """

    def __init__(self, name: str, cause: str) -> None:
        super().__init__(f"cannot read the file of the variable {name}: {cause}")
        self.exit = Exit(None, "StartError", detail=str(self))
        self.output = f"slimjobs: {self}\n".encode()


def read_secrets(program: Program) -> dict[str, str]:
    """The present values of a program's secrets by name, without final line ends. Raises `SecretUnavailable`."""
    return {name: read_secret(name, path) for name, path in program.secret_files}


def read_secret(name: str, path: str) -> str:
    """The value of the variable `name`. Raises `SecretUnavailable`."""
    try:
        content = read_regular_text_file(path, MAX_SECRET_BYTES)
    except TextFileError as error:
        raise SecretUnavailable(name, str(error)) from None
    return os.fsdecode(content.rstrip(b"\r\n"))


def secret_warnings(secrets: Mapping[str, str]) -> Iterator[str]:
    """Warn of secrets that are empty or have white space around them. Masked output would hide these mistakes."""
    for name, value in secrets.items():
        if not value:
            yield f"the secret file of {name} is empty"
        elif value != value.strip():
            yield f"the secret file of {name} has white space around its value, which the job gets too"


def create_result_file(path: Path) -> None:
    """Create an empty result file in a folder of its own, so that a job may replace it by renaming. Raises OSError."""
    remove_results(path.parent)
    path.parent.mkdir(mode=0o700, parents=True)
    path.touch(mode=0o600)


def read_result(path: Path, secrets: Sequence[bytes]) -> ObservedResult | None:
    """Read a result file. None if the job left it empty, or left no readable file."""
    try:
        with wait_for_descriptor(lambda: open_regular(path)) as file:
            return result_of(file, secrets)
    except OSError:
        return None


def take_result(path: Path, secrets: Sequence[bytes]) -> ObservedResult | None:
    """Read a result file and remove its folder."""
    result = read_result(path, secrets)
    remove_results(path.parent)
    return result


def remove_results(folder: Path) -> None:
    """Remove a folder of results, as far as the disk allows."""
    shutil.rmtree(folder, ignore_errors=True)


def remove_left_results(results: Path) -> None:
    """Remove the folders of results that a former runner has left, as far as the disk allows."""
    with suppress(OSError):
        for name in filter(is_named_by_uid, os.listdir(results)):
            remove_results(results / name)


def result_of(file: BinaryIO, secrets: Sequence[bytes]) -> ObservedResult | None:
    """Read a result from an open file; None if it is empty.

    Secrets are masked before the result is truncated, so that the cut cannot leave a part of one readable.
    """
    limit = MAX_RESULT_BYTES + max(map(len, secrets), default=0)
    content = file.read(limit + 1)
    is_whole = len(content) <= limit
    return ObservedResult.of(Masker(secrets).feed(content, is_last=is_whole), truncated=not is_whole)
