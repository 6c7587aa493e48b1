"""The supervisor's bookkeeping: one effect for each run, retries with backoff, 32 in flight, late outcomes."""

from __future__ import annotations

import msgspec
import pytest

from slimjobs.core import ports
from slimjobs.core.orchestrators.kubernetes.api_server.api import MAX_CONCURRENT_CALLS
from slimjobs.core.supervisor import supervisor
from slimjobs.core.supervisor.creation import PackedCreate
from slimjobs.core.supervisor.expiries import QUIET_SECONDS
from slimjobs.core.supervisor.plan import Step
from slimjobs.eventlog.events.definitions import Definition
from slimjobs.eventlog.events.record import Event, Record
from slimjobs.eventlog.events.runs import RunAdmitted, RunBound, RunDeleted, RunGone, RunId, RunsExpired, RunSucceeded
from slimjobs.projections.runs.desired import Desired

SECOND = 1_000_000_000
RUN = RunId(b"0123456789")


TTL_SECONDS = 600


def lookup(ttl_seconds: int = TTL_SECONDS) -> supervisor.RunLookup:
    def creation(run: RunId) -> PackedCreate:
        return PackedCreate(ports.Job("name", "c1", run, "fib", "", Definition()))

    return supervisor.RunLookup(creation, lambda _: ttl_seconds, lambda _: "name")


class Harness:
    """A supervisor, and a leader that starts every effect that it plans."""

    def __init__(self) -> None:
        self.supervisor = supervisor.Supervisor(Desired())
        self.supervisor.observe("c1", ports.Listed(()))
        self.now = 0

    def commit(self, *events: Event) -> None:
        self.supervisor.commit(Record(0, "test", events))

    def reconcile(self) -> list[tuple[int, ports.Effect]]:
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

    def only_effect_later(self) -> tuple[int, ports.Effect]:
        """The only effect after a quiet moment."""
        self.now += QUIET_SECONDS * SECOND
        return self.only_effect()

    def only_effect(self) -> tuple[int, ports.Effect]:
        (started,) = self.reconcile()
        return started

    def end(self, effect_id: int, outcome: ports.Outcome) -> None:
        self.supervisor.ended(effect_id, outcome, self.now, self.now // 1_000_000)


def observed(
    run: RunId = RUN, *, uid: str = "uid", cluster: str = "c1", phase: ports.Phase = ports.Phase.SUSPENDED
) -> ports.ObservedJob:
    return ports.ObservedJob("name", uid, cluster, run, phase)


@pytest.fixture
def harness() -> Harness:
    harness = Harness()
    harness.commit(RunAdmitted(RUN))
    return harness


def test_run_lifecycle(harness: Harness) -> None:
    effect_id, effect = harness.only_effect()
    assert effect == PackedCreate(ports.Job("name", "c1", RUN, "fib", "", Definition()))
    harness.end(effect_id, ports.Created(observed()))
    assert harness.reconcile() == [], "it is released only once it is bound"
    harness.commit(RunBound(RUN, "uid"))
    effect_id, effect = harness.only_effect()
    assert effect == ports.Release(RUN, "name", "uid")
    harness.end(effect_id, ports.Accepted())
    harness.commit(RunSucceeded(RUN))
    effect_id, effect = harness.only_effect_later()
    assert effect == ports.Expire(RUN, "name", "uid", TTL_SECONDS)
    harness.end(effect_id, ports.Accepted())
    harness.supervisor.observe("c1", ports.Vanished(observed(phase=ports.Phase.SUCCEEDED)))
    harness.commit(RunsExpired((RUN,)))
    assert harness.reconcile() == []
    assert not harness.supervisor._progress
    assert not harness.supervisor._expiring
    assert not harness.supervisor.cache._seen


def test_reset_forgets_ended_runs(harness: Harness) -> None:
    effect_id, _ = harness.only_effect()
    harness.end(effect_id, ports.Created(observed()))
    harness.commit(RunBound(RUN, "uid"), RunSucceeded(RUN))
    effect_id, _ = harness.only_effect_later()
    harness.end(effect_id, ports.Accepted())
    harness.supervisor.on_step_down()
    harness.supervisor.follow()
    assert harness.supervisor._expiring
    harness.supervisor.reset(Desired())
    harness.supervisor.follow()
    assert not harness.supervisor._expiring
    assert not harness.supervisor._progress


def test_one_effect_in_flight_per_run(harness: Harness) -> None:
    harness.only_effect()
    harness.supervisor.observe("c1", ports.Changed(observed()))
    harness.commit(RunBound(RUN, "uid"))
    harness.commit(RunDeleted(RUN))
    assert harness.reconcile() == []


def test_ended_effect_causes_new_plan(harness: Harness) -> None:
    effect_id, _ = harness.only_effect()
    harness.commit(RunBound(RUN, "uid"))
    harness.commit(RunDeleted(RUN))
    harness.end(effect_id, ports.Created(observed()))
    assert harness.only_effect()[1] == ports.Delete(RUN, "name", "uid")


@pytest.mark.parametrize(
    "outcome",
    [ports.Accepted(), ports.Created(observed()), ports.Missing(), ports.Unavailable("?"), ports.Rejected("?")],
)
def test_unknown_or_repeated_outcome_is_ignored(harness: Harness, outcome: ports.Outcome) -> None:
    effect_id, _ = harness.only_effect()
    harness.end(effect_id, ports.Created(observed()))
    harness.reconcile()
    harness.end(effect_id, outcome)
    harness.end(999, outcome)
    assert harness.reconcile() == []


def test_retries_back_off_from_1_to_30_seconds(harness: Harness) -> None:
    waits = []
    for _ in range(8):
        effect_id, _ = harness.only_effect()
        harness.end(effect_id, ports.Unavailable("quota"))
        assert harness.reconcile() == []
        due = harness.supervisor.next_due_ns()
        assert due is not None
        waits.append((due - harness.now) / SECOND)
        harness.now = due - 1
        assert harness.reconcile() == []
        harness.now = due
    assert all(least <= wait < 1.5 * least for least, wait in zip((1, 2, 4, 8, 16), waits[:5], strict=True))
    assert waits[5:] == [30, 30, 30]


def test_retries_have_jitter_and_obey_retry_after() -> None:
    harness = Harness()
    harness.commit(
        *(RunAdmitted(RunId(number.to_bytes(10, "big"))) for number in range(supervisor.MAX_CONCURRENT_EFFECTS))
    )
    for effect_id, _ in harness.reconcile():
        harness.end(effect_id, ports.Unavailable("too many requests", retry_after_seconds=10))
    by_second = []
    for second in range(1, 16):
        harness.now = second * SECOND - 1
        by_second.append(len(harness.reconcile()))
    assert not any(by_second[:10])
    assert all(by_second[10:])
    assert sum(by_second) == supervisor.MAX_CONCURRENT_EFFECTS


def test_error_is_reported_until_success(harness: Harness) -> None:
    for detail in ("first", "second"):
        harness.now += 40 * SECOND
        harness.end(harness.only_effect()[0], ports.Unavailable(detail))
    assert harness.supervisor.error(RUN) == ("second", 40_000)
    harness.now += 40 * SECOND
    harness.end(harness.only_effect()[0], ports.Created(observed()))
    assert harness.supervisor.error(RUN) == ("", -1)


def test_desired_change_resets_backoff() -> None:
    harness = Harness()
    harness.commit(RunAdmitted(RUN), RunBound(RUN, "uid"))
    harness.end(harness.only_effect()[0], ports.Unavailable("busy"))
    harness.commit(RunDeleted(RUN))
    assert harness.only_effect()[1] == ports.Delete(RUN, "name", "uid")


def test_rejected_create_is_not_retried(harness: Harness) -> None:
    harness.end(harness.only_effect()[0], ports.Rejected("no such field"))
    assert harness.supervisor.rejected(RUN) == "no such field"
    harness.now += 100 * SECOND
    assert harness.reconcile() == []


def test_watch_error_is_reported_before_first_list(harness: Harness) -> None:
    harness.supervisor.on_elected()
    harness.supervisor.observe("c1", ports.Unobserved("the runner cannot be reached"))
    assert harness.supervisor.error(RUN)[0] == "the runner cannot be reached"
    assert harness.supervisor.error(RunId(b"9" * 10))[0] == ""


def test_rejected_create_is_retried_in_new_term(harness: Harness) -> None:
    harness.end(harness.only_effect()[0], ports.Rejected("denied by a policy"))
    harness.supervisor.on_step_down()
    harness.supervisor.follow()
    harness.supervisor.on_elected()
    harness.supervisor.observe("c1", ports.Listed(()))
    assert harness.supervisor.rejected(RUN) == ""
    assert isinstance(harness.only_effect()[1], PackedCreate)


def test_rejected_release_is_retried() -> None:
    harness = Harness()
    harness.commit(RunAdmitted(RUN), RunBound(RUN, "uid"))
    harness.end(harness.only_effect()[0], ports.Rejected("?"))
    harness.now += 3 * SECOND // 2
    assert harness.only_effect()[1] == ports.Release(RUN, "name", "uid")


@pytest.mark.parametrize("other", [observed(RunId(b"9" * 10)), observed(cluster="c2")])
def test_name_conflict_is_retried(harness: Harness, other: ports.ObservedJob) -> None:
    harness.end(harness.only_effect()[0], ports.AlreadyExists(other))
    assert harness.supervisor.error(RUN)[0] == "'name' already exists and belongs to somebody else"
    assert harness.supervisor.cache.get(RUN).job is None, "it is not ours"
    harness.now += 3 * SECOND // 2
    assert isinstance(harness.only_effect()[1], PackedCreate)


def test_existing_own_object_is_adopted(harness: Harness) -> None:
    harness.end(harness.only_effect()[0], ports.AlreadyExists(observed()))
    assert harness.supervisor.cache.get(RUN).job == observed()
    assert harness.reconcile() == []


def test_ending_object_is_recreated_once_gone(harness: Harness) -> None:
    ending = ports.ObservedJob("name", "uid", "c1", RUN, ports.Phase.SUSPENDED, ending=True)
    harness.end(harness.only_effect()[0], ports.AlreadyExists(ending))
    assert harness.reconcile() == []
    harness.supervisor.observe("c1", ports.Vanished(ending))
    assert isinstance(harness.only_effect()[1], PackedCreate)


def test_missing_marks_object_gone() -> None:
    harness = Harness()
    harness.commit(RunAdmitted(RUN), RunBound(RUN, "uid"))
    harness.end(harness.only_effect()[0], ports.Missing())
    assert harness.supervisor.cache.get(RUN).gone
    assert harness.reconcile() == [], "it is never created again"


@pytest.mark.parametrize("outcome", [ports.Accepted(), ports.Missing()])
def test_deletion_counts_when_accepted_or_missing(outcome: ports.Outcome) -> None:
    harness = Harness()
    harness.commit(RunAdmitted(RUN), RunBound(RUN, "uid"))
    harness.reconcile()
    harness.commit(RunDeleted(RUN))
    assert not harness.supervisor.deletion_accepted(RUN)
    harness.end(1, ports.Accepted())
    effect_id, effect = harness.only_effect()
    assert isinstance(effect, ports.Delete)
    harness.end(effect_id, outcome)
    assert harness.supervisor.deletion_accepted(RUN)
    harness.commit(RunGone(RUN))


def test_deletion_counts_only_at_the_end_if_a_pod_may_still_start() -> None:
    harness = Harness()
    harness.commit(RunAdmitted(RUN), RunBound(RUN, "uid"))
    harness.end(harness.only_effect()[0], ports.Accepted())
    harness.commit(RunDeleted(RUN))
    harness.end(harness.only_effect()[0], ports.MayStillStart())
    harness.now += 60 * SECOND
    assert (harness.reconcile(), harness.supervisor.error(RUN)[0]) == ([], ""), "the deletion has not failed"
    assert not harness.supervisor.deletion_accepted(RUN)
    harness.supervisor.observe("c1", ports.Vanished(observed()))
    assert harness.supervisor.deletion_accepted(RUN)


def test_effects_are_limited_and_start_in_order() -> None:
    harness = Harness()
    runs = [RunId(number.to_bytes(10, "big")) for number in range(100)]
    harness.commit(*map(RunAdmitted, runs))
    started = harness.reconcile()
    assert len(started) == supervisor.MAX_CONCURRENT_EFFECTS == 32
    created = [effect.job.run for _, effect in started if isinstance(effect, PackedCreate)]
    in_flight = list(started)
    while in_flight:
        effect_id, effect = in_flight.pop(0)
        assert isinstance(effect, PackedCreate)
        harness.end(effect_id, ports.Created(observed(effect.job.run)))
        more = harness.reconcile()
        in_flight += more
        created += [each.job.run for _, each in more if isinstance(each, PackedCreate)]
        assert len(in_flight) <= supervisor.MAX_CONCURRENT_EFFECTS
    assert created == runs


# Expiries -------------------------------------------------------------------------------------------------------------


def ended_runs(harness: Harness, count: int) -> list[RunId]:
    """Runs with an object, released earlier, whose success is in the log."""
    runs = [RunId(number.to_bytes(10, "big")) for number in range(count)]
    for run in runs:
        harness.commit(RunAdmitted(run), RunBound(run, "uid"), RunSucceeded(run))
        harness.supervisor.observe("c1", ports.Changed(observed(run, phase=ports.Phase.SUCCEEDED)))
    return runs


def test_expiries_wait_for_quiet_period() -> None:
    harness = Harness()
    ended_runs(harness, 1)
    for number in range(5):
        harness.commit(RunAdmitted(RunId(b"another%3d" % number)))
        assert isinstance(harness.only_effect()[1], PackedCreate)
        harness.now += QUIET_SECONDS * SECOND - 1
    assert harness.reconcile() == []
    assert harness.supervisor.next_due_ns() == harness.now + 1
    assert isinstance(harness.only_effect_later()[1], ports.Expire)


def test_expiries_do_not_delay_new_runs() -> None:
    harness = Harness()
    ended_runs(harness, 5000)
    assert len(harness.reconcile()) == supervisor.MAX_CONCURRENT_EXPIRIES < MAX_CONCURRENT_CALLS
    assert harness.supervisor.next_due_ns() is None, "a response comes first"
    harness.commit(RunAdmitted(RUN))
    assert isinstance(harness.only_effect()[1], PackedCreate)


def test_expiring_object_is_deleted_after_grace() -> None:
    harness = Harness()
    expires, stays = ended_runs(harness, 2)
    for effect_id, _ in harness.reconcile():
        harness.end(effect_id, ports.Accepted())
    harness.commit(RunsExpired((expires, stays)))
    assert harness.reconcile() == []
    harness.supervisor.observe("c1", ports.Vanished(observed(expires, phase=ports.Phase.SUCCEEDED)))
    harness.now += supervisor.EXPIRY_GRACE_SECONDS * SECOND
    assert harness.supervisor.next_due_ns() == harness.now
    assert harness.only_effect()[1] == ports.Delete(stays, "name", "uid", has_expired=True)


def test_new_leader_does_not_repeat_expiries() -> None:
    harness = Harness()
    runs = ended_runs(harness, 3)
    harness.supervisor.on_elected()
    ended = [observed(run, phase=ports.Phase.SUCCEEDED) for run in runs]
    ended[:2] = [
        msgspec.structs.replace(job, ttl_seconds=ttl) for job, ttl in zip(ended, (TTL_SECONDS, 1), strict=False)
    ]
    harness.supervisor.observe("c1", ports.Listed(tuple(ended)))
    assert [effect.run for _, effect in harness.reconcile() if isinstance(effect, ports.Expire)] == runs[1:]


# Capacity and leadership ----------------------------------------------------------------------------------------------


def test_runs_are_not_due_without_capacity() -> None:
    harness = Harness()
    harness.commit(*(RunAdmitted(RunId(number.to_bytes(10, "big"))) for number in range(100)))
    harness.reconcile()
    assert list(harness.supervisor.due(harness.now)) == []


@pytest.mark.parametrize(("end", "step"), [((), Step.RELEASE), ((RunSucceeded(RUN),), Step.EXPIRE)])
def test_new_leader_repeats_accepted_effects(end: tuple[Event, ...], step: Step) -> None:
    harness = Harness()
    harness.commit(RunAdmitted(RUN), RunBound(RUN, "uid"), *end)
    effect_id, _ = harness.only_effect()
    harness.end(effect_id, ports.Accepted())
    assert harness.supervisor.step(RUN, harness.now) is Step.NOTHING
    harness.supervisor.on_elected()
    harness.supervisor.observe("c1", ports.Listed((observed(RUN),)))
    assert harness.supervisor.step(RUN, harness.now) is step


@pytest.mark.parametrize("late_first", [True, False])
def test_outcome_of_earlier_term_is_ignored(late_first: bool) -> None:
    harness = Harness()
    harness.commit(RunAdmitted(RUN))
    effect, _ = harness.only_effect()
    harness.supervisor.on_step_down()
    harness.commit(RunBound(RUN, "second"))
    harness.supervisor.on_elected()
    harness.supervisor.observe("c1", ports.Unobserved(""))
    if late_first:
        harness.end(effect, ports.Created(observed(uid="first")))
    harness.supervisor.observe("c1", ports.Listed((observed(uid="second", phase=ports.Phase.RUNNING),)))
    if not late_first:
        harness.end(effect, ports.Created(observed(uid="first")))
    seen = harness.supervisor.cache.get(RUN)
    assert seen.job is not None
    assert (seen.job.uid, seen.gone) == ("second", False)


def test_deleted_run_yields_to_next_waiting() -> None:
    harness = Harness()
    runs = [RunId(number.to_bytes(10, "big")) for number in range(34)]
    harness.commit(*map(RunAdmitted, runs))
    harness.reconcile()
    harness.commit(RunDeleted(runs[32]))
    harness.reconcile()
    harness.end(1, ports.Created(observed(runs[0])))
    _, effect = harness.only_effect()
    assert isinstance(effect, PackedCreate)
    assert effect.job.run == runs[33]


def test_follower_forgets_ended_runs(harness: Harness) -> None:
    harness.supervisor.observe("c1", ports.Changed(observed()))
    harness.commit(RunBound(RUN, "uid"), RunDeleted(RUN))
    harness.supervisor.follow()
    assert harness.supervisor.cache.get(RUN).job == observed()
    harness.supervisor.observe("c1", ports.Vanished(observed()))
    harness.commit(RunGone(RUN))
    harness.supervisor.follow()
    assert not harness.supervisor.cache._seen
    assert not harness.supervisor._dirty


def test_new_leader_waits_for_first_list(harness: Harness) -> None:
    harness.supervisor.follow()
    harness.supervisor.on_elected()
    assert harness.reconcile() == []
    harness.supervisor.observe("c1", ports.Listed((observed(RunId(b"9" * 10)),)))
    assert sorted(type(effect).__name__ for _, effect in harness.reconcile()) == ["Delete", "PackedCreate"]


def test_retry_is_not_due_before_first_list(harness: Harness) -> None:
    harness.end(harness.only_effect()[0], ports.Unavailable("?"))
    harness.supervisor.on_elected()
    assert harness.supervisor.next_due_ns() is None


def test_leader_without_a_list_forgets_ended_runs(harness: Harness) -> None:
    harness.supervisor.on_elected()
    for number in range(100):
        run = RunId(b"%010d" % number)
        harness.commit(RunAdmitted(run))
        harness.commit(RunDeleted(run))
        assert harness.reconcile() == []
    assert list(harness.supervisor._dirty) == [RUN]
    harness.supervisor.observe("c1", ports.Listed((observed(run),)))
    assert sorted(type(effect).__name__ for _, effect in harness.reconcile()) == ["Delete", "PackedCreate"]
