"""Groups in the decisions and folds. `GroupChecker` checks every record."""

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from slimjobs.core.decide import commands, errors
from slimjobs.core.decide.decision import Decision, Limits
from slimjobs.core.decide.recovery import recover
from slimjobs.core.decide.runs.group_ends import next_group_step
from slimjobs.core.decide.runs.trigger import decide_trigger
from slimjobs.core.decide.schedules.addition import decide_add_schedule
from slimjobs.core.machine.leader.timetable_cache import TimetableCache
from slimjobs.core.ports import Phase
from slimjobs.eventlog.events.cluster import LevelRaised
from slimjobs.eventlog.events.definitions import Definition, Overrides
from slimjobs.eventlog.events.queues import PoolChanged
from slimjobs.eventlog.events.roles import Grant, Role
from slimjobs.eventlog.events.runs import RUN_ID_BYTES
from slimjobs.eventlog.events.schedules import Plan
from slimjobs.projections.runs.desired import Desired, desired_of
from slimjobs.projections.runs.listing import detail_of_run
from slimjobs.projections.snapshot import restore, snapshot_frames
from slimjobs.projections.views import Progress
from tests.core.audit.what_if.support.reproduction import check_reproduced
from tests.core.decide.support.log_builder import FIB, LogBuilder, run_of

GROUP = Definition(group_of=("fib",))
ITEM = commands.ItemRequest()


class GroupLog(LogBuilder):
    def __init__(self, fib=FIB, **limits):
        super().__init__(Limits(**limits))
        self.append((LevelRaised(3),))
        self.configure({"fib": fib, "batch": GROUP})

    def decide(self, count, item=ITEM, grant=None):
        request = commands.RunRequest(run_of(len(self.runs) + 1), "batch", items=(item,) * count)
        trigger = commands.Trigger((request,), grant is None, grant=grant)
        return decide_trigger(self.state, trigger, self.limits, False, self.now)

    def group(self, count, item=ITEM):
        decision = self.decide(count, item)
        self.runs.append(("batch", decision.result.runs[0]))
        self.append(decision.events)
        return decision.result.runs[0]

    def step(self):
        return self.append(next_group_step(self.state, self.limits))

    def finish(self):
        while self.state.groups:
            self.wait(1)
            self.step()
            for run in list(self.state.active):
                self.observe(run, Phase.SUCCEEDED)
            for run in list(self.state.deleted):
                self.observe_gone(run)

    def restart(self):
        progress = {run: each.progress for run, each in self.state.groups.items()}
        self.state = restore(snapshot_frames(self.state))
        assert {run: each.progress for run, each in self.state.groups.items()} == progress

    def row(self, run):
        return detail_of_run(self.state, run, ()).row


@pytest.mark.slow
@given(st.lists(st.tuples(st.integers(0, 10), st.integers(0, 20)), min_size=10, max_size=40))
def test_any_history_keeps_the_rules(steps):
    log = GroupLog(finished_jobs=2)
    for kind, number in steps:
        unfinished = [*log.state.active, *log.state.queued]
        run = unfinished[number % len(unfinished)] if unfinished else None
        if kind < 2 or run is None:
            delayed = commands.ItemRequest(overrides=Overrides(not_before=log.now + 1000))
            log.group(number % 4, ITEM if number % 3 else delayed)
        elif kind < 5:
            log.observe(run, (Phase.RUNNING, Phase.SUCCEEDED, Phase.FAILED)[kind - 2])
        elif kind == 5:
            log.cancel(run)
        elif kind == 6:
            log.delete(log.state.job_of(run), run)
        elif kind == 7:
            log.wait(1)
        elif kind == 8:
            log.restart()
        else:
            log.step()
        log.log_checker.assert_matches(log.state)
        assert not list(log.log_checker.idle_slots(log.observed))
    desired, derived = Desired(), desired_of(log.state)
    for written in log.log:
        desired.commit(written.record)
    assert (desired.runs, desired.groups) == (derived.runs, derived.groups)
    log.finish()
    assert [*log.state.queued, *log.state.active, *log.state.groups.ending] == []


def test_cancellation_holds_items_at_once_and_continues_after_a_restart():
    log = GroupLog()
    group, following = log.group(600), log.group(1)
    first, second = log.state.groups[group].running
    log.cancel(group)
    log.observe(first, Phase.SUCCEEDED)
    assert list(log.state.active) == [group, second]
    queued = []
    while log.step():
        log.restart()
        queued.append((log.row(group).progress.queued, following in log.state.active))
    assert queued == [(598, False), (348, False), (98, False), (0, False), (0, True)]
    assert (log.row(group).reason, log.row(group).progress) == ("Cancelled", Progress(600, 0, 0, 1, 599))


def test_deleted_group_keeps_its_slot_until_its_items_are_gone():
    log = GroupLog()
    group, following = log.group(1), log.group(1)
    [item] = log.state.groups[group].running
    log.observe(item, Phase.RUNNING)
    log.delete("batch", group)
    assert log.step()
    assert not log.step()
    assert following in log.state.queued
    log.observe_gone(item)
    log.step()
    assert following in log.state.active


def test_group_goes_on_after_a_recovery():
    log = GroupLog()
    group, deleted = log.group(3), log.group(1)
    log.delete("batch", deleted)
    log.append(recover(log.state, "c2", "node", 1))
    log.finish()
    assert (log.row(group).reason, log.row(group).progress) == ("ItemsFailed", Progress(3, 0, 0, 1, 2))


def test_group_takes_no_slot_of_a_pool():
    log = GroupLog()
    log.append((PoolChanged("all", 1),))
    assert log.row(log.group(3)).progress == Progress(3, 2, 1, 0, 0)


def test_items_neither_replace_nor_are_replaced():
    log, keyed = GroupLog(replace(FIB, replace_queued=True)), Overrides(concurrency_key="acme", depends_on=("db",))
    earlier = log.enqueue("fib", keyed)
    group = log.group(2, commands.ItemRequest(overrides=keyed))
    assert earlier in log.state.queued
    log.enqueue("fib", keyed)
    assert (earlier in log.state.queued, log.row(group).progress.queued) == (False, 2)


def test_items_and_groups_count_towards_the_limits():
    assert "this request would add 11" in GroupLog(queued_jobs=10).decide(10).detail
    assert "queued for 'fib'" in GroupLog(replace(FIB, max_queued_jobs=3)).decide(4).detail
    log = GroupLog(groups=1)
    log.group(1)
    assert "1 group is unfinished" in log.decide(1).detail
    assert isinstance(log.trigger("fib"), Decision)


def test_items_get_the_instant_of_their_group():
    log, trigger = GroupLog(), commands.Trigger((commands.RunRequest(run_of(1), "batch", scheduled_at=60_000),), True)
    item = decide_trigger(log.state, trigger, log.limits, False, log.now).events[-1]
    assert (item.job, item.scheduled_at) == ("fib", 60_000)


def test_role_needs_the_jobs_of_the_items():
    log, narrow = GroupLog(Definition(command=("fib",))), Grant(Role.OPERATE, "ci", ("batch",))
    schedule = commands.AddSchedule(run_of(1), "batch", Plan("@daily", "UTC"), False, grant=narrow)
    scheduled = decide_add_schedule(log.state, schedule, log.limits, TimetableCache(), False, log.now)
    for refusal in (log.decide(0, grant=narrow), log.decide(1, grant=narrow), scheduled):
        assert isinstance(refusal, errors.Forbidden)
        assert "fib" not in refusal.detail
    wide = replace(narrow, jobs=("batch", "fib"))
    assert log.decide(1, grant=wide).events[-1].owner == "ci"
    assert isinstance(log.decide(1, commands.ItemRequest(overrides=Overrides(("1",))), wide), errors.Forbidden)


def test_index_shrinks_with_the_queued_items():
    log = GroupLog()
    group = log.state.groups[log.group(100)]
    while group.running:
        log.observe(next(iter(group.running)), Phase.SUCCEEDED)
        assert len(group.queued_ids) <= 2 * group.queued * RUN_ID_BYTES


def repaired_group(log):
    request = commands.RunRequest(run_of(90), "batch", retry_of=run_of(89), is_repaired=True)
    return decide_trigger(log.state, commands.Trigger((request,), True), log.limits, False, log.now)


def test_repaired_group_waits_for_its_slot_across_a_restart_and_in_what_if():
    log = GroupLog()
    log.group(1)
    log.append(repaired_group(log).events)
    log.restart()
    assert next_group_step(log.state, log.limits) == ()
    log.finish()
    assert log.log_checker.outcomes[run_of(90)] == "RunSucceeded"
    assert check_reproduced([(each.index, each.record) for each in log.log]) == 3


def test_repaired_group_runs_no_program_after_its_job_has_changed():
    log = GroupLog()
    log.configure({"batch": FIB})
    assert "not a group" in repaired_group(log).detail


def test_what_if_queues_items_behind_the_other_runs_of_their_batch():
    log = GroupLog(replace(FIB, number_parallel_job=1))
    log.trigger("batch", "fib")
    assert check_reproduced([(each.index, each.record) for each in log.log]) == 2
