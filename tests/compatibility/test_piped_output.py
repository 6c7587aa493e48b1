"""The last release and this version give the same exit codes and piped stdout in `command_scenario`.

JSON objects may gain keys. Any other difference must correct a wrong result, and be listed in `CORRECTIONS`. Empty that
list after a release.
"""

import json
import os
import re
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple

import pytest

from slimjobs.core.version import VERSION
from tests.compatibility.releases import LAST_RELEASE, RELEASE_OF, differences
from tests.support.builds import CURRENT, LAST_CODE, SIXTH_CODE, extract_release
from tests.support.processes import environment
from tests.timing import HANG_SECONDS

pytestmark = [pytest.mark.slow, pytest.mark.dated]

STORED = {"varied": RELEASE_OF[SIXTH_CODE], "last": LAST_RELEASE}
"""The data that the scenario reads. The fixtures after 0.6.0 have only what was new in their release."""


class Correction(NamedTuple):
    """What the release got wrong, and this version's exit code and a part of its stdout."""

    wrong_result: str
    code: int
    text: str


CORRECTIONS: dict[str, Correction] = {}
"""By the name of the step, such as "role trigger: diff jobs.json"."""

NOT_COMPARED = {
    "serve": "it runs until it is stopped, and prints only log messages",
    "runner": "it runs until it is stopped, and prints only log messages",
    "demo": "it narrates real elections, whose winners and times vary",
    "bench": "it prints measurements",
    "schema": "it describes the keys of its own version",
    "install": "it needs root and systemd",
    "cluster transfer": "it needs several nodes",
    "cluster remove": "it needs several nodes",
    "cluster delete-jobs": "it needs a shared runner",
}
"""`test_released_commands` and `test_released_settings` check these."""

VARYING = [
    ("", r"\b[0-9a-f]{8}-[0-9]+\b(?=[\",])"),  # the id of a request
    ("--version|cluster status", r"\d+\.\d+\.\d+ *"),  # with its padding, since versions differ in length
    ("cluster status", r'\b([0-9a-f]{12}|[0-9a-f]{64})\b|(?<="EventLevel": )\d+'),  # the state's hash covers its level
    ("cluster backup", r'(?<="Bytes": )\d+'),
    ("cluster recover|^archives:", r"\b[0-9a-f]{16}\b"),  # the id of a new cluster or archive
    ("audit keygen", r"\+[0-9a-f]{8}\+\S{44}"),
]
"""The steps, and the parts of their output, that are random or describe the version."""


def run_scenario(build, version, directory):
    for folder, release in STORED.items():
        release.unpack(release.expected["signed"]["signed.tgz"]["log"], directory / folder / "stored")
        release.unpack("signed.tgz", directory / folder / "signed")
    roots = os.pathsep.join(str(portion.parent) for portion in build.tree.glob("*/slimjobs"))
    options = ["--switch-keys-on"] if version == "0.9.0" else []
    subprocess.run(
        [sys.executable, "-P", Path(__file__).with_name("command_scenario.py"), *options],
        cwd=directory,
        env=environment({"TZ": "Europe/Paris", "PYTHONPATH": roots, "PYTHONDONTWRITEBYTECODE": None}),
        stdin=subprocess.DEVNULL,
        timeout=10 * HANG_SECONDS,
        check=True,
    )
    imported = (directory / "imports").read_text().splitlines()
    assert imported
    assert [file for file in imported if not Path(file).is_relative_to(build.tree)] == []
    results = json.loads((directory / "results.json").read_text())
    assert f" {version} " in results["cluster: cluster status"][1], "the service is of another build"
    return results


@pytest.fixture(scope="module")
def released(tmp_path_factory):
    build = extract_release(tmp_path_factory.mktemp("source"), release=LAST_CODE)
    return run_scenario(build, LAST_CODE.version, tmp_path_factory.mktemp("released"))


@pytest.fixture(scope="module")
def current(tmp_path_factory):
    return run_scenario(CURRENT, VERSION, tmp_path_factory.mktemp("current"))


def comparable(step, results):
    code, stdout = results[step]
    for steps, pattern in VARYING:
        if re.search(steps, step):
            stdout = re.sub(pattern, "0", stdout)
    return {"code": code, "lines": [json_or_text(line) for line in stdout.split("\n")]}


def json_or_text(line):
    try:
        return json.loads(line) if line.startswith(("{", "[")) else line
    except ValueError:
        return line


def changes(step, released, current):
    return differences(comparable(step, released), comparable(step, current))


def test_exit_codes_and_piped_output_are_those_of_the_last_release(released, current):
    assert list(current) == list(released)
    compared = (step for step in released if step not in CORRECTIONS)
    found = [f"{step}: {each}" for step in compared for each in changes(step, released, current)[:3]]
    assert not found, "\n".join(found)


@pytest.mark.parametrize("step", CORRECTIONS)
def test_each_allowed_difference_is_its_correction(released, current, step):
    (code, stdout), correction = current[step], CORRECTIONS[step]
    assert changes(step, released, current), "nothing differs, so remove it from the list"
    assert code == correction.code, correction.wrong_result
    assert correction.text in stdout, correction.wrong_result


def test_every_released_command_succeeds_in_the_scenario_or_has_a_reason(released):
    names = LAST_RELEASE.load("commands.json")
    commands = {name.removeprefix("slimjobs ") for name in names if not any(f"{name} " in other for other in names)}
    lines = [step.partition(": ")[2] for step, (code, _) in released.items() if code == 0 and step not in CORRECTIONS]
    covered = {command for command in commands for line in lines if f"{line} ".startswith(f"{command} ")}
    assert commands - covered == set(NOT_COMPARED)
