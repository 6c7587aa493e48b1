"""The supervisor's bookkeeping: one effect for each run, growing pauses between attempts, 32 at once, late outcomes."""

from __future__ import annotations

import msgspec
import pytest

from slimjobs.core.orchestrators.kubernetes.api import MAX_CONCURRENT_CALLS
from slimjobs.core.orchestrators.ports import (
    Accepted,
    AlreadyExists,
    Changed,
    Create,
    Created,
    Delete,
    Effect,
    Expire,
    Job,
    Listed,
    Missing,
    ObservedJob,
    Outcome,
    Phase,
    Rejected,
    Release,
    Unavailable,
    Unobserved,
    Vanished,
)
from slimjobs.core.supervisor.expiries import QUIET_SECONDS
from slimjobs.core.supervisor.plan import Step
from slimjobs.core.supervisor.supervisor import (
    EXPIRY_GRACE_SECONDS,
    MAX_CONCURRENT_EFFECTS,
    MAX_CONCURRENT_EXPIRIES,
    RunLookup,
    Supervisor,
)
from slimjobs.eventlog.events.definitions import Definition
from slimjobs.eventlog.events.record import Event, Record
from slimjobs.eventlog.events.runs import RunAdmitted, RunBound, RunDeleted, RunGone, RunId, RunsExpired, RunSucceeded
from slimjobs.projections.runs.desired import Desired

SECOND = 1_000_000_000
RUN = RunId(b"0123456789")


TTL_SECONDS = 600


def lookup(ttl_seconds: int = TTL_SECONDS) -> RunLookup:
    def job(run: RunId) -> Job:
        return Job("name", "c1", run, "fib", "", Definition())

    return RunLookup(job, lambda _: ttl_seconds, lambda _: "name")


class Books:
    """A supervisor, and a leader that starts every effect that it plans."""

    def __init__(self) -> None:
        self.supervisor = Supervisor(Desired())
        self.supervisor.observe("c1", Listed(()))
        self.now = 0

    def commit(self, *events: Event) -> None:
        self.supervisor.commit(Record(0, "test", events))

    def look(self) -> list[tuple[int, Effect]]:
        started = []
        for run in self.supervisor.due(self.now):
            step = self.supervisor.step(run, self.now)
            if step is Step.CHECK_ORPHAN:
                step = Step.NOTHING if self.supervisor.leave_to_expire(run, self.now) else Step.DELETE
            if step is Step.EXPIRE:
                self.supervisor.expire_later(run, lookup(), self.now)
            elif step is not Step.NOTHING:
                started.append(self.supervisor.start(run, step, lookup(), self.now))
        while (expired := self.supervisor.next_to_expire(self.now)) is not None:
            if self.supervisor.step(expired, self.now) is Step.EXPIRE:
                started.append(self.supervisor.start(expired, Step.EXPIRE, lookup(), self.now))
        return [each for each in started if each is not None]

    def later(self) -> tuple[int, Effect]:
        """The only effect after a quiet moment."""
        self.now += QUIET_SECONDS * SECOND
        return self.only()

    def only(self) -> tuple[int, Effect]:
        (started,) = self.look()
        return started

    def end(self, effect_id: int, outcome: Outcome) -> None:
        self.supervisor.ended(effect_id, outcome, self.now, self.now // 1_000_000)


def observed(run: RunId = RUN, *, uid: str = "uid", cluster: str = "c1", phase: Phase = Phase.SUSPENDED) -> ObservedJob:
    return ObservedJob("name", uid, cluster, run, phase)


@pytest.fixture
def books() -> Books:
    books = Books()
    books.commit(RunAdmitted(RUN))
    return books


def test_a_run_is_created_released_expired_and_forgotten(books: Books) -> None:
    effect_id, effect = books.only()
    assert effect == Create(Job("name", "c1", RUN, "fib", "", Definition()))
    books.end(effect_id, Created(observed()))
    assert books.look() == [], "it is released only once it is bound"
    books.commit(RunBound(RUN, "uid"))
    effect_id, effect = books.only()
    assert effect == Release(RUN, "name", "uid")
    books.end(effect_id, Accepted())
    books.commit(RunSucceeded(RUN))
    effect_id, effect = books.later()
    assert effect == Expire(RUN, "name", "uid", TTL_SECONDS)
    books.end(effect_id, Accepted())
    books.supervisor.observe("c1", Vanished(observed(phase=Phase.SUCCEEDED)))
    books.commit(RunsExpired((RUN,)))
    assert books.look() == []
    assert not books.supervisor._progress
    assert not books.supervisor._expiring
    assert not books.supervisor.cache._seen


def test_what_is_over_when_the_state_is_made_anew_is_forgotten(books: Books) -> None:
    effect_id, _ = books.only()
    books.end(effect_id, Created(observed()))
    books.commit(RunBound(RUN, "uid"), RunSucceeded(RUN))
    effect_id, _ = books.later()
    books.end(effect_id, Accepted())
    books.supervisor.on_step_down()
    books.supervisor.follow()
    assert books.supervisor._expiring
    books.supervisor.reset(Desired())
    books.supervisor.follow()
    assert not books.supervisor._expiring
    assert not books.supervisor._progress


def test_only_one_effect_of_a_run_is_under_way(books: Books) -> None:
    books.only()
    books.supervisor.observe("c1", Changed(observed()))
    books.commit(RunBound(RUN, "uid"))
    books.commit(RunDeleted(RUN))
    assert books.look() == []


def test_when_it_ends_the_plan_is_made_anew(books: Books) -> None:
    effect_id, _ = books.only()
    books.commit(RunBound(RUN, "uid"))
    books.commit(RunDeleted(RUN))
    books.end(effect_id, Created(observed()))
    assert books.only()[1] == Delete(RUN, "name", "uid")


@pytest.mark.parametrize("outcome", [Accepted(), Created(observed()), Missing(), Unavailable("?"), Rejected("?")])
def test_the_outcome_of_an_unknown_effect_and_a_second_outcome_change_nothing(books: Books, outcome: Outcome) -> None:
    effect_id, _ = books.only()
    books.end(effect_id, Created(observed()))
    books.look()
    books.end(effect_id, outcome)
    books.end(999, outcome)
    assert books.look() == []


def test_what_may_pass_is_tried_again_from_1_to_30_seconds_apart(books: Books) -> None:
    waits = []
    for _ in range(8):
        effect_id, _ = books.only()
        books.end(effect_id, Unavailable("quota"))
        assert books.look() == []
        due = books.supervisor.next_due_ns()
        assert due is not None
        waits.append((due - books.now) / SECOND)
        books.now = due - 1
        assert books.look() == []
        books.now = due
    assert all(least <= wait < 1.5 * least for least, wait in zip((1, 2, 4, 8, 16), waits[:5], strict=True))
    assert waits[5:] == [30, 30, 30]


def test_effects_that_are_refused_together_come_back_apart_and_no_sooner_than_asked() -> None:
    books = Books()
    books.commit(*(RunAdmitted(RunId(number.to_bytes(10, "big"))) for number in range(MAX_CONCURRENT_EFFECTS)))
    for effect_id, _ in books.look():
        books.end(effect_id, Unavailable("too many requests", retry_after_seconds=10))
    by_second = []
    for second in range(1, 16):
        books.now = second * SECOND - 1
        by_second.append(len(books.look()))
    assert not any(by_second[:10])
    assert all(by_second[10:])
    assert sum(by_second) == MAX_CONCURRENT_EFFECTS


def test_trouble_is_told_since_it_began_and_over_with_the_next_success(books: Books) -> None:
    for detail in ("first", "second"):
        books.now += 40 * SECOND
        books.end(books.only()[0], Unavailable(detail))
    assert books.supervisor.error(RUN) == ("second", 40_000)
    books.now += 40 * SECOND
    books.end(books.only()[0], Created(observed()))
    assert books.supervisor.error(RUN) == ("", -1)


def test_a_change_of_what_is_wanted_does_not_wait_for_the_next_try() -> None:
    books = Books()
    books.commit(RunAdmitted(RUN), RunBound(RUN, "uid"))
    books.end(books.only()[0], Unavailable("busy"))
    books.commit(RunDeleted(RUN))
    assert books.only()[1] == Delete(RUN, "name", "uid")


def test_a_creation_refused_for_good_is_not_tried_again(books: Books) -> None:
    books.end(books.only()[0], Rejected("no such field"))
    assert books.supervisor.rejected(RUN) == "no such field"
    books.now += 100 * SECOND
    assert books.look() == []


def test_where_nothing_was_seen_in_this_reign_a_run_waits_for_that(books: Books) -> None:
    books.supervisor.on_elected()
    books.supervisor.observe("c1", Unobserved("the runner cannot be reached"))
    assert books.supervisor.error(RUN)[0] == "the runner cannot be reached"
    assert books.supervisor.error(RunId(b"9" * 10))[0] == ""


def test_what_was_refused_in_another_reign_is_asked_for_anew(books: Books) -> None:
    books.end(books.only()[0], Rejected("denied by a policy"))
    books.supervisor.on_step_down()
    books.supervisor.follow()
    books.supervisor.on_elected()
    books.supervisor.observe("c1", Listed(()))
    assert books.supervisor.rejected(RUN) == ""
    assert isinstance(books.only()[1], Create)


def test_a_release_refused_for_good_is_tried_again_since_nothing_else_can_be_done() -> None:
    books = Books()
    books.commit(RunAdmitted(RUN), RunBound(RUN, "uid"))
    books.end(books.only()[0], Rejected("?"))
    books.now += 3 * SECOND // 2
    assert books.only()[1] == Release(RUN, "name", "uid")


@pytest.mark.parametrize("other", [observed(RunId(b"9" * 10)), observed(cluster="c2")])
def test_a_name_that_another_object_has_taken_is_waited_for(books: Books, other: ObservedJob) -> None:
    books.end(books.only()[0], AlreadyExists(other))
    assert books.supervisor.error(RUN)[0] == "'name' already exists and belongs to somebody else"
    assert books.supervisor.cache.get(RUN).job is None, "it is not ours"
    books.now += 3 * SECOND // 2
    assert isinstance(books.only()[1], Create)


def test_our_own_object_under_the_name_is_ours(books: Books) -> None:
    books.end(books.only()[0], AlreadyExists(observed()))
    assert books.supervisor.cache.get(RUN).job == observed()
    assert books.look() == []


def test_an_own_object_that_is_ending_is_waited_for_and_then_made_anew(books: Books) -> None:
    ending = ObservedJob("name", "uid", "c1", RUN, Phase.SUSPENDED, ending=True)
    books.end(books.only()[0], AlreadyExists(ending))
    assert books.look() == []
    books.supervisor.observe("c1", Vanished(ending))
    assert isinstance(books.only()[1], Create)


def test_missing_says_that_the_object_is_gone() -> None:
    books = Books()
    books.commit(RunAdmitted(RUN), RunBound(RUN, "uid"))
    books.end(books.only()[0], Missing())
    assert books.supervisor.cache.get(RUN).gone
    assert books.look() == [], "it is never created again"


@pytest.mark.parametrize("outcome", [Accepted(), Missing()])
def test_a_deletion_is_accepted_when_it_was_taken_on_or_there_is_nothing_left(outcome: Outcome) -> None:
    books = Books()
    books.commit(RunAdmitted(RUN), RunBound(RUN, "uid"))
    books.look()
    books.commit(RunDeleted(RUN))
    assert not books.supervisor.deletion_accepted(RUN)
    books.end(1, Accepted())
    effect_id, effect = books.only()
    assert isinstance(effect, Delete)
    books.end(effect_id, outcome)
    assert books.supervisor.deletion_accepted(RUN)
    books.commit(RunGone(RUN))


def test_at_most_32_effects_are_under_way_and_whoever_waits_has_its_turn() -> None:
    books = Books()
    runs = [RunId(number.to_bytes(10, "big")) for number in range(100)]
    books.commit(*map(RunAdmitted, runs))
    started = books.look()
    assert len(started) == MAX_CONCURRENT_EFFECTS == 32
    created = [effect.job.run for _, effect in started if isinstance(effect, Create)]
    under_way = list(started)
    while under_way:
        effect_id, effect = under_way.pop(0)
        assert isinstance(effect, Create)
        books.end(effect_id, Created(observed(effect.job.run)))
        more = books.look()
        under_way += more
        created += [each.job.run for _, each in more if isinstance(each, Create)]
        assert len(under_way) <= MAX_CONCURRENT_EFFECTS
    assert created == runs


# Expiries -------------------------------------------------------------------------------------------------------------


def runs_that_ended(books: Books, count: int) -> list[RunId]:
    """Runs with an object, released earlier, whose success is in the log."""
    runs = [RunId(number.to_bytes(10, "big")) for number in range(count)]
    for run in runs:
        books.commit(RunAdmitted(run), RunBound(run, "uid"), RunSucceeded(run))
        books.supervisor.observe("c1", Changed(observed(run, phase=Phase.SUCCEEDED)))
    return runs


def test_expiries_wait_until_no_run_was_started_for_a_while() -> None:
    books = Books()
    runs_that_ended(books, 1)
    for number in range(5):
        books.commit(RunAdmitted(RunId(b"another%3d" % number)))
        assert isinstance(books.only()[1], Create)
        books.now += QUIET_SECONDS * SECOND - 1
    assert books.look() == []
    assert books.supervisor.next_due_ns() == books.now + 1
    assert isinstance(books.later()[1], Expire)


def test_a_run_does_not_wait_for_the_expiries_of_thousands() -> None:
    books = Books()
    runs_that_ended(books, 5000)
    assert len(books.look()) == MAX_CONCURRENT_EXPIRIES < MAX_CONCURRENT_CALLS
    assert books.supervisor.next_due_ns() is None, "an answer comes first"
    books.commit(RunAdmitted(RUN))
    assert isinstance(books.only()[1], Create)


def test_an_object_whose_run_has_left_is_deleted_only_if_it_does_not_expire_soon() -> None:
    books = Books()
    expires, stays = runs_that_ended(books, 2)
    for effect_id, _ in books.look():
        books.end(effect_id, Accepted())
    books.commit(RunsExpired((expires, stays)))
    assert books.look() == []
    books.supervisor.observe("c1", Vanished(observed(expires, phase=Phase.SUCCEEDED)))
    books.now += EXPIRY_GRACE_SECONDS * SECOND
    assert books.supervisor.next_due_ns() == books.now
    assert books.only()[1] == Delete(stays, "name", "uid")


def test_a_new_leader_does_not_repeat_expiries() -> None:
    books = Books()
    runs = runs_that_ended(books, 3)
    books.supervisor.on_elected()
    ended = [observed(run, phase=Phase.SUCCEEDED) for run in runs]
    ended[:2] = [
        msgspec.structs.replace(job, ttl_seconds=ttl) for job, ttl in zip(ended, (TTL_SECONDS, 1), strict=False)
    ]
    books.supervisor.observe("c1", Listed(tuple(ended)))
    assert [effect.run for _, effect in books.look() if isinstance(effect, Expire)] == runs[1:]


# Turns ----------------------------------------------------------------------------------------------------------------


def test_those_that_wait_for_their_turn_cost_nothing_until_there_is_room() -> None:
    books = Books()
    books.commit(*(RunAdmitted(RunId(number.to_bytes(10, "big"))) for number in range(100)))
    books.look()
    assert list(books.supervisor.due(books.now)) == []


@pytest.mark.parametrize(("end", "step"), [((), Step.RELEASE), ((RunSucceeded(RUN),), Step.EXPIRE)])
def test_a_new_leader_takes_no_earlier_acceptance_for_granted(end: tuple[Event, ...], step: Step) -> None:
    books = Books()
    books.commit(RunAdmitted(RUN), RunBound(RUN, "uid"), *end)
    effect_id, _ = books.only()
    books.end(effect_id, Accepted())
    assert books.supervisor.step(RUN, books.now) is Step.NOTHING
    books.supervisor.on_elected()
    books.supervisor.observe("c1", Listed((observed(RUN),)))
    assert books.supervisor.step(RUN, books.now) is step


@pytest.mark.parametrize("late_first", [True, False])
def test_what_an_earlier_reign_is_answered_says_nothing_of_what_was_seen_since(late_first: bool) -> None:
    books = Books()
    books.commit(RunAdmitted(RUN))
    effect, _ = books.only()
    books.supervisor.on_step_down()
    books.commit(RunBound(RUN, "second"))
    books.supervisor.on_elected()
    books.supervisor.observe("c1", Unobserved(""))
    if late_first:
        books.end(effect, Created(observed(uid="first")))
    books.supervisor.observe("c1", Listed((observed(uid="second", phase=Phase.RUNNING),)))
    if not late_first:
        books.end(effect, Created(observed(uid="first")))
    seen = books.supervisor.cache.get(RUN)
    assert seen.job is not None
    assert (seen.job.uid, seen.gone) == ("second", False)


def test_one_that_has_moved_on_gives_its_turn_away() -> None:
    books = Books()
    runs = [RunId(number.to_bytes(10, "big")) for number in range(34)]
    books.commit(*map(RunAdmitted, runs))
    books.look()
    books.commit(RunDeleted(runs[32]))
    books.look()
    books.end(1, Created(observed(runs[0])))
    _, effect = books.only()
    assert isinstance(effect, Create)
    assert effect.job.run == runs[33]


def test_a_node_that_does_not_lead_keeps_no_books_of_what_is_over(books: Books) -> None:
    books.supervisor.observe("c1", Changed(observed()))
    books.commit(RunBound(RUN, "uid"), RunDeleted(RUN))
    books.supervisor.follow()
    assert books.supervisor.cache.get(RUN).job == observed()
    books.supervisor.observe("c1", Vanished(observed()))
    books.commit(RunGone(RUN))
    books.supervisor.follow()
    assert not books.supervisor.cache._seen
    assert not books.supervisor._to_look_at


def test_a_new_leader_does_nothing_before_it_has_seen_what_there_is(books: Books) -> None:
    books.supervisor.follow()
    books.supervisor.on_elected()
    assert books.look() == []
    books.supervisor.observe("c1", Listed((observed(RunId(b"9" * 10)),)))
    assert sorted(type(effect).__name__ for _, effect in books.look()) == ["Create", "Delete"]


def test_what_was_tried_in_vain_is_not_due_before_there_is_a_list(books: Books) -> None:
    books.end(books.only()[0], Unavailable("?"))
    books.supervisor.on_elected()
    assert books.supervisor.next_due_ns() is None
