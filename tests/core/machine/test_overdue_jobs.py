"""`ExpectSuccessSeconds` on one machine: when a lapse begins and ends, and who learns of it."""

import pytest
from msgspec.structs import replace

from slimjobs.core.decide.commands import ResetClock
from slimjobs.core.machine.inputs import Now
from slimjobs.core.machine.stepping import at_once
from slimjobs.eventlog.events.definitions import JOB_OUTCOMES, Subscription
from slimjobs.eventlog.events.notifications import JobOverdue, JobRecovered
from slimjobs.eventlog.events.roles import EXTERNAL
from slimjobs.eventlog.storage.requests import FreeSpace
from slimjobs.projections.metrics.gauges import gauges_of
from slimjobs.projections.snapshot import restore, snapshot_frames
from tests.core.machine.support.notifying import deliver, end_runs, trigger, wait, work
from tests.core.machine.support.world_steps import configure, logged
from tests.simulation.engine.world import World, definition

FAILED, SUCCEEDED, _, FIRST_FAILURE, OVERDUE, RECOVERED, _ = JOB_OUTCOMES


def job(seconds=100, on=(OVERDUE, RECOVERED)):
    return replace(definition(1), expect_success_seconds=seconds, notify=(Subscription("ops", on),))


def started(**definitions):
    world = World(definitions or {"job": job()})
    wait(world, 1)
    return world


def problems(world):
    return [each for each in world.machine.problems(world.now) if "overdue" in each]


def outcomes(world):
    return [each.notification.outcome for each in deliver(world)]


def test_each_lapse_has_one_event_and_one_recovery():
    world = started()
    end_runs(world, succeeds=True)
    for lapse in range(2):
        last = world.now.wall_ms
        wait(world, 99)
        assert not problems(world)
        world.wake()
        work(world)
        assert problems(world)[0].startswith("Job 'job' is overdue: no success since 20")
        world.crash()
        wait(world, 1000)
        end_runs(world)
        assert problems(world)[0].endswith("(ExpectSuccessSeconds is 100). Its last run failed")
        end_runs(world, succeeds=True)
        assert not problems(world)
        assert logged(world, JobOverdue)[lapse:] == [JobOverdue("job", last, 100)]
        assert logged(world, JobRecovered)[lapse:] == [JobRecovered("job", last + 100_000)]
        assert outcomes(world) == [OVERDUE, RECOVERED]
    world.check_log()


def test_idle_node_wakes_for_the_deadline():
    world = started(job=job(5))
    for _ in range(20):
        world.wake()
        work(world)
    [sent] = deliver(world)
    assert sent.notification.at == sent.notification.details.no_success_since + 5000


def test_count_starts_with_the_key_and_outlasts_reloads():
    world = started(job=job(None))
    end_runs(world, succeeds=True)
    wait(world, 1000)
    since = world.now.wall_ms
    configure(world, job=job(500))
    wait(world, 90)
    configure(world, job=job(100))
    assert not problems(world)
    wait(world, 10)
    configure(world, job=job(50))
    work(world)
    assert problems(world)
    assert logged(world, JobOverdue) == [JobOverdue("job", since, 100)]


@pytest.mark.parametrize(("after", "lapses"), [({"job": job(500)}, 2), ({"job": job(None)}, 1), ({}, 1)])
def test_reload_ends_a_lapse_without_recovery(after, lapses):
    world = started()
    wait(world, 100)
    configure(world, **after)
    assert not problems(world)
    wait(world, 500)
    assert outcomes(world) == [OVERDUE] * lapses
    assert not logged(world, JobRecovered)


def test_run_of_a_removed_job_leaves_nothing():
    world = started()
    trigger(world)
    configure(world)
    work(world, succeeds=True)
    assert not world.unfinished()
    assert not world.machine.state.health.by_name


@pytest.mark.parametrize(
    ("on", "of_failure", "of_lapse"),
    [
        ((FIRST_FAILURE, RECOVERED), [FIRST_FAILURE, RECOVERED], []),
        ((FAILED, RECOVERED), [FAILED, FAILED, RECOVERED], []),
        ((OVERDUE, RECOVERED), [], [OVERDUE, RECOVERED]),
        ((RECOVERED,), [RECOVERED], [RECOVERED]),
        ((FAILED, SUCCEEDED), [FAILED, FAILED, SUCCEEDED, SUCCEEDED], [SUCCEEDED]),
        (JOB_OUTCOMES, [FIRST_FAILURE, FAILED, RECOVERED, SUCCEEDED], [OVERDUE, RECOVERED]),
    ],
)
def test_entry_gets_the_recovery_of_what_it_reports(on, of_failure, of_lapse):
    world = started(job=job(on=on))
    for _ in range(2):
        end_runs(world, 2)
        end_runs(world, 2, succeeds=True)
        assert outcomes(world) == of_failure
    wait(world, 100)
    end_runs(world, succeeds=True)
    assert outcomes(world) == of_lapse


def test_lapse_is_recorded_once_the_disk_has_space():
    world = started()
    world.turn(FreeSpace(0))
    wait(world, 100)
    world.turn(FreeSpace(1 << 30))
    wait(world, 1)
    assert outcomes(world) == [OVERDUE]


@pytest.mark.parametrize("succeeds", [False, True])
def test_clock_reset_restores_the_deadline(succeeds):
    world = started()
    right = world.now.wall_ms
    world.now = Now(right + 10**9, world.now.monotonic_ns)
    end_runs(world, succeeds=succeeds)
    world.now = Now(right, world.now.monotonic_ns)
    world.request(ResetClock())
    assert not problems(world)
    wait(world, 101)
    assert len(logged(world, JobOverdue)) == 2


def test_many_jobs_are_recorded_and_listed_within_bounds():
    world = started(later=job(500), **{f"job-{number}": job() for number in range(300)})
    wait(world, 100)
    assert len(logged(world, JobOverdue)) == 300
    assert problems(world)[20:] == ["280 more jobs are overdue"]
    assert vars(restore(snapshot_frames(world.machine.state)).health) == vars(world.machine.state.health)


def test_idle_leader_reads_no_job():
    world = started()
    world.machine.state.health.by_name = None
    wait(world, 50)
    assert not problems(world)


def test_external_metrics_only_count_private_jobs():
    world = started()
    end_runs(world, succeeds=True)
    wait(world, 100)
    rows = at_once(gauges_of(world.machine.state, viewer=EXTERNAL, problems=0)).definitions
    assert {row.definition: (row.overdue, row.last_success) for row in rows} == {
        "(hidden)": (1, -1),
        "default": (0, -1),
    }
