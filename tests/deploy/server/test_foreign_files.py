"""A data directory may be a project's own folder. Nothing changes, moves or deletes the project's files."""

import os
import sqlite3
from contextlib import closing

import pytest

from slimjobs.deploy.server.directory import DirectoryUnusable, prepare_directory, prepare_runner_directory
from slimjobs.eventlog.storage.files import DirectoryOnDisk
from slimjobs.eventlog.storage.own_files import is_own_name
from slimjobs.eventlog.storage.store import Storage
from tests.support.clusters import cluster
from tests.support.nodes import node, slimjobs

JOBS = {"greet": {"Command": ["true"], "KeepResult": True}}
HARMLESS = ("customers.csv", "download.csv.tmp", "scan.damaged", "snapshot-2030.csv", "tokens", "slimfaas-0/wal/0")
"""Names that a node does not need. The last two are Compose's file, and one of SlimFaas' old volume."""
RUNNER_FOLDERS = ("objects/model.new", "outputs/plot.png", "results/2030.csv", "services/web.yaml")


def write(directory, *names):
    for name in names:
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_text(f"the project's {name}\n")
    return {name: (directory / name).read_bytes() for name in names}


def contents(directory):
    return {str(each.relative_to(directory)): each.read_bytes() for each in directory.rglob("*") if each.is_file()}


def assert_kept(directory, written):
    assert {name: contents(directory).get(name) for name in written} == written


def greet(service):
    service.until_status("greet", service.trigger("greet"), "Succeeded")


@pytest.mark.parametrize(
    "name",
    [
        *("lock", "marker", "hard-state", "identity", "identity.tmp", "local-token", "history.sqlite-wal", "runner"),
        "log-start-2024",
        *("runner/lock", *(f"runner/{each}" for each in RUNNER_FOLDERS)),
    ],
)
@pytest.mark.parametrize("has_our_lock", [False, True])
def test_file_with_a_name_that_a_node_needs_is_refused(tmp_path, name, has_our_lock):
    if has_our_lock:
        (tmp_path / "lock").write_text("4711\n")
    write(tmp_path, name)
    with pytest.raises(DirectoryUnusable, match=rf"did not create \({'/'.join(name.split('/')[:2])}\)"):
        prepare_directory(tmp_path)


def test_empty_marker_folder_and_link_are_refused(tmp_path):
    (tmp_path / "marker").touch()
    with pytest.raises(DirectoryUnusable, match=r"\(marker\)"):
        prepare_directory(tmp_path)
    (tmp_path / "lock").symlink_to("marker")
    (tmp_path / "hard-state").mkdir()
    with pytest.raises(DirectoryUnusable, match=r"\(hard-state, lock\)"):
        prepare_directory(tmp_path)


def test_folder_that_would_keep_the_node_from_founding_is_refused(tmp_path):
    (tmp_path / "damaged-1").mkdir()
    with pytest.raises(DirectoryUnusable, match=r"\(damaged-1\)"):
        prepare_directory(tmp_path)


def test_serve_refuses_and_changes_nothing(tmp_path):
    write(tmp_path, "lock", "marker", *HARMLESS)
    with closing(sqlite3.connect(tmp_path / "history.sqlite")) as database:
        database.executescript("CREATE TABLE prices (day, price)")
    before = contents(tmp_path)
    result = slimjobs("serve", "--directory", str(tmp_path), "--http-port", "0")
    assert result.returncode == 2
    assert "(history.sqlite, lock, marker)" in result.stderr
    assert f"--directory {tmp_path}/slimjobs" in result.stderr
    assert contents(tmp_path) == before


def test_node_lives_beside_other_files(tmp_path):
    written = write(tmp_path, *HARMLESS)
    with node(tmp_path, JOBS, SlimData__SnapshotIntervalEntries=3) as service:
        greet(service)
        service.until(lambda: list(tmp_path.glob("*.snap")), "a snapshot")
        names = set(DirectoryOnDisk(tmp_path).names())
    assert {name for name in names if not is_own_name(name)} == {name for name in HARMLESS if "/" not in name}

    written |= write(tmp_path, *(f"runner/{each}" for each in RUNNER_FOLDERS))
    unfinished = write(tmp_path, f"snapshot-{99999:020}.snap.writing.tmp", "identity.tmp")
    with node(tmp_path, JOBS) as service:
        greet(service)
    assert_kept(tmp_path, written)
    assert not unfinished.keys() & contents(tmp_path).keys()


def test_damaged_node_sets_only_its_own_files_aside(tmp_path):
    files = DirectoryOnDisk(tmp_path)
    Storage.open(files, "1" * 32).close()
    written = write(tmp_path, *HARMLESS)
    write(tmp_path, "identity", "history.sqlite")
    Storage.open_or_set_aside(prepare_directory(tmp_path), "2" * 32).close()
    assert sorted(os.listdir(tmp_path / "damaged-1")) == ["hard-state", "history.sqlite", "identity", "marker"]
    assert_kept(tmp_path, written)


class Interrupted(BaseException):
    pass


class InterruptedDirectory(DirectoryOnDisk):
    """The process dies before the write or rename with this number."""

    def __init__(self, directory, steps):
        super().__init__(directory)
        self._steps = steps

    def _step(self):
        self._steps -= 1
        if self._steps < 0:
            raise Interrupted

    def write(self, file, content, offset):
        self._step()
        super().write(file, content, offset)

    def rename(self, name, to):
        self._step()
        super().rename(name, to)


@pytest.mark.parametrize("steps", range(8))
def test_interrupted_founding_starts_over(tmp_path, steps):
    with pytest.raises(Interrupted):
        Storage.open(InterruptedDirectory(tmp_path, steps), "1" * 32)
    assert not (tmp_path / "identity").exists()
    storage = Storage.open(prepare_directory(tmp_path), "2" * 32)
    storage.close()
    assert storage.incarnation == "2" * 32


def test_node_is_founded_again_beside_the_folder_of_its_runner(tmp_path):
    with node(tmp_path, JOBS) as service:
        greet(service)
    for name in DirectoryOnDisk(tmp_path).names():
        (tmp_path / name).unlink()
    with node(tmp_path, JOBS) as service:
        greet(service)


@pytest.mark.parametrize("name", ["lock", "id", "boot-id", *RUNNER_FOLDERS])
def test_file_with_a_name_that_a_runner_needs_is_refused(tmp_path, name):
    write(tmp_path, name)
    with pytest.raises(DirectoryUnusable, match=rf"\({name.partition('/')[0]}\)"):
        prepare_runner_directory(tmp_path)


def test_runner_refuses_and_changes_nothing(tmp_path):
    written = write(tmp_path, "results/2030.csv", "outputs/plot.png")
    result = slimjobs("runner", "--directory", str(tmp_path), "--runner", f"unix:{tmp_path}/s")
    assert result.returncode == 2
    assert "(outputs, results)" in result.stderr
    assert contents(tmp_path) == written


def test_runner_starts_again_without_its_lock_file(tmp_path):
    written = write(tmp_path / "runner", *HARMLESS)
    with cluster(tmp_path, JOBS, names=["node"], shared_runner=True) as nodes:
        greet(nodes["node"])
        nodes.runner.stop()
        (tmp_path / "runner/lock").unlink()
        nodes.start()
        greet(nodes["node"])
    assert_kept(tmp_path / "runner", written)


@pytest.fixture(scope="module")
def backup(tmp_path_factory):
    folder = tmp_path_factory.mktemp("backup")
    with node(folder / "data", JOBS) as service:
        greet(service)
        assert slimjobs("cluster", "backup", str(folder / "full"), SLIMJOBS_URL=service.url).returncode == 0
    return str(folder / "full")


@pytest.mark.parametrize("names", [("lock",), ("unfinished-recovery/marker", "customers.csv")])
def test_recovery_from_a_backup_changes_nothing(tmp_path, backup, names):
    written = write(tmp_path, *names)
    result = slimjobs("cluster", "recover", "--from", backup, "--directory", str(tmp_path))
    assert f"is not empty: it has {names[-1]}" in result.stderr
    assert contents(tmp_path) == written


def test_recovery_in_place_changes_nothing(tmp_path):
    written = write(tmp_path, "identity", "lock")
    result = slimjobs("cluster", "recover", "--yes", "--directory", str(tmp_path))
    assert "(identity, lock)" in result.stderr
    assert contents(tmp_path) == written
