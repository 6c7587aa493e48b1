"""Golden bytes of the wire and disk formats. Those of events are in tests/eventlog/events.

A line of golden/*.txt is `LEVEL LABEL HEX`: the event level that introduced it, the key of its value in samples/, and
its bytes. A label begins with the wire tag where there is one. Release 0.1.0 itself wrote the lines of level 1.

For a new message, field or enum member, add a sample under a new label. The failing test then prints the line to
append. Never change a released line or the value of its sample: nodes of that release send and expect these bytes.
"""

import hashlib
from pathlib import Path
from typing import NamedTuple

import pytest

from slimjobs.core.machine.cluster.messages import PeerMessage, decode_message, encode_message
from slimjobs.core.orchestrators.process.files import ObjectFiles
from slimjobs.core.orchestrators.process.states import RunObject
from slimjobs.core.orchestrators.shared.protocol import Reply, Request, decode_reply, decode_request, framed
from slimjobs.eventlog.events.levels import EVENT_LEVEL
from slimjobs.eventlog.storage.files import DirectoryOnDisk
from slimjobs.eventlog.storage.requests import SnapshotHeader
from slimjobs.eventlog.storage.snapshots import SnapshotReader, SnapshotWriter, publish_snapshot, snapshot_name
from slimjobs.eventlog.transport import handshake
from slimjobs.eventlog.transport.frames import FrameReader
from slimjobs.eventlog.transport.hello import Hello
from slimjobs.projections import snapshot
from slimjobs.projections.snapshot import restore, snapshot_frames, state_hash
from tests.compatibility.sample_coverage import missing_samples
from tests.compatibility.samples import derived, peers, runner, states

GOLDEN = Path(__file__).with_name("golden")

RELEASED_LEVELS = {
    1: "c93657955734d2c6e771b9216c6dbd0fc7c8ebed083e50faa6f3b65c966107d6",
    2: "fa246eb4a8edf7e6ef7f3069180a40b7ebddc503fbf688d239d06ebf2b0ce9bd",
    3: "1769c0342847ce01df135e2ba9bfc1eeaabdbb96d73d6944c5ed665498708958",
    4: "78c81c16725e2e1f9be41eb32fe382c6810ac1af90a1ea07f7e2829d6c4621ed",
    5: "8ae4cdaf2b6666f8cb582203f0526096acf684f926b559fab5a1ab5da5740f28",
    6: "830a5bd3184240f80cc9fc5753df9358651feb8bac16bfb90bd60457d34ec5e4",
    7: "a2d8066acba8871d22dbf29d6c86a5125176e33f939438eaa5e7c5f4f08de8f2",
    8: "e4ac84ccd5f567d68cc33d010a64842ce9f111b9caaa6c2591e5dc2ca7abcbd4",
    9: "e337fba1bed8a7ced9dec212d26f716d1eb0b69481e4fbf2747f3e3e63ca86e3",
    10: "390c664f1784da6f5d724434b9887f2eddc8bc899f15107da63a218c48045768",
    11: "308da27ed893212e981d3a6ded68d67d35a97cff740872a0b635530178dce9e6",
}
"""The SHA-256 of all lines of each released level. A release adds its level here."""

SAMPLES = {
    "peers": peers.MESSAGES,
    "greetings": peers.GREETINGS,
    "runner_requests": runner.REQUESTS,
    "runner_replies": runner.REPLIES,
    "runner_files": runner.OBJECTS,
    "snapshot_files": states.HEADERS,
    "snapshots": states.SMALL_LOGS,
    "state_hashes": states.SMALL_LOGS | states.LARGE_LOGS,
    "derived": derived.DERIVED,
}
"""The samples of each golden file."""

FILE_FRAMES = [b"first frame", b"second frame"]


class Line(NamedTuple):
    level: int
    label: str
    content: bytes


def read_lines(name):
    rows = map(str.split, (GOLDEN / f"{name}.txt").read_text().splitlines())
    return [Line(int(level), label, bytes.fromhex(content)) for level, label, content in rows]


LINES = {name: read_lines(name) for name in SAMPLES}


def golden(name, label, encoded):
    """Asserts that the golden line has these bytes, and returns its bytes."""
    line = next((line for line in LINES[name] if line.label == label), None)
    if line is None:
        pytest.fail(f"append this line to {GOLDEN / name}.txt:\n{EVENT_LEVEL} {label} {encoded.hex()}", pytrace=False)
    assert encoded == line.content, f"the bytes of {label} differ from those of level {line.level}"
    return line.content


def unframed(content):
    frames = FrameReader()
    frames.feed(content)
    [body] = frames.take_all()
    assert not frames.buffered_bytes
    return body


CODECS = {
    "peers": (encode_message, decode_message),
    "greetings": (handshake._encode_frame, lambda content: handshake._decoder.decode(unframed(content))),
    "runner_requests": (framed, lambda content: decode_request(unframed(content))),
    "runner_replies": (framed, lambda content: decode_reply(unframed(content))),
}


@pytest.mark.parametrize(("name", "label"), [(name, label) for name in CODECS for label in SAMPLES[name]])
def test_message_matches_golden_bytes(name, label):
    encode, decode = CODECS[name]
    message = SAMPLES[name][label]
    assert decode(golden(name, label, encode(message))) == message


@pytest.mark.parametrize("label", runner.OBJECTS)
def test_runner_file_matches_golden_bytes(label, tmp_path):
    sample, files = runner.OBJECTS[label], ObjectFiles(tmp_path)
    assert files.commit({sample.name: sample}) == {}
    golden("runner_files", label, (tmp_path / f"{sample.name}.json").read_bytes())
    assert list(files.load()) == [sample]


@pytest.mark.parametrize("label", states.HEADERS)
def test_snapshot_file_matches_golden_bytes(label, tmp_path):
    header, files = states.HEADERS[label], DirectoryOnDisk(tmp_path)
    writer = SnapshotWriter(files, header)
    for frame in FILE_FRAMES:
        writer.write(frame)
    assert writer.finish() is None
    assert publish_snapshot(files, header.index) is None
    golden("snapshot_files", label, (tmp_path / snapshot_name(header.index)).read_bytes())
    reader = SnapshotReader(files, header.index)
    assert (reader.header, list(reader.frames())) == (header, FILE_FRAMES)


def tables(state):
    """The tables of a state that compare by value."""
    plain = {name: table for name, table in vars(state).items() if isinstance(table, int | str | bytes | dict)}
    del plain["queues"], plain["jobs"], plain["largest_input"]  # the last is only an upper bound
    return plain | {"schedules": state.schedules.by_id, "tallies": state.counters.by_name}


@pytest.mark.parametrize("label", states.SMALL_LOGS)
def test_snapshot_frames_match_golden_bytes(label):
    state = states.folded(states.SMALL_LOGS[label])
    [frame] = snapshot_frames(state)
    restored = restore([golden("snapshots", label, frame)])
    assert tables(restored) == tables(state)
    assert list(snapshot_frames(restored)) == [frame]


@pytest.mark.parametrize("label", SAMPLES["state_hashes"])
def test_state_hash_matches_golden_bytes(label):
    state = states.folded(SAMPLES["state_hashes"][label])
    expected = golden("state_hashes", label, state_hash(state))
    assert state_hash(restore(snapshot_frames(state))) == expected


@pytest.mark.parametrize("label", derived.DERIVED)
def test_derived_value_matches_golden_bytes(label):
    golden("derived", label, derived.DERIVED[label]())


@pytest.mark.parametrize(
    ("name", "root"),
    [
        ("peers", PeerMessage),
        ("greetings", Hello),
        ("runner_requests", Request),
        ("runner_replies", Reply),
        ("runner_files", RunObject),
        ("snapshot_files", SnapshotHeader),
    ],
    ids=lambda value: value if isinstance(value, str) else "type",
)
def test_samples_cover_every_struct_field_and_enum_member(name, root):
    only_in_events = {"NotifyOutcome.FAULTS"}  # no definition can have it
    missing = sorted(set(missing_samples(root, SAMPLES[name].values())) - only_in_events)
    assert not missing, f"add samples for {name} in {GOLDEN.with_name('samples')} that use: {', '.join(missing)}"


def test_samples_cover_every_snapshot_table():
    filled = {table for line in LINES["snapshots"] for table, _ in snapshot._split([line.content])}
    assert filled == set(snapshot.ROW_TYPES), "add a log that fills the new table to SMALL_LOGS in samples/states.py"


@pytest.mark.parametrize("name", SAMPLES)
def test_golden_line_has_one_sample_and_a_known_level(name):
    labels = [line.label for line in LINES[name]]
    assert len(set(labels)) == len(labels)
    assert set(labels) - {"Piece"} <= SAMPLES[name].keys()  # only runners up to 0.3.0 sent that
    assert all(1 <= line.level <= EVENT_LEVEL for line in LINES[name])


@pytest.mark.parametrize("level", RELEASED_LEVELS)
def test_released_lines_are_unchanged(level):
    lines = sorted(
        f"{name} {line.label} {line.content.hex()}" for name in LINES for line in LINES[name] if line.level == level
    )
    digest = hashlib.sha256("\n".join(lines).encode()).hexdigest()
    assert digest == RELEASED_LEVELS[level], f"level {level} is released: restore its lines, and add to a higher level"
