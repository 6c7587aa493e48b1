"""Converts SlimFaas' backup of schedules, which has the same file name as ours, into our document.

    {"Hashsets": {"ScheduleJob:JOB": {"GUID": "the schedule in MemoryPack, as base64"}}}

The file records neither progress nor authors. So a schedule is due from the time of its conversion, and has the rights
of one that release 0.1.0 accepted (see `machine/problems/unknown_authors.py`). Its id is derived from the GUID, so a
repeated restore adds nothing.
"""

from __future__ import annotations

import base64
import hashlib
from typing import Final

import msgspec

from slimjobs.core.json.nesting import decode_json
from slimjobs.core.json.tree import printable
from slimjobs.core.node.backups import memory_pack
from slimjobs.core.node.backups.document import (
    ConvertedBackup,
    UnusableBackup,
    check_schedule,
    checksum,
)
from slimjobs.eventlog.events.runs import RUN_ID_BYTES
from slimjobs.eventlog.events.schedules import SLIMFAAS, ScheduleId, schedule_id_text
from slimjobs.eventlog.plural import plural

MAX_BYTES: Final = 4 << 20
"""The largest file, of some 10,000 schedules. It is converted in memory."""

MAX_ENTRY_BYTES: Final = 256 << 10
MAX_NAMED: Final = 100
KEY_PREFIX: Final = "ScheduleJob:"

_VARIABLE: Final = memory_pack.object_of(
    Name=memory_pack.STRING,
    Value=memory_pack.STRING,
    SecretRef=memory_pack.object_of(Name=memory_pack.STRING, Key=memory_pack.STRING),
    ConfigMapRef=memory_pack.object_of(Name=memory_pack.STRING, Key=memory_pack.STRING),
    FieldRef=memory_pack.object_of(FieldPath=memory_pack.STRING),
    ResourceFieldRef=memory_pack.object_of(
        ContainerName=memory_pack.STRING, Resource=memory_pack.STRING, Divisor=memory_pack.STRING
    ),
)
_SCHEDULE: Final = memory_pack.object_of(
    Schedule=memory_pack.STRING,
    Args=memory_pack.list_of(memory_pack.STRING),
    Image=memory_pack.STRING,
    BackoffLimit=memory_pack.INTEGER,
    TtlSecondsAfterFinished=memory_pack.INTEGER,
    RestartPolicy=memory_pack.STRING,
    Resources=memory_pack.object_of(Requests=memory_pack.string_dictionary, Limits=memory_pack.string_dictionary),
    Environments=memory_pack.list_of(_VARIABLE),
    DependsOn=memory_pack.list_of(memory_pack.STRING),
    TimeZone=memory_pack.STRING,
)

_UNSET: Final = {
    "Image": "",
    "BackoffLimit": 1,
    "TtlSecondsAfterFinished": 60,
    "RestartPolicy": "Never",
    "TimeZone": "",
}
"""What SlimFaas stores for keys that the caller left out. As overrides, they would replace the definition's values."""


class _File(msgspec.Struct, rename="pascal"):
    hashsets: dict[str, dict[str, msgspec.Raw]]


def convert(content: bytes, now_ms: int) -> ConvertedBackup:
    """The valid schedules of this file, and why the others are not. Raises `UnusableBackup`."""
    if len(content) > MAX_BYTES:
        raise UnusableBackup(f"a backup of SlimFaas may have at most {MAX_BYTES >> 20} MiB; split it")
    try:
        hashsets = decode_json(content, _File).hashsets
    except (msgspec.MsgspecError, UnicodeDecodeError) as error:
        raise UnusableBackup(f"it is not a valid backup of SlimFaas: {error}") from None
    schedules: list[msgspec.Raw] = []
    errors: list[str] = []
    unnamed = 0
    for key, entries in hashsets.items():
        for guid, entry in entries.items():
            try:
                schedules.append(_convert_entry(key, guid, entry, now_ms))
            except UnusableBackup as error:
                if len(errors) < MAX_NAMED:
                    errors.append(f"{printable(key)} {printable(guid)}: {error}")
                else:
                    unnamed += 1
    if unnamed:
        errors.append(f"{unnamed} more {plural(unnamed, 'entry', 'entries')}")
    return ConvertedBackup(1, SLIMFAAS, 0, now_ms, checksum(schedules), schedules, errors=tuple(errors))


def _convert_entry(key: str, guid: str, entry: msgspec.Raw, now_ms: int) -> msgspec.Raw:
    """One schedule as our document has it. Raises `UnusableBackup`."""
    if not key.startswith(KEY_PREFIX):
        raise UnusableBackup(f"its key does not begin with {KEY_PREFIX}")
    if len(bytes(entry)) > MAX_ENTRY_BYTES:
        raise UnusableBackup(f"it has more than {MAX_ENTRY_BYTES >> 10} KiB")
    try:
        reader = memory_pack.MemoryPackReader(base64.b64decode(msgspec.json.decode(entry, type=str), validate=True))
        fields = _SCHEDULE(reader)
        reader.end()
    except msgspec.MsgspecError, ValueError:
        raise UnusableBackup("it is not a string in base64") from None
    except memory_pack.MemoryPackError as error:
        raise UnusableBackup(f"it is not a schedule in MemoryPack: {error}") from None
    if not isinstance(fields, dict):
        raise UnusableBackup("it is null")
    digest = hashlib.sha256(msgspec.json.encode((key, guid))).digest()
    schedule = {
        "Id": schedule_id_text(ScheduleId(digest[:RUN_ID_BYTES])),
        "Job": key.removeprefix(KEY_PREFIX).lower(),
        "NextDue": now_ms + 1,
        **{name: value for name, value in fields.items() if value not in (None, _UNSET.get(name))},
    }
    raw = msgspec.Raw(msgspec.json.encode(schedule))
    check_schedule(raw)
    return raw
