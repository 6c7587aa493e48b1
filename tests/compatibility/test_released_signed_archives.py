"""The signed archives and proofs of a released version can be verified, read and continued."""

import pytest

from tests.compatibility.public_surface import SLIMJOBS
from tests.compatibility.releases import Archive, differences, expectations

pytestmark = [pytest.mark.slow, pytest.mark.parametrize(("release", "name", "expected"), expectations("signed"))]


def verify(folder, target, *flags, key="test-only.key.pub"):
    return SLIMJOBS.json("audit", "verify", folder / target, "--key", folder / key, *flags)


def prove(folder, run):
    """Write a new proof of the run, and return the result of its verification."""
    proof = f"{run.replace('/', '-')}.json"
    SLIMJOBS.run("audit", "prove", folder / "archive", run, "--output", folder / proof)
    return verify(folder, proof)


def test_archive_and_proof_are_verified_and_read(release, name, expected, tmp_path):
    release.unpack(name, tmp_path)
    assert differences(expected["verify"], [verify(tmp_path, "archive")]) == []
    assert differences(expected["verify_proof"], [verify(tmp_path, "proof.json")]) == []
    assert differences(expected["verify_proof"], [prove(tmp_path, expected["run"])]) == []
    SLIMJOBS.assert_prints(expected["commands"], "--archive", tmp_path / "archive")


def test_archive_is_continued_from_its_upgraded_node(release, name, expected, tmp_path):
    folder, log = release.unpack(name, tmp_path / "signed"), Archive(release, expected["log"])
    [released], [released_proof] = expected["verify"], expected["verify_proof"]
    job = log.expected["new_run_of"]
    with SLIMJOBS.open_archive(log, log.unpack(tmp_path / "data")) as nodes:
        [(node_name, node)] = nodes.items()
        new_run = node.run_to_success(job)
        SLIMJOBS.run("archive", folder / "archive", "--key", folder / "test-only.key", "--url", node.url)
        assert node.process.stop() == 0

    # With the private key, the digests of old and new lines are compared with the log too.
    flags = ["--since", folder / "checkpoint.txt", "--directory", tmp_path / "data" / node_name]
    continued = verify(folder, "archive", *flags, key="test-only.key")
    assert (continued["Archive"], continued["Gaps"]) == (released["Archive"], released["Gaps"])
    assert continued["Lines"] > released["Lines"]
    assert continued["Compared"]
    assert prove(folder, f"{job}/{new_run}")["Events"][-1]["type"] == "RunSucceeded"
    assert differences(released_proof["Events"], prove(folder, expected["run"])["Events"]) == []
