"""Turns a job into the `Program` for its containers.

`Program.command` stays empty, because a process runner would execute it on the host.
"""

from __future__ import annotations

import math
from collections.abc import Iterator
from functools import partial

import msgspec

from slimjobs.core.configuration.quantities import parse_quantity
from slimjobs.core.orchestrators.expansion import escape, without_references
from slimjobs.core.orchestrators.process import programs
from slimjobs.core.orchestrators.process.states import Program
from slimjobs.core.ports import Job


class ContainerOptions(msgspec.Struct, frozen=True, rename="pascal", omit_defaults=True):
    """The key `Container` of a definition."""

    mounts: tuple[str, ...] = ()
    user: str = ""
    network: str = ""


class ContainerSpec(msgspec.Struct, frozen=True, omit_defaults=True):
    """The content of `Program.container`. Only ever add fields, with defaults: files outlive versions.

    A limit of 0 means none. `$(NAME)` is still to be expanded in `command`, `args` and the program's variables.
    """

    job: str
    image: str
    command: tuple[str, ...] = ()
    args: tuple[str, ...] = ()
    millicores: int = 0
    memory_bytes: int = 0
    depends_on: tuple[str, ...] = ()
    options: ContainerOptions = ContainerOptions()
    finishes_on_stop: bool = False


def problems(job: Job) -> Iterator[str]:
    """Why this job can never run in a container, a sentence for each reason."""
    if not job.definition.image:
        yield f"{job.job!r} has no Image: the Docker orchestrator runs nothing on the host"
    yield from programs.common_problems(job)


def program(job: Job) -> Program:
    """The program of a job without problems. A caller's text is escaped, so that it cannot expand a secret."""
    definition, limits = job.definition, job.definition.resources.limits
    common, chosen = programs.program(job), {variable.name for variable in job.chosen.environments or ()}
    unset = {each.name for each in definition.parameters} - {name for name, _ in (*common.environment, *job.context)}
    defined = partial(without_references, names=unset)
    spec = ContainerSpec(
        job=job.job,
        image=definition.image,
        command=tuple(map(defined, definition.command)),
        args=tuple(map(defined if job.chosen.args is None else escape, definition.args)),
        millicores=math.ceil(parse_quantity(limits.get("cpu", "0")).amount * 1000),
        memory_bytes=math.ceil(parse_quantity(limits.get("memory", "0")).amount),
        depends_on=definition.depends_on,
        options=msgspec.json.decode(definition.container or b"{}", type=ContainerOptions),
        finishes_on_stop=definition.finishes_on_stop,
    )
    variables = tuple((name, escape(value) if name in chosen else defined(value)) for name, value in common.environment)
    container = msgspec.json.encode(spec).decode()
    return msgspec.structs.replace(common, command=(), environment=variables, container=container)


def spec_of(program: Program) -> ContainerSpec:
    return msgspec.json.decode(program.container, type=ContainerSpec)
