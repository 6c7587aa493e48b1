"""A record is one entry of the log, with all events of a decision. This module also has the hash chain over them.

The log contains events, never commands, so replay needs no clock, no configuration and no old version of a rule. A
record is applied whole or not at all. Decisions that only queue runs may share one.
"""

from __future__ import annotations

import hashlib
from bisect import bisect_right
from collections.abc import Iterator, Mapping
from operator import itemgetter
from typing import Final, cast, get_args

import msgspec

from slimjobs.eventlog.events import (
    archives,
    causes,
    cluster,
    faults,
    foreign_jobs,
    notifications,
    queues,
    retention,
    runs,
    schedules,
)
from slimjobs.eventlog.events.actors import Actor, RecordActors
from slimjobs.eventlog.events.declaration import public_name
from slimjobs.eventlog.events.levels import added, encode

Event = (
    cluster.ClusterEvent
    | foreign_jobs.ForeignJobsChanged
    | retention.HistoryDropped
    | archives.ArchiveEvent
    | runs.AnyRunEvent
    | queues.QueueEvent
    | notifications.NotificationEvent
    | faults.FaultEvent
    | schedules.ScheduleEvent
)

TYPE_NAMES: Final[Mapping[type[Event], str]] = {kind: public_name(kind) for kind in get_args(Event)}

CHAIN_START = bytes(32)
"""The hash chain before the first record."""

_EMPTY_HASH = hashlib.blake2b(digest_size=len(CHAIN_START))
_position_of = itemgetter(0)


@added(2, "actors", optional=True)
class Record(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """The events of one log entry, with their time, cause and actors.

    `at` is Unix ms, stamped by the leader, and decreases only with `ClockReset`. `cause` is the kind of requester.
    `actors` is empty at event level 1, and for events that the leader records by itself.
    """

    at: int
    cause: str
    events: tuple[Event, ...]
    actors: RecordActors = ()

    def actor_at(self, position: int) -> Actor | None:
        """The actor of the event at this position, if the record names one."""
        following = bisect_right(self.actors, position, key=_position_of)
        return self.actors[following - 1][1] if following else None


def type_name(event: Event) -> str:
    """The public name of this event's type."""
    return TYPE_NAMES[type(event)]


def runs_of(record: Record) -> Iterator[runs.RunId]:
    """The runs that the events of a record name."""
    for event in record.events:
        if isinstance(event, runs.RunsExpired):
            yield from event.runs
        elif (run := getattr(event, "run", None)) is not None:
            yield run


class UnreadableRecord(Exception):
    """The payload is not a record that this code understands: it is damaged, or a newer version wrote it."""


# Release 0.1.0 reads every record as an array of exactly three items before it looks at the event level. With a
# fourth it would crash instead of asking for a newer version. So the actors are stored after the last event.
class _StoredActors(msgspec.Struct, frozen=True, array_like=True, tag=82, gc=False):
    actors: RecordActors


class _StoredRecord(msgspec.Struct, frozen=True, array_like=True, gc=False):
    at: int
    cause: str
    items: tuple[Event | _StoredActors, ...]


_ACTORS_TAG = _StoredActors.__struct_config__.tag
_decoder = msgspec.msgpack.Decoder(_StoredRecord)


def encode_record(record: Record) -> bytes:
    """Encodes a record as the payload of an entry. Plain tuples take less time than `_StoredRecord`."""
    items = (*record.events, (_ACTORS_TAG, record.actors)) if record.actors else record.events
    return encode((record.at, record.cause, items))


def decode_record(payload: bytes) -> Record:
    """Decodes the payload of an entry. Raises `UnreadableRecord`."""
    try:
        stored = _decoder.decode(payload)
    except msgspec.MsgspecError as error:
        raise UnreadableRecord(str(error)) from error
    events = cast("tuple[Event, ...]", stored.items)
    if stored.items and type(last := stored.items[-1]) is _StoredActors:
        return Record(stored.at, stored.cause, events[:-1], last.actors)
    return Record(stored.at, stored.cause, events)


_items_decoder = msgspec.msgpack.Decoder(tuple[int, str, list[msgspec.Raw]])
_item_decoder = msgspec.msgpack.Decoder(Event | _StoredActors)


def split_record(payload: bytes) -> tuple[Record, list[msgspec.Raw]]:
    """Splits a valid payload into the record without events, and a list of the encoded events.

    Decoding all events at once could take many MiB.
    """
    at, cause, items = _items_decoder.decode(payload)
    if items and type(last := _item_decoder.decode(items[-1])) is _StoredActors:
        return Record(at, cause, (), last.actors), items[:-1]
    return Record(at, cause, ()), items


def decode_event(encoded: msgspec.Raw) -> Event:
    """Decodes one of the events that `split_record` returns."""
    return cast("Event", _item_decoder.decode(encoded))


_cause_decoder = msgspec.msgpack.Decoder(tuple[int, str, msgspec.Raw])

FOUNDING_CAUSES = frozenset({causes.FOUNDING, causes.RECOVER})
"""The causes of the records that found a cluster; no other record has them."""


def founded_by(payload: bytes) -> str | None:
    """Returns the id of the cluster that this record founds, or None. Raises `UnreadableRecord`."""
    try:
        _, cause, _ = _cause_decoder.decode(payload)
    except msgspec.MsgspecError as error:
        raise UnreadableRecord(str(error)) from error
    if cause not in FOUNDING_CAUSES:
        return None
    events = decode_record(payload).events
    return next((event.cluster for event in events if isinstance(event, cluster.ClusterFounded)), None)


def extend_chain(chain: bytes, payload: bytes) -> bytes:
    """Returns the hash chain after one more record. Equal chains mean equal records up to there."""
    extended = _EMPTY_HASH.copy()  # takes a quarter less time than creating a new hash
    extended.update(chain + payload)
    return extended.digest()
