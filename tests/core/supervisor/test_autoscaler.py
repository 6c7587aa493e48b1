"""When services are woken and put to sleep, by what is seen of them and by who needs them."""

from __future__ import annotations

from collections.abc import Collection

import msgspec
import pytest

from slimjobs.core.orchestrators.ports import (
    Accepted,
    DiscoveryUnavailable,
    Missing,
    ObservedService,
    Outcome,
    Rejected,
    Scale,
    Scaling,
    ServiceChanged,
    ServicesListed,
    ServiceVanished,
    Unavailable,
)
from slimjobs.core.supervisor.autoscaler import Autoscaler
from slimjobs.core.supervisor.service_cache import NOT_FOUND, ServiceCache

SECOND = 10**9
ASLEEP = ObservedService("db", False, "it sleeps", 0, "v1", Scaling(2, 0, 300))
AWAKE = msgspec.structs.replace(ASLEEP, ready=True, reason="", replicas=1, version="v2")


class Around:
    """The services as seen, the leader's decisions on them, and a clock. `named`: those that definitions name."""

    def __init__(self, *services: ObservedService) -> None:
        self.picture, self.waking, self.now = ServiceCache(), Autoscaler(), 0
        self.picture.observe(ServicesListed(services))
        self.number = 0
        self.named = {"db"}

    def due(self, *needed: str) -> list[Scale]:
        found = list(self.waking.due(self.picture, needed, self.named, self.now))
        if found:
            self.number = found[-1][0]
        return [scale for _, scale in found]

    def sees(self, service: ObservedService) -> None:
        self.picture.observe(ServiceChanged(service))

    def ends(self, outcome: Outcome) -> None:
        self.waking.ended(self.number, outcome, self.now)

    def next_wake(self, *needed: str) -> int | None:
        return self.waking.next_wake_ns(self.picture, needed)


def test_what_is_needed_and_sleeps_is_woken_once() -> None:
    around = Around(ASLEEP)
    assert around.due() == []
    assert around.due("db") == [Scale("db", "v1", 2)]
    assert around.due("db") == []
    around.ends(Accepted())
    assert around.due("db") == [], "it was accepted, and is not seen yet"
    around.sees(msgspec.structs.replace(ASLEEP, replicas=2, version="v2"))
    assert around.due("db") == []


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
def test_nothing_else_is_woken(service: ObservedService, needed: Collection[str]) -> None:
    assert Around(service).due(*needed) == []


@pytest.mark.parametrize(("scaling", "replicas"), [(Scaling(0), 1), (Scaling(1, 3), 3)])
def test_who_is_woken_has_as_many_as_it_takes_to_be_ready(scaling: Scaling, replicas: int) -> None:
    assert Around(msgspec.structs.replace(ASLEEP, scaling=scaling)).due("db") == [Scale("db", "v1", replicas)]


def test_what_nobody_has_needed_for_its_time_is_put_to_sleep() -> None:
    around = Around(AWAKE)
    assert around.due("db") == []
    around.now = 100 * SECOND
    assert around.due("db") == []
    assert around.due() == []
    around.now = 399 * SECOND
    assert around.due() == []
    assert around.next_wake() == 400 * SECOND
    around.now = 400 * SECOND
    assert around.due() == [Scale("db", "v2", 0)]


def test_what_no_job_depends_on_is_left_alone_until_one_does() -> None:
    around = Around(AWAKE)
    around.named = set()
    around.due()
    around.now = 1000 * SECOND
    assert around.due() == []
    assert around.next_wake() is None
    around.due("db")  # a trigger named it, but no definition does
    around.due()
    around.now = 1300 * SECOND
    assert around.due() == [Scale("db", "v2", 0)]


def test_what_somebody_else_woke_or_enlarged_has_its_time_too() -> None:
    around = Around(ASLEEP)
    around.due()
    for seconds, replicas in ((1000, 1), (1299, 2)):
        around.now = seconds * SECOND
        around.sees(msgspec.structs.replace(AWAKE, replicas=replicas, version=f"v{seconds}"))
        assert around.due() == []
    around.now = 1598 * SECOND
    assert around.due() == []
    around.now = 1599 * SECOND
    assert around.due() == [Scale("db", "v1299", 0)]


def test_the_time_begins_when_the_last_need_ends_however_long_nobody_looked() -> None:
    around = Around(AWAKE)
    assert around.due("db") == []
    around.now = 1000 * SECOND
    assert around.due() == []
    around.now += 299 * SECOND
    assert around.due() == []
    around.now += SECOND
    assert around.due() == [Scale("db", "v2", 0)]


def test_who_is_put_back_to_zero_while_it_is_needed_is_woken_less_and_less_often() -> None:
    around, asked = Around(ASLEEP), 0
    for each in range(6000):  # ten minutes
        around.now = each * SECOND // 10
        around.sees(msgspec.structs.replace(ASLEEP, version=f"v{each}"))
        for _ in around.due("db"):
            asked += 1
            around.ends(Accepted())
    assert 20 < asked < 30
    around.due()
    around.sees(msgspec.structs.replace(ASLEEP, version="later"))
    assert around.due("db") == [Scale("db", "later", 2)]


def test_what_is_being_put_to_sleep_is_known_until_it_failed_or_another_version_is_seen() -> None:
    around = Around(AWAKE)
    around.due()
    around.now = 300 * SECOND
    assert not around.waking.is_scaled_down("db", "v2")
    assert around.due() == [Scale("db", "v2", 0)]
    assert around.waking.is_scaled_down("db", "v2")
    around.ends(Unavailable("no route"))
    assert not around.waking.is_scaled_down("db", "v2")
    around.now += SECOND
    around.due()
    around.ends(Accepted())
    assert around.waking.is_scaled_down("db", "v2")
    assert not around.waking.is_scaled_down("db", "v3")
    around.sees(msgspec.structs.replace(ASLEEP, version="v3"))
    assert around.due("db") == [Scale("db", "v3", 2)], "somebody needs it by now, and is not kept waiting"


def test_a_new_leader_begins_to_count_anew() -> None:
    around = Around(AWAKE)
    around.due()
    around.waking.on_elected()
    around.now = 300 * SECOND
    assert around.due() == []
    around.now = 600 * SECOND
    assert around.due() == [Scale("db", "v2", 0)]


def test_it_sleeps_at_its_minimum() -> None:
    around = Around(msgspec.structs.replace(AWAKE, replicas=3, scaling=Scaling(3, 1, 10)))
    around.due()
    around.now = 10 * SECOND
    assert around.due() == [Scale("db", "v2", 1)]
    around.ends(Accepted())
    around.sees(msgspec.structs.replace(AWAKE, replicas=1, version="v3", scaling=Scaling(3, 1, 10)))
    assert around.due() == []
    assert around.next_wake() is None


def test_who_scaled_it_meanwhile_wins() -> None:
    around = Around(ASLEEP)
    around.due("db")
    around.ends(Missing())
    assert around.due("db") == [], "of this version nothing more can be asked"
    around.sees(msgspec.structs.replace(ASLEEP, version="v2"))
    assert around.due("db") == [Scale("db", "v2", 2)], "somebody else changed it, and it still sleeps"


@pytest.mark.parametrize("outcome", [Unavailable("forbidden"), Rejected("forbidden")])
def test_what_failed_is_tried_again_from_one_to_thirty_seconds_apart(outcome: Outcome) -> None:
    around = Around(ASLEEP)
    for wait in (1, 2, 4, 8, 16, 30, 30):
        assert around.due("db") == [Scale("db", "v1", 2)]
        around.ends(outcome)
        assert around.waking.error("db") == "forbidden"
        assert around.due("db") == []
        assert around.next_wake("db") == around.now + wait * SECOND
        around.now += wait * SECOND
    around.sees(AWAKE)
    around.due("db")
    assert around.waking.error("db") == ""


def test_an_outcome_of_an_earlier_reign_says_nothing() -> None:
    around = Around(ASLEEP)
    around.due("db")
    before = around.number
    around.waking.on_elected()
    assert around.due("db") == [Scale("db", "v1", 2)]
    assert around.number != before
    around.waking.ended(before, Unavailable("late"), 0)
    assert around.waking.error("db") == ""


def test_what_vanishes_is_forgotten() -> None:
    around = Around(ASLEEP)
    around.due("db")
    around.ends(Unavailable("forbidden"))
    around.picture.observe(ServiceVanished("db"))
    assert around.due("db") == []
    assert around.waking.error("db") == ""
    assert around.picture.readiness("db") == (False, NOT_FOUND)


def test_what_was_seen_stays_so_while_nothing_can_be_seen() -> None:
    around = Around(AWAKE)
    around.picture.observe(DiscoveryUnavailable("services", "no route"))
    assert around.picture.readiness("db") == (True, "")
    assert around.picture.watch_error == "no route"
    around.picture.observe(ServicesListed(()))
    assert around.picture.watch_error == ""
    assert around.picture.readiness("db") == (False, NOT_FOUND)
