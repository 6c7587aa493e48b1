"""The bodies of triggers: one run with its overrides and items, or a batch as a JSON array or NDJSON.

The overrides are rows of `JOB_FIELDS`. `decide.overrides` later checks them against the job's definition.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from io import BytesIO
from itertools import islice
from typing import Annotated, Final

import msgspec

from slimjobs.core.configuration.fields.job_fields import OVERRIDE_FIELDS, JobField, read_overrides
from slimjobs.core.configuration.readers import Field, JsonObject, checked_string
from slimjobs.core.decide.commands import ItemRequest
from slimjobs.core.decide.errors import FieldError
from slimjobs.core.decide.runs.group_items import MAX_ITEMS
from slimjobs.core.json.comments import without_comments
from slimjobs.core.json.nesting import decode_json
from slimjobs.core.json.strict import JOINED_LINES, BodyDocument, JsonSyntaxError, parse_body
from slimjobs.core.json.tree import JsonLocation, JsonValue, printable
from slimjobs.eventlog.events.definitions import Overrides
from slimjobs.eventlog.events.names import JOB_NAME_RULE, job_name
from slimjobs.http.routes import bodies
from slimjobs.http.routes.bodies import BadBody, Body
from slimjobs.http.routes.parameters import JOB_NAME

MAX_BATCH: Final = 10_000  # a batch is one decision; this many take about 100 ms, in which other requests wait
MAX_BATCH_PROBLEMS: Final = 10_000

_CR_BETWEEN_OBJECTS: Final = re.compile(rb"\},?[ \t]*+\r\s*+\{")


_read_job_name: Final = checked_string(
    lambda name: None if job_name(name) else f"'{printable(name)}' is not a valid job name: {JOB_NAME_RULE}"
)


def override_fields(fields: Sequence[JobField]) -> list[Field[object]]:
    """These fields of a job as fields of a body."""
    return [Field(field.key, field.read, type=field.type) for field in fields]


def _read_items(location: JsonLocation) -> tuple[ItemRequest, ...] | None:
    """Every item, also an invalid one, so that the errors which the leader adds have the right positions."""
    if not isinstance(location.value, list):
        location.expected("an array of objects")
        return None
    if not 0 < len(location.value) <= MAX_ITEMS:
        location.error(f"must have 1 to {MAX_ITEMS} items")
        return None
    items = []
    for index, value in enumerate(location.value):
        fields = JsonObject(JsonLocation(location.document, value, location, index), GROUP_ITEM.keys)
        items.append(ItemRequest((_ITEM_NAME.value_in(fields) or "").lower(), read_overrides(fields)))
    return tuple(items)


_OVERRIDES: Final = override_fields(OVERRIDE_FIELDS)
NAME: Final = Field("Name", _read_job_name, required=True, type=Annotated[str, msgspec.Meta(pattern=JOB_NAME)])
_ITEM_NAME: Final = msgspec.structs.replace(NAME, required=False)
GROUP_ITEM: Final = Body(
    "ItemRequest",
    "One item of a group. `Name` is one of `GroupOf`, and optional if that has one entry.",
    _ITEM_NAME,
    inherited=_OVERRIDES,
    example={"Args": ["42"]},
)
_ITEMS: Final = Field("Items", _read_items, type=GROUP_ITEM)
TRIGGER_BODY: Final = Body(
    "TriggerAsked",
    "Overrides of the job's definition for one run. Only a group takes `Items`.",
    *_OVERRIDES,
    _ITEMS,
    example={"Args": ["42"], "Environments": [{"name": "LEVEL", "value": "info"}]},
)
BATCH_ITEM: Final = Body(
    "LineAsked",
    "One trigger of a batch.",
    NAME,
    inherited=_OVERRIDES,
    example={"Name": "fibonacci", "Args": ["42"]},
)


class NamedTrigger(msgspec.Struct, frozen=True):
    """One trigger of a batch. The names of its fields are part of idempotency digests."""

    job: str
    overrides: Overrides


class Batch(msgspec.Struct, frozen=True):
    """A batch in order. `lines` are the line numbers of its triggers in an NDJSON body; None for a JSON array."""

    triggers: tuple[NamedTrigger, ...]
    lines: tuple[int, ...] | None


def read_trigger(body: bytes) -> tuple[Overrides, tuple[ItemRequest, ...] | None]:
    """Read the overrides and the items of one trigger; None stands for `"Items": null`. Raises BadBody."""
    document = BodyDocument()
    fields = JsonObject(bodies.root_object(document, body), TRIGGER_BODY.keys)
    overrides, items = read_overrides(fields), _ITEMS.value_in(fields) or ()
    bodies.raise_errors(document, [overrides, *items])
    return overrides, None if _ITEMS.key in fields.members and not items else items


def read_batch(body: bytes) -> Batch:
    """Read a batch: a JSON array, or else one object per line (NDJSON). Raises BadBody."""
    items: Sequence[JsonValue | bytes]
    body = bodies.as_utf8(body)
    plain = body if body.lstrip(bodies.WHITESPACE).startswith(b"[") else without_comments(body)
    if plain.lstrip(bodies.WHITESPACE).startswith(b"["):
        array = bodies.parse(body)
        items, lines = array if isinstance(array, list) else [], None
    elif plain.count(b"{") < body.count(b"{") and b"\n" not in body and b"\r" not in body:
        raise BadBody((FieldError("", JOINED_LINES),))  # otherwise the triggers after the comment would be lost
    else:
        # Lines are parsed one at a time, later. One more than MAX_BATCH is enough to reject the body.
        plain = plain.replace(b"\r", b"\n") if _has_cr_line_ends(plain) else plain
        numbered = (
            (number, line) for number, line in enumerate(BytesIO(plain), start=1) if line.strip(bodies.WHITESPACE)
        )
        by_number = dict(islice(numbered, MAX_BATCH + 1))
        items, lines = (
            [line.rstrip(bodies.WHITESPACE).removesuffix(b",") for line in by_number.values()],
            tuple(by_number),
        )
        if lines and by_number[lines[0]].strip(bodies.WHITESPACE) == b"{":
            raise BadBody((FieldError("", "a batch must be an array, or have each object on a single line"),))
    if not 0 < len(items) <= MAX_BATCH:
        raise BadBody((FieldError("", f"a batch must have 1 to {MAX_BATCH} jobs"),))
    document = BodyDocument(MAX_BATCH_PROBLEMS)
    root = JsonLocation(document, [])
    triggers = [_read_named_trigger(root, index, item) for index, item in enumerate(items)]
    bodies.raise_errors(document, triggers, lines)
    return Batch(tuple(trigger for trigger in triggers if trigger is not None), lines)


def _has_cr_line_ends(body: bytes) -> bool:
    """Whether CR alone separates the triggers. Inside a single one it is white space."""
    if b"\n" in body or not _CR_BETWEEN_OBJECTS.search(body):
        return False
    try:
        decode_json(body, msgspec.Raw)
    except msgspec.DecodeError:
        return True
    return False


def _read_named_trigger(batch: JsonLocation, index: int, item: JsonValue | bytes) -> NamedTrigger | None:
    """Read an item of the array, or the bytes of a line."""
    try:
        value = parse_body(item) if isinstance(item, bytes) else item
    except JsonSyntaxError as error:
        JsonLocation(batch.document, None, batch, index).error(str(error))
        return None
    fields = JsonObject(JsonLocation(batch.document, value, batch, index), BATCH_ITEM.keys)
    name, overrides = NAME.value_in(fields), read_overrides(fields)
    return None if name is None else NamedTrigger(name.lower(), overrides)
