"""The optional features of a runner, and the definitions that need each of them.

A shared runner is upgraded apart from the nodes, and drops the fields that it does not know. So it announces its
*abilities* in the handshake, and a node sends it no job that needs another. The names are part of the protocol.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from typing import Final

from slimjobs.eventlog.events.definitions import Definition

NEEDED_BY: Final[Mapping[str, Callable[[Definition], object]]] = {
    "SecretFiles": lambda job: any(variable.file for variable in job.environments),
    "KeepResult": lambda job: job.keep_result,
    "WorkingDirectory": lambda job: job.working_directory,
}

CONTAINERS: Final = "Containers"
"""The runner uses containers.

With the Docker orchestrator every job needs this, because any other runner would run the command on the host.
"""

ENFORCE_RESOURCES: Final = "EnforceResources"
"""The runner enforces the resource limits of processes.

No job requires this ability. Without it, nodes warn that the limits are ignored.
"""

SEARCH_OUTPUT: Final = "SearchOutput"
"""The runner searches its outputs itself. From any other, a node reads them one by one."""


def container_key(definition: Definition) -> str:
    """The key that shows that a job was written for a container; empty if it has none."""
    values = {"Image": definition.image, "Container": definition.container, "PodTemplate": definition.pod_template}
    return next((key for key, value in values.items() if value), "")


def host_refusal(job: str, definition: Definition) -> str:
    """Why processes do not run this job unless the user has chosen them; empty if they do.

    A command such as `rm -rf /cache` is harmless in its container, but not on the host.
    """
    if not (key := container_key(definition)):
        return ""
    return (
        f"{job!r} has the key {key}, and no orchestrator was chosen: set SlimFaas__Orchestrator to Docker or "
        "Kubernetes, or to Process to run its Command on the host"
    )


def missing(announced: Collection[str], required: Collection[str], definition: Definition) -> list[str]:
    """The abilities that a runner lacks for this definition. `required` are those that every job needs."""
    needed = (*required, *(ability for ability, is_needed in NEEDED_BY.items() if is_needed(definition)))
    return [ability for ability in needed if ability not in announced]
