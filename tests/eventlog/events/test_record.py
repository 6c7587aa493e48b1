"""Records as bytes. Every event of every released version must stay decodable for ever."""

from __future__ import annotations

import json
from pathlib import Path
from typing import get_args

import msgspec
import pytest

from slimjobs.eventlog.events import record as records
from slimjobs.eventlog.events import runs
from slimjobs.eventlog.events.actors import Actor, ActorKind, actor_text
from slimjobs.eventlog.events.cluster import Checkpoint, ClusterFounded
from tests.compatibility.sample_coverage import missing_samples
from tests.eventlog.events.support.samples import AT, CAUSE, EVENTS, RUN

GOLDEN = Path(__file__).with_name("golden.txt")


class Line(msgspec.Struct, frozen=True):
    """One line of the golden file."""

    version: str
    payload: bytes
    decoded: object


def golden_lines() -> list[Line]:
    """The lines of the golden file: version, public type name, hex of the encoded record, JSON of its content."""
    lines = []
    for line in GOLDEN.read_text().splitlines():
        version, _, payload, decoded = line.split(" ", 3)
        lines.append(Line(version, bytes.fromhex(payload), json.loads(decoded)))
    return lines


def golden_line(event: records.Event, version: str) -> str:
    """The line for an event, as this version writes it."""
    record = records.Record(AT, CAUSE, (event,))
    return f"{version} {records.type_name(event)} {records.encode_record(record).hex()} {_shown(record)}"


def _shown(record: records.Record) -> str:
    return json.dumps([_by_name(event) for event in record.events], separators=(",", ":"))


def _by_name(value: object) -> object:
    if isinstance(value, msgspec.Struct):
        return {name: _by_name(getattr(value, name)) for name in value.__struct_fields__}
    if isinstance(value, tuple):
        return [_by_name(each) for each in value]
    return {str(key): each for key, each in value.items()} if isinstance(value, dict) else _plain(value)


def _restricted(now: object, then: object) -> object:
    """`now` without the fields that `then` lacks, at any depth."""
    if isinstance(now, dict) and isinstance(then, dict):
        return {key: _restricted(now[key], then[key]) for key in then if key in now}
    if isinstance(now, list) and isinstance(then, list) and len(now) == len(then):
        return list(map(_restricted, now, then, strict=True))
    return now


def _plain(value: object) -> object:
    return value.hex() if isinstance(value, bytes) else value


@pytest.mark.parametrize("event", EVENTS, ids=lambda event: str(event.__struct_config__.tag))
def test_event_round_trips(event: records.Event) -> None:
    record = records.Record(AT, CAUSE, (event, event))
    assert records.decode_record(records.encode_record(record)) == record


def test_every_event_has_a_sample() -> None:
    missing = missing_samples(records.Event, EVENTS)
    assert not missing, f"add events to EVENTS that use: {', '.join(missing)}"


@pytest.mark.parametrize("line", golden_lines(), ids=lambda line: line.version + line.payload.hex()[:40])
def test_golden_records_decode(line: Line) -> None:
    decoded = json.loads(_shown(records.decode_record(line.payload)))
    assert isinstance(line.decoded, list)
    for now, then in zip(decoded, line.decoded, strict=True):
        assert _restricted(now, then) == then, "fields may have been added since; none has changed"


def test_every_event_has_its_golden_line() -> None:
    written = {line.payload for line in golden_lines()}
    missing = [
        golden_line(event, "NEXT")
        for event in EVENTS
        if records.encode_record(records.Record(AT, CAUSE, (event,))) not in written
    ]
    assert not missing, "add these to golden.txt, with the version that will be released:\n" + "\n".join(missing)


def test_tags_are_unique_and_stable() -> None:
    tags = {kind.__struct_config__.tag: records.TYPE_NAMES[kind] for kind in get_args(records.Event)}
    assert len(tags) == len(get_args(records.Event))
    for line in GOLDEN.read_text().splitlines():
        _, name, payload, _ = line.split(" ", 3)
        tag = msgspec.msgpack.decode(bytes.fromhex(payload))[2][0][0]
        assert tags[tag] == name


def test_unknown_appended_field_is_ignored() -> None:
    at, cause, (event,) = msgspec.msgpack.decode(
        records.encode_record(records.Record(AT, CAUSE, (runs.RunAdmitted(RUN),)))
    )
    newer = msgspec.msgpack.encode([at, cause, [[*event, "news"]]])
    assert records.decode_record(newer) == records.Record(AT, CAUSE, (runs.RunAdmitted(RUN),))


@pytest.mark.parametrize("payload", [b"", b"\x93", b"\xff" * 20, msgspec.msgpack.encode([AT, CAUSE, [[9999, RUN]]])])
def test_garbage_is_unreadable(payload: bytes) -> None:
    with pytest.raises(records.UnreadableRecord):
        records.decode_record(payload)


def test_runs_of_lists_named_runs() -> None:
    other = runs.RunId(b"9876543210")
    record = records.Record(
        AT, CAUSE, (Checkpoint(), runs.RunDeleted(RUN), runs.RunsExpired((other,)), ClusterFounded("c1"))
    )
    assert list(records.runs_of(record)) == [RUN, other]


def test_chain_depends_on_payloads_and_order() -> None:
    one, other = (records.extend_chain(records.CHAIN_START, payload) for payload in (b"one", b"other"))
    assert (
        len({records.CHAIN_START, one, other, records.extend_chain(one, b"other"), records.extend_chain(other, b"one")})
        == 5
    )
    assert all(len(chain) == 32 for chain in (records.CHAIN_START, one))


# Actors -------------------------------------------------------------------------------------------------------------


def test_record_with_actors_matches_golden_bytes() -> None:
    first, second = Actor(ActorKind.INTERNAL, "::1", "r"), Actor(ActorKind.EXTERNAL)
    record = records.Record(1, "c", (Checkpoint(),) * 3, ((0, first), (2, second)))
    payload = bytes.fromhex(
        "9301a16394910291029102925292"
        "92009aa8496e7465726e616ca33a3a31a172a0a0a0a0a0c0c0"
        "92029aa845787465726e616ca0a0a0a0a0a0a0c0c0"
    )
    assert records.encode_record(record) == payload
    assert [records.decode_record(payload).actor_at(position) for position in range(3)] == [first, first, second]
    assert records.Record(1, "c", (Checkpoint(),)).actor_at(0) is None


def test_founded_by_handles_actors() -> None:
    actors = ((0, Actor(ActorKind.OFFLINE, user="root")),)
    assert (
        records.founded_by(records.encode_record(records.Record(AT, "recover", (ClusterFounded("c2"),), actors)))
        == "c2"
    )
    assert (
        records.founded_by(records.encode_record(records.Record(AT, "internal", (runs.RunDeleted(RUN),), actors)))
        is None
    )


def test_actor_text_is_bounded_and_printable() -> None:
    assert actor_text("Zoë\n\x1b[2J\udc80") == "Zoë\ufffd\ufffd[2J\ufffd"
    assert len(actor_text("x" * 10_000)) == 256


# Ids ----------------------------------------------------------------------------------------------------------------


def test_run_id_text_round_trips() -> None:
    assert runs.run_id_text(RUN) == "gaytemzugu3doobz"
    assert runs.parse_run_id("gaytemzugu3doobz") == RUN
    assert runs.job_object_name("fib", RUN) == "fib-slimfaas-job-gaytemzugu3doobz"
    assert len(runs.job_object_name("x" * 30, RUN)) <= 63


@pytest.mark.parametrize(
    "text",
    ["", "gaytemzugu3doob", "gaytemzugu3doobzz", "GAYTEMZUGU3DOOBZ", "1" * 16, "gaytemzugu3doob=", "é" * 16],
)
def test_invalid_run_id_is_rejected(text: str) -> None:
    assert runs.parse_run_id(text) is None
