"""Runs of declared jobs on a single node: their names, refused CronJobs, `$(VAR)`, and catching up after an overlap."""

from types import SimpleNamespace

import pytest

from slimjobs.core.decide import commands
from slimjobs.core.decide.errors import Forbidden, Invalid, NotPossible
from slimjobs.core.machine.inputs import DiscoveryObserved, ProblemsReported
from slimjobs.core.machine.leader.reconciler import lookup_in
from slimjobs.core.machine.requests.queries import ListRuns, ShowGauges, ShowStatus
from slimjobs.core.machine.settings import MachineSettings
from slimjobs.core.node.backups.document import head_of, read
from slimjobs.core.orchestrators.kubernetes.discovery.cron_jobs import found_definition
from slimjobs.core.ports import DefinitionsFound, FoundDefinition
from slimjobs.core.redaction import WITHHELD, redacted
from slimjobs.deploy.simulation.timeline import SECOND
from slimjobs.eventlog.events.definitions import Definition, Overrides, Source, Visibility
from slimjobs.eventlog.events.roles import EXTERNAL
from slimjobs.eventlog.events.schedules import ConcurrencyPolicy, Plan
from slimjobs.projections.schedules.backups import Backup, BackupSchedule
from tests.core.decide.support.log_builder import run_of
from tests.core.decide.support.schedule_clock import HOUR, ID
from tests.core.machine.support.world_steps import FIRST
from tests.core.orchestrators.kubernetes.support.cron_jobs import ADOPT, TOKYO, cron_job
from tests.core.orchestrators.kubernetes.support.cron_jobs import read as read_cron_job
from tests.simulation.engine.world import World, definition

PUBLIC = Definition(command=("run",), visibility=Visibility.PUBLIC)
VARIABLE = Overrides(args=("$(TARGET)",))


def new_world(*plans, names=("fib",), **settings):
    world = World({"default": PUBLIC} | dict.fromkeys(names, definition(cap=2)), MachineSettings(**settings))
    world.settle()
    if plans:
        world.request(
            commands.Configure(
                {"fib": commands.DeclaredDefinition(definition(cap=2), Source.CONFIGURATION)}, {"fib": plans}
            )
        )
    return world


def trigger(world, job, internal=True, number=1):
    return world.request(commands.Trigger((commands.RunRequest(run_of(number), job),), internal))


def go_to(world, wall_ms):
    """Let time pass while no run ends."""
    world.pass_time((wall_ms - world.now.wall_ms) * 1_000_000)
    world.settle_node()


def test_only_basic_names_fall_back():
    world = new_world(names=("a_b",))
    assert isinstance(trigger(world, "a_b"), commands.RunsAccepted)
    for name in ("a.b", "ab", "x" * 31):
        assert "3 to 30" in trigger(world, name, number=2).detail
        assert isinstance(world.request(ListRuns(name, internal=True)), Invalid)
        assert isinstance(world.request(commands.AddSchedule(ID, name, Plan("@daily", "UTC"), internal=True)), Invalid)


def test_backup_restores_a_name_that_needs_its_own_definition():
    head = head_of(Backup("old", 1, 1, (BackupSchedule(ID, "a_b", Plan("@daily", "UTC", VARIABLE), FIRST),)))
    world = new_world(names=("a_b",))
    world.request(commands.RestoreBackup(read(head)))
    world.request(commands.RunSchedule("a_b", ID, run_of(1), internal=True))
    assert not world.machine.state.active[run_of(1)].declared


def test_refused_cron_job_does_not_run_default():
    world = new_world()
    found = (FoundDefinition("broken", None, problems=("why",)), FoundDefinition("warned", PUBLIC, problems=("note",)))
    world.turn(DiscoveryObserved(world.watch_number, DefinitionsFound(found)))
    world.settle()
    assert trigger(world, "broken") == NotPossible("The CronJob 'broken' declares no job yet: why")
    assert redacted(trigger(world, "broken").detail, viewer=EXTERNAL) == WITHHELD  # as a skipped instant records it
    hidden = trigger(world, "broken", internal=False)
    assert isinstance(hidden, Forbidden)
    assert hidden.detail == trigger(world, "fib", internal=False).detail.replace("fib", "broken")
    assert isinstance(trigger(world, "warned", internal=False), commands.RunsAccepted)


@pytest.mark.parametrize(
    ("parts", "listed", "counted"),
    [
        ({"spec": {"concurrencyPolicy": "Allow", "successfulJobsHistoryLimit": 3, "failedJobsHistoryLimit": 1}}, 0, 0),
        ({"spec": {"successfulJobsHistoryLimit": 0, "failedJobsHistoryLimit": 5}}, 1, 0),
        ({"spec": {"schedule": "0 0 31 2 *"}, "annotations": ADOPT}, 1, 0),
        ({"job": {"podReplacementPolicy": "TerminatingOrFailed"}}, 1, 0),
        ({"job_metadata": {"labels": {"team": "a"}}}, 0, 0),
        ({"spec": TOKYO | {"failedJobsHistoryLimit": 5}}, 2, 1),
        ({"spec": {"suspend": False}}, 1, 1),
    ],
)
def test_harmless_fields_raise_no_alert(parts, listed, counted):
    world = new_world()
    found = found_definition(read_cron_job(cron_job(**parts)))
    world.turn(DiscoveryObserved(world.watch_number, DefinitionsFound((found,))))
    world.settle()
    assert len(world.request(ShowStatus(True)).problems) == listed
    assert world.request(ShowGauges(True)).problems == counted
    assert len(world.request(ShowStatus(True)).harmless_problems) == listed - counted


def test_quoted_text_does_not_make_a_problem_harmless():
    world = new_world()
    world.turn(ProblemsReported("configuration", ("cannot read jobs (no action needed)",)))
    assert world.request(ShowGauges(True)).problems == 1


def test_only_declared_overrides_expand():
    world = new_world(Plan("0 * * * *", "UTC", VARIABLE))
    world.request(commands.AddSchedule(ID, "fib", Plan("0 * * * *", "UTC", VARIABLE), internal=True))
    go_to(world, FIRST)
    lookup = lookup_in(SimpleNamespace(state=world.machine.state, configuration_due_ms=0), world.settings)
    jobs = [lookup.creation(run).unpack().job for run in world.machine.state.active]
    assert {(job.definition.args, job.chosen) for job in jobs} == {
        (VARIABLE.args, VARIABLE),
        (VARIABLE.args, Overrides()),
    }


def blocked_world(deadline_seconds=3600, catches_up=True):
    """The run of `FIRST` is active, and the next two instants were skipped for that, ten minutes ago."""
    world = new_world()
    plan = Plan("0 * * * *", "UTC", Overrides(), ConcurrencyPolicy.FORBID, deadline_seconds, catches_up=catches_up)
    world.request(commands.AddSchedule(ID, "fib", plan, internal=True))
    for at in (FIRST, FIRST + HOUR, FIRST + 2 * HOUR, FIRST + 2 * HOUR + 600_000):
        go_to(world, at)
    assert instants(world) == [FIRST]
    return world


def instants(world):
    state = world.machine.state
    [schedule] = state.schedules.by_id.values()
    return sorted(row.first for row in schedule.rows() if row.run is not None)


def end_run(world):
    [run] = world.machine.state.active
    world.call(commands.DeleteRun("fib", run, internal=True))
    world.settle_node()
    world.pass_time(SECOND)
    world.settle_node()


@pytest.mark.parametrize("restarts", [False, True])
def test_latest_blocked_instant_is_caught_up(restarts):
    world = blocked_world()
    if restarts:
        world.crash()
        world.pass_time(SECOND)
        world.settle_node()
    end_run(world)
    assert instants(world) == [FIRST, FIRST + 2 * HOUR]
    go_to(world, FIRST + 3 * HOUR)  # the late run blocks this instant in turn
    assert instants(world) == [FIRST, FIRST + 2 * HOUR]
    world.settle()
    world.pass_time(SECOND)
    world.settle()
    assert instants(world) == [FIRST, FIRST + 2 * HOUR, FIRST + 3 * HOUR]


@pytest.mark.parametrize("case", ["late", "paused", "not adopted"])
def test_blocked_instant_stays_skipped(case):
    world = blocked_world(599 if case == "late" else 3600, catches_up=case != "not adopted")
    if case == "paused":
        world.call(commands.PauseSchedule("fib", ID, paused=True, internal=True))
    end_run(world)
    assert instants(world) == [FIRST]
