"""Buckets that a directory cannot stand for: a server that would overwrite, and keys that are no file names."""

import pytest

from slimjobs.core.audit.archive.errors import ArchiveAltered, ArchiveMismatch
from slimjobs.core.audit.archive.index.files import open_index_store
from slimjobs.core.audit.archive.stores import open_store
from slimjobs.core.audit.archive.verification import verify_archive
from tests.core.audit.archive.support.archives import KEY, MemoryLog, archive
from tests.core.audit.archive.support.days import days_of_runs
from tests.core.audit.archive.support.indexes import IndexedArchive
from tests.core.audit.archive.support.s3_mock import mock_s3

pytestmark = pytest.mark.slow

LOCATION = "s3://evidence/jobs"


@pytest.fixture
def server(monkeypatch):
    with mock_s3(monkeypatch) as server:
        yield server


def test_server_that_ignores_the_condition_is_refused(server):
    server.is_conditional = False
    with pytest.raises(ArchiveMismatch, match="ignores If-None-Match"):
        archive(open_store(LOCATION), MemoryLog().add_runs(1))
    [(key, content)] = server.objects.items()
    with pytest.raises(ArchiveMismatch, match="ignores If-None-Match"):
        open_store(LOCATION).create(key.removeprefix("jobs/"), b"of another archiver")
    assert server.objects == {key: content}


def test_added_key_is_found_however_it_is_spelled(server):
    store = open_store(LOCATION)
    archive(store, MemoryLog().add_runs(1))
    original = server.objects | {"jobs/": b"", "jobs/events/": b""}  # consoles make such keys for folders
    server.objects = original
    assert verify_archive(store, KEY.verifiers).parts == 2
    for key in ("/x", "events//x.gz", "events/000000//x.gz", "events/000000/000000001.ndjson.gz/x.gz", "events"):
        server.objects = original | {f"jobs/{key}": b"forged"}
        with pytest.raises(ArchiveAltered, match="was added"):
            verify_archive(store, KEY.verifiers)


def test_index_is_beside_the_prefix_of_its_archive(server):
    indexed = IndexedArchive(days_of_runs(3), open_store(LOCATION), open_index_store(f"{LOCATION}/", None))
    assert indexed.copy().add_index().verify().parts == 1
    assert {key.partition("/")[0] for key in server.objects} == {"jobs", "jobs.index"}
