"""Changes that are written together keep their order, and fail alone."""

from __future__ import annotations

import errno
import os

import pytest
import trio

from slimjobs.core.orchestrators.process import files
from slimjobs.core.orchestrators.process.states import Program, RunObject, deleted, expiring
from slimjobs.core.orchestrators.process.store import open_store
from slimjobs.eventlog.events.runs import RunId


def run_object(name):
    return RunObject(name, "uid", "cluster", RunId(bytes(10)), "", Program(("true",)))


async def store_with(directory, names):
    store = await open_store(directory)
    for name in names:
        await store.add(run_object(name))
    return store


async def change_together(store, steps):
    """What each change returns or raises, by name."""
    results = {}

    async def change(name, step):
        try:
            results[name] = await store.change(name, "uid", step)
        except (OSError, ValueError) as error:
            results[name] = type(error)

    async with trio.open_nursery() as nursery:
        for name, step in steps.items():
            nursery.start_soon(change, name, step)
    return results


def raising(error):
    def fail(*arguments):
        raise error

    return fail


async def test_changes_of_an_object_keep_their_order(tmp_path):
    store, requested, applied = await store_with(tmp_path, "ab"), [], []

    async def change(name, number):
        requested.append((name, number))
        await store.change(name, "uid", lambda run: applied.append((name, number)) or expiring(run, number))

    async with trio.open_nursery() as nursery:
        for number in range(20):
            nursery.start_soon(change, "ab"[number % 2], number)
    assert applied == requested
    assert {run.name: run.ttl_seconds for run in await open_store(tmp_path)} == dict(requested)


async def test_faulty_step_fails_only_its_caller(tmp_path):
    store = await store_with(tmp_path, "abc")
    results = await change_together(store, {"a": deleted, "b": raising(ValueError()), "c": deleted})
    assert results == {"a": True, "b": ValueError, "c": True}
    assert [run.ending for run in await open_store(tmp_path)] == [True, False, True]


@pytest.mark.parametrize(("owner", "function"), [(files, "sync_directory"), (files.ObjectFiles, "commit")])
async def test_failed_commit_fails_all_its_changes(tmp_path, monkeypatch, owner, function):
    store = await store_with(tmp_path, "abc")
    monkeypatch.setattr(owner, function, raising(OSError(errno.EIO, "Input/output error")))
    assert await change_together(store, dict.fromkeys("abc", deleted)) == dict.fromkeys("abc", OSError)
    assert not any(run.ending for run in store)


@pytest.mark.parametrize("function", ["write", "fdatasync", "rename"])
def test_refused_write_leaves_no_file(tmp_path, monkeypatch, function):
    objects, full = files.ObjectFiles(tmp_path), OSError(errno.ENOSPC, "No space left on device")
    with monkeypatch.context() as patch:
        patch.setattr(os, function, raising(full))
        errors = objects.commit({"a": run_object("a")})
    assert errors == {"a": full}
    assert list(tmp_path.iterdir()) == []
