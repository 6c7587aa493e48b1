"""Schedules from their creation on: what fires, what is skipped and why. Every instant is accounted for once."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import pairwise

import msgspec
import pytest

from slimjobs.core.decide import commands, errors
from slimjobs.core.decide.access import is_public
from slimjobs.core.decide.decision import Decision, Limits
from slimjobs.core.decide.runs.trigger import REPEATED_WITHIN_MS
from slimjobs.core.decide.schedules import management
from slimjobs.core.ports import Phase
from slimjobs.eventlog.events.definitions import Overrides, Source
from slimjobs.eventlog.events.runs import RunId, run_id_text
from slimjobs.eventlog.events.schedules import (
    Author,
    ConcurrencyPolicy,
    Plan,
    ScheduleAdded,
    ScheduleFired,
    ScheduleId,
    SchedulePaused,
    ScheduleRemoved,
    ScheduleResumed,
    ScheduleSkipped,
    SkipReason,
)
from slimjobs.projections.snapshot import restore, snapshot_frames
from tests.core.decide.support.log_builder import CLUSTER
from tests.core.decide.support.schedule_clock import FIB, HOUR, HOURLY, ID, MINUTE, NOON, WITH_ARGUMENTS, Clock


@pytest.fixture
def clock() -> Clock:
    return Clock()


def skipped(first: int, last: int, count: int, reason: SkipReason) -> tuple[int, int, int, SkipReason]:
    return NOON + first, NOON + last, count, reason


def short(events: Sequence[ScheduleFired | ScheduleSkipped]) -> Iterator[object]:
    for event in events:
        if isinstance(event, ScheduleFired):
            yield event.instant - NOON
        else:
            yield event.first, event.last, event.count, event.reason


def add_command(number: int) -> ScheduleId:
    return ScheduleId(number.to_bytes(10, "big"))


def refused_for(decided: Decision | errors.Refusal) -> str:
    """The setting that a refusal names."""
    assert isinstance(decided, errors.QueueFull)
    return decided.detail.partition("(")[2].partition(")")[0]


# Limits ---------------------------------------------------------------------------------------------------------------


def test_schedule_limit_is_enforced() -> None:
    clock = Clock(Limits(schedules=2))
    for number, job in enumerate(("fib", "private")):
        assert isinstance(clock.add(schedule=add_command(number), job=job), Decision)
    assert refused_for(clock.add(schedule=add_command(2))) == "SlimFaas__MaxSchedules"
    assert isinstance(clock.add(schedule=add_command(1)), Decision), (
        "it is in force: repeated, it gets the first result"
    )
    clock.remove(schedule=add_command(0))
    assert isinstance(clock.add(schedule=add_command(2)), Decision)


def test_definition_limit_covers_all_its_names() -> None:
    clock = Clock(Limits(schedules_per_job=2))
    for number, job in enumerate(("fib", "fib", "undefined", "default")):
        assert isinstance(clock.add(schedule=add_command(number), job=job), Decision)
    for job in ("fib", "undefined", "default", "another"):
        assert refused_for(clock.add(schedule=add_command(9), job=job)) == "SlimFaas__MaxSchedulesPerJob"
    assert isinstance(clock.add(schedule=add_command(9), job="private"), Decision)


def test_schedule_override_bytes_are_limited() -> None:
    clock = Clock(Limits(queued_bytes=150))
    long = msgspec.structs.replace(HOURLY, overrides=Overrides(args=("x" * 100,)))
    assert isinstance(clock.add(long), Decision)
    assert refused_for(clock.add(long, schedule=add_command(1))) == "SlimFaas__MaxQueuedBytes"
    assert isinstance(clock.add(schedule=add_command(1)), Decision)
    clock.remove()
    assert isinstance(clock.add(long), Decision)


def test_declared_schedules_ignore_limits() -> None:
    clock = Clock(Limits(schedules=0, schedules_per_job=0))
    plans = {"fib": (HOURLY, HOURLY)}
    clock.log.append(management.decide_declared(clock.log.state, Source.CONFIGURATION, plans, clock.calendar, NOON))
    assert len(clock.log.state.schedules.by_id) == 2
    assert refused_for(clock.add()) == "SlimFaas__MaxSchedules"


def test_key_limit_refuses_schedule() -> None:
    clock = Clock(Limits(idempotency_keys=1))
    assert isinstance(clock.add(key=commands.IdempotencyKey(b"a" * 16, bytes(16))), Decision)
    assert clock.add(schedule=add_command(1), key=commands.IdempotencyKey(b"b" * 16, bytes(16))) == errors.TooManyKeys(
        1, 86_400
    )


# Add, pause, remove ---------------------------------------------------------------------------------------------------


def test_new_schedule_is_due_at_next_instant(clock: Clock) -> None:
    created = clock.at(30 * MINUTE).add()
    added = ScheduleAdded(ID, "fib", Source.API, HOURLY, NOON + HOUR, author=Author.INTERNAL)
    assert created == Decision(commands.ScheduleCreated(ID), (added,))
    assert clock.schedule.added_at == NOON + 30 * MINUTE


def test_schedule_added_at_instant_waits_for_next(clock: Clock) -> None:
    clock.at(0).add()
    assert clock.schedule.next_due == NOON + HOUR


def test_repeated_add_creates_nothing(clock: Clock) -> None:
    clock.add()
    assert clock.add() == Decision(commands.ScheduleCreated(ID))


def test_add_with_same_key_is_replayed(clock: Clock) -> None:
    key = commands.IdempotencyKey(b"k" * 16, b"b" * 16)
    clock.add(key=key)
    again = ScheduleId(b"schedule-2")
    assert clock.add(key=key, schedule=again) == Decision(commands.ScheduleCreated(ID, replayed=True))
    assert clock.add(key=commands.IdempotencyKey(b"k" * 16, b"other body")) == errors.KeyReused()


def test_add_checks_overrides_like_a_trigger(clock: Clock) -> None:
    refused = clock.add(Plan("0 * * * *", "UTC", Overrides(image="not/whitelisted")))
    request = clock.trigger(commands.RunRequest(RunId(ID), "fib", Overrides(image="not/whitelisted")))
    assert isinstance(refused, errors.Invalid)
    assert refused == request


def test_external_caller_cannot_use_private_schedules(clock: Clock) -> None:
    assert isinstance(clock.add(job="private", internal=False), errors.Forbidden)
    clock.add(job="private")
    state, calendar = clock.log.state, clock.calendar
    assert isinstance(clock.remove("private", internal=False), errors.Forbidden)
    assert isinstance(
        management.decide_pause(state, commands.PauseSchedule("private", ID, True, False), calendar, 0),
        errors.Forbidden,
    )
    assert isinstance(
        management.trigger_of(state, commands.RunSchedule("private", ID, RunId(b"0123456789"), False), NOON),
        errors.Forbidden,
    )


def test_schedules_stay_private_without_definition(clock: Clock) -> None:
    clock.add(job="private")
    clock.add(job="undefined", schedule=add_command(2), internal=True)
    clock.log.configure({})
    for state in (clock.log.state, restore(snapshot_frames(clock.log.state))):
        assert not is_public(state, "private")
        assert is_public(state, "undefined")
    clock.log.configure({"private": FIB})
    clock.log.configure({})
    assert is_public(clock.log.state, "private"), "it was public in the end"


def test_schedule_lookup_needs_job_and_id(clock: Clock) -> None:
    clock.add()
    assert clock.remove("web") == errors.UnknownSchedule("web", ID)
    other = ScheduleId(b"schedule-2")
    assert clock.remove(schedule=other) == errors.UnknownSchedule("fib", other)


def test_removed_schedule_is_unknown_and_not_due(clock: Clock) -> None:
    clock.add()
    assert clock.remove() == Decision(commands.ScheduleUpdated(), (ScheduleRemoved(ID, "fib"),))
    assert clock.at(5 * HOUR).fire() == []
    assert clock.remove() == errors.UnknownSchedule("fib", ID)
    assert clock.remove(repeated=True) == Decision(commands.ScheduleUpdated())


def test_repeated_add_does_not_undo_removal(clock: Clock) -> None:
    assert isinstance(clock.add(repeated=True), Decision)
    clock.remove()
    assert clock.add(repeated=True) == errors.OutcomeUnknown()
    restored = restore(snapshot_frames(clock.log.state))
    assert restored.schedules.removed_at == clock.log.state.at
    assert isinstance(clock.at(REPEATED_WITHIN_MS).add(repeated=True), Decision)


def test_resume_skips_paused_instants_in_one_event(clock: Clock) -> None:
    clock.add()
    assert clock.at(MINUTE).pause(True) == Decision(commands.ScheduleUpdated(), (SchedulePaused(ID, "fib"),))
    assert clock.pause(True) == Decision(commands.ScheduleUpdated())
    assert clock.at(3 * HOUR + MINUTE).fire() == []
    resumed = clock.pause(False)
    assert isinstance(resumed, Decision)
    skip = ScheduleSkipped(ID, NOON + HOUR, NOON + 3 * HOUR, 3, SkipReason.PAUSED, NOON + 4 * HOUR, "", "fib")
    assert resumed.events == (skip, ScheduleResumed(ID, NOON + 4 * HOUR, "fib"))
    assert clock.pause(False) == Decision(commands.ScheduleUpdated())
    assert list(short(clock.at(4 * HOUR).fire())) == [4 * HOUR]


def test_pause_between_instants_skips_nothing(clock: Clock) -> None:
    clock.add()
    clock.at(MINUTE).pause(True)
    resumed = clock.at(2 * MINUTE).pause(False)
    assert isinstance(resumed, Decision)
    assert resumed.events == (ScheduleResumed(ID, NOON + HOUR, "fib"),)


def test_run_now_uses_schedule_overrides(clock: Clock) -> None:
    clock.add(Plan("0 * * * *", "UTC", Overrides(args=("43",))))
    run = RunId(b"0123456789")
    assert management.trigger_of(
        clock.log.state, commands.RunSchedule("fib", ID, run, internal=True), NOON
    ) == commands.Trigger((commands.RunRequest(run, "fib", Overrides(args=("43",))),), internal=True)


def test_repeated_run_now_succeeds_after_removal(clock: Clock) -> None:
    clock.add()
    command = commands.RunSchedule("fib", ID, RunId(b"0123456789"), internal=True)
    trigger = management.trigger_of(clock.log.state, command, NOON)
    assert isinstance(trigger, commands.Trigger)
    clock.record(clock.trigger(trigger.runs[0]))
    clock.remove()
    assert management.trigger_of(clock.log.state, command, NOON) == Decision(commands.RunsAccepted((command.run,)))
    another = msgspec.structs.replace(command, run=RunId(b"another one"[:10]))
    assert management.trigger_of(clock.log.state, another, NOON) == errors.UnknownSchedule("fib", ID)


# Declared -------------------------------------------------------------------------------------------------------------


def declare(clock: Clock, *plans: Plan, job: str = "fib") -> tuple[object, ...]:
    events = management.decide_declared(
        clock.log.state, Source.CONFIGURATION, {job: plans}, clock.calendar, clock.log.now
    )
    clock.log.append(events)
    return events


def test_declared_schedule_ids_are_stable_and_unique(clock: Clock) -> None:
    declare(clock, HOURLY, HOURLY, Plan("@daily", "UTC"))
    ids = set(clock.log.state.schedules.by_id)
    assert len(ids) == 3
    other = Clock()
    declare(other, HOURLY, HOURLY, Plan("@daily", "UTC"))
    assert set(other.log.state.schedules.by_id) == ids
    assert declare(clock, HOURLY, HOURLY, Plan("@daily", "UTC")) == ()


def test_undeclared_schedule_is_removed(clock: Clock) -> None:
    declare(clock, HOURLY, Plan("@daily", "UTC"))
    clock.add()
    first, _, created = clock.log.state.schedules.by_id
    clock.at(MINUTE)
    changed = declare(clock, HOURLY, Plan("@weekly", "UTC"))
    assert [type(event) for event in changed] == [ScheduleRemoved, ScheduleAdded]
    assert {first, created} < set(clock.log.state.schedules.by_id)
    assert clock.log.state.schedules.by_id[first].added_at == NOON


def test_declared_schedule_is_pausable_not_removable(clock: Clock) -> None:
    declare(clock, HOURLY)
    [declared] = clock.log.state.schedules.by_id
    assert clock.remove(schedule=declared) == errors.DeclaredElsewhere("fib", declared, Source.CONFIGURATION)
    pause = commands.PauseSchedule("fib", declared, paused=True, internal=True)
    clock.record(management.decide_pause(clock.log.state, pause, clock.calendar, NOON))
    declare(clock, HOURLY, Plan("@daily", "UTC"))
    assert clock.log.state.schedules.by_id[declared].is_paused


def test_changed_args_lose_no_overdue_instant(clock: Clock) -> None:
    declare(clock, HOURLY)
    [before] = clock.log.state.schedules.by_id
    clock.leader_since = NOON + HOUR + MINUTE
    skip, *_ = declare(clock.at(HOUR + MINUTE), WITH_ARGUMENTS)
    at = NOON + HOUR
    assert skip == ScheduleSkipped(before, at, at, 1, SkipReason.NO_LEADER, at + HOUR, management.REMOVAL_DETAIL, "fib")
    assert list(short(clock.fire())) == [HOUR]
    declare(clock.at(2 * HOUR + MINUTE), Plan("30 * * * *", "UTC"))
    assert list(short(clock.fire())) == [], "it is due at other times"


def test_changed_args_keep_schedule_paused(clock: Clock) -> None:
    declare(clock, HOURLY)
    [before] = clock.log.state.schedules.by_id
    clock.at(HOUR).fire()
    clock.at(HOUR + MINUTE).pause(True, before)
    declare(clock.at(3 * HOUR + MINUTE), WITH_ARGUMENTS)
    [now] = clock.log.state.schedules.by_id.values()
    assert (now.paused_since, now.last_fired) == (NOON + HOUR + MINUTE, NOON + HOUR)
    clock.at(4 * HOUR).pause(False, now.schedule)
    assert list(short(clock.at(5 * HOUR).fire())) == [5 * HOUR]


def test_changed_args_keep_concurrency_policy(clock: Clock) -> None:
    declare(clock, msgspec.structs.replace(HOURLY, concurrency=ConcurrencyPolicy.FORBID))
    clock.at(HOUR).fire()
    declare(clock.at(HOUR + MINUTE), msgspec.structs.replace(WITH_ARGUMENTS, concurrency=ConcurrencyPolicy.FORBID))
    assert list(short(clock.at(2 * HOUR).fire())) == [skipped(2 * HOUR, 2 * HOUR, 1, SkipReason.OVERLAP)]
    [run] = clock.log.state.active
    clock.log.delete("fib", run)
    assert list(short(clock.at(3 * HOUR).fire())) == [3 * HOUR]


# Due ------------------------------------------------------------------------------------------------------------------


def test_fire_and_run_share_one_record(clock: Clock) -> None:
    clock.add(Plan("0 * * * *", "UTC", Overrides(args=("42",))))
    assert clock.at(HOUR - 1).fire() == []
    before = len(clock.log.log)
    assert list(short(clock.at(HOUR).fire())) == [HOUR]
    run = management.run_id_for_instant(CLUSTER, ID, NOON + HOUR)
    assert len(clock.log.log) == before + 1
    assert clock.log.state.with_input(clock.log.state.active[run]).overrides == Overrides(args=("42",))
    assert clock.fire() == []
    assert clock.schedule.next_due == NOON + 2 * HOUR


def test_run_id_is_same_on_every_leader() -> None:
    assert run_id_text(management.run_id_for_instant("c1", ID, NOON)) == "bsvs7rjtfvy2uduk"
    assert (
        len(
            {
                management.run_id_for_instant("c1", ID, NOON),
                management.run_id_for_instant("c1", ID, NOON + HOUR),
                management.run_id_for_instant("c2", ID, NOON),
            }
        )
        == 3
    )


def test_only_latest_missed_instant_fires(
    clock: Clock,
) -> None:
    clock.add()
    clock.leader_since = NOON + 4 * HOUR + MINUTE
    detail = list(short(clock.at(4 * HOUR + 2 * MINUTE).fire()))
    assert detail == [skipped(HOUR, 3 * HOUR, 3, SkipReason.NO_LEADER), 4 * HOUR]
    assert clock.schedule.next_due == NOON + 5 * HOUR


def test_instant_past_deadline_is_skipped(clock: Clock) -> None:
    clock.add(Plan("0 * * * *", "UTC", starting_deadline_seconds=60))
    assert list(short(clock.at(HOUR + MINUTE).fire())) == [HOUR]
    assert list(short(clock.at(2 * HOUR + MINUTE + 1).fire())) == [skipped(2 * HOUR, 2 * HOUR, 1, SkipReason.DEADLINE)]
    clock.leader_since = NOON + 9 * HOUR + 30 * MINUTE
    detail = list(short(clock.at(9 * HOUR + 30 * MINUTE).fire()))
    assert detail == [skipped(3 * HOUR, 9 * HOUR, 7, SkipReason.NO_LEADER)]


def test_years_of_missed_instants_are_one_event(clock: Clock) -> None:
    clock.add(Plan("* * * * *", "UTC"))
    clock.leader_since = NOON + 3 * 365 * 24 * HOUR
    first, fired = clock.at(3 * 365 * 24 * HOUR).fire()
    assert isinstance(first, ScheduleSkipped)
    assert first.count == 3 * 365 * 24 * 60 - 1
    assert isinstance(fired, ScheduleFired)


def test_clock_going_back_fires_nothing_twice(clock: Clock) -> None:
    clock.add()
    clock.at(HOUR).fire()
    assert clock.at(HOUR - 10 * MINUTE).fire() == []
    assert clock.at(HOUR).fire() == []
    assert list(short(clock.at(2 * HOUR).fire())) == [2 * HOUR]


def test_forbid_skips_while_run_is_active(clock: Clock) -> None:
    clock.add(Plan("0 * * * *", "UTC", concurrency=ConcurrencyPolicy.FORBID))
    clock.at(HOUR).fire()
    assert list(short(clock.at(2 * HOUR).fire())) == [skipped(2 * HOUR, 2 * HOUR, 1, SkipReason.OVERLAP)]
    clock.log.observe(management.run_id_for_instant(CLUSTER, ID, NOON + HOUR), Phase.SUCCEEDED)
    assert list(short(clock.at(3 * HOUR).fire())) == [3 * HOUR]


def test_replace_deletes_active_run_and_fires(clock: Clock) -> None:
    clock.add(Plan("0 * * * *", "UTC", concurrency=ConcurrencyPolicy.REPLACE))
    clock.at(HOUR).fire()
    [fired] = clock.at(2 * HOUR).fire()
    assert isinstance(fired, ScheduleFired)
    assert fired.replaced == (management.run_id_for_instant(CLUSTER, ID, NOON + HOUR),)
    assert clock.log.state.job_of(management.run_id_for_instant(CLUSTER, ID, NOON + HOUR)) is None
    assert clock.schedule.unfinished == (management.run_id_for_instant(CLUSTER, ID, NOON + 2 * HOUR),)
    assert management.run_id_for_instant(CLUSTER, ID, NOON + 2 * HOUR) in clock.log.state.active, (
        "the slot that was given back is its own"
    )


def test_replace_keeps_run_if_trigger_is_refused() -> None:
    clock = Clock(Limits(queued_jobs=1))
    clock.add(Plan("0 * * * *", "UTC", concurrency=ConcurrencyPolicy.REPLACE))
    clock.at(HOUR).fire()
    clock.log.enqueue("fib")
    [detail] = clock.at(2 * HOUR).fire()
    assert isinstance(detail, ScheduleSkipped)
    assert detail.reason is SkipReason.REFUSED
    assert "MaxQueuedJobs" in detail.detail
    assert clock.log.state.job_of(management.run_id_for_instant(CLUSTER, ID, NOON + HOUR)) == "fib"


def test_misspelled_job_gets_suggestion() -> None:
    refused = Clock().add(Plan("0 * * * *", "UTC", Overrides(image="x")), job="fbi")
    assert isinstance(refused, errors.Invalid)
    assert refused.problems[0].detail.startswith("'fbi' is not defined (did you mean 'fib'?), so ")


def test_refused_fire_is_skipped_with_reason() -> None:
    clock = Clock()
    clock.add()
    other = commands.AddSchedule(ScheduleId(b"schedule-2"), "web", Plan("0 * * * *", "UTC", Overrides(image="x")), True)
    clock.log.append((ScheduleAdded(other.schedule, other.job, Source.API, other.plan, NOON + HOUR),))
    detail = clock.at(HOUR).fire()
    assert {type(event) for event in detail} == {ScheduleFired, ScheduleSkipped}


@pytest.mark.slow
@pytest.mark.parametrize("zone", ["Europe/Paris", "America/New_York", "UTC"])
@pytest.mark.parametrize("text", ["30 2 * * *", "30 * * * *", "0 */2 * * *"])
def test_two_years_of_instants_are_recorded_once(zone: str, text: str) -> None:
    clock = Clock()
    clock.add(Plan(text, zone))
    clock.decide_run = lambda requested: Decision(
        commands.RunsAccepted((requested.run,))
    )  # accepted without a run: only instants matter
    timetable = clock.calendar(clock.schedule.plan)
    end = 2 * 365 * 24 * HOUR
    expected = list(timetable.upto(NOON, NOON + end))
    fired: list[int] = []
    covered = 0
    step = 7 * HOUR + 13 * MINUTE  # so sometimes several are due at once, in time or too late
    for at in range(0, end + step, step):
        clock.leader_since = NOON + at - 5 * MINUTE
        for event in clock.at(min(at, end)).fire():
            if isinstance(event, ScheduleFired):
                fired.append(event.instant)
                covered += 1
            else:
                covered += event.count
    assert covered == len(expected)
    assert set(fired) <= set(expected)
    assert all(one < other for one, other in pairwise(fired))
