"""How a container has ended, or why it did not start, with advice where the engine's installation is the cause."""

from __future__ import annotations

import math
import re
from typing import Final

import msgspec

from slimjobs.core.orchestrators.containers import creation, engine, objects
from slimjobs.core.orchestrators.process.states import Exit

CONTAINER_LOST: Final = Exit(None, "ContainerLost")
"""The container was removed from outside, or the engine does not know whether it started or how it ended."""

START_FORGOTTEN: Final = msgspec.structs.replace(
    CONTAINER_LOST,
    detail="Docker died while it started the container. The program may have run or still run, so it is not retried",
    is_final=True,
)

LATE_OOM_SECONDS: Final = 3.0
"""How long after an exit Docker may take to report that the memory limit caused it."""

_SIGKILL_CODE: Final = 137
_CPU_ADVICE: Final = (
    "the engine cannot limit the CPU. Remove the job's cpu limit, "
    "or for a rootless engine set 'Delegate=cpu memory pids' in systemd's user@.service"
)
_SNAP_ADVICE: Final = (
    "Docker's snap cannot start programs with no-new-privileges. "
    "If the output says 'operation not permitted', set SlimFaas__NoNewPrivileges=false"
)


def start_error(message: str) -> Exit:
    """The engine could not create or start the container. Kubernetes reports the same code and reason."""
    lacks_cpu_controller = re.search(r"controller `cpu` is not available|\bcpu\.max\b", message)
    return Exit(128, "StartError", _CPU_ADVICE if lacks_cpu_controller else "")


async def read_exit(client: engine.Engine, container: objects.InspectedContainer, *, was_killed: bool) -> Exit:
    """How a container that does not run has ended. `was_killed`: the runner has asked for SIGKILL."""
    state = container.state
    # A container that was running when its host went down may report exit code 0, but has no end time.
    if not state.has_ended or state.finished_at.year == 1 or state.exit_code < 0:
        return CONTAINER_LOST
    is_oom = state.oom_killed or (not was_killed and await _is_late_oom(client, container))
    reason = "Completed" if not state.exit_code else "OOMKilled" if is_oom else "Error"
    detail = _SNAP_ADVICE if _may_be_refused_by_snap(container) else ""
    return Exit(state.exit_code, reason, detail, at_ms=round(state.finished_at.timestamp() * 1000))


def _may_be_refused_by_snap(container: objects.InspectedContainer) -> bool:
    """Whether the exit may mean that AppArmor, in Docker's snap, has refused to execute the program.

    That happens after the start request has succeeded. runc then exits with 1 or 255.
    """
    return (
        container.state.exit_code in (1, 255)
        and container.log_path.startswith("/var/snap/docker/")
        and creation.NO_NEW_PRIVILEGES in (container.host_config.security_opt or ())
    )


async def _is_late_oom(client: engine.Engine, container: objects.InspectedContainer) -> bool:
    """Whether Docker's events show a memory kill that the container's state lacks.

    containerd reports the kill and the exit independently. If the exit comes first, Docker 20.10 never sets
    `OOMKilled`, and newer versions set it late. All publish the event `oom`, and replay recent events.
    """
    if client.is_podman or container.state.exit_code != _SIGKILL_CODE or not container.host_config.memory:
        return False
    until = math.ceil(container.state.finished_at.timestamp() + LATE_OOM_SECONDS)  # on the engine's clock
    target = f"/events?since=1&until={until}&{engine.filters(container=[container.id], event=['oom'])}"
    try:
        async with client.stream("GET", target, seconds=LATE_OOM_SECONDS + engine.PING_SECONDS) as events:
            return bool(await events.read())
    except engine.EngineError:
        return False
