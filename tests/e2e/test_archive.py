"""Archives against other people's programs: a real S3 server, and Go's implementation of notes and Merkle trees."""

import json
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

import boto3
import msgspec
import pytest
from botocore.exceptions import BotoCoreError, ClientError

from slimjobs.core.audit.archive import archiver
from slimjobs.core.audit.archive.errors import ArchiveAltered, ArchiveUnavailable
from slimjobs.core.audit.archive.keys import generate_key
from slimjobs.core.audit.archive.parts import EVENTS, part_name
from slimjobs.core.audit.archive.stores import DirectoryStore, open_store
from slimjobs.core.audit.archive.verification import verify_archive
from slimjobs.eventlog.events.runs import run_id_text
from tests.cluster.binary import built
from tests.compatibility.public_surface import run_json
from tests.compatibility.releases import Archive, expectations
from tests.core.audit.archive.support.archives import KEY, MemoryLog, archive, lines_of, prove, read_records, run_id
from tests.core.audit.archive.support.s3_mock import use_only_endpoint
from tests.support.ports import free_ports
from tests.support.processes import Process

WEED = Path(sys.prefix, "s3/bin/weed")  # `make e2e` installs it
ACCESS_KEY, SECRET_KEY = "archiver", "only-for-this-test"


def test_go_verifies_checkpoints_and_proofs(tmp_path):
    directory, log, key = tmp_path / "archive", MemoryLog(), generate_key(replaces=KEY)
    key.save(tmp_path / "key")
    for count in (1, 2, 7):
        archive(directory, log.add_runs(count))
    archive(directory, log.add_runs(3), key, rotate_key=True)
    proofs = [tmp_path / f"{number}.json" for number in range(log.runs)]
    for number, path in enumerate(proofs):
        path.write_bytes(msgspec.json.encode(prove(DirectoryStore(directory), run_id_text(run_id(number)))))
    command = [built(Path(__file__).parents[1] / "transparency"), tmp_path / "key.pub", directory, *proofs]
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    assert result.stdout == f"6 parts, {len(lines_of(directory))} lines, {4 * log.runs} proven\n", result.stderr
    proofs[0].write_text(proofs[0].read_text().replace("RunFailed", "RunSucceeded"))
    assert "invalid transparency proof" in subprocess.run(command, capture_output=True, text=True, check=False).stderr


@pytest.mark.parametrize(("release", "name", "expected"), expectations("signed"))
def test_go_verifies_a_released_archive_after_indexing(release, name, expected, tmp_path):
    folder, log = release.unpack(name, tmp_path / "signed"), Archive(release, expected["log"])
    data = log.unpack(tmp_path / "data") / log.nodes[0]
    summary = run_json("archive", folder / "archive", "--key", folder / "test-only.key", "--directory", data)
    assert list(folder.glob("archive.index/*/v1/heads/*/*"))
    command = [built(Path(__file__).parents[1] / "transparency"), folder / "test-only.key.pub", folder / "archive"]
    assert subprocess.check_output(command, text=True).startswith(f"{summary['Parts']} parts, {summary['Lines']} lines")


@pytest.fixture
def s3(tmp_path, monkeypatch):
    """A client of a server on loopback, which has the bucket `evidence`. The environment leads only to that server."""
    ports = dict(zip(["master", "volume", "filer", "s3"], zip(*[iter(free_ports(8))] * 2, strict=True), strict=True))
    use_only_endpoint(monkeypatch, ports["s3"][0], ACCESS_KEY, SECRET_KEY)
    identity = {
        "name": "test",
        "credentials": [{"accessKey": ACCESS_KEY, "secretKey": SECRET_KEY}],
        "actions": ["Admin"],
    }
    (tmp_path / "s3.json").write_text(json.dumps({"identities": [identity]}))
    command = [WEED, "server", f"-dir={tmp_path}", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-s3", "-s3.config=s3.json"]
    command += ["-master.volumeSizeLimitMB=16", "-volume.max=20", "-volume.minFreeSpace=0", "-master.telemetry=false"]
    command += ["-s3.port.iceberg=0", "-s3.localSocket=s3.sock", "-filer.localSocket=filer.sock"]
    for part, (port, grpc) in ports.items():
        command += [f"-{part}.port={port}", f"-{part}.port.grpc={grpc}"]
    client = boto3.session.Session().client("s3")

    def accepts_objects():
        """Buckets work as soon as the filer does. Objects also need the volume server, which registers by itself."""
        try:
            if not client.list_buckets()["Buckets"]:
                client.create_bucket(Bucket="evidence")
            return bool(client.put_object(Bucket="evidence", Key="probe", Body=b"probe"))
        except BotoCoreError, ClientError:
            return False

    with closing(client), Process(command, tmp_path / "weed.log", cwd=tmp_path) as server:
        server.until(accepts_objects, "the S3 server is ready", 90)
        yield client


def test_two_archivers_share_a_bucket(s3, monkeypatch):
    monkeypatch.setattr(archiver, "PART_BYTES", 2000)
    location, log = "s3://evidence/jobs/", MemoryLog().add_runs(20)
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda store: archive(store, log, keep_values=True), [open_store(location) for _ in range(2)]))
    monkeypatch.setenv("AWS_REQUEST_CHECKSUM_CALCULATION", "when_required")  # the next part has Content-MD5
    store, name = open_store(location), part_name(EVENTS, 2)
    archive(store, log.add_runs(1))
    assert not store.create(name, b"another content")
    assert verify_archive(store, KEY.verifiers).last_index == len(log.records)
    assert read_records(store) == list(enumerate(log.records, 1))
    s3.delete_object(Bucket="evidence", Key=f"jobs/{name}")
    with pytest.raises(ArchiveAltered, match=f"{name} is missing"):
        verify_archive(store, KEY.verifiers)
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "wrong")
    with pytest.raises(
        ArchiveUnavailable, match=r"cannot read the archive s3://evidence/jobs: .*SignatureDoesNotMatch"
    ):
        archive(open_store(location), log)
