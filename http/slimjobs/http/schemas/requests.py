"""Reads the bodies of POST requests: a trigger's overrides, a schedule, a batch of named triggers, or a node's name.

Only shape and types are checked here; `core.decide.overrides` applies the limits of the job's definition. All errors
of a body are reported together (`BadBody`), each with a JSON pointer, and for NDJSON with its line.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from io import BytesIO
from itertools import islice
from typing import Final

import msgspec

from slimjobs.core.configuration import schedules
from slimjobs.core.configuration.job_fields import OVERRIDE_KEYS, read_overrides
from slimjobs.core.configuration.readers import (
    IntegerReader,
    JsonObject,
    checked_string,
    known_keys,
    read_boolean,
    read_instant,
)
from slimjobs.core.configuration.setting_types import NAME, NODE_NAME
from slimjobs.core.decide.errors import FieldError
from slimjobs.core.json.comments import without_comments
from slimjobs.core.json.strict import (
    JOINED_LINES,
    BodyDocument,
    JsonSyntaxError,
    parse_body,
    type_name,
    utf8_body,
)
from slimjobs.core.json.tree import JsonLocation, JsonMembers, JsonValue, printable
from slimjobs.eventlog.events.archives import ArchiveAdvanced
from slimjobs.eventlog.events.definitions import Overrides
from slimjobs.eventlog.events.names import JOB_NAME_RULE, job_name
from slimjobs.eventlog.events.queues import MAX_NOTE_CHARACTERS, QueueLimitChanged, QueuePaused
from slimjobs.eventlog.events.schedules import Plan
from slimjobs.eventlog.raft.types import Index

MAX_BATCH: Final = 10_000  # a batch is one decision; this many take about 100 ms, in which other requests wait
MAX_BATCH_PROBLEMS: Final = 10_000
MAX_INDEX: Final = 10**15 - 1

TRANSFER_KEYS: Final = known_keys("To")
PAUSE_KEYS: Final = known_keys("Until", "Reason")
LIMIT_KEYS: Final = known_keys("Limit", "Until", "Reason")
ARCHIVE_REPORT_KEYS: Final = known_keys("Through", "GapFirst", "GapLast")
SCHEDULE_KEYS: Final = known_keys(*schedules.KEYS.values(), "Paused")
_LISTED_SCHEDULE_KEYS: Final = known_keys(
    *SCHEDULE_KEYS.values(), "Id", "Name", "Source", "NextExecutionTimestamp", "LastExecutionTimestamp"
)
"""In an item of a list that is posted back, the keys that only the service sets are ignored."""
BATCH_KEYS: Final = known_keys("Name", *OVERRIDE_KEYS.values())
_WHITESPACE: Final = b" \t\r\n"
_CR_BETWEEN_OBJECTS: Final = re.compile(rb"\},?[ \t]*+\r\s*+\{")


class NamedTrigger(msgspec.Struct, frozen=True):
    """One trigger of a batch. The names of its fields are part of idempotency digests."""

    job: str
    overrides: Overrides


class ParsedSchedule(msgspec.Struct, frozen=True):
    """A schedule, and whether it starts paused."""

    plan: Plan
    paused: bool


ParsedBody = Overrides | NamedTrigger | ParsedSchedule


class Batch(msgspec.Struct, frozen=True):
    """A batch in order. `lines` are the line numbers of its triggers in an NDJSON body; None for a JSON array."""

    triggers: tuple[NamedTrigger, ...]
    lines: tuple[int, ...] | None


class BadBody(Exception):
    """An invalid body. `partial` has what could be read of it, by position: the service may find more errors there."""

    def __init__(
        self,
        problems: tuple[FieldError, ...],
        lines: tuple[int, ...] | None = None,
        partial: Sequence[ParsedBody | None] = (),
    ) -> None:
        super().__init__(problems)
        self.problems = problems
        self.lines = lines
        self.partial = partial


def read_trigger(body: bytes) -> Overrides:
    """Read the overrides of one trigger; an empty body has none. Raises BadBody."""
    document = BodyDocument()
    overrides = read_overrides(JsonObject(_root_object(document, body), OVERRIDE_KEYS))
    _raise_errors(document, [overrides])
    return overrides


def read_schedule(body: bytes, default_time_zone: str) -> ParsedSchedule:
    """Read a schedule: when it fires, and the overrides of its runs. Raises BadBody."""
    document = BodyDocument()
    root = _root_object(document, body)
    is_listed = any(key.lower() in ("id", "source") for key, _ in root.members())
    fields = JsonObject(root, _LISTED_SCHEDULE_KEYS if is_listed else SCHEDULE_KEYS)
    if is_listed:
        fields.get("Environments", _report_masked_variables)
    declared, paused = schedules.read_schedule(fields), fields.get_or("Paused", read_boolean, False)
    parsed = [] if declared is None else [ParsedSchedule(declared.plan(default_time_zone), paused)]
    _raise_errors(document, parsed)
    return parsed[0]


def _report_masked_variables(variables: JsonLocation) -> None:
    """External callers see only the names of variables. Posted back like that, their values would become empty."""
    for index, item in enumerate(variables.value if isinstance(variables.value, list) else ()):
        if isinstance(item, JsonMembers) and [key for key, _ in item] == ["name"]:
            message = "its value is hidden from external callers; add 'value' or 'valueFrom'"
            JsonLocation(variables.document, item, variables, index).error(message)


def read_batch(body: bytes) -> Batch:
    """Read a batch: a JSON array, or else one object per line (NDJSON). Raises BadBody."""
    items: Sequence[JsonValue | bytes]
    body = _utf8(body)
    plain = body if body.lstrip(_WHITESPACE).startswith(b"[") else without_comments(body)
    if plain.lstrip(_WHITESPACE).startswith(b"["):
        array = _parse(body)
        items, lines = array if isinstance(array, list) else [], None
    elif plain.count(b"{") < body.count(b"{") and b"\n" not in body and b"\r" not in body:
        raise BadBody((FieldError("", JOINED_LINES),))  # otherwise the triggers after the comment would be lost
    else:
        # Lines are parsed one at a time, later. One more than MAX_BATCH is enough to reject the body.
        plain = plain.replace(b"\r", b"\n") if _has_cr_line_ends(plain) else plain
        numbered = ((number, line) for number, line in enumerate(BytesIO(plain), start=1) if line.strip(_WHITESPACE))
        by_number = dict(islice(numbered, MAX_BATCH + 1))
        items, lines = [line.rstrip(_WHITESPACE).removesuffix(b",") for line in by_number.values()], tuple(by_number)
        if lines and by_number[lines[0]].strip(_WHITESPACE) == b"{":
            raise BadBody((FieldError("", "a batch must be an array, or have each object on a single line"),))
    if not 0 < len(items) <= MAX_BATCH:
        raise BadBody((FieldError("", f"a batch must have 1 to {MAX_BATCH} jobs"),))
    document = BodyDocument(MAX_BATCH_PROBLEMS)
    root = JsonLocation(document, [])
    triggers = [_read_named_trigger(root, index, item) for index, item in enumerate(items)]
    _raise_errors(document, triggers, lines)
    return Batch(tuple(trigger for trigger in triggers if trigger is not None), lines)


def _has_cr_line_ends(body: bytes) -> bool:
    """Whether CR alone separates the triggers. Inside a single one it is white space."""
    if b"\n" in body or not _CR_BETWEEN_OBJECTS.search(body):
        return False
    try:
        msgspec.json.decode(body, type=msgspec.Raw)
    except (msgspec.DecodeError, RecursionError):
        return True
    return False


def read_transfer(body: bytes) -> str:
    """Read the name of the node that should lead; empty if the body has none. Raises BadBody."""
    document = BodyDocument()
    name = JsonObject(_root_object(document, body), TRANSFER_KEYS).get_or("To", checked_string(node_name_error), "")
    _raise_errors(document)
    return name


def read_pause(job: str, body: bytes) -> QueuePaused:
    """Read the pause of a queue; with an empty body it has no end. Raises BadBody."""
    document = BodyDocument()
    fields = JsonObject(_root_object(document, body), PAUSE_KEYS)
    pause = QueuePaused(job, fields.get("Until", read_instant), fields.get_or("Reason", _read_note, ""))
    _raise_errors(document)
    return pause


def read_limit(job: str, body: bytes) -> QueueLimitChanged:
    """Read the limit of a queue. Only the service knows its range. Raises BadBody."""
    document = BodyDocument()
    fields = JsonObject(_root_object(document, body), LIMIT_KEYS)
    limit, until = fields.require("Limit", _read_limit), fields.get("Until", read_instant)
    note = fields.get_or("Reason", _read_note, "")
    _raise_errors(document)
    return QueueLimitChanged(job, limit, until, note)


def _read_limit(location: JsonLocation) -> int | None:
    """Zero is left to the service too, whose error explains how to stop a queue."""
    return 0 if location.value == "0" else IntegerReader(1)(location)


def read_archive_report(archive: str, body: bytes) -> ArchiveAdvanced:
    """Read how far an archive is. Raises BadBody."""
    document, read_index = BodyDocument(), IntegerReader(0, MAX_INDEX)
    fields = JsonObject(_root_object(document, body), ARCHIVE_REPORT_KEYS)
    through = fields.require("Through", read_index)
    gap_first, gap_last = fields.get_or("GapFirst", read_index, 0), fields.get_or("GapLast", read_index, 0)
    _raise_errors(document)
    return ArchiveAdvanced(archive, Index(through or 0), gap_first, gap_last)


def problems_of_unexpected_body(body: bytes) -> tuple[FieldError, ...]:
    """The errors of a body on a route that takes none: only an empty one and an empty object are accepted."""
    document = BodyDocument()
    try:
        for key, member in _root_object(document, body).members():
            member.error(f"unknown key '{printable(key)}': no keys are allowed here")
    except BadBody as error:
        return error.problems
    return tuple(FieldError(*error) for error in document.errors)


def node_name_error(name: str) -> str | None:
    """Why this text cannot name a node; None if it can."""
    return None if re.fullmatch(NODE_NAME, name) else f"'{printable(name)}' is not {NAME.description}"


_NOTE: Final = re.compile(rf"[^\0-\x1f\x7f-\x9f]{{0,{MAX_NOTE_CHARACTERS}}}")
_read_note: Final = checked_string(
    lambda note: (
        None
        if _NOTE.fullmatch(note)
        else f"must be one line of at most {MAX_NOTE_CHARACTERS} characters, without control characters"
    )
)
_read_job_name: Final = checked_string(
    lambda name: None if job_name(name) else f"'{printable(name)}' is not a valid job name: {JOB_NAME_RULE}"
)


def _read_named_trigger(batch: JsonLocation, index: int, item: JsonValue | bytes) -> NamedTrigger | None:
    """Read an item of the array, or the bytes of a line."""
    try:
        value = parse_body(item) if isinstance(item, bytes) else item
    except JsonSyntaxError as error:
        JsonLocation(batch.document, None, batch, index).error(str(error))
        return None
    fields = JsonObject(JsonLocation(batch.document, value, batch, index), BATCH_KEYS)
    name, overrides = fields.require("Name", _read_job_name), read_overrides(fields)
    return None if name is None else NamedTrigger(name.lower(), overrides)


def _root_object(document: BodyDocument, body: bytes) -> JsonLocation:
    """Parse a JSON object; an empty body counts as an empty one. Raises BadBody."""
    value = _parse(body) if _utf8(body).strip(_WHITESPACE) else JsonMembers()
    if not isinstance(value, JsonMembers):
        raise BadBody((FieldError("", f"the body must be an object, not {type_name(value)}"),))
    return JsonLocation(document, value)


def _utf8(body: bytes) -> bytes:
    try:
        return utf8_body(body)
    except JsonSyntaxError as error:
        raise BadBody((FieldError("", str(error)),)) from None


def _parse(body: bytes) -> JsonValue:
    try:
        return parse_body(body)
    except JsonSyntaxError as error:
        raise BadBody((FieldError("", str(error)),)) from None


def _raise_errors(
    document: BodyDocument, partial: Sequence[ParsedBody | None] = (), lines: tuple[int, ...] | None = None
) -> None:
    if document.errors:
        unlisted = [("", f"{document.unlisted} further problems are not listed")] if document.unlisted else []
        raise BadBody(tuple(FieldError(*error) for error in document.errors + unlisted), lines, partial)
