"""What was last seen of each object, and when an object that is missing from a list counts as gone."""

from __future__ import annotations

import msgspec
import pytest

from slimjobs.core.orchestrators.ports import Changed, Listed, ObservedJob, Phase, Unobserved, Vanished
from slimjobs.core.supervisor.job_cache import JobCache
from slimjobs.eventlog.events.runs import RunId

ONE, TWO = RunId(b"1" * 10), RunId(b"2" * 10)
LOST = Unobserved("connection lost")


def job(run: RunId, *, uid: str = "uid", cluster: str = "c1", phase: Phase = Phase.SUSPENDED) -> ObservedJob:
    return ObservedJob("name", uid, cluster, run, phase)


OLDER = job(ONE, uid="older")
ENDING = msgspec.structs.replace(OLDER, ending=True)


def mirror_of(
    *observations: Listed | Changed | Vanished | Unobserved, bound: frozenset[RunId] = frozenset()
) -> JobCache:
    mirror = JobCache()
    for observation in observations:
        mirror.observe("c1", observation, lambda: set(bound))
    return mirror


def test_a_list_shows_what_is_there_and_makes_the_mirror_current() -> None:
    mirror = mirror_of(LOST, Listed((job(ONE), job(TWO))))
    assert mirror.listed
    assert mirror.get(ONE).job == job(ONE)
    assert mirror.get(TWO).job == job(TWO)


def test_what_a_new_list_does_not_show_any_more_is_worth_a_look() -> None:
    mirror = mirror_of(Listed((job(ONE), job(TWO))), LOST)
    assert mirror.observe("c1", Listed((job(TWO),)), set) == sorted((ONE, TWO))


def test_a_bound_run_that_is_not_in_the_list_is_gone() -> None:
    assert mirror_of(LOST, Listed(()), bound=frozenset({ONE})).get(ONE).gone


def test_what_was_known_of_it_stays_known() -> None:
    mirror = mirror_of(Changed(job(ONE, phase=Phase.SUCCEEDED)), LOST, Listed(()), bound=frozenset({ONE}))
    assert mirror.get(ONE).job == job(ONE, phase=Phase.SUCCEEDED)
    assert mirror.get(ONE).gone


def test_a_list_begun_before_an_object_was_created_does_not_make_it_vanish() -> None:
    mirror = mirror_of(LOST)
    mirror.on_seen(job(ONE))
    mirror.observe("c1", Listed(()), lambda: {ONE})
    assert not mirror.get(ONE).gone
    assert mirror.get(ONE).job == job(ONE)


def test_but_the_next_list_does() -> None:
    mirror = mirror_of(LOST)
    mirror.on_seen(job(ONE))
    for observation in (Listed(()), LOST, Listed(())):
        mirror.observe("c1", observation, lambda: {ONE})
    assert mirror.get(ONE).gone


def test_an_unbound_object_that_is_not_in_the_list_was_never_there() -> None:
    seen = mirror_of(Changed(job(ONE)), LOST, Listed(())).get(ONE)
    assert (seen.job, seen.gone) == (None, False)


def test_unobserved_concludes_nothing_from_absence() -> None:
    mirror = mirror_of(LOST, Listed((job(ONE),)), LOST)
    assert mirror.watch_error == "connection lost"
    assert mirror.get(ONE).job == job(ONE)


def test_another_object_under_the_name_replaces_what_was_seen() -> None:
    mirror = mirror_of(Changed(job(ONE)), Changed(job(ONE, uid="another")))
    assert mirror.get(ONE).job == job(ONE, uid="another")


def test_the_end_of_an_earlier_object_does_not_end_the_one_that_is_there() -> None:
    mirror = mirror_of(Changed(job(ONE, uid="another")), Vanished(job(ONE)))
    assert not mirror.get(ONE).gone


@pytest.mark.parametrize(
    "late", [(Changed(OLDER),), (Changed(OLDER), Vanished(OLDER)), (LOST, Changed(OLDER)), (Vanished(OLDER),)]
)
def test_what_the_watch_tells_late_of_an_earlier_object_says_nothing_of_the_one_that_was_answered(
    late: tuple[Changed | Vanished | Unobserved, ...],
) -> None:
    mirror = mirror_of(LOST, Listed(()))
    mirror.on_response(job(ONE))
    for observation in late:
        assert mirror.observe("c1", observation, lambda: {ONE}) == []
    assert (mirror.get(ONE).job, mirror.get(ONE).gone) == (job(ONE), False)


def test_a_list_begun_before_an_answer_may_show_an_earlier_object_and_the_next_may_not() -> None:
    mirror = mirror_of(LOST)
    mirror.on_response(job(ONE))
    mirror.observe("c1", Listed((OLDER,)), lambda: {ONE})
    assert mirror.get(ONE).job == job(ONE)
    mirror.observe("c1", LOST, lambda: {ONE})
    mirror.observe("c1", Listed((OLDER,)), lambda: {ONE})
    assert mirror.get(ONE).job == OLDER


def test_once_the_watch_has_told_of_it_another_one_came_later() -> None:
    mirror = mirror_of(LOST, Listed(()))
    mirror.on_response(job(ONE))
    for observation in (Changed(job(ONE)), Changed(job(ONE, uid="later"))):
        assert mirror.observe("c1", observation, lambda: {ONE}) == [ONE]
    assert mirror.get(ONE).job == job(ONE, uid="later")


def test_an_object_that_vanished_shows_its_last() -> None:
    seen = mirror_of(Changed(job(ONE)), Vanished(job(ONE, phase=Phase.FAILED))).get(ONE)
    assert seen.gone
    assert seen.job == job(ONE, phase=Phase.FAILED)


def test_another_clusters_objects_are_not_seen() -> None:
    other = job(ONE, cluster="c2")
    seen = mirror_of(Listed((other,)), Changed(other), Vanished(other)).get(ONE)
    assert (seen.job, seen.gone) == (None, False)


def test_what_appears_while_no_list_is_made_is_in_no_book() -> None:
    assert not mirror_of(LOST, Listed((job(ONE),)), Changed(job(TWO)))._since_list_began


def test_what_is_forgotten_leaves_nothing_behind() -> None:
    mirror = mirror_of(LOST)
    for number in range(1000):
        run = RunId(number.to_bytes(10, "big"))
        mirror.on_response(job(run))
        mirror.forget(run)
    assert not mirror._seen
    assert not mirror._since_list_began
    assert not mirror._ahead_of_watch


# Created again ------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    "told",
    [(Changed(ENDING), Changed(job(ONE))), (Listed((ENDING, job(ONE))),), (Listed((job(ONE), ENDING)),)],
    ids=["changes", "list", "list in another order"],
)
def test_what_runs_of_an_object_that_was_made_anew_is_remembered_until_it_does_not(
    told: tuple[Listed | Changed, ...],
) -> None:
    mirror = mirror_of(*told)
    assert mirror.get(ONE).job == job(ONE)
    assert mirror.still_runs(ONE)
    assert mirror.observe("c1", Changed(ENDING), set) == []
    assert mirror.get(ONE).job == job(ONE)
    assert mirror.observe("c1", Vanished(ENDING), set) == [ONE]
    assert mirror.get(ONE).job == job(ONE)
    assert not mirror.still_runs(ONE)


def test_a_list_without_it_says_that_it_runs_no_more() -> None:
    assert not mirror_of(Changed(ENDING), Changed(job(ONE)), LOST, Listed((job(ONE),))).still_runs(ONE)
