"""Any single alteration of an archive or of a proof is detected, and located."""

import gzip
import re
from functools import cache

import msgspec
import pytest
from hypothesis import assume, given, settings
from hypothesis import strategies as st

from slimjobs.core.audit.archive import reader
from slimjobs.core.audit.archive.errors import ArchiveAltered, ArchiveError
from slimjobs.core.audit.archive.keys import generate_key
from slimjobs.core.audit.archive.merkle import InclusionProver, MerkleTree, is_included, leaf_hash
from slimjobs.core.audit.archive.parts import (
    CHECKPOINTS,
    EVENTS,
    FOLDERS,
    MANIFESTS,
    PartManifest,
    compress,
    open_checkpoint,
    part_name,
)
from slimjobs.core.audit.archive.proofs import verify_proof
from slimjobs.core.audit.archive.verification import verify_archive
from slimjobs.eventlog.events.definitions import NotifyOutcome
from slimjobs.eventlog.events.notifications import NotificationDelivered
from slimjobs.eventlog.events.runs import RunEnqueued, run_id_text
from slimjobs.eventlog.events.schedules import FailureUnlisted, WorkOutcome
from tests.core.audit.archive.support.archives import (
    KEY,
    MemoryLog,
    MemoryStore,
    archive,
    prove,
    run_id,
    verify,
)

LAST_PART = 3
RUN = run_id_text(run_id(4))
EXAMPLES = settings(max_examples=200, deadline=None)


@pytest.fixture(autouse=True, scope="module")
def no_running_archiver():
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(reader, "WRITER_WAIT_SECONDS", 0)
        yield


@cache
def original(copy=0):
    """The files of an archive. Each copy is another archive of the same log, with the same key."""
    store, log = MemoryStore(), MemoryLog()
    for _ in range(LAST_PART):
        archive(store, log.add_runs(3))
    assert verify_archive(store, KEY.verifiers).parts == LAST_PART + 1
    return store.files


def finding(files, **options):
    with pytest.raises(ArchiveAltered) as raised:
        verify_archive(MemoryStore(files), KEY.verifiers, **options)
    return str(raised.value)


def altered_bytes(data, content):
    at = data.draw(st.integers(0, len(content) - 1))
    byte = bytes([data.draw(st.integers(0, 255))])
    head, tail = content[:at], content[at + 1 :]
    return data.draw(
        st.sampled_from([head + byte + tail, head + tail, head + byte + content[at:], head, content + byte])
    )


@EXAMPLES
@given(st.data())
def test_any_altered_byte_is_found(data):
    name = data.draw(st.sampled_from(sorted(original())))
    content = altered_bytes(data, original()[name])
    assume(content != original()[name])
    assert finding(original() | {name: content}).startswith(name)


@pytest.mark.slow
@EXAMPLES
@given(st.data(), st.integers(1, LAST_PART), st.sampled_from(["changed", "removed", "inserted", "reordered"]))
def test_any_altered_line_is_located(data, part, kind):
    name = part_name(EVENTS, part)
    lines = gzip.decompress(original()[name]).splitlines()
    at = data.draw(st.integers(0, len(lines) - 1 - (kind == "reordered")))
    if kind == "changed":
        lines[at] = lines[at].replace(b'"cause":"internal"', b'"cause":"external"')
    elif kind == "removed":
        del lines[at]
    elif kind == "inserted":
        lines.insert(at, b'{"index":1}')
    else:
        other = data.draw(st.integers(at + 1, len(lines) - 1))
        lines[at], lines[other] = lines[other], lines[at]
    found = finding(original() | {name: gzip.compress(b"".join(line + b"\n" for line in lines))})
    assert re.fullmatch(rf"{name}, line {at + 1}: .* {kind}", found)


def test_any_missing_or_replaced_file_is_found():
    files = original()
    for name in files:
        assert finding({key: value for key, value in files.items() if key != name}).startswith(f"{name} is missing")
        assert name in finding(files | {name: original(1)[name]}) or name.startswith("manifests/000000/000000000")
        for other in files.keys() - {name}:
            assert finding(files | {name: files[other]}).startswith(name)
        assert finding(files | {name: files[name] * 2}).startswith(name)


@pytest.mark.parametrize(
    "name", ["notes", "events/x", "events/000000/x.ndjson.gz", "events/000007/000000001.ndjson.gz", "events/000000/a/b"]
)
def test_added_file_is_found(name):
    assert re.match(rf"{name.removesuffix('/b')} was added", finding(original() | {name: b""}))


@pytest.mark.parametrize("folder", FOLDERS)
def test_repeated_last_file_is_found(folder):
    found = finding(original() | {part_name(folder, LAST_PART + 1): original()[part_name(folder, LAST_PART)]})
    assert found.startswith(part_name(EVENTS, LAST_PART + 1))


def test_saved_checkpoint_finds_a_cut_or_forked_tail():
    saved = [
        open_checkpoint(original()[part_name(CHECKPOINTS, part)], KEY.verifiers, "") for part in range(LAST_PART + 1)
    ]
    for head in saved:
        assert verify_archive(MemoryStore(original()), KEY.verifiers, head).parts == LAST_PART + 1
    cut = MemoryStore({name: content for name, content in original().items() if f"{LAST_PART:09}" not in name})
    assert "the end of the archive is missing" in finding(cut.files, since=saved[-1])
    archive(cut, MemoryLog().add_runs(3).add_runs(3).add_runs(5))
    assert "differ from those of the saved checkpoint" in finding(cut.files, since=saved[-1])
    assert "is of the archive" in finding(original(1), since=saved[0])
    assert "is empty" in finding({}, since=saved[0])


def test_emptied_folders_are_a_cut_tail(tmp_path):
    (tmp_path / EVENTS / "000000").mkdir(parents=True)
    saved = open_checkpoint(original()[part_name(CHECKPOINTS, 1)], KEY.verifiers, "")
    with pytest.raises(ArchiveAltered, match="is empty"):
        verify(tmp_path, since=saved)


def test_changed_line_of_an_unfinished_part_is_an_alteration():
    files, checkpoint = dict(original()), part_name(CHECKPOINTS, LAST_PART)
    files[part_name(EVENTS, LAST_PART)] = compress([b"{}"], files.pop(checkpoint))
    assert "does not match its checkpoint" in finding(files)


def signed(*parts):
    """The files that the holder of some keys could write. Each part is a key, and then its lines."""
    files, manifest = {}, PartManifest()
    for key, *lines in parts:
        manifest = manifest.followed_by(lines, list(map(leaf_hash, lines)))
        checkpoint = key.sign(str(manifest.head))
        manifest = manifest.with_file_hash(file := compress(lines, checkpoint))
        for folder, content in ((EVENTS, file), (MANIFESTS, key.sign(manifest.text)), (CHECKPOINTS, checkpoint)):
            files[part_name(folder, manifest.part)] = content
    return MemoryStore(files)


def test_replaced_key_can_neither_hide_a_gap_nor_sign_later_parts():
    new = generate_key(replaces=KEY)
    created = gzip.decompress(original()[part_name(EVENTS, 0)]).strip()
    gap, changed = (
        b'{"type":"ArchiveGap","first":4,"last":5,"at":1}',
        f'{{"type":"ArchiveKeyChanged","key":"{new.public}"}}'.encode(),
    )
    one, two, three, six, seven, eight = (b'{"index":%d}' % index for index in (1, 2, 3, 6, 7, 8))
    first = [(KEY, created), (KEY, one, two, three), (KEY, gap), (KEY, six)]
    last = [(new, changed), (new, seven), (new, eight)]
    assert verify_archive(signed(*first, *last), new.verifiers).gaps == [(4, 5)]
    for message, parts in [
        ("not alone in its part", [first[0], (KEY, one), (KEY, two), (KEY, three, gap, six), *last]),
        ("although .* signs there", [*first, last[0], (KEY, seven), last[2]]),
        ("although .* signs there", [*first, (KEY, changed), *last[1:]]),
        ("although .* signs there", [*first, *last[1:]]),
        ("begins another archive", [*first, (KEY, created), *last]),
        ("does not follow index 3", [*first[:2], (KEY, two), *last]),
        ("does not follow index 1", [first[0], (KEY, one), (KEY, gap), *last]),
    ]:
        with pytest.raises(ArchiveAltered, match=message):
            verify_archive(signed(*parts), new.verifiers)


def test_every_leaf_has_an_inclusion_proof():
    for size in range(1, 20):
        leaves, tree, prover = [leaf_hash(bytes([each])) for each in range(size)], MerkleTree(), InclusionProver()
        tree.extend(leaves)
        for leaf in leaves:
            prover.append(leaf, chosen=True)
        for number, path in prover.finish().items():
            positions = [at for at in range(-1, size + 1) if is_included(leaves[number], at, path, size, tree.root())]
            assert positions == [number]


@cache
def proof_file():
    return msgspec.json.encode(prove(MemoryStore(original()), RUN))


def test_proof_has_only_its_run():
    proof, _ = verify_proof(proof_file(), KEY.verifiers, "proof")
    types = [msgspec.json.decode(each.line)["type"] for each in proof.lines]
    assert types == ["RunEnqueued", "RunAdmitted", "RunFailed", "RunExpired"]
    assert [number for number in range(9) if run_id_text(run_id(number)).encode() in proof_file()] == [4]
    with pytest.raises(ArchiveAltered, match="wrong key"):
        verify_proof(proof_file(), generate_key().verifiers, "proof")
    with pytest.raises(ArchiveError, match="has no run"):
        prove(MemoryStore(original()), run_id_text(run_id(99)))


def proof_after(event, *others):
    """The proof of the run 0, in an archive of the runs 0 and 1 that ends with these events."""
    store, log = MemoryStore(), MemoryLog().add_runs(2)
    log.add(event, *others)
    archive(store, log)
    content = msgspec.json.encode(prove(store, run_id_text(run_id(0))))
    verify_proof(content, KEY.verifiers, "proof")
    return content.decode()


@pytest.mark.parametrize("outcome", [WorkOutcome.MERGED, WorkOutcome.DONE])
def test_proof_does_not_name_the_run_that_shares_its_work(outcome):
    other = run_id_text(run_id(1))
    assert other not in proof_after(FailureUnlisted(run_id(0), outcome, "fib", other))


def test_proof_does_not_name_the_run_that_received_its_notification():
    delivered = NotificationDelivered(run_id(0), "fib", run_id(2), "mail", NotifyOutcome.FAILED)
    assert run_id_text(run_id(2)) not in proof_after(delivered, RunEnqueued(run_id(2), "mail", 1))


@pytest.mark.parametrize(
    "event",
    [
        FailureUnlisted(run_id(0), WorkOutcome.GIVEN_UP, "fib"),
        FailureUnlisted(run_id(0), WorkOutcome.DONE, "fib", run_id_text(run_id(0))),
        NotificationDelivered(run_id(0), "fib", run_id(2), "slack", NotifyOutcome.FAILED),
    ],
)
def test_proof_has_such_an_event_if_it_names_no_other_run(event):
    assert type(event).__name__ in proof_after(event)


@pytest.mark.parametrize("key", [b'"line":', b'"run":'])
def test_proof_with_a_repeated_key_is_refused(key):
    with pytest.raises(ArchiveAltered, match="twice"):
        verify_proof(proof_file().replace(key, key + b'"RunSucceeded",' + key, 1), KEY.verifiers, "proof")


@pytest.mark.slow
@EXAMPLES
@given(st.data())
def test_any_altered_proof_is_refused(data):
    content = altered_bytes(data, proof_file())
    try:
        proof, _ = verify_proof(content, KEY.verifiers, "proof")
    except ArchiveAltered:
        return
    assert msgspec.json.encode(proof) == proof_file(), "only white space between JSON tokens may differ"
