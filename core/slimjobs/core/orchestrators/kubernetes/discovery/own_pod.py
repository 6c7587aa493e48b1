"""Reads the containers and volumes of a node's own pod, once, when the node starts."""

from __future__ import annotations

from typing import Final
from urllib.parse import urlencode

import msgspec

from slimjobs.core.orchestrators.kubernetes.api_server.api import Api, NoResponse, api_error
from slimjobs.core.orchestrators.kubernetes.objects import pods_path

TIMEOUT_SECONDS: Final = 5.0
"""The node answers no probe meanwhile. SlimFaas' manifest restarts it after 23 s without an answer."""


class Named(msgspec.Struct, frozen=True):
    name: str = ""


class Mount(msgspec.Struct, frozen=True, rename="camel"):
    name: str
    mount_path: str


class Limits(msgspec.Struct, frozen=True, rename="kebab"):
    ephemeral_storage: str = "0"


class ContainerResources(msgspec.Struct, frozen=True):
    limits: Limits = Limits()


class Container(msgspec.Struct, frozen=True, rename="camel"):
    name: str
    env: tuple[Named, ...] = ()
    volume_mounts: tuple[Mount, ...] = ()
    resources: ContainerResources = ContainerResources()
    restart_policy: str = ""

    @property
    def is_sidecar(self) -> bool:
        """For an init container: whether it goes on running beside the others."""
        return self.restart_policy == "Always"


class EmptyDir(msgspec.Struct, frozen=True, rename="camel"):
    medium: str = ""
    size_limit: str = "0"


class Claim(msgspec.Struct, frozen=True, rename="camel"):
    claim_name: str


class PodVolume(msgspec.Struct, frozen=True, rename="camel"):
    name: str
    empty_dir: EmptyDir | None = None
    persistent_volume_claim: Claim | None = None


class PodSecurity(msgspec.Struct, frozen=True, rename="camel"):
    fs_group: int | None = None


class PodLayout(msgspec.Struct, frozen=True, rename="camel"):
    """The part of a pod's `spec` that says where its containers keep their files, and how much they may keep."""

    containers: tuple[Container, ...]
    init_containers: tuple[Container, ...] = ()
    volumes: tuple[PodVolume, ...] = ()
    security_context: PodSecurity = PodSecurity()


class _Pod(msgspec.Struct, frozen=True):
    metadata: Named
    spec: PodLayout


class _Pods(msgspec.Struct, frozen=True):
    items: tuple[_Pod, ...]


# A list, since our Role has no right to `get` a pod.
async def read_layout(api: Api, namespace: str, name: str) -> PodLayout | None:
    """The layout of the pod of this name; None if there is no such pod. Raises `ApiError` and `NoResponse`."""
    query = urlencode({"fieldSelector": f"metadata.name={name}"})
    response = await api.get(f"{pods_path(namespace)}?{query}", timeout_seconds=TIMEOUT_SECONDS)
    if response.status != 200:
        raise api_error(response)
    try:
        pods = msgspec.json.decode(response.body, type=_Pods).items
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise NoResponse(f"the list of pods cannot be read: {error}") from error
    return next((pod.spec for pod in pods if pod.metadata.name == name), None)
