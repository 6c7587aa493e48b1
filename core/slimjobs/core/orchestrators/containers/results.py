"""The result file of a container. It travels through the engine, which may not share a file system with the runner."""

from __future__ import annotations

import io
from typing import Final
lazy import tarfile

from slimjobs.core import ports
from slimjobs.core.orchestrators.containers.creation import RESULT_FILE
from slimjobs.core.orchestrators.containers.engine import Engine, EngineRefusal, read_body
from slimjobs.core.orchestrators.process.attempt_files import result_of

_READ_BYTES: Final = 128 << 10


async def create_result_file(engine: Engine, container: str) -> None:
    """Put an empty file into a new container that any user may write. Raises `EngineError`."""
    member = tarfile.TarInfo(RESULT_FILE.lstrip("/"))
    member.mode = 0o666
    archive, headers = member.tobuf() + bytes(2 * tarfile.BLOCKSIZE), {"Content-Type": "application/x-tar"}
    async with engine.stream("PUT", f"/containers/{container}/archive?path=/", archive, headers) as response:
        await read_body(response)


async def read_result(engine: Engine, container: str, secrets: list[bytes]) -> ports.ObservedResult | None:
    """The result of a container that has exited, if it has one. Raises `EngineError` if the engine is away."""
    try:
        async with engine.stream("GET", f"/containers/{container}/archive?path={RESULT_FILE}") as response:
            content = await read_body(response, 2 * _READ_BYTES)
        with tarfile.open(fileobj=io.BytesIO(content), mode="r:") as archive:
            member = archive.next()
    except EngineRefusal, tarfile.TarError:
        return None
    if member is None or not member.isfile():
        return None
    return result_of(io.BytesIO(content[member.offset_data :][: member.size]), secrets)
