"""Services are scaled up when a run needs them, and down when they are idle."""

from __future__ import annotations

from collections.abc import Collection

import msgspec
import pytest

from slimjobs.core import ports
from slimjobs.core.supervisor.autoscaler import Autoscaler
from slimjobs.core.supervisor.service_cache import NOT_FOUND, ServiceCache

SECOND = 10**9
ASLEEP = ports.ObservedService("db", False, "it sleeps", 0, "v1", ports.Scaling(2, 0, 300))
AWAKE = msgspec.structs.replace(ASLEEP, ready=True, reason="", replicas=1, version="v2")


class Harness:
    """The services as seen, the leader's decisions on them, and a clock. `named`: those that definitions name."""

    def __init__(self, *services: ports.ObservedService) -> None:
        self.cache, self.autoscaler, self.now = ServiceCache(), Autoscaler(owns_services=True), 0
        self.cache.observe(ports.ServicesListed(services))
        self.number = 0
        self.named = {"db"}

    def due(self, *needed: str) -> list[ports.Scale]:
        found = list(self.autoscaler.due(self.cache, needed, self.named, self.now))
        if found:
            self.number = found[-1][0]
        return [scale for _, scale in found]

    def observe(self, service: ports.ObservedService) -> None:
        self.cache.observe(ports.ServiceChanged(service))

    def end(self, outcome: ports.Outcome) -> None:
        self.autoscaler.ended(self.number, outcome, self.now)

    def next_wake(self, *needed: str) -> int | None:
        return self.autoscaler.next_wake_ns(self.cache, needed)


def test_needed_service_is_scaled_up_once() -> None:
    harness = Harness(ASLEEP)
    assert harness.due() == []
    assert harness.due("db") == [ports.Scale("db", "v1", 2)]
    assert harness.due("db") == []
    harness.end(ports.Accepted())
    assert harness.due("db") == [], "it was accepted, and is not seen yet"
    harness.observe(msgspec.structs.replace(ASLEEP, replicas=2, version="v2"))
    assert harness.due("db") == []


@pytest.mark.parametrize(
    ("service", "needed"),
    [
        (msgspec.structs.replace(ASLEEP, scaling=None), ["db"]),
        (msgspec.structs.replace(ASLEEP, replicas=1), ["db"]),
        (AWAKE, ["db"]),
        (ASLEEP, ["cache"]),
        (ASLEEP, []),
    ],
)
def test_other_services_are_not_scaled_up(service: ports.ObservedService, needed: Collection[str]) -> None:
    assert Harness(service).due(*needed) == []


@pytest.mark.parametrize(("scaling", "replicas"), [(ports.Scaling(0), 1), (ports.Scaling(1, 3), 3)])
def test_wake_scales_to_ready_minimum(scaling: ports.Scaling, replicas: int) -> None:
    assert Harness(msgspec.structs.replace(ASLEEP, scaling=scaling)).due("db") == [ports.Scale("db", "v1", replicas)]


def test_idle_service_is_scaled_down() -> None:
    harness = Harness(AWAKE)
    assert harness.due("db") == []
    harness.now = 100 * SECOND
    assert harness.due("db") == []
    assert harness.due() == []
    harness.now = 399 * SECOND
    assert harness.due() == []
    assert harness.next_wake() == 400 * SECOND
    harness.now = 400 * SECOND
    assert harness.due() == [ports.Scale("db", "v2", 0)]


def test_service_without_dependents_is_left_alone() -> None:
    harness = Harness(AWAKE)
    harness.named = set()
    harness.due()
    harness.now = 1000 * SECOND
    assert harness.due() == []
    assert harness.next_wake() is None
    harness.due("db")  # a trigger named it, but no definition does
    harness.due()
    harness.now = 1300 * SECOND
    assert harness.due() == [ports.Scale("db", "v2", 0)]


def test_external_scale_up_restarts_idle_time() -> None:
    harness = Harness(ASLEEP)
    harness.due()
    for seconds, replicas in ((1000, 1), (1299, 2)):
        harness.now = seconds * SECOND
        harness.observe(msgspec.structs.replace(AWAKE, replicas=replicas, version=f"v{seconds}"))
        assert harness.due() == []
    harness.now = 1598 * SECOND
    assert harness.due() == []
    harness.now = 1599 * SECOND
    assert harness.due() == [ports.Scale("db", "v1299", 0)]


def test_idle_time_starts_when_last_need_ends() -> None:
    harness = Harness(AWAKE)
    assert harness.due("db") == []
    harness.now = 1000 * SECOND
    assert harness.due() == []
    harness.now += 299 * SECOND
    assert harness.due() == []
    harness.now += SECOND
    assert harness.due() == [ports.Scale("db", "v2", 0)]


def test_repeated_scale_ups_back_off() -> None:
    harness, requests = Harness(ASLEEP), 0
    for each in range(6000):  # ten minutes
        harness.now = each * SECOND // 10
        harness.observe(msgspec.structs.replace(ASLEEP, version=f"v{each}"))
        for _ in harness.due("db"):
            requests += 1
            harness.end(ports.Accepted())
    assert 20 < requests < 30
    harness.due()
    harness.observe(msgspec.structs.replace(ASLEEP, version="later"))
    assert harness.due("db") == [ports.Scale("db", "later", 2)]


def test_scale_down_counts_until_failure_or_change() -> None:
    harness = Harness(AWAKE)
    harness.due()
    harness.now = 300 * SECOND
    assert not harness.autoscaler.is_scaled_down("db", "v2")
    assert harness.due() == [ports.Scale("db", "v2", 0)]
    assert harness.autoscaler.is_scaled_down("db", "v2")
    harness.end(ports.Unavailable("no route"))
    assert not harness.autoscaler.is_scaled_down("db", "v2")
    harness.now += SECOND
    harness.due()
    harness.end(ports.Accepted())
    assert harness.autoscaler.is_scaled_down("db", "v2")
    assert not harness.autoscaler.is_scaled_down("db", "v3")
    harness.observe(msgspec.structs.replace(ASLEEP, version="v3"))
    assert harness.due("db") == [ports.Scale("db", "v3", 2)], "somebody needs it by now, and is not kept waiting"


def test_new_leader_restarts_idle_time() -> None:
    harness = Harness(AWAKE)
    harness.due()
    harness.autoscaler.on_elected()
    harness.now = 300 * SECOND
    assert harness.due() == []
    harness.now = 600 * SECOND
    assert harness.due() == [ports.Scale("db", "v2", 0)]


def test_scale_down_stops_at_minimum() -> None:
    harness = Harness(msgspec.structs.replace(AWAKE, replicas=3, scaling=ports.Scaling(3, 1, 10)))
    harness.due()
    harness.now = 10 * SECOND
    assert harness.due() == [ports.Scale("db", "v2", 1)]
    harness.end(ports.Accepted())
    harness.observe(msgspec.structs.replace(AWAKE, replicas=1, version="v3", scaling=ports.Scaling(3, 1, 10)))
    assert harness.due() == []
    assert harness.next_wake() is None


def test_concurrent_change_wins() -> None:
    harness = Harness(ASLEEP)
    harness.due("db")
    harness.end(ports.Missing())
    assert harness.due("db") == [], "no further request names this version"
    harness.observe(msgspec.structs.replace(ASLEEP, version="v2"))
    assert harness.due("db") == [ports.Scale("db", "v2", 2)], "somebody else changed it, and it still sleeps"


@pytest.mark.parametrize("outcome", [ports.Unavailable("forbidden"), ports.Rejected("forbidden")])
def test_retries_back_off_from_1_to_30_seconds(outcome: ports.Outcome) -> None:
    harness = Harness(ASLEEP)
    for wait in (1, 2, 4, 8, 16, 30, 30):
        assert harness.due("db") == [ports.Scale("db", "v1", 2)]
        harness.end(outcome)
        assert harness.autoscaler.error("db") == "forbidden"
        assert harness.due("db") == []
        assert harness.next_wake("db") == harness.now + wait * SECOND
        harness.now += wait * SECOND
    harness.observe(AWAKE)
    harness.due("db")
    assert harness.autoscaler.error("db") == ""


def test_outcome_of_earlier_term_is_ignored() -> None:
    harness = Harness(ASLEEP)
    harness.due("db")
    before = harness.number
    harness.autoscaler.on_elected()
    assert harness.due("db") == [ports.Scale("db", "v1", 2)]
    assert harness.number != before
    harness.autoscaler.ended(before, ports.Unavailable("late"), 0)
    assert harness.autoscaler.error("db") == ""


def test_deleted_service_is_forgotten() -> None:
    harness = Harness(ASLEEP)
    harness.due("db")
    harness.end(ports.Unavailable("forbidden"))
    harness.cache.observe(ports.ServiceVanished("db"))
    assert harness.due("db") == []
    assert harness.autoscaler.error("db") == ""
    assert harness.cache.readiness("db") == (False, NOT_FOUND)


def test_cache_is_kept_while_watch_is_down() -> None:
    harness = Harness(AWAKE)
    harness.cache.observe(ports.DiscoveryUnavailable("services", "no route"))
    assert harness.cache.readiness("db") == (True, "")
    assert harness.cache.watch_error == "no route"
    harness.cache.observe(ports.ServicesListed(()))
    assert harness.cache.watch_error == ""
    assert harness.cache.readiness("db") == (False, NOT_FOUND)
