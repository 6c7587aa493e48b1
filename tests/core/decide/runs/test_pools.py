"""Admission with pools and caps per key. `LogBuilder` compares every admission with the naive `PoolChecker`."""

import random

import pytest
from msgspec.structs import replace

from slimjobs.core.decide.commands import PausePool
from slimjobs.core.decide.errors import OutcomeUnknown
from slimjobs.core.decide.runs import restrictions
from slimjobs.core.decide.runs.admission import admit, without_pool_slot, would_start
from slimjobs.core.machine.stepping import at_once
from slimjobs.core.ports import Phase
from slimjobs.eventlog.events.cluster import LevelRaised
from slimjobs.eventlog.events.definitions import Definition, Overrides
from slimjobs.eventlog.events.foreign_jobs import ForeignJobsChanged, HeldSlots
from slimjobs.eventlog.events.queues import PoolChanged, PoolPaused, PoolResumed
from slimjobs.eventlog.events.roles import ADMINISTRATOR
from slimjobs.eventlog.events.runs import RunDeleted, run_id_text
from slimjobs.projections.fold import apply_events
from slimjobs.projections.metrics.gauges import gauges_of
from slimjobs.projections.queues import sorted_pairs
from slimjobs.projections.queues.restrictions import needed_now
from slimjobs.projections.runs import packed_table
from slimjobs.projections.runs.estimates import estimated_start
from slimjobs.projections.runs.why import why_queued
from slimjobs.projections.snapshot import restore, snapshot_frames
from tests.core.decide.support.discovery import Cluster, valid
from tests.core.decide.support.index_checker import check_indexes
from tests.core.decide.support.log_builder import FIB, LogBuilder
from tests.seeds import seeds
from tests.support.work import lines_of

JOB = replace(FIB, number_parallel_job=3, pool="db", number_parallel_per_key=1)
JOBS = ("import", "report", "other")
LARGE, SMALL = Overrides(concurrency_key="large"), Overrides(concurrency_key="small")


def builder_with(**pools):
    builder = LogBuilder()
    builder.append((LevelRaised(3),))
    builder.configure({"import": JOB, "report": JOB, "other": FIB, "both": Definition(group_of=JOBS[:2])}, **pools)
    return builder


def reasons(builder, run):
    return {why.kind: (why.detail, why.ids) for why in why_queued(builder.state, run, builder.observed)}


def test_pool_admits_by_priority_then_age():
    builder = builder_with(db=1)
    builder.trigger("report", "import", "report", "import")
    first, *rest = (run for _, run in builder.runs)
    urgent = builder.enqueue("report", Overrides(priority=1))
    assert reasons(builder, urgent) == {"Pool": ("The only slot of the pool 'db' is held.", (run_id_text(first),))}
    for run in (first, urgent, *rest):
        assert list(builder.state.active) == [run]
        builder.observe(run, Phase.SUCCEEDED)


def test_run_takes_all_its_slots_or_none():
    builder = builder_with(db=1, all=2)
    first, _, other, _ = (builder.enqueue(job) for job in ("import", "report", "other", "other"))
    assert list(builder.state.active) == [first, other]


def test_blocked_key_holds_back_nobody():
    builder = builder_with(db=2)
    first, second, third = (builder.enqueue("import", LARGE) for _ in range(3))
    small, plain = builder.enqueue("import", SMALL), builder.enqueue("import")
    assert list(builder.state.active) == [first, small]
    assert list(reasons(builder, plain)) == ["Pool"]
    assert reasons(builder, third)["Key"] == (
        "The only slot for its ConcurrencyKey is held. Runs with this key ahead in the queue: 1.",
        (run_id_text(first),),
    )
    builder.observe(first, Phase.SUCCEEDED)
    assert list(builder.state.active) == [small, second]


@pytest.mark.parametrize(("slots", "overrides"), [(1, SMALL), (9, LARGE)], ids=["pool", "key"])
def test_deleted_run_of_removed_job_keeps_its_slots_in_a_snapshot(slots, overrides):
    builder = builder_with(db=slots)
    first, second = builder.enqueue("import", LARGE), builder.enqueue("import", overrides)
    builder.observe(first, Phase.SUSPENDED)
    builder.delete("import", first)
    builder.configure({}, db=slots)
    builder.state = restore(snapshot_frames(builder.state))
    builder.new_leader()
    assert not builder.state.active
    builder.observe_gone(first)
    assert list(builder.state.active) == [second]


def test_group_takes_no_slot_of_a_pool():
    builder = builder_with(all=1)
    builder.enqueue("both")
    assert [run.job for run in builder.state.active.values()] == ["both", "import"]
    assert builder.state.pool_use == {"db": 1, "all": 1}


def test_jobs_of_a_predecessor_hold_slots_of_a_pool():
    builder = builder_with(db=2)
    first, second, third = (builder.enqueue("import") for _ in range(3))
    assert without_pool_slot(builder.state, "db", 1) == [second]
    builder.append((ForeignJobsChanged((), (HeldSlots("report", 1),)),))
    builder.observe(first, Phase.SUCCEEDED)
    assert third in builder.state.queued
    builder.append((ForeignJobsChanged((), ()),))
    assert third in builder.state.active


def test_full_pool_wakes_dependencies_and_paused_pool_does_not():
    builder = builder_with(db=1)
    builder.enqueue("import")
    builder.enqueue("report", Overrides(depends_on=("web",)))
    assert list(needed_now(builder.state)) == ["web"]
    builder.append((PoolPaused("all"),))
    assert not needed_now(builder.state)


def test_pause_ends_at_its_time():
    builder = builder_with()
    builder.append((PoolPaused("all", end := builder.now + 5000),))
    run = builder.enqueue("other")
    assert (list(reasons(builder, run)), restrictions.next_restriction_end(builder.state)) == (["Paused"], end)
    assert restrictions.end_due_restrictions(builder.state, end - 1) == ()
    builder.append(restrictions.end_due_restrictions(builder.state, end))
    assert run in builder.state.active


def test_repeated_pause_does_not_undo_a_resumption():
    builder = builder_with()
    builder.append((PoolPaused("all"), PoolResumed("all")))
    command = PausePool(PoolPaused("all"), repeated=True)
    assert restrictions.decide_pool_pause(builder.state, command, builder.now) == OutcomeUnknown()


def test_cron_job_needs_a_declared_pool():
    cluster = Cluster()
    cluster.log.append((LevelRaised(3), PoolChanged("database", 1)))
    cluster.find(valid("right", replace(JOB, pool="database")), valid("wrong", replace(JOB, pool="databse")))
    error = "the annotation SlimFaas/Pool: 'databse' is not in the configuration's 'Pools'; did you mean 'database'?"
    assert cluster.log.state.refused == {"wrong": (error,)}
    assert cluster.log.state.queues["right"].pools == ("database", "all")


def test_cron_job_keeps_the_limit_of_a_dropped_pool_and_no_other_joins_it():
    cluster = Cluster()
    cluster.log.append((LevelRaised(4), PoolChanged("db", 1)))
    cluster.find(valid("early", JOB))
    cluster.log.configure({})
    cluster.find(valid("early", JOB), valid("late", JOB))
    state = cluster.log.state
    assert restrictions.end_due_restrictions(state, 0) == ()
    assert (state.pools.slots, set(state.refused), "late" in state.current) == ({"db": 1}, {"early", "late"}, False)
    cluster.find()
    assert restrictions.end_due_restrictions(state, 0) == (PoolChanged("db"),)


def test_estimate_is_right_or_absent():
    builder = builder_with(db=1)
    runs = [builder.enqueue("import") for _ in range(6)]
    for run in runs[:3]:
        builder.wait(10)
        builder.observe(run, Phase.SUCCEEDED)
    for job, overrides in (("report", Overrides()), ("import", LARGE)):
        assert estimated_start(builder.state, runs[5], builder.now) == builder.now + 20_000
        competitor = builder.enqueue(job, overrides)
        assert estimated_start(builder.state, runs[5], builder.now) is None
        builder.delete(job, competitor)
    builder.append((PoolPaused("db", builder.now + 60_000),))
    assert estimated_start(builder.state, runs[5], builder.now) == builder.now + 70_000


def test_admission_reads_no_blocked_run(monkeypatch):
    builder, read = builder_with(), set()
    builder.trigger(*["import"] * 300, overrides=LARGE)
    get = packed_table.PackedTable.__getitem__
    monkeypatch.setattr(packed_table.PackedTable, "__getitem__", lambda table, run: read.add(run) or get(table, run))
    run = builder.enqueue("import", SMALL)
    assert (run in builder.state.active, read) == (True, {run})


@pytest.mark.parametrize("depends_on", [(), ("web",)])
def test_cost_of_a_free_slot_does_not_grow_with_the_waiting_jobs(depends_on):
    def lines(count):
        builder, names = builder_with(), [f"job-{number}" for number in range(count)]
        builder.configure(dict.fromkeys(names, replace(JOB, depends_on=depends_on)), db=1)
        builder.depend("web", ready=True)
        builder.trigger(*names)
        state, counted = builder.state, []
        for _ in range(3):
            apply_events(state, (RunDeleted(*state.active),))
            counted.append(lines_of(lambda: admit(state, builder.observed)))
        assert [run.job for run in state.active.values()] == [names[3]]
        return counted[-1]

    assert lines(60) == lines(6)


def test_free_slot_goes_to_a_run_whose_dependency_became_ready_while_the_pool_was_full():
    builder = builder_with(db=1)
    builder.depend("web", ready=False)
    first = builder.enqueue("import")
    oldest = builder.enqueue("report", Overrides(depends_on=("web",)))
    second, _ = builder.enqueue("import"), builder.enqueue("import")
    builder.observe(first, Phase.SUCCEEDED)
    builder.depend("web", ready=True)
    builder.observe(second, Phase.SUCCEEDED)
    assert list(builder.state.active) == [oldest]


def random_configuration(builder, rng):
    definitions = {
        job: replace(
            FIB,
            number_parallel_job=rng.randint(1, 5),
            pool=rng.choice([None, "db", "db", "gpu", "all"]),
            number_parallel_per_key=rng.choice([None, 1, 1, 2]),
        )
        for job in (*JOBS, "default")
        if rng.random() < 0.85
    }
    builder.configure(definitions, **{pool: rng.randint(1, 6) for pool in ("db", "gpu", "all") if rng.random() < 0.6})


def random_trigger(builder, rng):
    overrides = Overrides(
        concurrency_key=rng.choice([None, "a", "a", "a", "b", "c"]),
        priority=rng.choice([None, None, -1, 1]),
        depends_on=rng.choice([None, None, None, ("web",)]),
        not_before=rng.choice([None, None, None, builder.now + 2000]),
    )
    jobs, state = rng.choices(JOBS, k=rng.choice([1, 1, 4])), builder.state
    predicted = would_start(state, state.definition_for(jobs[0]), overrides, builder.observed, builder.now)
    builder.trigger(*jobs, overrides=overrides)
    assert (builder.runs[-len(jobs)][1] in state.active) == predicted


def random_step(builder, rng):
    state, kind = builder.state, rng.randrange(21)
    if kind < 6:
        random_trigger(builder, rng)
    elif kind < 12 and state.active:
        builder.observe(rng.choice(list(state.active)), rng.choice([Phase.SUSPENDED, Phase.SUCCEEDED, Phase.FAILED]))
    elif kind == 12 and (runs := list(rng.choice([state.active, state.queued]))):
        builder.delete(state.job_of(run := rng.choice(runs)), run)
    elif kind == 13 and builder.runs:
        builder.cancel(rng.choice(builder.runs)[1])
    elif kind == 14 and state.deleted:
        builder.observe_gone(next(iter(state.deleted)))
    elif kind == 15:
        random_configuration(builder, rng)
        builder.append((ForeignJobsChanged((), tuple(HeldSlots(*each) for each in state.held_slots().items())),))
    elif kind == 16:
        builder.depend("web", ready=rng.random() < 0.7)
    elif kind == 17:
        builder.append((PoolPaused(rng.choice(["db", "all"]), builder.now + 1000),))
    elif kind == 18:
        builder.state = restore(snapshot_frames(state))
        builder.new_leader()
    elif kind == 19:
        held = (HeldSlots(name, rng.randint(1, 2)) for name in sorted(state.current) if rng.random() < 0.3)
        builder.append((ForeignJobsChanged((), tuple(held)),))
    else:
        builder.wait(1)
        builder.append(restrictions.end_due_restrictions(state, builder.now))


@pytest.mark.parametrize("seed", seeds(60, fast=1))
def test_admission_equals_the_naive_model(seed, monkeypatch):
    monkeypatch.setattr(sorted_pairs, "BLOCK_ENTRIES", 4)
    monkeypatch.setattr(packed_table, "CHUNK_ROWS", 3)
    builder, rng = builder_with(db=3), random.Random(seed)
    model = builder.log_checker
    for step in range(200):
        random_step(builder, rng)
        assert not list(model.idle_slots(builder.observed))
        if step % 20 == 0:
            due = [run for run in builder.state.queued if run not in model.delayed]
            blocked = [run for run in due if not model.pools.key_allows(run)]
            assert [run for run in due if "Key" in reasons(builder, run)] == blocked
            assert all(reasons(builder, run).keys() - {"Ahead"} for run in due)
            gauges = at_once(gauges_of(builder.state, viewer=ADMINISTRATOR, problems=0))
            assert sum(each.waiting_for_key for each in gauges.definitions) == len(blocked)
    model.assert_matches(builder.state)
    check_indexes(builder.state)
    builder.append((*map(PoolResumed, builder.state.pools.pauses), ForeignJobsChanged((), ())))
    builder.drain()
    assert (len(builder.state.queued), builder.state.pool_use) == (0, {})
