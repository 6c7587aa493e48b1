"""A path that cannot be examined does not count as absent."""

import ast
import errno
import os
from pathlib import Path

import pytest

from slimjobs.core.audit.archive.errors import ArchiveUnavailable
from slimjobs.core.node.history.api import HistoryDamaged, HistoryUnavailable
from slimjobs.core.node.history.queries.connections import ReadConnections
from slimjobs.core.node.history.store.schema import open_for_writing
from slimjobs.core.orchestrators.process.copied_objects import abandon_objects
from slimjobs.eventlog import paths
from slimjobs.eventlog.storage.log_reader import read_log
from tests.core.audit.archive.support.archives import MemoryLog, archive, verify
from tests.support.documents import REPOSITORY

SILENT_METHODS = {"exists", "is_file", "is_dir", "is_symlink"}


@pytest.fixture
def fail_at(monkeypatch):
    """Makes a path fail as on a broken disk, also for root."""
    stat = os.stat

    def fail(broken):
        def failing_stat(path, **options):
            if path == broken:
                raise OSError(errno.EIO, os.strerror(errno.EIO), path)
            return stat(path, **options)

        monkeypatch.setattr(os, "stat", failing_stat)

    return fail


@pytest.mark.parametrize(
    ("check", "expected"),
    [(paths.exists, [".", "file", "link"]), (paths.is_file, ["file", "link"]), (paths.is_dir, ["."])],
)
def test_only_a_missing_path_is_absent(tmp_path, fail_at, check, expected):
    (tmp_path / "file").touch()
    (tmp_path / "link").symlink_to("file")
    (tmp_path / "dangling").symlink_to("missing")
    names = [".", "file", "link", "dangling", "missing", "file/below"]
    assert [name for name in names if check(tmp_path / name)] == expected
    fail_at(tmp_path / "file")
    with pytest.raises(OSError, match="Input/output error"):
        check(tmp_path / "file")


def test_unreadable_archive_is_not_called_altered(tmp_path, fail_at):
    archive(tmp_path, MemoryLog().add_runs(1))
    fail_at(max(tmp_path.glob("events/*/*")))
    with pytest.raises(ArchiveUnavailable, match="Input/output error"):
        verify(tmp_path)


def test_unreadable_history_is_not_replaced(tmp_path, fail_at):
    (path := tmp_path / "history.db").write_bytes(b"rows that no log has")
    fail_at(path)
    with pytest.raises(OSError, match="Input/output error"):
        open_for_writing(path)
    with pytest.raises(HistoryUnavailable) as raised, ReadConnections(path).borrow():
        pass
    assert not isinstance(raised.value, HistoryDamaged)
    assert path.read_bytes() == b"rows that no log has"


@pytest.mark.parametrize(("use", "name"), [(read_log, "."), (abandon_objects, "objects")])
def test_unreadable_directory_is_not_taken_for_an_unused_one(tmp_path, fail_at, use, name):
    fail_at(tmp_path / name)
    with pytest.raises(OSError, match="Input/output error"):
        use(tmp_path)


def silent_calls(file: Path):
    """The methods of a `DirEntry`, which must be called `entry`, do raise errors."""
    for node in ast.walk(ast.parse(file.read_bytes())):
        is_named_so = isinstance(node, ast.Attribute) and node.attr in SILENT_METHODS
        if is_named_so and ast.unparse(node.value) not in ("paths", "os.path", "entry"):
            yield f"{file.relative_to(REPOSITORY)}:{node.lineno}"


@pytest.mark.slow
def test_no_source_asks_a_path_in_a_way_that_hides_errors():
    files = sorted(REPOSITORY.glob("*/slimjobs/**/*.py"))
    assert files
    assert [call for file in files for call in silent_calls(file)] == [], paths.__doc__
