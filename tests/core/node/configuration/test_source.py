"""The source of the configuration: real files that change, break, disappear and return."""

from __future__ import annotations

from pathlib import Path

from slimjobs.core.configuration.document.jobs import EMPTY
from slimjobs.core.configuration.settings.host import Environment
from slimjobs.core.configuration.settings.settings import read_settings
from slimjobs.core.node.configuration.files import MAX_BYTES
from slimjobs.core.node.configuration.source import ConfigurationSource

ONE = '{"Configurations": {"one": {}}}'
TWO = '{"Configurations": {"two": {}}} # comment'


def names(source: ConfigurationSource) -> set[str]:
    assert source.configuration is not None
    return set(source.configuration.definitions) - {"default"}


def test_variable_is_read_once() -> None:
    source = ConfigurationSource(ONE)
    assert source.reload()
    assert names(source) == {"one"}
    assert not source.reload()


def test_absent_source_is_empty_configuration() -> None:
    source = ConfigurationSource("")
    assert source.reload()
    assert source.configuration == EMPTY


def test_settings_select_variable_or_file(tmp_path: Path) -> None:
    file = tmp_path / "jobs.json"
    file.write_text(ONE)
    settings = read_settings({"SlimFaas__JobsConfigurationFile": str(file)}, {}, Environment("host")).settings
    assert settings is not None
    source = ConfigurationSource.of(settings)
    assert source.reload()
    assert names(source) == {"one"}


def test_file_reloads_only_when_changed(tmp_path: Path) -> None:
    file = tmp_path / "jobs.json"
    file.write_text(ONE)
    source = ConfigurationSource("", file)
    assert source.reload()
    file.write_text(ONE)
    assert not source.reload()
    file.write_text(TWO)
    assert source.reload()
    assert names(source) == {"two"}


def test_configmap_symlink_swap_is_detected(tmp_path: Path) -> None:
    for version, text in (("v1", ONE), ("v2", TWO)):
        (tmp_path / version).mkdir()
        (tmp_path / version / "jobs.json").write_text(text)
    (tmp_path / "current").symlink_to("v1")
    source = ConfigurationSource("", tmp_path / "current" / "jobs.json")
    assert source.reload()
    (tmp_path / "next").symlink_to("v2")
    (tmp_path / "next").rename(tmp_path / "current")
    assert source.reload()
    assert names(source) == {"two"}


def test_failed_reload_keeps_previous_configuration(tmp_path: Path) -> None:
    file = tmp_path / "jobs.json"
    file.write_text(ONE)
    source = ConfigurationSource("", file)
    source.reload()
    file.write_text('{"Configurations": {"two": {"Imge": ""}}}')
    assert source.reload()
    assert not source.reload()
    assert names(source) == {"one"}
    (problem,) = source.problems
    assert "did you mean 'Image'?" in problem.text
    file.write_text(TWO)
    assert source.reload()
    assert names(source) == {"two"}
    assert source.problems == ()


def test_half_written_file_removes_no_job(tmp_path: Path) -> None:
    file = tmp_path / "jobs.json"
    file.write_text(ONE)
    source = ConfigurationSource("", file)
    source.reload()
    file.write_text("\n")
    assert source.reload()
    assert names(source) == {"one"}
    assert str(source.problems[0]) == "the configuration is empty; to configure no jobs, use {}"


def test_missing_file_keeps_previous_configuration(tmp_path: Path) -> None:
    file = tmp_path / "jobs.json"
    file.write_text(ONE)
    source = ConfigurationSource("", file)
    source.reload()
    file.unlink()
    assert source.reload()
    assert not source.reload()
    assert names(source) == {"one"}
    assert "cannot be read: No such file or directory" in source.problems[0].text
    file.write_text(ONE)
    assert source.reload()
    assert source.problems == ()


def test_unreadable_file_at_start_is_reported(tmp_path: Path) -> None:
    for file in (tmp_path / "missing.json", tmp_path / "missing.yaml"):
        source = ConfigurationSource("", file)
        assert source.reload()
        assert source.configuration is None
        assert str(source.problems[0]).startswith(f"the file {file} cannot be read: ")  # without a position in the file


def test_endless_file_is_read_up_to_limit(tmp_path: Path) -> None:
    file = tmp_path / "jobs.json"
    with file.open("wb") as opened:
        opened.truncate(MAX_BYTES * 1000)
    source = ConfigurationSource("", file)
    source.reload()
    assert "larger than the limit" in source.problems[0].text
