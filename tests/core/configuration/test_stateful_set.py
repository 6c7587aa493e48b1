"""A pod's peers, by its name and its StatefulSet."""

from __future__ import annotations

import pytest

from slimjobs.core.configuration.settings.setting_types import PEERS, Peer
from slimjobs.core.configuration.settings.stateful_set import (
    StatefulSet,
    is_scaled_away,
    parse_pod_name,
    peers_of,
    why_no_peers,
)

THREE = StatefulSet("slimjobs", "demo", "nodes", 3)


def names(stateful_set: StatefulSet, ordinal: int) -> list[str]:
    return [peer.name for peer in peers_of(stateful_set, ordinal, 3262)]


@pytest.mark.parametrize(
    ("pod", "of"),
    [
        ("slimjobs-0", ("slimjobs", 0)),
        ("slimjobs-12", ("slimjobs", 12)),
        ("slim-jobs-2-1", ("slim-jobs-2", 1)),
        ("slimjobs-24567", ("slimjobs", 24567)),
    ],
)
def test_pod_name_gives_set_and_ordinal(pod: str, of: tuple[str, int]) -> None:
    assert parse_pod_name(pod) == of


@pytest.mark.parametrize(
    "pod",
    [
        "slimjobs",
        "laptop7",
        "-0",
        "slimjobs-",
        "slimjobs-01",
        "slimjobs-2.demo",
        "slimjobs-6b9f7c5d8-x2kqz",
        "slimjobs-6b9f7c5d8-24567",
        "slimjobs-x2kqz",
    ],
)
def test_other_pod_names_have_no_stateful_set(pod: str) -> None:
    assert parse_pod_name(pod) is None


def test_peers_use_headless_service_names() -> None:
    assert peers_of(THREE, 1, 4000) == (
        Peer("slimjobs-0", "slimjobs-0.nodes.demo.svc", 4000),
        Peer("slimjobs-1", "slimjobs-1.nodes.demo.svc", 4000),
        Peer("slimjobs-2", "slimjobs-2.nodes.demo.svc", 4000),
    )


def test_peers_are_valid_for_the_setting() -> None:
    peers = peers_of(THREE, 0, 3262)
    assert PEERS.read(",".join(f"{peer.name}={peer.host}:{peer.port}" for peer in peers)) == peers


def test_single_replica_has_one_peer() -> None:
    assert names(StatefulSet("slimjobs", "demo", "nodes", 1), 0) == ["slimjobs-0"]


def test_ordinals_may_start_above_zero() -> None:
    assert names(StatefulSet("slimjobs", "demo", "nodes", 2, first=5), 6) == ["slimjobs-5", "slimjobs-6"]


def test_removed_pod_counts_all_lower_pods() -> None:
    assert names(THREE, 4) == [f"slimjobs-{ordinal}" for ordinal in range(5)]
    moved = StatefulSet("slimjobs", "demo", "nodes", 2, first=3)
    assert names(moved, 1) == ["slimjobs-1", "slimjobs-2", "slimjobs-3", "slimjobs-4"]


@pytest.mark.parametrize("ordinal", range(3))
def test_remaining_pods_exclude_removed_ones(ordinal: int) -> None:
    assert names(THREE, ordinal) == ["slimjobs-0", "slimjobs-1", "slimjobs-2"]


def test_peers_need_service_and_replicas() -> None:
    assert why_no_peers(THREE) == ""
    assert "has no serviceName" in why_no_peers(StatefulSet("slimjobs", "demo", "", 3))
    assert "has 0 replicas" in why_no_peers(StatefulSet("slimjobs", "demo", "nodes", 0))


@pytest.mark.parametrize(("ordinal", "replicas", "away"), [(4, 3, False), (5, 3, True), (1, 3, True), (5, 0, False)])
def test_pod_outside_replicas_is_scaled_away(ordinal: int, replicas: int, away: bool) -> None:
    assert is_scaled_away(StatefulSet("slimjobs", "demo", "nodes", replicas, first=2), ordinal) is away
