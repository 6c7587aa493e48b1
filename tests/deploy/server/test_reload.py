"""A configuration file that changes while a node runs."""

from __future__ import annotations

import time
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import pytest

from tests.deploy.cli.support.schedules import NOT_DUE
from tests.support.jobs import ENDLESS
from tests.support.nodes import RELOAD_SECONDS, Node, configuration, node
from tests.support.processes import until


def job(cap: int) -> str:
    return configuration({"long": {"Command": ENDLESS, "NumberParallelJob": cap}})


def replace(file: Path, text: str) -> None:
    """Change the file in one step. A node would report it as invalid if it found it empty."""
    (new := file.with_suffix(".new")).write_text(text)
    new.replace(file)


def status(running: Node) -> Mapping[str, Any]:
    body: Mapping[str, Any] = running.client.request("GET", "/jobs/status").body
    return body


def definition(running: Node) -> Mapping[str, Any]:
    found: Mapping[str, Any] = next(each for each in status(running)["Definitions"] if each["Name"] == "long")
    return found


@pytest.mark.slow
def test_changed_cap_affects_only_admissions(tmp_path: Path) -> None:
    file = tmp_path / "jobs.json"
    file.write_text(job(1))
    with node(tmp_path / "data", SlimFaas__JobsConfiguration="", SlimFaas__JobsConfigurationFile=str(file)) as running:
        for _ in range(4):
            running.trigger("long")
        assert (definition(running)["Occupied"], definition(running)["Queued"]) == (1, 3)
        replace(file, job(3))
        until(lambda: bool(definition(running)["Occupied"] == 3), "three are admitted")
        assert definition(running)["Queued"] == 1
        replace(file, job(2))
        until(lambda: bool(definition(running)["NumberParallelJob"] == 2), "the cap is lowered")
        assert (definition(running)["Occupied"], definition(running)["Queued"]) == (3, 1)


@pytest.mark.slow
def test_invalid_change_keeps_the_configuration(tmp_path: Path) -> None:
    file = tmp_path / "jobs.json"
    file.write_text(job(1))
    with node(tmp_path / "data", SlimFaas__JobsConfiguration="", SlimFaas__JobsConfigurationFile=str(file)) as running:
        assert status(running)["Problems"] == []
        replace(file, job(2).replace("NumberParallelJob", "NumberParalelJob"))
        running.within(RELOAD_SECONDS, lambda: bool(status(running)["Problems"]), "the problem is shown")
        (problem,) = status(running)["Problems"]
        assert problem.startswith(f"The changed configuration in {file} is invalid, so the previous one stays active: ")
        assert "unknown key 'NumberParalelJob'; did you mean 'NumberParallelJob'?" in problem
        assert definition(running)["NumberParallelJob"] == 1
        assert running.expect_log("the changed configuration is invalid")["file"] == str(file)
        running.trigger("long")
        replace(file, job(2))
        running.within(
            RELOAD_SECONDS, lambda: bool(definition(running)["NumberParallelJob"] == 2), "the correction is active"
        )
        running.within(RELOAD_SECONDS, lambda: status(running)["Problems"] == [], "the problem is gone")


@pytest.mark.slow
def test_removed_file_keeps_the_configuration(tmp_path: Path) -> None:
    file = tmp_path / "jobs.json"
    file.write_text(job(1))
    with node(tmp_path / "data", SlimFaas__JobsConfiguration="", SlimFaas__JobsConfigurationFile=str(file)) as running:
        running.ready()
        file.unlink()
        running.within(RELOAD_SECONDS, lambda: bool(status(running)["Problems"]), "the problem is shown")
        assert "No such file or directory" in status(running)["Problems"][0]
        assert definition(running)["NumberParallelJob"] == 1


@pytest.mark.slow
def test_unchanged_file_writes_nothing(tmp_path: Path) -> None:
    file = tmp_path / "jobs.json"
    file.write_text(job(1))
    given = {"SlimFaas__JobsConfiguration": "", "SlimFaas__JobsConfigurationFile": str(file)}
    with node(tmp_path / "data", **given) as first:
        first.expect_log("new configuration active")
        first.stop()
    with node(tmp_path / "data", **given) as second:
        second.ready()
        file.touch()
        time.sleep(1.2)  # longer than until the next check
        second.stop()
        assert not second.logged("new configuration active")


@pytest.mark.slow
def test_absent_configuration_keeps_definitions(tmp_path: Path) -> None:
    def names(running: Node) -> list[str]:
        return [each["Name"] for each in status(running.ready())["Definitions"]]

    for given, expected in ((job(1), ["default", "long"]), ("", ["default", "long"]), ("{}", ["default"])):
        with node(tmp_path / "data", SlimFaas__JobsConfiguration=given) as running:
            assert names(running) == expected
            running.stop()


@pytest.mark.slow
def test_orphaned_schedule_is_reported(tmp_path):
    file = tmp_path / "jobs.json"
    file.write_text(job(1))
    with node(tmp_path / "data", SlimFaas__JobsConfiguration="", SlimFaas__JobsConfigurationFile=str(file)) as running:
        running.client.request("POST", "/job-schedules/long", {"Schedule": NOT_DUE})
        replace(file, job(1).replace('"long"', '"longer"'))
        running.expect_log("new problem")
        problems = running.until(lambda: status(running)["Problems"], "the problem is listed")
        running.until(lambda: "\nslimfaas_jobs_problems 1.0\n" in running.get("/metrics"), "the problem is counted")
        running.stop()
        assert [each["problem"] for each in running.logged("new problem")] == problems
