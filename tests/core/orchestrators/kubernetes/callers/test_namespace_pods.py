"""Which pod has which address: first pods as the API server shows them, then random histories that are seen late."""

from __future__ import annotations

import json
from collections.abc import Callable
from functools import cache
from typing import Any, Final, NamedTuple

import msgspec
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from slimjobs.core.orchestrators.kubernetes.callers import namespace_pods

ADDRESS: Final = "10.1.1.1"
UNTRUSTED: Final = {"SlimFaas/DefaultTrust": "Untrusted"}


def pod(
    name: str = "a",
    *addresses: str,
    phase: str = "Running",
    annotations: dict[str, str] | None = None,
    is_ending: bool = False,
    host_network: bool | None = None,
) -> namespace_pods.NamespacePod:
    """What is read of a pod, from the JSON of the API server."""
    metadata: dict[str, Any] = {"name": name, "uid": "u", "labels": {"app": "x"}}
    if annotations is not None:
        metadata["annotations"] = annotations
    if is_ending:
        metadata["deletionTimestamp"] = "2026-12-17T14:00:00Z"
    ips = [{"ip": address} for address in addresses or (ADDRESS,)]
    status = {"phase": phase, "podIP": ips[0]["ip"], "podIPs": ips, "hostIP": "10.0.0.1"}
    spec = {} if host_network is None else {"hostNetwork": host_network}
    written = json.dumps({"metadata": metadata, "spec": spec, "status": status})
    return namespace_pods.namespace_pod(msgspec.json.decode(written, type=namespace_pods.Pod))


def known(*pods: namespace_pods.NamespacePod) -> namespace_pods.NamespacePods:
    neighbours = namespace_pods.NamespacePods()
    neighbours.replace_all(pods)
    neighbours.confirm(0)
    return neighbours


@pytest.mark.parametrize(
    ("seen", "is_trusted"),
    [
        (pod(), True),
        (pod(host_network=False), True),
        (pod(annotations={"other": "x"}), True),
        (pod(annotations={"SlimFaas/DefaultTrust": "Trusted"}), True),
        (pod(annotations=UNTRUSTED), False),
        (pod(annotations={"SlimFaas/DefaultTrust": "untrusted"}), False),
        (pod(annotations={"SlimFaas/DefaultTrust": ""}), False),
        (pod(host_network=True), False),
        (pod(is_ending=True), False),
        (pod(phase="Pending"), False),
        (pod(phase="Succeeded"), False),
        (pod(phase="Failed"), False),
        (pod(phase="Unknown"), False),
        (pod("a", "10.1.1.2"), False),
        (pod("a", "10.1.1.10"), False),
        (pod("a", "fd00::1", ADDRESS), True),
        (pod("a", f"::ffff:{ADDRESS}"), True),
        (pod("a", ADDRESS, f"::ffff:{ADDRESS}"), True),
        (pod("a", ""), False),
        (pod("a", "10.1.1"), False),
    ],
    ids=str,
)
def test_running_pod_is_trusted_by_exact_address(seen: namespace_pods.NamespacePod, is_trusted: bool) -> None:
    assert known(seen).trusts(ADDRESS, 1) is is_trusted


def test_all_pod_addresses_are_canonical() -> None:
    neighbours = known(pod("a", ADDRESS, "FD00:0:0::1"))
    assert neighbours.trusts(ADDRESS, 1)
    assert neighbours.trusts("fd00::1", 1)
    neighbours.remove("a")
    assert not neighbours.trusts(ADDRESS, 1)
    assert not neighbours.trusts("fd00::1", 1)


def test_trust_expires_after_30_seconds() -> None:
    neighbours = known(pod())
    assert neighbours.trusts(ADDRESS, namespace_pods.MAX_STALE_SECONDS - 0.1)
    assert not neighbours.trusts(ADDRESS, namespace_pods.MAX_STALE_SECONDS)
    neighbours.confirm(namespace_pods.MAX_STALE_SECONDS)
    assert neighbours.trusts(ADDRESS, namespace_pods.MAX_STALE_SECONDS)


@pytest.mark.parametrize("other", [pod("b"), pod("b", annotations=UNTRUSTED), pod("b", is_ending=True)], ids=str)
def test_shared_address_is_untrusted(other: namespace_pods.NamespacePod) -> None:
    for first, second in ((pod(), other), (other, pod())):
        neighbours = known(first)
        neighbours.put(second)
        assert not neighbours.trusts(ADDRESS, 1)
        neighbours.remove("b")
        assert neighbours.trusts(ADDRESS, 1)


def test_address_of_three_pods_needs_two_removals() -> None:
    neighbours = known(pod("a"), pod("b"), pod("c"))
    neighbours.remove("b")
    assert not neighbours.trusts(ADDRESS, 1)
    neighbours.remove("a")
    assert neighbours.trusts(ADDRESS, 1)


def test_finished_pod_frees_its_address() -> None:
    neighbours = known(pod("a", phase="Succeeded"), pod("b"))
    assert neighbours.trusts(ADDRESS, 1)


# Random histories -----------------------------------------------------------------------------------------------------

ADDRESSES: Final = ("10.0.0.1", "10.0.0.2", "fd00::3")


class ActualPod(NamedTuple):
    """A pod as it really is. Nothing is reported about pods of other namespaces."""

    address: str
    is_ours: bool
    is_trusted: bool
    is_ending: bool


class World:
    """A cluster that reuses its few addresses again and again, and a node that receives the changes, perhaps late."""

    def __init__(self) -> None:
        self.now = 0.0
        self.pods: dict[str, ActualPod] = {}
        self.under_way: list[tuple[str, ActualPod | None]] = []
        self.confirmed_at = 0.0
        self.neighbours = namespace_pods.NamespacePods()
        self.ends: list[tuple[float, frozenset[str]]] = []
        """Earlier sets of trusted addresses, each with the time at which it ended."""

    def change(self, name: str, to: ActualPod | None) -> None:
        """Add, change or remove a pod. An address is never used by our namespace and another one at the same time."""
        others = [each for other, each in self.pods.items() if other != name]
        if to is not None and any(each.address == to.address and each.is_ours != to.is_ours for each in others):
            return
        self.ends.append((self.now, self.trusted_addresses()))
        before = self.pods.pop(name, None)
        if to is not None:
            self.pods[name] = to
        if to is not None and to.is_ours:
            self.under_way.append((name, to))
        elif before is not None and before.is_ours:
            self.under_way.append((name, None))

    def trusted_addresses(self) -> frozenset[str]:
        """The addresses that belong to exactly one of our pods, if that one is trusted."""
        ours = [each for each in self.pods.values() if each.is_ours]
        held = [each.address for each in ours]
        trusted = [each.address for each in ours if each.is_trusted and not each.is_ending]
        return frozenset(address for address in trusted if held.count(address) == 1)

    def deliver(self) -> None:
        """Deliver all pending changes, one by one. A watch that was silent for too long is replaced by a new list."""
        if self.now - self.confirmed_at >= namespace_pods.MAX_STALE_SECONDS:
            self.relist()
            return
        for name, to in self.under_way:
            if to is None:
                self.neighbours.remove(name)
            else:
                self.neighbours.put(as_reported(name, to))
            self.neighbours.confirm(self.now)
            self.check()
        self.neighbours.confirm(self.now)
        self._know_all()

    def relist(self) -> None:
        """The watch breaks. The pending changes are lost, and a new list replaces them."""
        self.neighbours.replace_all([as_reported(name, each) for name, each in self.pods.items() if each.is_ours])
        self.neighbours.confirm(self.now)
        self._know_all()

    def _know_all(self) -> None:
        self.under_way.clear()
        self.confirmed_at = self.now
        assert {each for each in ADDRESSES if self.neighbours.trusts(each, self.now)} == self.trusted_addresses()

    def check(self) -> None:
        """A trusted address must have belonged to a trusted pod less than `MAX_STALE_SECONDS` ago."""
        lately = self.trusted_addresses().union(
            *(known for end, known in self.ends if end > self.now - namespace_pods.MAX_STALE_SECONDS)
        )
        assert {each for each in ADDRESSES if self.neighbours.trusts(each, self.now)} <= lately


@cache
def as_reported(name: str, there: ActualPod) -> namespace_pods.NamespacePod:
    return pod(name, there.address, annotations=None if there.is_trusted else UNTRUSTED, is_ending=there.is_ending)


def waiting(seconds: float) -> Callable[[World], None]:
    def step(world: World) -> None:
        world.now += seconds

    return step


MOSTLY: Final = st.sampled_from([True, True, True, False])
NAMES: Final = st.sampled_from("abcd")
PODS: Final = st.builds(ActualPod, st.sampled_from(ADDRESSES), MOSTLY, MOSTLY, MOSTLY.map(lambda may: not may))
STEPS: Final = st.one_of(
    st.builds(lambda name, to: lambda world: world.change(name, to), NAMES, PODS),
    st.builds(lambda name: lambda world: world.change(name, None), NAMES),
    st.builds(waiting, st.sampled_from([0.5, 10, 25, 40])),
    st.sampled_from([World.deliver, World.deliver, World.relist]),
)


@pytest.mark.slow
@settings(max_examples=300, deadline=None)
@given(st.lists(STEPS, min_size=20, max_size=60))
def test_trust_is_at_most_30_seconds_stale(history: list[Callable[[World], None]]) -> None:
    world = World()
    for step in history:
        step(world)
        world.check()
