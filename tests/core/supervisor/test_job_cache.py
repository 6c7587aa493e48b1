"""What was last seen of each object, and when an object that is missing from a list counts as gone."""

from __future__ import annotations

import msgspec
import pytest

from slimjobs.core.ports import Changed, Listed, ObservedJob, Phase, Unobserved, Vanished
from slimjobs.core.supervisor.job_cache import JobCache
from slimjobs.eventlog.events.runs import RunId

ONE, TWO = RunId(b"1" * 10), RunId(b"2" * 10)
LOST = Unobserved("connection lost")


def job(run: RunId, *, uid: str = "uid", cluster: str = "c1", phase: Phase = Phase.SUSPENDED) -> ObservedJob:
    return ObservedJob("name", uid, cluster, run, phase)


OLDER = job(ONE, uid="older")
ENDING = msgspec.structs.replace(OLDER, ending=True)


def cache_of(
    *observations: Listed | Changed | Vanished | Unobserved, bound: frozenset[RunId] = frozenset()
) -> JobCache:
    cache = JobCache()
    for observation in observations:
        cache.observe("c1", observation, lambda: set(bound))
    return cache


def test_list_fills_cache() -> None:
    cache = cache_of(LOST, Listed((job(ONE), job(TWO))))
    assert cache.listed
    assert cache.get(ONE).job == job(ONE)
    assert cache.get(TWO).job == job(TWO)


def test_relist_marks_missing_runs_dirty() -> None:
    cache = cache_of(Listed((job(ONE), job(TWO))), LOST)
    assert cache.observe("c1", Listed((job(TWO),)), set) == sorted((ONE, TWO))


def test_unlisted_bound_object_is_gone() -> None:
    assert cache_of(LOST, Listed(()), bound=frozenset({ONE})).get(ONE).gone


def test_unlisted_object_keeps_last_state() -> None:
    cache = cache_of(Changed(job(ONE, phase=Phase.SUCCEEDED)), LOST, Listed(()), bound=frozenset({ONE}))
    assert cache.get(ONE).job == job(ONE, phase=Phase.SUCCEEDED)
    assert cache.get(ONE).gone


def test_object_created_during_list_is_kept() -> None:
    cache = cache_of(LOST)
    cache.on_seen(job(ONE))
    cache.observe("c1", Listed(()), lambda: {ONE})
    assert not cache.get(ONE).gone
    assert cache.get(ONE).job == job(ONE)


def test_object_missing_from_second_list_is_gone() -> None:
    cache = cache_of(LOST)
    cache.on_seen(job(ONE))
    for observation in (Listed(()), LOST, Listed(())):
        cache.observe("c1", observation, lambda: {ONE})
    assert cache.get(ONE).gone


def test_unlisted_unbound_object_is_forgotten() -> None:
    seen = cache_of(Changed(job(ONE)), LOST, Listed(())).get(ONE)
    assert (seen.job, seen.gone) == (None, False)


def test_watch_failure_keeps_cache() -> None:
    cache = cache_of(LOST, Listed((job(ONE),)), LOST)
    assert cache.watch_error == "connection lost"
    assert cache.get(ONE).job == job(ONE)


def test_new_uid_replaces_cached_object() -> None:
    cache = cache_of(Changed(job(ONE)), Changed(job(ONE, uid="another")))
    assert cache.get(ONE).job == job(ONE, uid="another")


def test_deletion_of_older_uid_is_ignored() -> None:
    cache = cache_of(Changed(job(ONE, uid="another")), Vanished(job(ONE)))
    assert not cache.get(ONE).gone


@pytest.mark.parametrize(
    "late", [(Changed(OLDER),), (Changed(OLDER), Vanished(OLDER)), (LOST, Changed(OLDER)), (Vanished(OLDER),)]
)
def test_response_wins_over_stale_watch(
    late: tuple[Changed | Vanished | Unobserved, ...],
) -> None:
    cache = cache_of(LOST, Listed(()))
    cache.on_response(job(ONE))
    for observation in late:
        assert cache.observe("c1", observation, lambda: {ONE}) == []
    assert (cache.get(ONE).job, cache.get(ONE).gone) == (job(ONE), False)


def test_response_wins_over_earlier_list_only() -> None:
    cache = cache_of(LOST)
    cache.on_response(job(ONE))
    cache.observe("c1", Listed((OLDER,)), lambda: {ONE})
    assert cache.get(ONE).job == job(ONE)
    cache.observe("c1", LOST, lambda: {ONE})
    cache.observe("c1", Listed((OLDER,)), lambda: {ONE})
    assert cache.get(ONE).job == OLDER


def test_watch_wins_once_it_has_caught_up() -> None:
    cache = cache_of(LOST, Listed(()))
    cache.on_response(job(ONE))
    for observation in (Changed(job(ONE)), Changed(job(ONE, uid="later"))):
        assert cache.observe("c1", observation, lambda: {ONE}) == [ONE]
    assert cache.get(ONE).job == job(ONE, uid="later")


def test_vanished_object_keeps_last_state() -> None:
    seen = cache_of(Changed(job(ONE)), Vanished(job(ONE, phase=Phase.FAILED))).get(ONE)
    assert seen.gone
    assert seen.job == job(ONE, phase=Phase.FAILED)


def test_objects_of_other_clusters_are_ignored() -> None:
    other = job(ONE, cluster="c2")
    seen = cache_of(Listed((other,)), Changed(other), Vanished(other)).get(ONE)
    assert (seen.job, seen.gone) == (None, False)


def test_changes_between_lists_are_not_tracked() -> None:
    assert not cache_of(LOST, Listed((job(ONE),)), Changed(job(TWO)))._since_list_began


def test_forget_leaks_nothing() -> None:
    cache = cache_of(LOST)
    for number in range(1000):
        run = RunId(number.to_bytes(10, "big"))
        cache.on_response(job(run))
        cache.forget(run)
    assert not cache._seen
    assert not cache._since_list_began
    assert not cache._ahead_of_watch


# Created again ------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    "observations",
    [(Changed(ENDING), Changed(job(ONE))), (Listed((ENDING, job(ONE))),), (Listed((job(ONE), ENDING)),)],
    ids=["changes", "list", "list in another order"],
)
def test_replaced_object_is_tracked_until_gone(
    observations: tuple[Listed | Changed, ...],
) -> None:
    cache = cache_of(*observations)
    assert cache.get(ONE).job == job(ONE)
    assert cache.still_runs(ONE)
    assert cache.observe("c1", Changed(ENDING), set) == []
    assert cache.get(ONE).job == job(ONE)
    assert cache.observe("c1", Vanished(ENDING), set) == [ONE]
    assert cache.get(ONE).job == job(ONE)
    assert not cache.still_runs(ONE)


def test_relist_drops_replaced_object() -> None:
    assert not cache_of(Changed(ENDING), Changed(job(ONE)), LOST, Listed((job(ONE),))).still_runs(ONE)
