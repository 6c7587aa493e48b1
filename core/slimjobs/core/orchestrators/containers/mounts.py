"""Warns of read-only mounts that have nothing in them.

An engine creates a volume or folder that does not exist, so a misspelt name gives an empty mount from then on. The
runner may not share a file system with the engine. It therefore asks for the mount as an archive, and reads its start.
"""

from __future__ import annotations

import io
from collections.abc import Sequence
from typing import Final
from urllib.parse import quote
lazy import tarfile

from slimjobs.core.orchestrators.containers.engine import Engine, EngineError, read_body

_READ_BYTES: Final = 16 << 10
"""How much of the archive is read. That of an empty folder is smaller."""

_TIMEOUT_SECONDS: Final = 5.0


async def mount_warnings(engine: Engine, container: str, mounts: Sequence[str]) -> list[str]:
    """A warning for each read-only mount of the container that the engine shows to be empty."""
    warnings = []
    for mount in mounts:
        source, target, *options = mount.split(":")
        if options and "ro" in options[0].split(",") and await _is_empty_folder(engine, container, target):
            warnings.append(f"the read-only mount of '{source}' is empty; the engine creates what does not exist")
    return warnings


async def _is_empty_folder(engine: Engine, container: str, path: str) -> bool:
    target = f"/containers/{container}/archive?path={quote(path)}"
    try:
        async with engine.stream("GET", target, seconds=_TIMEOUT_SECONDS) as response:
            content = await read_body(response, _READ_BYTES)
        with tarfile.open(fileobj=io.BytesIO(content), mode="r:") as archive:
            return [member.isdir() for member in archive] == [True]
    except EngineError, tarfile.TarError:  # the latter also for an archive that goes on
        return False
