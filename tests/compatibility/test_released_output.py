"""What scripts read from the commands of `command_scenario` is the same in the last release and in this version.

That is the exit code, JSON, CSV, a job's own output, a lone id, and the silence of a command that succeeds. JSON
objects may gain keys. Sentences and tables are for people, and may change.
"""

import json
import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from slimjobs.core.version import VERSION
from tests.compatibility.intended_breaks import INTENDED_BREAKS, assert_only_intended
from tests.compatibility.releases import LAST_RELEASE, RELEASE_OF, differences
from tests.support.builds import CURRENT, LAST_CODE, SIXTH_CODE, extract_release
from tests.support.processes import environment
from tests.timing import HANG_SECONDS

pytestmark = [pytest.mark.slow, pytest.mark.dated]

STORED = {"varied": RELEASE_OF[SIXTH_CODE], "last": LAST_RELEASE}
"""The data that the scenario reads. The fixtures after 0.6.0 have only what was new in their release."""

PRINTS_DATA = re.compile(r"^(logs|result|try|audit keygen) | --(json|csv|logs)\b")
"""The command lines whose whole stdout is data."""

LONE_ID = re.compile(r"[\w.-]+/[a-z2-7]{16}\n")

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

OF_NEW_LOG = (
    r"^(aliases|cluster|groups|history|make_up_of_a_job|missing_work|queues|role \w+|runs of \w+|schedules|single_\w+):"
)

VARYING = [
    ("", r"\b[0-9a-f]{8}-[0-9]+\b(?=[\",])"),  # the id of a request
    # The scenario's own log has further records in this version. The indexes of stored logs are compared.
    (OF_NEW_LOG, r'(?im)(?:(?<=index": )|(?<=index":)|(?<=index": ")|(?<=index":"))\d+|^\d+(?=,)'),
    ("cluster status", r"\d+\.\d+\.\d+"),  # the version
    ("cluster status", r'\b[0-9a-f]{64}\b|(?<="EventLevel": )\d+'),  # the state's hash covers its level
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
    subprocess.run(
        [sys.executable, "-P", Path(__file__).with_name("command_scenario.py")],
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
    [member] = json.loads(results["cluster: cluster status --json"][1])["Members"]
    assert member["Version"] == version, "the service is of another build"
    return results


@pytest.fixture(scope="module")
def released(tmp_path_factory):
    build = extract_release(tmp_path_factory.mktemp("source"), release=LAST_CODE)
    return run_scenario(build, LAST_CODE.version, tmp_path_factory.mktemp("released"))


@pytest.fixture(scope="module")
def current(tmp_path_factory):
    return run_scenario(CURRENT, VERSION, tmp_path_factory.mktemp("current"))


def command_line(step):
    return step.partition(": ")[2]


def comparable(step, code, stdout):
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
    """What a script would notice in this step. Each result is an exit code and a stdout."""
    code, stdout = released
    expected = comparable(step, code, stdout)
    is_silent_success = code == 0 and not stdout
    if not (PRINTS_DATA.search(command_line(step)) or LONE_ID.fullmatch(stdout) or is_silent_success):
        del expected["lines"]
    return differences(expected, comparable(step, *current))


@pytest.mark.parametrize(
    ("line", "released", "current", "is_break"),
    [
        ("status", (1, "report failed\n"), (1, "report: its last run failed\n"), False),
        ("status", (1, "report failed\n"), (0, "report failed\n"), True),
        ("status --json", (0, '{"Queued": 1}\n'), (0, '{"Queued": 1, "Running": 0}\n'), False),
        ("status --json", (0, '{"Queued": 1}\n'), (0, '{"Waiting": 1}\n'), True),
        ("history --csv", (0, "Id,Job\n"), (0, "Job,Id\n"), True),
        ("logs report", (0, "one\n"), (0, "1: one\n"), True),
        ("run report", (0, "report/cmlhv2gz3tvtom4b\n"), (0, "report/cmlhv2gz3tvtom4b is queued\n"), True),
        ("cluster backup full.backup", (0, ""), (0, "done\n"), True),
    ],
)
def test_comparison_notices_only_what_scripts_read(line, released, current, is_break):
    assert bool(changes(f"section: {line}", released, current)) is is_break


def test_scripts_read_the_same_as_from_the_last_release(released, current):
    assert list(current) == list(released)
    found = {step: changes(step, released[step], current[step]) for step in released}
    assert_only_intended("output", {step: changed[:3] for step, changed in found.items() if changed})


def test_every_released_command_succeeds_in_the_scenario_or_has_a_reason(released):
    names = LAST_RELEASE.load("commands.json").keys() - INTENDED_BREAKS["commands"].keys()
    commands = {name.removeprefix("slimjobs ") for name in names if not any(f"{name} " in other for other in names)}
    lines = [command_line(step) for step, (code, _) in released.items() if code == 0]
    covered = {command for command in commands for line in lines if f"{line} ".startswith(f"{command} ")}
    assert commands - covered == set(NOT_COMPARED)
