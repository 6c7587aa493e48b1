"""Ways to make a history's database unusable."""

from __future__ import annotations

import shutil
import sqlite3
from contextlib import closing

from tests.core.decide.support.log_builder import LogBuilder
from tests.core.node.history.support.logs import LoggedDirectory


def remove(path):
    path.unlink()


def overwrite(path):
    path.write_bytes(b"no database" * 1000)


def damage_runs(path):
    with closing(sqlite3.connect(path)) as connection:
        (page,) = connection.execute("SELECT rootpage FROM sqlite_master WHERE name = 'runs'").fetchone()
    with path.open("r+b") as file:
        file.seek((page - 1) * 4096)
        file.write(b"\xff" * 4096)


def change_schema(path):
    with closing(sqlite3.connect(path)) as connection:
        connection.execute("PRAGMA user_version = 99")


def replace_by_foreign(path):
    with closing(LoggedDirectory(path.parent.with_name("other"), LogBuilder())) as other:
        other.store.catch_up(other.write())
    shutil.copy(other.store.path, path)


SPOILERS = [remove, overwrite, damage_runs, change_schema, replace_by_foreign]
