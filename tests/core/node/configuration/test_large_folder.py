"""A large folder is read only when it may have changed, only its changed files are parsed, and no edit is missed."""

import json
import os
import shutil

import pytest

from slimjobs.core.configuration.document.texts import ConfigurationText
from slimjobs.core.node.configuration import files, folder_watch
from slimjobs.core.node.configuration.source import ConfigurationSource

FILES = 12


@pytest.fixture(autouse=True)
def few_files_are_many(monkeypatch):
    monkeypatch.setattr(folder_watch, "READS_PER_POLL", 1)


def save(file, **sections):
    file.write_text(json.dumps(sections))


def save_job(file, word="old"):
    save(file, Configurations={f"job-{file.stem}": {"Command": [word]}})


@pytest.fixture
def folder(tmp_path):
    """A link to a release, whose files are links through `..data`, as in a ConfigMap."""
    (tmp_path / "release/..v1").mkdir(parents=True)
    (tmp_path / "release/..data").symlink_to("..v1")
    for number in range(FILES):
        save_job(tmp_path / f"release/..v1/{number}.json")
        (tmp_path / f"release/{number}.json").symlink_to(f"..data/{number}.json")
    (tmp_path / "jobs").symlink_to("release")
    return tmp_path / "jobs"


def poll(source, times):
    return [source.reload() for _ in range(times)]


def at_rest(folder):
    source = ConfigurationSource("", folder)
    assert poll(source, 4) == [False, True, False, False]
    assert source.problems == ()
    return source


def count_calls(monkeypatch, owner, name):
    calls, original = [], getattr(owner, name)
    monkeypatch.setattr(owner, name, lambda first, *rest: calls.append(first) or original(first, *rest))
    return calls


def word_of(source):
    return source.configuration.definitions["job-0"].command[0]


def test_unchanged_folder_is_read_only_now_and_then(folder, monkeypatch):
    source = at_rest(folder)
    reads = count_calls(monkeypatch, files, "read_regular_text_file")
    (folder / "notes.txt").write_text("not a part of the configuration")
    assert not any(poll(source, FILES - 1))
    assert reads == []
    assert not any(poll(source, FILES))
    assert len(reads) == FILES


def test_metadata_of_very_many_files_is_checked_less_often(folder, monkeypatch):
    monkeypatch.setattr(folder_watch, "CHECKS_PER_POLL", FILES // 3)
    source = at_rest(folder)
    swap_data(folder)
    assert poll(source, 4) == [False, False, False, True]


def edit_keeping_times(file):
    """As `cp -p` and `rsync -t --inplace` do. The test's polls take no time, so this waits for the next tick itself."""
    before = file.stat()
    save_job(file, "new")
    os.utime(file, ns=(before.st_atime_ns, before.st_mtime_ns))
    while file.stat().st_ctime_ns == before.st_ctime_ns:
        os.utime(file, ns=(before.st_atime_ns, before.st_mtime_ns))


def edit_in_place(folder):
    edit_keeping_times(folder / "0.json")


def edit_in_the_past(folder):
    save_job(folder / "0.json", "new")
    os.utime(folder / "0.json", (1, 1))


def replace_file(folder):
    shutil.copy2(folder / "0.json", folder.parent / "0.json")
    edit_keeping_times(folder.parent / "0.json")
    (folder.parent / "0.json").replace(folder / "0.json")


def swap(link, name):
    shutil.copytree(link, link.with_name(name), symlinks=True)
    edit_keeping_times(link.with_name(name) / "0.json")
    link.with_name("..next").symlink_to(name)
    link.with_name("..next").replace(link)


def swap_data(folder):
    swap(folder / "..data", "..v2")


def swap_release(folder):
    swap(folder, "next-release")


@pytest.mark.parametrize("edit", [edit_in_place, edit_in_the_past, replace_file, swap_data, swap_release])
def test_edit_of_the_same_size_is_loaded_at_the_second_poll(folder, edit):
    source = at_rest(folder)
    edit(folder)
    assert poll(source, 2) == [False, True]
    assert word_of(source) == "new"


def test_added_and_removed_files_are_noticed(folder):
    source = at_rest(folder)
    save_job(folder / "added.json")
    assert poll(source, 4) == [False, True, False, False]
    assert "job-added" in source.configuration.definitions
    (folder / "0.json").unlink()
    assert poll(source, 2) == [False, True]
    assert "job-0" not in source.configuration.definitions


def test_broken_link_is_reported_until_it_is_mended(folder):
    source = at_rest(folder)
    (folder / "..v1/0.json").unlink()
    assert poll(source, 5) == [False, True, False, False, False]
    assert "0.json cannot be read" in str(*source.problems)
    save_job(folder / "..v1/0.json")
    assert poll(source, 2) == [False, True]
    assert source.problems == ()


def test_changed_permissions_cause_a_read(folder, monkeypatch):
    source = at_rest(folder)
    reads = count_calls(monkeypatch, files, "read_regular_text_file")
    (folder / "0.json").chmod(0o400)
    source.reload()
    assert len(reads) == FILES


def test_second_edit_within_a_tick_of_two_seconds_is_loaded(folder, monkeypatch):
    source = at_rest(folder)
    monkeypatch.setattr(folder_watch, "_hash_metadata", lambda _: 1)  # the times after both edits
    save_job(folder / "0.json", "one")
    assert poll(source, 2) == [False, True]
    save_job(folder / "0.json", "two")
    assert poll(source, 2) == [False, True]
    assert word_of(source) == "two"


def test_edit_that_changes_no_metadata_is_loaded_later(folder, monkeypatch):
    monkeypatch.setattr(folder_watch, "_hash_metadata", lambda _: 1)
    source = at_rest(folder)
    save_job(folder / "0.json", "new")
    assert poll(source, FILES + 1) == [False] * FILES + [True]
    assert word_of(source) == "new"


def test_retry_reads_an_unchanged_folder(folder):
    source = at_rest(folder)
    source.retry()
    assert source.reload()


def test_only_the_changed_file_is_parsed(folder, monkeypatch):
    source = at_rest(folder)
    parsed = count_calls(monkeypatch, ConfigurationText, "parse")
    for content in ("{broken", "{}", '{"Pools": {"db": {"Slots": 1}}}'):
        (folder / "0.json").write_text(content)
        assert poll(source, 2) == [False, True]
    assert [text.name for text in parsed] == [str(folder / "0.json")] * 3


POOL = "Pools: {db: {Slots: 2}}"
USES_POOL = "Configurations: {a: {Command: [x], Pool: db}}"
EMPTY_ARGS = "Schedules: {a: [{Schedule: '@daily', Args: }]}"
ALL_SECTIONS = """
Configurations: {default: {Command: [x]}, b: {Command: [x], Pool: own}}
Schedules: {b: [{Schedule: '@daily'}]}
Dependencies: {api: {Command: [x], ReadyPort: 1}}
Webhooks: {ops: {Url: 'http://127.0.0.1:1/', Faults: true}}
Pools: {own: {Slots: 1}}
"""


@pytest.mark.parametrize(
    ("kept", "before", "after"),
    [
        (ALL_SECTIONS, POOL, "{}"),
        (USES_POOL, POOL, "{}"),
        (USES_POOL, POOL, POOL.replace("2", "3")),
        (POOL, "{}", POOL),
        (EMPTY_ARGS, "Configurations: {a: {Command: [x]}}", "Configurations: {a: {Command: [x], Args: [all]}}"),
        (EMPTY_ARGS, "Configurations: {a: {Command: [x], Args: [all]}}", "Configurations: {a: {Command: [x]}}"),
        ("Configurations:\n  a:\n    Command: [x]\n    Image:\n", POOL, "{}"),
    ],
)
@pytest.mark.parametrize("changed", ["a.yaml", "z.yaml"])
def test_reload_gives_what_a_first_load_gives(tmp_path, kept, before, after, changed):
    (tmp_path / "kept.yaml").write_text(kept)
    (tmp_path / changed).write_text(before)
    source = at_rest(tmp_path)
    (tmp_path / changed).write_text(after)
    first = ConfigurationSource("", tmp_path)
    assert poll(source, 2) == poll(first, 2) == [False, True]
    assert source.problems == first.problems
    assert source.advice == first.advice
    assert first.problems or source.configuration == first.configuration
