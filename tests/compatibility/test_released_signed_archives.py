"""The signed archives and proofs of a released version can be verified, read and continued."""

from pathlib import Path

import pytest

from slimjobs.core.audit.archive.archiver import Archiver, ArchiverOptions
from slimjobs.core.audit.archive.index.forms import digested_state
from slimjobs.core.audit.archive.index.indexer import Indexer
from slimjobs.core.audit.archive.index.snapshots import encode_state
from slimjobs.core.audit.archive.keys import read_signing_key
from slimjobs.core.audit.archive.replay import state_at_index
from slimjobs.core.audit.archive.sources import DirectorySource
from slimjobs.core.audit.archive.stores import DirectoryStore
from slimjobs.core.audit.archive.view import open_view
from slimjobs.deploy.cli.sources.event_log import state_at
from slimjobs.projections.snapshot import snapshot_frames
from tests.compatibility.public_surface import assert_prints, open_archive, run_command, run_json, run_to_success
from tests.compatibility.releases import Archive, differences, expectations
from tests.core.audit.archive.support.archives import files_of
from tests.core.audit.archive.support.indexes import assert_same_history
from tests.support.builds import LAST_CODE, extract_release

pytestmark = pytest.mark.slow

every_archive = pytest.mark.parametrize(("release", "name", "expected"), expectations("signed"))


def verify(folder, target, *flags, key="test-only.key.pub"):
    return run_json("audit", "verify", folder / target, "--key", folder / key, *flags)


def prove(folder, run):
    """Write a new proof of the run, and return the result of its verification."""
    proof = f"{run.replace('/', '-')}.json"
    run_command("audit", "prove", folder / "archive", run, "--output", folder / proof)
    return verify(folder, proof)


def corrected_commands(release, expected, directory):
    """0.4.0 explained no wait of a job that was declared in a gap. The node's own directory has the right answer."""
    for command in expected["commands"]:
        if command["argv"] == ["explain", "import/lbbwhbdnnnnbrmsl"] and expected["verify"][0]["Gaps"]:
            log = Archive(release, expected["log"])
            waits = run_json(*command["argv"], "--directory", log.unpack(directory) / log.nodes[0])["HeldBack"]
            yield command | {"prints": [command["prints"][0] | {"HeldBack": waits}]}
        else:
            yield command


@pytest.mark.parametrize(("release", "name", "expected"), expectations("signed", always_in_gate="signed.tgz"))
def test_archive_and_proof_are_verified_and_read(release, name, expected, tmp_path):
    release.unpack(name, tmp_path)
    assert differences(expected["verify"], [verify(tmp_path, "archive")]) == []
    assert differences(expected["verify_proof"], [verify(tmp_path, "proof.json")]) == []
    assert_prints(corrected_commands(release, expected, tmp_path / "data"), "--archive", tmp_path / "archive")


@every_archive
def test_new_proof_and_verified_answers_are_the_released_ones(release, name, expected, tmp_path):
    release.unpack(name, tmp_path)
    assert differences(expected["verify_proof"], [prove(tmp_path, expected["run"])]) == []
    if (tmp_path / "archive.index").exists():
        verified = ["--archive", tmp_path / "archive", "--public-key", tmp_path / "test-only.key.pub"]
        assert_prints(corrected_commands(release, expected, tmp_path / "data"), *verified)


@pytest.fixture(scope="module")
def released_build(tmp_path_factory):
    return extract_release(tmp_path_factory.mktemp("released"), release=LAST_CODE)


@every_archive
def test_index_changes_neither_archive_nor_answers(release, name, expected, tmp_path, monkeypatch, released_build):
    monkeypatch.setattr("slimjobs.core.audit.archive.index.tree.RANGE_PARTS", 1)  # these archives have few parts
    folder, log = release.unpack(name, tmp_path / "signed"), Archive(release, expected["log"])
    before, key = files_of(folder / "archive"), read_signing_key(folder / "test-only.key")
    store, index = DirectoryStore(folder / "archive"), DirectoryStore(folder / "new.index")
    source = DirectorySource(log.unpack(tmp_path / "data") / log.nodes[0])
    source.refresh()
    archiver = Archiver(store, key, source, ArchiverOptions())
    list(Indexer(archiver, index).steps())

    assert files_of(folder / "archive") == before
    verified = run_json("audit", "verify", store.location, "--key", folder / "test-only.key.pub", build=released_build)
    assert differences(expected["verify"], [verified]) == []
    with open_view(store, index, key.verifiers) as view:
        assert view.indexed_parts == verified["Parts"]
        assert_same_history(view, store, tmp_path, 20)
        logged = digested_state(snapshot_frames(state_at(Path(source.location), view.last_index)), archiver.digest_key)
        assert encode_state(state_at_index(view, view.last_index)) == encode_state(logged)


@every_archive
def test_archive_is_continued_from_its_upgraded_node(release, name, expected, tmp_path):
    folder, log = release.unpack(name, tmp_path / "signed"), Archive(release, expected["log"])
    [released], [released_proof] = expected["verify"], expected["verify_proof"]
    job = log.expected["new_run_of"]
    with open_archive(log, log.unpack(tmp_path / "data")) as cluster:
        [node] = cluster
        new_run = run_to_success(node, job)
        run_command("archive", folder / "archive", "--key", folder / "test-only.key", "--url", node.url)
        node.stop()

    # With the private key, the digests of old and new lines are compared with the log too.
    flags = ["--since", folder / "checkpoint.txt", "--directory", node.directory]
    continued = verify(folder, "archive", *flags, key="test-only.key")
    assert (continued["Archive"], continued["Gaps"]) == (released["Archive"], released["Gaps"])
    assert continued["Lines"] > released["Lines"]
    assert continued["Compared"]
    assert len(continued["Index"]["SignedSnapshots"]) == len(released["Gaps"])
    assert prove(folder, f"{job}/{new_run}")["Events"][-1]["type"] == "RunSucceeded"
    assert differences(released_proof["Events"], prove(folder, expected["run"])["Events"]) == []
