"""The runner's side of `SlimFaas__EnforceResources`: checks and divides its cgroup. See `guard/cgroups.py`."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final, NamedTuple

import trio

from slimjobs.core.orchestrators.errors import CgroupUnusable
from slimjobs.core.orchestrators.process.attempts import CgroupRequest
from slimjobs.core.orchestrators.process.guard import cgroups
from slimjobs.core.orchestrators.process.states import RunObject
from slimjobs.eventlog.events.runs import run_id_text

MAX_TASKS: Final = 4096
"""The cap on the processes and threads of one attempt. It is lowered to half of the runner's own limit."""


class DelegatedCgroup(NamedTuple):
    """The runner's cgroup, and the cap on the tasks of each attempt."""

    path: str
    tasks: int

    def request(self, run: RunObject) -> CgroupRequest:
        """The group for the object's last attempt."""
        name = f"{cgroups.ATTEMPT_PREFIX}{run_id_text(run.run)}-{run.last_attempt}"
        return CgroupRequest(f"{self.path}/{name}", run.program.memory_bytes, run.program.millicores, self.tasks)

    async def remove(self, run: RunObject) -> None:
        """Remove the cgroup of the object's last attempt, and kill its processes. Needed if its keeper was killed."""
        await trio.to_thread.run_sync(cgroups.AttemptGroup(self.request(run).path).remove)


@contextmanager
def divided_cgroup() -> Iterator[DelegatedCgroup]:
    """Prepare this process's cgroup for attempts, and restore it after the block. Raises `CgroupUnusable`."""
    path = cgroups.own_group()
    if problem := delegation_problem(path):
        raise CgroupUnusable(problem)
    try:
        try:
            cgroups.divide(path)
        except OSError as error:
            raise CgroupUnusable(f"{path} cannot be divided: {error.strerror}") from error
        yield DelegatedCgroup(path, task_cap(Path(path)))
    finally:
        with suppress(OSError):  # usually the guard has done it
            cgroups.restore(path)


def delegation_problem(path: str) -> str:
    """Why this process may not divide this cgroup. Empty if it may."""
    if not path:
        return "/sys/fs/cgroup is not of version 2 (boot with systemd.unified_cgroup_hierarchy=1)"
    if not os.access(f"{path}/cgroup.subtree_control", os.W_OK) or _belongs_to_systemd(path):
        return f"{path} is not delegated to this process"
    if missing := [name for name in cgroups.CONTROLLERS if name not in cgroups.read(path, "cgroup.controllers")]:
        return f"{path} lacks these controllers: {', '.join(missing)}"
    if cgroups.read(path, "cgroup.procs") != [str(os.getpid())]:
        return f"{path} has other processes too (a wrapper script must use exec)"
    if not cgroups.read(path, "memory.swap.max") and _has_swap():
        return "the kernel cannot limit swap (boot with swapaccount=1)"
    return ""


def task_cap(group: Path) -> int:
    limits = (word for each in (group, *group.parents) for word in cgroups.read(str(each), "pids.max"))
    return min([MAX_TASKS, *(int(limit) // 2 for limit in limits if limit != "max")])


def _belongs_to_systemd(path: str) -> bool:
    """Whether systemd manages this cgroup and has not delegated it.

    Write access proves nothing, since root may write to every group. systemd gives the groups of its units the extended
    attribute `invocation_id`, and the delegated ones also `delegate`.
    """
    try:
        marks = {name.partition(".")[2] for name in os.listxattr(path)}
    except OSError:
        return False
    return "invocation_id" in marks and "delegate" not in marks


def _has_swap() -> bool:
    swaps = Path("/proc/swaps")
    return os.path.exists(swaps) and len(swaps.read_bytes().splitlines()) > 1
