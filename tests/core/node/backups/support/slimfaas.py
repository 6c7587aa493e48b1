"""Backups as SlimFaas writes them, assembled from MemoryPack's wire format specification."""

import base64
import json

NULL, NULL_OBJECT = b"\xff\xff\xff\xff", b"\xff"

DAILY = b"".join(
    (
        bytes.fromhex("09"),  # nine members: the form without TimeZone
        bytes.fromhex("f6ffffff 09000000") + b"0 0 * * *",  # Schedule: ~9 bytes, 9 UTF-16 units
        bytes.fromhex("01000000 fdffffff 02000000") + b"42",  # Args: one item
        bytes.fromhex("00000000"),  # Image: empty
        bytes.fromhex("01000000 3c000000"),  # BackoffLimit 1, TtlSecondsAfterFinished 60
        bytes.fromhex("faffffff 05000000") + b"Never",  # RestartPolicy
        bytes.fromhex("ff ffffffff ffffffff"),  # Resources, Environments and DependsOn: null
    )
)
"""What SlimFaas stores for `{"Schedule": "0 0 * * *", "Args": ["42"]}`, byte by byte."""


def integer(number):
    return number.to_bytes(4, "little", signed=True)


def text(value):
    encoded = value.encode()
    return integer(~len(encoded)) + integer(len(value.encode("utf-16-le")) // 2) + encoded if value else integer(0)


def items(*values):
    return integer(len(values)) + b"".join(values)


def members(*values):
    return bytes([len(values)]) + b"".join(values)


def backup_file(*entries):
    """A file with these schedules of the job `report`. An entry that is not bytes is written as it is."""
    encoded = (base64.b64encode(each).decode() if isinstance(each, bytes) else each for each in entries)
    hashset = {f"guid-{number}": each for number, each in enumerate(encoded)}
    return json.dumps({"Hashsets": {"ScheduleJob:report": hashset}}, indent=2).encode()
