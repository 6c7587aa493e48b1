"""Making up for missed instants, and the event level of that and of calendar days, on a single node."""

from datetime import datetime

import msgspec
import pytest

from slimjobs.core.audit.schedules import ScheduleAudit
from slimjobs.core.decide import commands
from slimjobs.core.decide.errors import Forbidden, Invalid, NotPossible
from slimjobs.core.machine.cluster.messages import validate_request
from slimjobs.core.machine.leader.timetable_cache import TimetableCache
from slimjobs.core.machine.requests.queries import ListFires
from slimjobs.core.machine.settings import MachineSettings
from slimjobs.deploy.simulation.timeline import SECOND
from slimjobs.eventlog.events.definitions import Overrides
from slimjobs.eventlog.events.runs import run_id_text
from slimjobs.eventlog.events.schedules import Plan
from slimjobs.projections.schedules.ledger import ROWS_KEPT
from slimjobs.projections.schedules.tables import Schedules
from tests.core.decide.support.log_builder import run_of
from tests.core.decide.support.schedule_clock import HOUR, ID
from tests.core.machine.support.requests import records_of
from tests.core.machine.support.subscriptions import ACME, NINE, report, subscribe
from tests.core.machine.support.work_scene import Scene
from tests.core.machine.support.world_steps import FIRST
from tests.simulation.engine.world import World, definition


def new_world(**settings):
    world = World({"fib": definition(cap=1)}, MachineSettings(**settings))
    world.settle()
    world.request(commands.AddSchedule(ID, "fib", Plan("0 * * * *", "UTC", Overrides(args=("42",))), internal=True))
    return world


@pytest.fixture
def world():
    """Its schedule has skipped `FIRST` and the next hour, and fired the third."""
    world = new_world()
    world.pass_time((FIRST + 2 * HOUR - world.now.wall_ms) * 1_000_000)
    world.settle()
    return world


def make_up(world, instant, number=1, internal=True):
    return world.request(commands.RunSchedule("fib", ID, run_of(number), internal, instant=instant))


def audit(world):
    result = ScheduleAudit(Schedules())
    for record in records_of(world.disk.history.values()):
        result.read(record)
    return [(line.instant, line.outcome) for line in result.lines(0, 2 * FIRST, TimetableCache())]


def test_skipped_instant_gets_one_run(world):
    assert make_up(world, FIRST + HOUR) == commands.RunsAccepted((run_of(1),))
    run = world.machine.state.active_or_finished(run_of(1))
    assert (run.scheduled_at, world.machine.state.with_input(run).overrides.args) == (FIRST + HOUR, ("42",))
    world.crash()
    world.pass_time(SECOND)
    world.settle()
    assert make_up(world, FIRST + HOUR, 2) == commands.RunsAccepted((run_of(1),), replayed=True)
    fires = world.request(ListFires("fib", ID, True, 0, 2 * FIRST, 10)).fires
    expected = [(FIRST + HOUR, "MadeUp"), (FIRST + 2 * HOUR, "Fired"), (FIRST, "Skipped")]
    assert [(fire.instant, fire.outcome) for fire in fires] == expected
    assert fires[0].id == run_id_text(run_of(1))
    assert audit(world) == expected[::-1]
    assert world.machine.state.schedules.by_id[ID].last_fired == FIRST + 2 * HOUR
    world.check()


@pytest.mark.parametrize(
    ("instant", "kind", "text"),
    [
        (FIRST + 2 * HOUR, NotPossible, "2023-11-15T01:00:00Z was not missed: it fired as the run"),
        (FIRST + 3 * HOUR, Invalid, "must be in the past"),
        (FIRST + 1, Invalid, "'0 * * * *' in UTC; the nearest on that day is 2023-11-14T23:00+00:00"),
    ],
)
def test_other_times_are_refused(world, instant, kind, text):
    refusal = make_up(world, instant)
    assert isinstance(refusal, kind)
    assert text in refusal.detail
    assert world.machine.state.run_state(run_of(1)) is None


def milliseconds(text):
    return int(datetime.fromisoformat(text).timestamp()) * 1000


@pytest.mark.parametrize(
    ("expression", "zone", "given", "hint"),
    [
        ("0 8 * * *", "Europe/Paris", "2023-11-02T08:00Z", "that day is 2023-11-02T08:00+01:00"),
        ("0 8 * * *", "Europe/Paris", "2023-11-02T23:59+01:00", "that day is 2023-11-02T08:00+01:00"),
        ("0 18 * * *", "Asia/Tokyo", "2023-11-02T18:00Z", "that day is 2023-11-02T18:00+09:00"),
        ("0 3 * * *", "America/Denver", "2023-11-02T03:00Z", "that day is 2023-11-02T03:00-06:00"),
        (
            "0 23 * * *",
            "America/Denver",
            "2023-11-01T18:00-06:00",
            "is 2023-11-01T23:00-06:00, or on the day in UTC 2023-11-02T23:00-06:00",
        ),
        ("0 6,20 * * *", "America/Denver", "2023-11-02T19:00-06:00", "that day is 2023-11-02T20:00-06:00"),
        ("0 8 * * FRI", "UTC", "2023-11-02T08:00Z", "none, and the first after 2023-11-02T08:00:00Z is 2023-11-03T08"),
        ("0 8 * * *", "Asia/Tokyo", "1970-01-01T00:00Z", "that day is 1970-01-01T08:00+09:00"),
    ],
)
def test_refusal_names_the_nearest_time_of_that_day(world, expression, zone, given, hint):
    world.request(commands.SetSchedule(schedule=ID, job="fib", plan=Plan(expression, zone), internal=True))
    assert hint in make_up(world, milliseconds(given)).detail


def test_former_time_must_fit_the_former_plan_and_gets_its_date(world):
    def request(text):
        former = "30 18 * * *", "America/Los_Angeles"
        command = commands.RunSchedule("fib", ID, run_of(1), True, instant=milliseconds(text), recurrence=former)
        return world.request(command)

    assert "the nearest on that day is 2023-11-07T18:30-08:00" in request("2023-11-07T18:00-08:00").detail
    assert request("2023-11-07T18:30-08:00") == commands.RunsAccepted((run_of(1),))
    run = world.machine.state.active_or_finished(run_of(1))
    assert run.events[0].event.scheduled_date == "2023-11-07"


def test_external_caller_is_refused(world):
    world.request(commands.AddSchedule(b"schedule-2", "open", Plan("0 * * * *", "UTC"), internal=False))
    command = commands.RunSchedule("open", b"schedule-2", run_of(1), internal=False)
    assert isinstance(world.request(msgspec.structs.replace(command, instant=FIRST)), Forbidden)
    assert world.request(command) == commands.RunsAccepted((run_of(1),))


def test_series_longer_than_the_ledger_can_be_repeated(world):
    instants = dict(enumerate(range(FIRST, FIRST - 2 * ROWS_KEPT * HOUR, -HOUR), 1))
    for number, instant in instants.items():
        assert make_up(world, instant, number) == commands.RunsAccepted((run_of(number),))
    for number, instant in instants.items():
        assert make_up(world, instant, 100 + number) == commands.RunsAccepted((run_of(number),), replayed=True)
    assert isinstance(make_up(world, FIRST + 2 * HOUR, 200), NotPossible)
    assert world.request(ListFires("fib", ID, True, 0, 2 * FIRST, 10)).kept_from == FIRST + 3 * HOUR


def test_forgotten_instant_is_audited_as_twice(world):
    for number in range(ROWS_KEPT + 1):
        make_up(world, FIRST - number * HOUR, number + 1)
    world.pass_time(25 * 3600 * SECOND)
    world.settle()
    assert make_up(world, FIRST, 100) == commands.RunsAccepted((run_of(100),))
    assert audit(world)[-2:] == [(FIRST, "MadeUp"), (FIRST, "Twice")]


def test_instant_of_a_pause_does_not_fire_later():
    world = new_world()
    world.request(commands.PauseSchedule("fib", ID, paused=True, internal=True))
    world.pass_time((FIRST + 1000 - world.now.wall_ms) * 1_000_000)
    assert make_up(world, FIRST) == commands.RunsAccepted((run_of(1),))
    world.request(commands.PauseSchedule("fib", ID, paused=False, internal=True))
    world.settle()
    assert audit(world) == [(FIRST, "Skipped"), (FIRST, "MadeUp")]


def test_forwarded_request_with_an_impossible_instant_is_invalid():
    assert "invalid instant" in validate_request(commands.RunSchedule("fib", ID, run_of(1), True, instant=-1))
    assert "invalid instant" in validate_request(
        commands.Trigger((commands.RunRequest(run_of(1), "fib", scheduled_at=10**18),), True)
    )
    assert not validate_request(commands.RunSchedule("fib", ID, run_of(1), True, instant=FIRST))


def failed_with_former_input():
    """The report of 09:00 has failed, and the customer has changed its input since. Also returns that run."""
    scene = Scene()
    subscribe(scene, report())
    scene.wait(9 * 3600 + 60)
    [failed] = scene.active()
    scene.fail()
    subscribe(scene, msgspec.structs.replace(report(), overrides=Overrides(args=("acme", "new"))))
    return scene, failed


def run_again(scene, instead_of):
    return scene.send(commands.RunSchedule("dump", ACME, scene.new_id(), True, instant=NINE, instead_of=instead_of))


@pytest.mark.parametrize("names_run", [False, True])
def test_new_run_after_a_failure_is_audited_as_a_make_up(names_run):
    scene, failed = failed_with_former_input()
    run_again(scene, failed if names_run else None)
    assert audit(scene.world) == [(NINE, "Fired"), (NINE, "MadeUp")]


@pytest.mark.parametrize("names_run", [False, True])
def test_failed_run_is_followed_by_one_new_run(names_run):
    scene, failed = failed_with_former_input()
    first = run_again(scene, failed if names_run else None)
    scene.wait(1)
    scene.succeed()
    assert run_again(scene, failed) == commands.RunsAccepted(first.runs, replayed=True)


def test_no_new_run_beside_a_retry_of_the_failed_run():
    scene, failed = failed_with_former_input()
    retry = scene.new_id()
    request = commands.RunRequest(retry, "dump", report().overrides, retry_of=failed, scheduled_at=NINE)
    scene.send(commands.Trigger((request,), True))
    assert run_again(scene, failed) == commands.RunsAccepted((retry,), replayed=True)


def test_no_new_run_instead_of_one_that_has_not_failed():
    scene, failed = failed_with_former_input()
    [second] = run_again(scene, failed).runs
    command = commands.RunSchedule("dump", ACME, scene.new_id(), True, instant=NINE, instead_of=second)
    assert scene.world.request(command) == NotPossible(f"The run {run_id_text(second)} has not failed.")
