"""Reads `Container`: what a definition sets on its containers with the Docker orchestrator."""

from __future__ import annotations

from typing import Final

import msgspec

from slimjobs.core.configuration import readers
from slimjobs.core.json.tree import JsonLocation

_NAME: Final = "[A-Za-z0-9_][A-Za-z0-9_.-]{0,254}"
_MOUNT: Final = f"({_NAME}|/[^:]*):/[^:]+(:(r[ow]|z|r[ow],z))?"


def read_container(location: JsonLocation) -> bytes | None:
    """Mounts, user and network as canonical JSON; None if none is given."""
    mount = 'a volume or an absolute path, a colon and an absolute path, such as "data:/data" or "/srv/in:/in:ro"'
    fields: dict[str, readers.Reader[object]] = {
        "Mounts": readers.array_of(readers.matching_string(_MOUNT, mount)),
        "User": readers.matching_string(f"{_NAME}(:{_NAME})?", 'a user, such as "nobody" or "1000:1000"'),
        "Network": readers.matching_string(_NAME, 'the name of a network, "none" or "host"'),
    }
    source = readers.JsonObject(location, readers.known_keys(*fields))
    options = {key: value for key, read in fields.items() if (value := source.get(key, read))}
    return msgspec.json.encode(options, order="sorted") if options else None
