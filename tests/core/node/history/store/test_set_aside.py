"""A store that is set aside keeps all its files together, wherever the process dies."""

import os
from contextlib import suppress

import pytest

from slimjobs.core.node.history.store.schema import STORE_NAME, open_for_writing, set_aside_folders, set_aside_store

FILES = {f"{STORE_NAME}{suffix}": f"old{suffix}" for suffix in ("", "-wal", "-shm")}


class Killed(BaseException):
    pass


def write_files(directory, files):
    directory.mkdir(exist_ok=True)
    for name, text in files.items():
        (directory / name).write_text(text)


def folders(directory):
    return {
        folder: {file.name: file.read_text() for file in (directory / folder).iterdir()}
        for folder in set_aside_folders(directory)
    }


@pytest.mark.parametrize("renames", range(len(FILES) + 2))
def test_interrupted_set_aside_keeps_all_files(tmp_path, monkeypatch, renames):
    path, rename, left = tmp_path / STORE_NAME, os.rename, iter(range(renames))

    def rename_or_die(source, target):
        if next(left, None) is None:
            raise Killed
        rename(source, target)

    write_files(tmp_path, FILES)
    with monkeypatch.context() as patch, suppress(Killed):
        patch.setattr(os, "rename", rename_or_die)
        set_aside_store(path)
    if path.exists():  # the next start finds it unusable again
        set_aside_store(path)
    open_for_writing(path).close()
    assert folders(tmp_path) == {"unreadable-history-1": FILES}


def test_leftovers_of_a_deleted_store_do_not_join_an_earlier_one(tmp_path):
    write_files(tmp_path / "unreadable-history-1", {STORE_NAME: "earlier"})
    write_files(tmp_path, {f"{STORE_NAME}-wal": "of the deleted store"})
    open_for_writing(tmp_path / STORE_NAME).close()
    assert folders(tmp_path) == {"unreadable-history-1": {STORE_NAME: "earlier"}}
