"""What can be tested of enforced resources without a cgroup v2. `make e2e-host` tests the limits in a real kernel."""

from __future__ import annotations

import errno
import os
from pathlib import Path

import pytest
from msgspec.structs import replace

from slimjobs.core.configuration.document.definitions import BUILT_IN_DEFAULT
from slimjobs.core.orchestrators.errors import CgroupUnusable
from slimjobs.core.orchestrators.process import RunnerSettings, attempts, delegation, programs
from slimjobs.core.orchestrators.process.guard import cgroups, spawn
from slimjobs.eventlog.events.definitions import Resources
from tests.core.orchestrators.process.support.world import make_job, open_world

pytestmark = pytest.mark.filterwarnings("ignore:.*use of fork.*:DeprecationWarning")

MIB = 1 << 20
BUILT_IN = BUILT_IN_DEFAULT.resources


def group_with(directory, files):
    directory.mkdir(exist_ok=True)
    for name, content in files.items():
        if content is not None:
            (directory / name).write_text(content)
    return str(directory)


@pytest.mark.parametrize(
    ("resources", "is_built_in", "expected"),
    [
        (Resources({"memory": "1Mi"}, {}), False, (0, 0)),
        (Resources({}, {"memory": "64Mi", "cpu": "1500m"}), False, (64 * MIB, 1500)),
        (Resources({}, {"memory": "7Ei", "cpu": "1P"}), False, (1 << 60, 10**9)),
        (BUILT_IN, False, (100 * MIB, 100)),
        (BUILT_IN, True, (0, 0)),
        (Resources({}, {"memory": "50Mi", "cpu": "100m"}), True, (50 * MIB, 0)),
    ],
)
def test_only_chosen_limits_are_kept(resources, is_built_in, expected):
    job = make_job("true")
    job = replace(job, definition=replace(job.definition, resources=resources), has_built_in_resources=is_built_in)
    program = programs.with_limits(programs.program(job), job)
    assert (program.memory_bytes, program.millicores) == expected


@pytest.mark.parametrize(
    ("changes", "problem"),
    [
        ({}, ""),
        ({"cgroup.subtree_control": None}, " is not delegated to this process"),
        ({"cgroup.controllers": "memory io"}, " lacks these controllers: cpu, pids"),
        ({"cgroup.procs": "1\n2\n"}, " has other processes too (a wrapper script must use exec)"),
    ],
)
def test_delegation_is_checked(tmp_path, changes, problem):
    files = {"cgroup.subtree_control": "", "cgroup.controllers": "cpu memory pids", "memory.swap.max": "max"}
    group = group_with(tmp_path, files | {"cgroup.procs": f"{os.getpid()}\n"} | changes)
    assert delegation.delegation_problem(group).removeprefix(group) == problem


async def test_runner_does_not_start_without_a_cgroup(tmp_path, monkeypatch):
    monkeypatch.setattr(cgroups, "own_group", lambda: "")
    with pytest.raises(CgroupUnusable, match=r"not of version 2.*Delegate=yes"):
        async with open_world(tmp_path, RunnerSettings(enforce_resources=True)):
            pass


@pytest.mark.parametrize(("above", "own", "cap"), [("max", "max", 4096), ("max", "200", 100), ("50", "200", 25)])
def test_an_attempt_gets_at_most_half_of_the_tasks(tmp_path, above, own, cap):
    group_with(tmp_path, {"pids.max": above})
    assert delegation.task_cap(Path(group_with(tmp_path / "own", {"pids.max": own}))) == cap


async def test_program_does_not_start_without_its_limits(tmp_path):
    guard, attempt = attempts.Guard(lock_fd=None), attempts.Attempt(1)
    cgroup = attempts.CgroupRequest(str(tmp_path / "not-a-cgroup"), MIB, 0, 10)
    try:
        command = ("touch", str(tmp_path / "ran"))
        await attempt.start(guard, tmp_path / "output", 4096, command, {"PATH": os.defpath}, cgroup=cgroup)
        exit = await attempt.wait(guard, None)
    finally:
        await guard.close()
    assert (exit.reason, exit.detail) == ("StartError", "cannot create the attempt's cgroup: No such file or directory")
    assert os.listdir(tmp_path) == []


@pytest.fixture
def outcome(tmp_path, monkeypatch):
    """Starts a program, and returns its output or the error number."""
    monkeypatch.setenv("PATH", os.environ["PATH"])  # a start changes it

    def run(command, cgroup):
        try:
            pid, pipe = spawn.start([*map(os.fsencode, command)], [f"PATH={tmp_path}:{os.defpath}".encode()], cgroup)
        except OSError as error:
            return error.errno
        os.waitpid(pid, 0)
        with open(pipe, "rb") as output:
            return output.read()

    return run


@pytest.mark.parametrize(
    ("command", "expected"),
    [
        (["sh", "-c", "readlink /proc/$$/fd/0 >&2; set -- $(cat /proc/$$/stat); echo $(($6 - $$))"], b"/dev/null\n0\n"),
        (["sh", "-c", "kill -PIPE $$; echo ignored"], b""),
        (["missing"], errno.ENOENT),
        ([""], errno.ENOENT),
        (["cgroup.procs"], errno.EACCES),
        (["no-shebang"], errno.ENOEXEC),
    ],
)
def test_program_starts_alike_with_and_without_a_cgroup(tmp_path, outcome, command, expected):
    cgroup = cgroups.AttemptGroup(group_with(tmp_path, {"cgroup.procs": "", "no-shebang": "echo hello"}))
    (tmp_path / "no-shebang").chmod(0o755)
    assert outcome(command, cgroup) == outcome(command, None) == expected


def test_program_starts_only_after_it_has_joined(tmp_path, outcome):
    command, cgroup = ["cat", tmp_path / "cgroup.procs"], cgroups.AttemptGroup(str(tmp_path))
    assert outcome(command, cgroup) == errno.ENOENT
    group_with(tmp_path, {"cgroup.procs": ""})
    assert outcome(command, cgroup) == b"0"
