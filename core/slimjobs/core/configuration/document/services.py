"""Reads `Dependencies` at the top of the configuration: services that the process runner starts when they are needed.

They are stopped when idle, as Deployments are scaled to zero.
"""

from __future__ import annotations

from typing import Final

import msgspec

from slimjobs.core.configuration.fields.job_fields import read_command
from slimjobs.core.configuration.readers import IntegerReader, JsonObject, known_keys
from slimjobs.core.json.tree import JsonLocation

KEYS: Final = known_keys("Command", "ReadyPort", "ReplicasAtStart", "TimeoutSecondBeforeSetReplicasMin")


class Service(msgspec.Struct, frozen=True):
    """A service's command, the local port on which it listens when ready, and the idle time before it is stopped."""

    command: tuple[str, ...]
    ready_port: int
    replicas_at_start: int = 1
    sleep_after_seconds: int = 300


def read_service(location: JsonLocation) -> Service | None:
    """A service; None if a required key is missing."""
    fields = JsonObject(location, KEYS)
    command = fields.require("Command", _read_program)
    ready_port = fields.require("ReadyPort", IntegerReader(1, 65535))
    replicas = fields.get_or("ReplicasAtStart", IntegerReader(1, 100), 1)
    sleep_after = fields.get_or("TimeoutSecondBeforeSetReplicasMin", IntegerReader(0), 300)
    if command is None or ready_port is None:
        return None
    return Service(command, ready_port, replicas, sleep_after)


def _read_program(location: JsonLocation) -> tuple[str, ...] | None:
    command = read_command(location)
    if command == ():
        location.error("a service needs a program")
        return None
    return command
