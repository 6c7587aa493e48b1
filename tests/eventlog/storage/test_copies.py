"""A directory counts as a copy until a start has dealt with that."""

import os
import shutil
import subprocess
import sys

import pytest

from slimjobs.eventlog.storage import copies
from slimjobs.eventlog.storage.copies import birth_time_ns, noticing_copy
from tests.support.processes import until


def is_copy(directory):
    with noticing_copy(directory / "witness") as found:
        return found


@pytest.fixture
def original(tmp_path):
    directory = tmp_path / "original"
    directory.mkdir()
    (directory / "witness").touch()
    if (born := birth_time_ns(directory / "witness")) is None:
        pytest.skip("this file system has no birth times")
    assert not is_copy(directory)

    def clock_has_ticked():
        (probe := tmp_path / "probe").unlink(missing_ok=True)
        probe.touch()
        return birth_time_ns(probe) != born

    until(clock_has_ticked, "a new file gets another birth time")
    return directory


def test_birth_time_is_that_of_stat(original):
    shown = subprocess.check_output(["stat", "--format=%.9W", original / "witness"], text=True)
    assert birth_time_ns(original / "witness") == int(shown.replace(".", "").replace(",", ""))


def test_writes_owners_and_moves_make_no_copy(original):
    (original / "witness").write_text("changed")
    os.chown(original / "witness", os.getuid(), os.getgid())
    os.utime(original / "witness", (0, 0))
    assert not is_copy(original.rename(original.with_name("moved")))


def test_copy_is_noticed_until_a_block_has_succeeded(original, tmp_path):
    copy = shutil.copytree(original, tmp_path / "copy")
    with pytest.raises(KeyboardInterrupt), noticing_copy(copy / "witness"):
        raise KeyboardInterrupt
    assert is_copy(copy)
    assert not is_copy(copy)


def test_backup_of_another_directory_is_noticed_when_written_over_the_files(original, tmp_path):
    copy = shutil.copytree(original, tmp_path / "copy")
    assert is_copy(copy)
    shutil.copytree(original, copy, dirs_exist_ok=True)
    assert is_copy(copy)
    assert not is_copy(copy)


def test_nothing_is_a_copy_without_birth_times(original, tmp_path, monkeypatch):
    assert birth_time_ns("/proc/version") is None
    monkeypatch.setattr(copies, "birth_time_ns", lambda _: None)
    assert not is_copy(shutil.copytree(original, tmp_path / "copy"))


def test_directory_of_an_image_is_a_copy_once_in_each_container(original, tmp_path):
    start = (
        "import pathlib; from slimjobs.eventlog.storage.copies import noticing_copy\n"
        "with open('merged/witness', 'r+'), noticing_copy(pathlib.Path('merged/witness')) as found: print(found)"
    )
    mount = "mount -t overlay -o lowerdir=original,upperdir=upper,workdir=work overlay merged"
    script = f'mkdir upper work merged; for _ in 1 2; do {mount} || exit 77; "$0" -c "$1"; umount merged; done'
    command = ["unshare", "--map-root-user", "--mount", "sh", "-c", script, sys.executable, start]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    if done.returncode == 77 or done.stderr.startswith("unshare:"):
        pytest.skip(f"this user cannot mount an overlay: {done.stderr}")
    assert done.stdout.split() == ["True", "False"], done.stderr
