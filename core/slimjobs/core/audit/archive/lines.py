"""Records as lines of JSON, and back, in the archive forms that the events declare (`events.declaration`).

    {"index":7,"event":0,"at":1795557215058,"cause":"internal","type":"RunEnqueued","run":"gq3d...","job":"greet",...}

A line names at most one run, so that it can be shown without revealing another. Every further run of an event gets a
line with the same `index` and `event`, right after the event's own.
"""

from __future__ import annotations

import base64
import enum
import hmac
import json
import re
from collections.abc import Callable, Iterable, Iterator
from functools import cache, lru_cache
from itertools import groupby
from operator import itemgetter
from typing import Any, Final, NamedTuple, TypeVar, get_args, get_origin

import msgspec

from slimjobs.core.audit.archive.errors import ArchiveMismatch
from slimjobs.eventlog.events.actors import Actor
from slimjobs.eventlog.events.declaration import archive_form
from slimjobs.eventlog.events.notifications import NotificationId
from slimjobs.eventlog.events.record import TYPE_NAMES, Event, Record
from slimjobs.eventlog.events.runs import RunAdmitted, RunId, RunsExpired, pack_ids, run_id_text, unpack_ids
from slimjobs.eventlog.events.schedules import ScheduleId
from slimjobs.eventlog.raft.types import Index, NodeId

DIGEST_PREFIX: Final = "hmac-sha256:"
DIGEST: Final = re.compile(rb"hmac-sha256:[0-9a-f]*")
DIGEST_BYTES: Final = 16

_HEAD: Final = ("index", "event", "at", "cause", "type", "actor")
_NAMED_VALUES: Final = frozenset({"env", "httpheaders"})
_NOT_SECRET: Final = frozenset({"name", "valuefrom"})

Json = Any  # Python has no exact type for JSON, nor for the field of any struct
_Struct = TypeVar("_Struct", bound=msgspec.Struct)


class _Codec(NamedTuple):
    """Converts a field to JSON and back. `write` also gets the digest key, which is None if values are kept."""

    write: Callable[[Json, bytes | None], Json]
    read: Callable[[Json], Json]


class LineField(NamedTuple):
    """How one field of a struct is written in a line.

    `codec` is None if JSON has the value as it is. `line_type` is set for ids of runs that get their own lines.
    """

    name: str
    default: object
    codec: _Codec | None
    line_type: str
    annotation: object


def record_lines(index: int, record: Record, digest_key: bytes | None) -> list[bytes]:
    """The lines of a record, without newlines. Without a digest key, they contain the secret values."""
    lines: list[bytes] = []
    for position, event in enumerate(record.events):
        kind = type(event)
        line = {"index": index, "event": position, "at": record.at, "cause": record.cause, "type": TYPE_NAMES[kind]}
        others = _write_fields(event, digest_key, line)
        # An admission shares the record of the request that freed its slot, which is about another run.
        if record.actors and kind is not RunAdmitted and (actor := record.actor_at(position)) is not None:
            line["actor"] = _write_struct(actor, None)
        if not (kind is RunsExpired and others):
            lines.append(msgspec.json.encode(line))
        for other_type, run in others:
            other = {"index": index, "event": position, "at": record.at, "cause": record.cause, "type": other_type}
            other["run"] = _id_text(run)
            if kind is RunsExpired and "actor" in line:
                other["actor"] = line["actor"]
            lines.append(msgspec.json.encode(other))
    return lines


def decode_records(lines: Iterable[bytes]) -> Iterator[tuple[Index, Record]]:
    """The records of these lines, with digests in the place of secret values. Raises `ArchiveMismatch`."""
    try:
        for index, of_record in groupby(map(msgspec.json.decode, lines), itemgetter("index")):
            events: list[Event] = []
            actors: list[tuple[int, Actor]] = []
            parsed = list(of_record)
            for position, of_event in groupby(parsed, itemgetter("event")):
                first, *others = of_event
                events.append(_read_event(first, others))
                if "actor" in first:
                    actor = _read_struct(Actor, first["actor"])
                    if not actors or actors[-1][1] != actor:
                        actors.append((position, actor))
            yield Index(index), Record(parsed[0]["at"], parsed[0]["cause"], tuple(events), tuple(actors))
    except (LookupError, TypeError, ValueError, msgspec.DecodeError) as error:
        raise ArchiveMismatch(f"a line cannot be read ({error}); a newer version may have written it") from None


def with_digests(struct: _Struct, digest_key: bytes | None) -> _Struct:
    """An event, or a part of one, as it would be read back from a line."""
    fields = zip(line_fields(type(struct)), msgspec.structs.astuple(struct), strict=True)
    values = (
        value if codec is None or value in (None, default) else codec.read(codec.write(value, digest_key))
        for (_, default, codec, _, _), value in fields
    )
    return type(struct)(*values)


@cache
def line_fields(kind: type[msgspec.Struct]) -> tuple[LineField, ...]:
    """The fields of a struct's form. Raises `TypeError` if the form does not cover the struct."""
    words = archive_form(kind)
    fields = msgspec.structs.fields(kind)
    if len(words) != len(fields):
        raise TypeError(f"{kind.__name__} has {len(fields)} fields, but {len(words)} names in its archive form")
    result = []
    for word, field in zip(words, fields, strict=True):
        rest, _, other_type = word.partition(">")
        name, _, codec_kind = rest.partition(":")
        is_run = RunId in (field.type, *get_args(field.type)) and not other_type
        if kind in TYPE_NAMES and (name in _HEAD or is_run != (name == "run")):
            raise TypeError(f"{kind.__name__}.{field.name} cannot be '{word}' in a line")
        if kind not in TYPE_NAMES and (is_run or other_type):
            raise TypeError(f"{kind.__name__}.{field.name}: only an event itself can name a run")
        default = field.default if field.default_factory is msgspec.NODEFAULT else field.default_factory()
        codec = None if other_type else _codec(field.type, codec_kind)
        result.append(LineField(name, default, codec, other_type, field.type))
    return tuple(result)


def _write_fields(struct: msgspec.Struct, key: bytes | None, line: dict[str, object]) -> list[tuple[str, RunId]]:
    """Add the fields to the line. Returns the runs that need lines of their own, with the types of those."""
    others: list[tuple[str, RunId]] = []
    for (name, default, codec, other_type, annotation), value in zip(
        line_fields(type(struct)), msgspec.structs.astuple(struct), strict=True
    ):
        if value == default:
            continue
        if other_type:
            runs = unpack_ids(value) if annotation is bytes else value if isinstance(value, tuple) else (value,)
            others += ((other_type, run) for run in runs)
        else:
            line[name] = value if codec is None or value is None else codec.write(value, key)
    return others


def _write_struct(struct: msgspec.Struct, key: bytes | None) -> dict[str, object]:
    fields: dict[str, object] = {}
    _write_fields(struct, key, fields)
    return fields


def _read_event(first: Json, others: list[Json]) -> Event:
    if first["type"] == "RunExpired":
        return RunsExpired(tuple(_parse_id(line["run"]) for line in (first, *others)))
    fields = {name: value for name, value in first.items() if name not in _HEAD}
    return _read_struct(_EVENT_KINDS[first["type"]], fields, others)


def _read_struct(kind: type[_Struct], fields: Json, others: Iterable[Json] = ()) -> _Struct:
    values: list[object] = []
    unread = dict(fields)
    for name, default, codec, other_type, annotation in line_fields(kind):
        if other_type:
            runs = [_parse_id(line["run"]) for line in others if line["type"] == other_type]
            if annotation is bytes:
                values.append(pack_ids(runs))
            else:
                values.append(tuple(runs) if get_origin(annotation) is tuple else next(iter(runs), None))
        elif name in unread or default is msgspec.NODEFAULT:
            value = unread.pop(name)
            values.append(value if codec is None or value is None else codec.read(value))
        else:
            values.append(default)
    if unread:
        raise ValueError(f"unknown field '{next(iter(unread))}'")
    return kind(*values)


def _codec(annotation: object, kind: str) -> _Codec | None:
    origin: object = get_origin(annotation)
    arguments = get_args(annotation)
    if len(arguments) == 2 and type(None) in arguments:
        return _codec(next(each for each in arguments if each is not type(None)), kind)
    if (annotation, kind) in _CODECS:
        return _CODECS[annotation, kind]
    if not kind and origin is tuple and arguments[1:] == (...,):
        write, read = _codec(arguments[0], "") or (lambda each, _: each, lambda each: each)
        return _Codec(lambda items, key: [write(each, key) for each in items], lambda items: tuple(map(read, items)))
    if not kind and origin is None and isinstance(annotation, type):
        if issubclass(annotation, enum.StrEnum):
            return _Codec(lambda member, _: member.value, annotation)
        if issubclass(annotation, msgspec.Struct):
            line_fields(annotation)
            return _Codec(_write_struct, lambda fields: _read_struct(annotation, fields))
    if not kind and (annotation in (str, int, bool, Index) or arguments == (str, str)):
        return None
    raise TypeError(f"a field of type {annotation} and kind '{kind}' has no form in a line")


# Secrets --------------------------------------------------------------------------------------------------------------


def _digest(value: bytes, key: bytes, size: int = DIGEST_BYTES) -> str:
    return DIGEST_PREFIX + hmac.digest(key, b"value\n" + value, "sha256")[:size].hex()


def digest_text(text: str, key: bytes | None) -> str:
    """A secret text as an archive has it. Without a key, values are kept."""
    return text if key is None else _digest(text.encode(), key)


def _write_document(document: bytes, key: bytes | None) -> str:
    if key is not None and (digested := _digest_document(parsed := json.loads(document), key)) != parsed:
        return _compact(digested)
    return document.decode()


# A template enters the log before the API server validates it, so it may have any shape. Where secrets can be, this
# therefore digests everything except the fields that are known to be safe.
def _digest_document(node: object, key: bytes, parent: str = "") -> object:
    if isinstance(node, list):
        return [_digest_document(each, key, parent) for each in node]
    if parent not in _NAMED_VALUES and parent != "annotations":
        if not isinstance(node, dict):
            return node
        return {name: _digest_document(value, key, name.lower()) for name, value in node.items()}
    if not isinstance(node, dict):
        return _digest_member(node, key)
    return {
        name: value if parent in _NAMED_VALUES and name.lower() in _NOT_SECRET else _digest_member(value, key)
        for name, value in node.items()
    }


def _digest_member(value: object, key: bytes) -> str | None:
    return None if value is None else _digest((value if isinstance(value, str) else _compact(value)).encode(), key)


def _compact(document: object) -> str:
    return json.dumps(document, ensure_ascii=False, separators=(",", ":"))


# Ids ------------------------------------------------------------------------------------------------------------------

_id_text: Final = lru_cache(4096)(run_id_text)  # base32 is slow, and the lines of a run are close together


@lru_cache(4096)
def _parse_id(text: str) -> RunId:
    return RunId(base64.b32decode(text.upper()))


_ID: Final = _Codec(lambda value, _: _id_text(value), _parse_id)

_CODECS: Final[dict[tuple[object, str], _Codec]] = {
    (RunId, ""): _ID,
    (ScheduleId, ""): _ID,
    (NotificationId, ""): _ID,
    (NodeId, ""): _Codec(lambda node, _: str(node), int),  # jq would round a number of 60 bits
    (tuple[str, int], ""): _Codec(lambda pair, _: pair, tuple),
    (bytes, "json"): _Codec(_write_document, str.encode),
    (str, "secret"): _Codec(digest_text, str),
    (bytes, "secret"): _Codec(
        lambda value, key: base64.b64encode(value).decode() if key is None or not value else _digest(value, key),
        lambda text: text.encode() if text.startswith(DIGEST_PREFIX) else base64.b64decode(text),
    ),
    (bytes, "digest"): _Codec(
        lambda value, key: value.hex() if key is None else _digest(value, key, len(value)),
        lambda text: bytes.fromhex(text.removeprefix(DIGEST_PREFIX)),
    ),
}

_EVENT_KINDS: Final = {name: kind for kind, name in TYPE_NAMES.items()}
