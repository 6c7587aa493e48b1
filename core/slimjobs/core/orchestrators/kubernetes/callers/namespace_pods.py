"""The pods of the namespace by address: decides whether an address certainly belongs to one of them now. No I/O.

    a pod of the API server -> `namespace_pod` -> the parts that matter -> `NamespacePods` -> the pod at an address

When a pod is gone, its address is reused at once, perhaps in another namespace. So a pod is trusted only while it is
reported as running, no other pod is reported with its address, and the watch is alive.
"""

from __future__ import annotations

import sys
from collections.abc import Iterable
from typing import Final

import msgspec

from slimjobs.core.addresses import parse_address
from slimjobs.core.orchestrators.kubernetes.objects import ROLE, RUN, TRUST

FIELD_SELECTOR: Final = "status.phase=Running,spec.hostNetwork=false"
"""Selects the pods that can be trusted at all. The API server need not send the others."""

MAX_STALE_SECONDS: Final = 30.0
"""After so long without a message from the API server, no pod is trusted."""

_TRUSTED: Final = "Trusted"
_BACKUP: Final = "backup"


class TrustAnnotations(msgspec.Struct, frozen=True, rename={"default_trust": TRUST, "role": ROLE}):
    """A pod's annotations for its trust and its role.

    `Untrusted` is for pods that handle external input; any value but `Trusted` means it.
    """

    default_trust: str = _TRUSTED
    role: str = ""


class RunLabels(msgspec.Struct, frozen=True, rename={"run": RUN}):
    """The label that every pod of a run has, in any installation. No template, CronJob or override can remove it."""

    run: str | None = None


class PodIdentity(msgspec.Struct, frozen=True, rename="camel"):
    """The pod's name, and whether its deletion was accepted."""

    name: str
    uid: str = ""
    labels: RunLabels = RunLabels()
    annotations: TrustAnnotations = TrustAnnotations()
    deletion_timestamp: str | None = None


class PodNetworkSpec(msgspec.Struct, frozen=True, rename="camel"):
    """The network and the service account of a pod. A pod on the host's network shares the host's address."""

    host_network: bool = False
    service_account_name: str = ""


class PodAddress(msgspec.Struct, frozen=True):
    """An address of a pod. It has at most one of each family."""

    ip: str = ""


class PodNetworkStatus(msgspec.Struct, frozen=True, rename={"pod_ips": "podIPs"}):
    """The phase and the addresses of a pod. An ended pod still lists its addresses, but no longer owns them."""

    phase: str = ""
    pod_ips: tuple[PodAddress, ...] = ()


class Pod(msgspec.Struct, frozen=True):
    """The parts of a pod that matter for trusting callers."""

    metadata: PodIdentity
    spec: PodNetworkSpec = PodNetworkSpec()
    status: PodNetworkStatus = PodNetworkStatus()


class NamespacePod(msgspec.Struct, frozen=True, gc=False):
    """A pod of the namespace, its addresses, and whether callers from there are internal."""

    name: str
    addresses: tuple[str, ...]
    trusted: bool
    service_account: str = ""
    backup_uid: str | None = None
    """The uid of a trusted pod that has the role `backup`. None for other pods, whose uids would only take memory."""


def namespace_pod(pod: Pod) -> NamespacePod:
    """Reduce a pod to what matters. One that is being deleted still has its address, but is not trusted any more."""
    is_running = pod.status.phase == "Running"
    trusted = (
        is_running
        and not pod.spec.host_network
        and pod.metadata.deletion_timestamp is None
        and pod.metadata.annotations.default_trust == _TRUSTED
    )
    parsed = [parse_address(each.ip) for each in pod.status.pod_ips] if is_running else []
    addresses = dict.fromkeys([str(each) for each in parsed if each is not None])
    # The backup has the secrets of all jobs, so the author of one job must not get it through a pod template.
    makes_backups = trusted and pod.metadata.annotations.role == _BACKUP and pod.metadata.labels.run is None
    account = sys.intern(pod.spec.service_account_name)
    backup_uid = pod.metadata.uid if makes_backups else None
    return NamespacePod(pod.metadata.name, tuple(addresses), trusted, account, backup_uid)


class NamespacePods:
    """Which pod has which address, as last reported. Times are seconds of any monotonic clock."""

    def __init__(self) -> None:
        self._pods: dict[str, NamespacePod] = {}
        # None if several pods are reported with this address: it has no holder until all but one are gone.
        self._holders: dict[str, NamespacePod | None] = {}
        self._confirmed_at = float("-inf")

    def trusts(self, address: str, now: float) -> bool:
        """Whether this address, written as by `parse_address`, certainly belongs to a trusted pod."""
        holder = self.holder(address, now)
        return holder is not None and holder.trusted

    def is_address_of(self, name: str, address: str, now: float) -> bool:
        """Whether this address certainly belongs to the pod of this name, trusted or not."""
        holder = self.holder(address, now)
        return holder is not None and holder.name == name

    def address_of(self, name: str, now: float) -> str:
        """An address that certainly belongs to the pod of this name; empty if none is known."""
        addresses = self._pods[name].addresses if name in self._pods else ()
        return next((each for each in addresses if self.is_address_of(name, each, now)), "")

    def is_missing(self, name: str, now: float) -> bool:
        """Whether the watch is alive, and reports no running pod of this name."""
        return name not in self._pods and now - self._confirmed_at < MAX_STALE_SECONDS

    def makes_backups(self, name: str, uid: str, now: float) -> bool:
        """Whether this pod certainly has the role `backup`. A name alone may have passed to another pod."""
        pod = self._pods.get(name)
        return pod is not None and pod.backup_uid == uid and now - self._confirmed_at < MAX_STALE_SECONDS

    def holder(self, address: str, now: float) -> NamespacePod | None:
        """The pod that certainly has this address, trusted or not."""
        return self._holders.get(address) if now - self._confirmed_at < MAX_STALE_SECONDS else None

    def confirm(self, now: float) -> None:
        """Record that the cached pods were current at this time."""
        self._confirmed_at = now

    def replace_all(self, pods: Iterable[NamespacePod]) -> None:
        """Replace all pods by this complete list."""
        self._pods, self._holders = {}, {}
        for pod in pods:
            self.put(pod)

    def put(self, pod: NamespacePod) -> None:
        """A pod was created or changed."""
        self.remove(pod.name)
        self._pods[pod.name] = pod
        for address in pod.addresses:
            self._holders[address] = None if address in self._holders else pod

    def remove(self, name: str) -> None:
        """A pod was deleted."""
        pod = self._pods.pop(name, None)
        for address in pod.addresses if pod is not None else ():
            if self._holders.pop(address) is None:
                remaining = [other for other in self._pods.values() if address in other.addresses]
                self._holders[address] = remaining[0] if len(remaining) == 1 else None
