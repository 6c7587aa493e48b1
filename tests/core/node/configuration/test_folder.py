"""A folder of real files as the configuration, and when its changes are loaded."""

import os

import pytest

from slimjobs.core.node.configuration.files import load_path
from slimjobs.core.node.configuration.source import ConfigurationSource
from tests.support import nodes
from tests.support.processes import until


def save(file, *jobs):
    file.parent.mkdir(exist_ok=True)
    file.write_text("Configurations:\n" + "".join(f"  {job}: {{}}\n" for job in jobs))


def names(holder):
    return set(holder.configuration.definitions) - {"default"}


def test_only_visible_files_and_links_with_a_known_suffix_are_read(tmp_path):
    for job, name in enumerate(["a.yaml", "b.YML", "..data/c.yaml", ".d.yaml", "e.yaml~", "f.md", "g.yaml/h.yaml"]):
        save(tmp_path / name, job)
    (tmp_path / "c.yaml").symlink_to("..data/c.yaml")
    (tmp_path / "z.json").write_text('{"Configurations": {"z": {"OnSuccess": ["0"]}}}')
    assert names(load_path(tmp_path)) == {"0", "1", "2", "z"}


def test_empty_folder_is_an_error(tmp_path):
    assert "has no .json, .yaml or .yml file" in str(*load_path(tmp_path).problems)


@pytest.mark.parametrize("make", [os.mkfifo, lambda file: file.symlink_to("gone"), lambda file: file.touch()])
def test_one_bad_file_keeps_the_whole_previous_configuration(tmp_path, make):
    save(tmp_path / "a.yaml", "old")
    source = ConfigurationSource("", tmp_path)
    assert [source.reload(), source.reload()] == [False, True]
    save(tmp_path / "a.yaml", "new")
    make(tmp_path / "b.yaml")
    assert [source.reload(), source.reload()] == [False, True]
    assert (names(source), "b.yaml" in str(*source.problems)) == ({"old"}, True)


@pytest.mark.parametrize("path", [".", "a.yaml"])
def test_change_is_loaded_after_two_equal_reads(tmp_path, path):
    save(tmp_path / "a.yaml", "old")
    source = ConfigurationSource("", tmp_path / path)
    assert source.reload() or source.reload()
    for jobs in (["a"], ["a", "b"]):
        save(tmp_path / "a.yaml", *jobs)
        assert (source.reload(), names(source)) == (False, {"old"})
    assert (source.reload(), names(source), source.reload()) == (True, {"a", "b"}, False)


@pytest.mark.slow
@pytest.mark.real_start
def test_node_loads_no_yaml_code_for_json_and_another_form_causes_no_event(tmp_path):
    (folder := tmp_path / "jobs").mkdir()
    (folder / "a.yaml").write_text(
        '{"Configurations": {"job": {}}, "Schedules": {"job": [{"Schedule": "0 0 29 2 *"}]}}'
    )
    settings = {"SlimFaas__JobsConfiguration": "", "SlimFaas__JobsConfigurationFile": str(folder)}
    with nodes.node(tmp_path / "data", PYTHONPROFILEIMPORTTIME="1", **settings) as node:
        changes = node.client.request("GET", "/changes").body
        node.stop()
        imported = [each["event"].split()[-1] for each in node.logged("import time:")]
        assert "slimjobs.core.json.relaxed" in imported
        assert [name for name in imported if "yaml" in name] == ["msgspec.yaml"]  # msgspec always imports it
    save(folder / "a.yaml", "job", "added")
    (folder / "b.yml").write_text("Schedules:\n  job:\n    - Schedule: 0 0 29 2 *")
    with nodes.node(tmp_path / "data", **settings) as node:
        new = until(lambda: node.client.request("GET", "/changes").body[: -len(changes)], "the folder is loaded")
    assert [each["Name"] for each in new] == ["added"]
