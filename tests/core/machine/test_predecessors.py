"""A cluster beside the Jobs of its predecessor, of unlabelled clusters, and of other installations."""

import itertools

import msgspec
import pytest

from slimjobs.core.decide.commands import Configure, DeclaredDefinition, PausePool, RestrictQueue, RunRequest, Trigger
from slimjobs.core.decide.recovery import PAUSE_OF_COPY
from slimjobs.core.machine.inputs import JobObserved
from slimjobs.core.machine.requests.queries import ShowRun, ShowStatus
from slimjobs.core.machine.settings import MachineSettings
from slimjobs.core.ports import Expire, Phase, Unavailable, Unobserved
from slimjobs.core.supervisor.foreign_jobs import ABANDONED_TTL_SECONDS
from slimjobs.eventlog.events.definitions import Overrides, Source
from slimjobs.eventlog.events.queues import PoolResumed, QueueLimitChanged
from slimjobs.eventlog.events.runs import RunId
from slimjobs.eventlog.events.schedules import BackupRestored
from slimjobs.projections.snapshot import restore, snapshot_frames
from slimjobs.projections.views import RunStatus, WhyKind
from tests.core.machine.support.cluster_steps import NAMES, all_ready, new_world
from tests.simulation.engine.world import World, definition

SECOND = 10**9
HOUR_MS = 3_600_000
OURS = "blue"
NUMBERS = itertools.count(1)


def new_run():
    return RunId(next(NUMBERS).to_bytes(10))


def successor(cap=1, installation=OURS, **settings):
    """A node that serves, but has not got its first list of Jobs."""
    world = World({"fib": definition(cap)}, MachineSettings(installation=installation, **settings))
    world.settle_node()
    return world


def foreign(world, phase=Phase.RUNNING, job="fib", cluster="old", installation=OURS, **fields):
    return world.orchestrator.add_foreign(job, new_run(), cluster, phase, installation=installation, **fields)


def ended(world, hours_ago, **fields):
    return foreign(world, Phase.SUCCEEDED, ended_at_ms=world.now.wall_ms - int(hours_ago * HOUR_MS), **fields)


def flush(world):
    """Deliver all writes, requests and observations. Time and Jobs stand still."""
    while steps := [each for each in world.possible() if each != world.wake and not _moves(world, each)]:
        steps[0]()


def _moves(world, step):
    return getattr(step, "func", None) == world.orchestrator.move


def trigger(world, job="fib"):
    run = new_run()
    world.request(Trigger((RunRequest(run, job),), True))
    return run


def started(world):
    flush(world)
    return set(world.orchestrator.released)


def problems(world):
    return world.request(ShowStatus(True)).problems


def ttl(world, job):
    return world.orchestrator.objects[job.name].ttl_seconds


def test_running_job_holds_slot_until_it_ends():
    world = successor(cap=2)
    old = foreign(world)
    flush(world)
    first, second = trigger(world), trigger(world)
    assert started(world) == {first}
    detail = world.request(ShowRun("fib", second, True))
    assert detail.row.status is RunStatus.QUEUED
    assert [(why.kind, why.detail) for why in detail.why] == [
        (WhyKind.CAP, "2 of 2 slots of 'fib' are held, 1 by a running Job from before the log was lost or recovered.")
    ]
    assert restore(snapshot_frames(world.machine.state)).queues["fib"].free == 0
    world.orchestrator.move(old.name)
    assert started(world) == {first, second}
    world.check_log()


def test_run_admitted_before_list_respects_cap():
    world = successor(cap=3)
    old = [foreign(world), foreign(world)]
    runs = [trigger(world) for _ in range(4)]
    assert list(world.machine.state.active) == runs[:3]
    assert started(world) == {runs[0]}
    assert len(world.orchestrator.objects) == 3
    [why] = world.request(ShowRun("fib", runs[1], True)).why
    assert (why.kind, "2 by running Jobs from before" in why.detail) == (WhyKind.CAP, True)
    assert "2 Jobs (2 running) of cluster old" in problems(world)[0]
    assert world.machine.state.foreign_clusters

    world.crash()
    assert started(world) == {runs[0]}
    world.orchestrator.vanish(old[0].name)
    assert started(world) == set(runs[:2])
    world.orchestrator.vanish(old[1].name)
    assert started(world) == set(runs[:3])
    assert problems(world) == ()
    world.settle()
    world.check()


def test_raised_cap_leaves_the_predecessors_slot_alone():
    world = successor()
    foreign(world)
    flush(world)
    first, second = trigger(world), trigger(world)
    world.orchestrator.allow("fib", 2)
    world.request(Configure({"fib": DeclaredDefinition(definition(2), Source.CONFIGURATION)}))
    assert started(world) == {first}
    assert list(world.machine.state.queued) == [second]


def test_job_with_a_mapped_name_counts_for_its_definition():
    world = World(dict.fromkeys(("a_b", "a-b"), definition(1)), MachineSettings(installation=OURS))
    world.settle_node()
    foreign(world, job="a_b")
    flush(world)
    _, other = trigger(world, "a_b"), trigger(world, "a-b")
    assert started(world) == {other}


def test_job_without_definition_counts_for_default():
    world = successor()
    foreign(world, job="undefined")
    flush(world)
    _, own = trigger(world, "another"), trigger(world)
    assert started(world) == {own}


def test_slot_stays_held_while_jobs_cannot_be_observed():
    world = successor()
    foreign(world)
    flush(world)
    world.turn(JobObserved(world.watch_number, Unobserved("connection lost")))
    trigger(world)
    assert started(world) == set()


@pytest.mark.parametrize("phase", [Phase.SUSPENDED, Phase.WAITING_FOR_IMAGE, Phase.SUCCEEDED, Phase.FAILED])
def test_predecessor_job_that_does_not_run_holds_no_slot(phase):
    world = successor()
    foreign(world, phase)
    run = trigger(world)
    assert started(world) == {run}
    assert "1 Job (0 running) of cluster old" in problems(world)[0]


def test_only_long_finished_jobs_without_ttl_get_one():
    world = successor()
    long_ago, recent, has_ttl = ended(world, 2), ended(world, 0.5), ended(world, 2, ttl_seconds=10**6)
    others = [foreign(world), foreign(world, Phase.SUSPENDED)]
    flush(world)
    assert [ttl(world, job) for job in (long_ago, recent, has_ttl)] == [ABANDONED_TTL_SECONDS, None, 10**6]
    finished_for_an_hour = recent.ended_at_ms + HOUR_MS
    while ttl(world, recent) is None:
        assert world.now.wall_ms < finished_for_an_hour + 61_000
        world.wake()
        flush(world)
    assert world.now.wall_ms >= finished_for_an_hour
    assert [world.orchestrator.objects[job.name] for job in others] == others


def test_paused_copy_sets_no_ttl():
    world = successor()
    world.request(PausePool(PAUSE_OF_COPY))
    old = ended(world, 2)
    flush(world)
    world.pass_time(120 * SECOND)
    flush(world)
    assert ttl(world, old) is None
    assert world.wake_at is None or world.wake_at > world.now.monotonic_ns
    world.request(PausePool(PoolResumed("all")))
    world.pass_time(SECOND)
    flush(world)
    assert ttl(world, old) == ABANDONED_TTL_SECONDS


def test_refused_expiry_is_retried_later_and_blocks_no_other():
    world = successor()
    refused, other = ended(world, 2), ended(world, 2)
    while not world.in_flight:
        world.watch()
    assert isinstance(world.in_flight[0].effect, Expire)
    world.reply(world.in_flight[0], Unavailable("429"))
    flush(world)
    assert (ttl(world, refused), ttl(world, other)) == (None, ABANDONED_TTL_SECONDS)
    world.pass_time(60 * SECOND)
    flush(world)
    assert ttl(world, refused) == ABANDONED_TTL_SECONDS


def test_node_idles_after_last_job_is_deleted():
    world = successor()
    job = ended(world, 0)
    flush(world)
    world.orchestrator.vanish(job.name)
    flush(world)
    world.pass_time(120 * SECOND)
    assert problems(world) == ()
    assert world.wake_at is None or world.wake_at > world.now.monotonic_ns


@pytest.mark.parametrize(
    ("own", "theirs", "reported"),
    [(OURS, "", True), ("", "", True), (OURS, "green", False), ("", "green", False), (None, "", False)],
)
def test_unrelated_jobs_are_ignored(own, theirs, reported):
    world = successor(installation=own)
    jobs = [foreign(world, installation=theirs), ended(world, 100, installation=theirs)]
    world.orchestrator.foreign.update(job.uid for job in jobs)
    run = trigger(world)
    assert started(world) == {run}
    assert [world.orchestrator.objects[job.name] for job in jobs] == jobs
    assert ["without the label slimfaas-installation" in each for each in problems(world)] == [True] * reported


def test_own_jobs_are_not_reported():
    world = successor(installation="")
    trigger(world)
    assert started(world)
    assert problems(world) == ()


def test_changing_counts_are_recorded_every_ten_seconds():
    world = successor()
    foreign(world, installation="")
    flush(world)
    index = world.machine.state.index
    for _ in range(50):
        foreign(world, installation="")
        flush(world)
    assert world.machine.state.index == index
    assert world.wake_at <= world.now.monotonic_ns + 10 * SECOND
    world.pass_time(10 * SECOND)
    assert problems(world)[0].startswith("51 Jobs (51 running)")


def test_problems_and_requests_are_bounded():
    world = successor()
    jobs = [ended(world, 2, cluster=f"old-{number:03}") for number in range(250)]
    while not world.in_flight:
        world.watch()
    assert len(world.in_flight) == 1
    flush(world)
    assert {ttl(world, job) for job in jobs} == {ABANDONED_TTL_SECONDS}
    assert len(problems(world)) == 6
    assert problems(world)[-1].startswith("245 Jobs (0 running) of further clusters")


def test_every_node_lists_the_predecessor():
    world = new_world()
    for host in world.hosts.values():
        host.settings = msgspec.structs.replace(host.settings, installation=OURS)
    job = foreign(world, Phase.SUSPENDED)
    world.boot_all()
    world.run_until(lambda: all_ready(world))
    world.run_for(1)
    for name in NAMES:
        [problem] = world.request(name, ShowStatus(True)).problems
        assert problem.endswith("kubectl delete jobs -l slimfaas-cluster=old")
    world.vanish(job.name)
    world.run_for(11)
    assert [world.request(name, ShowStatus(True)).problems for name in NAMES] == [()] * 3


def test_run_that_is_admitted_before_the_first_list_respects_the_operators_limit():
    world = successor(cap=3)
    old = foreign(world)
    world.request(RestrictQueue(QueueLimitChanged("fib", 1)))
    trigger(world)
    flush(world)
    assert list(world.orchestrator.objects) == [old.name]


def test_only_former_clusters_hold_slots_in_a_shared_runner():
    world = successor(installation=None, shared_runner="unix:runner.sock")
    state = world.machine.state
    state.former_clusters, state.schedules.restored = ["recovered"], BackupRestored("restored", 1, 0)
    for cluster in ("recovered", "restored", "neighbour"):
        foreign(world, cluster=cluster, installation="")
    flush(world)
    assert [each.cluster for each in state.foreign_clusters] == ["recovered", "restored"]
    assert state.held_slots() == {"fib": 2}


@pytest.mark.parametrize("is_listed", [True, False], ids=["after the first list", "before it"])
@pytest.mark.parametrize("key_cap", [1, 2])
def test_running_job_holds_a_slot_of_every_key(is_listed, key_cap):
    job = msgspec.structs.replace(definition(9), number_parallel_per_key=key_cap)
    world = World({"fib": job}, MachineSettings(installation=OURS))
    world.settle_node()
    old, keyed = foreign(world), [new_run() for _ in range(key_cap)]
    if is_listed:
        flush(world)
    world.request(Trigger(tuple(RunRequest(run, "fib", Overrides(concurrency_key="acme")) for run in keyed), True))
    without_key = trigger(world)
    assert started(world) == {*keyed[:-1], without_key}
    [why] = world.request(ShowRun("fib", keyed[-1], True)).why
    assert (why.kind, "1 by a running Job from before" in why.detail) == (WhyKind.KEY, True)
    world.orchestrator.vanish(old.name)
    assert started(world) == {*keyed, without_key}
