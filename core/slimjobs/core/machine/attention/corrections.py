"""Tells whether a job has changed in a way that could help a run that does not start.

An ordinary deployment changes a job's image, arguments or variables, which gives no run a machine. So each cause
compares its own part of the definitions.
"""

from __future__ import annotations

from collections.abc import Callable

import msgspec

from slimjobs.eventlog.events.definitions import Definition, Resources
from slimjobs.projections.state import State


class _Resources(msgspec.Struct):
    requests: dict[str, object] | None = None
    limits: dict[str, object] | None = None


class _Container(msgspec.Struct):
    image: object = None
    resources: _Resources | None = None


class _Volume(msgspec.Struct, rename="camel"):
    persistent_volume_claim: object = None
    ephemeral: object = None


class _Placement(msgspec.Struct, rename="camel"):
    node_selector: object = None
    affinity: object = None
    tolerations: object = None
    topology_spread_constraints: object = None
    scheduler_name: object = None
    priority_class_name: object = None
    runtime_class_name: object = None
    resources: object = None
    resource_claims: object = None
    node_name: object = None


class _Parts(msgspec.Struct, rename="camel"):
    containers: tuple[_Container, ...] | None = None
    init_containers: tuple[_Container, ...] | None = None
    volumes: tuple[_Volume, ...] | None = None
    image_pull_secrets: object = None

    @property
    def all_containers(self) -> tuple[_Container, ...]:
        return *(self.containers or ()), *(self.init_containers or ())


def has_changed(state: State, job: str, definition: int, part: Callable[[Definition], object]) -> bool:
    """Whether the job now differs in this part from the definition with this number.

    A removed job has not changed, since a retry would run the program of `Default`.
    """
    version = state.versions[definition]
    present = state.definition_for(job)
    if present is None or present is version or present.name not in (job, version.name):
        return False
    return part(present.definition) != part(version.definition)


def everything(definition: Definition) -> object:
    return definition


def images(definition: Definition) -> object:
    """What decides whether its images can be pulled."""
    parts = _pod_spec(definition, _Parts)
    others = [each.image for each in parts.all_containers if each.image]
    return definition.image, others, parts.image_pull_secrets


def needs(definition: Definition) -> object:
    """What decides whether its pod finds a machine, and room in a quota."""
    parts = _pod_spec(definition, _Parts)
    resources = definition.resources, *(each.resources for each in parts.all_containers)
    requests = [_requests(each) for each in resources if each is not None]
    disks = [each for each in parts.volumes or () if each != _Volume()]
    return [each for each in requests if each], disks, _pod_spec(definition, _Placement)


def _requests(resources: Resources | _Resources) -> dict[str, object]:
    """A limit stands for a request that is left out."""
    return {**(resources.limits or {}), **(resources.requests or {})}


def _pod_spec[Spec: (_Placement, _Parts)](definition: Definition, fields: type[Spec]) -> Spec:
    try:
        return msgspec.convert(msgspec.json.decode(definition.pod_template or b"{}").get("spec") or {}, fields)
    except msgspec.ValidationError:
        return fields()  # no Job is created from such a template
