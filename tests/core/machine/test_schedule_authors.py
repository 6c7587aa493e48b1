"""The author of a schedule: it is checked at every firing, kept in backups, and reported where it is unknown."""

import json

import msgspec
import pytest

from slimjobs.core.decide import commands
from slimjobs.core.decide.decision import Limits
from slimjobs.core.decide.errors import Forbidden
from slimjobs.core.machine.requests.queries import ListFires, ShowBackup, ShowStatus
from slimjobs.core.machine.settings import MachineSettings
from slimjobs.core.node.backups.document import document, head_of, read, read_head
from slimjobs.deploy.simulation.timeline import SECOND
from slimjobs.eventlog.events import schedules as schedule_events
from slimjobs.eventlog.events.definitions import Definition, EnvironmentVariable, Overrides, Source, Visibility
from slimjobs.eventlog.events.roles import Grant, Role
from slimjobs.eventlog.events.runs import RunId, run_id_text
from slimjobs.projections.schedules.backups import Backup, BackupSchedule
from tests.core.machine.support.requests import records_of
from tests.simulation.engine.world import World

ID = schedule_events.ScheduleId(b"schedule-1")
PUBLIC = Definition(command=("run",), visibility=Visibility.PUBLIC)
PLAN = schedule_events.Plan(
    "* * * * *", "UTC", Overrides(args=("1",), environments=(EnvironmentVariable("TOKEN", "mine"),))
)
UNSAFE = schedule_events.Plan("* * * * *", "UTC", Overrides(environments=(EnvironmentVariable("BASH_ENV", "/tmp/x"),)))
TOKEN = EnvironmentVariable("TOKEN", value_from=b'{"secretKeyRef":{"key":"k","name":"s"}}')


def new_world(settings=None, **changes):
    world = World({"fib": msgspec.structs.replace(PUBLIC, **changes)}, settings)
    world.settle()
    return world


def redefine(world, **changes):
    world.definitions["fib"] = msgspec.structs.replace(PUBLIC, **changes)
    world.request(
        commands.Configure(
            {name: commands.DeclaredDefinition(each, Source.CONFIGURATION) for name, each in world.definitions.items()}
        )
    )


def next_instant(world):
    """The event that accounts for the next minute's instant."""
    world.pass_time(60 * SECOND)
    world.settle_node()
    events = [event for record in records_of(world.disk.history.values()) for event in record.events]
    return [
        event for event in events if isinstance(event, schedule_events.ScheduleFired | schedule_events.ScheduleSkipped)
    ][-1]


def problems(world):
    return world.request(ShowStatus(internal=True)).problems


def restore_without_author(world, *schedules):
    """Add schedules as release 0.1.0 stored them."""
    backed = tuple(BackupSchedule(schedule, job, plan, world.now.wall_ms) for schedule, job, plan in schedules)
    world.request(commands.RestoreBackup(Backup("old", 1, world.now.wall_ms, backed)))


@pytest.mark.parametrize("internal", [False, True])
@pytest.mark.parametrize(
    ("changes", "reason"),
    [
        ({"allowed_overrides": ("Args",)}, "AllowedOverrides"),
        ({"environments": (TOKEN,)}, "reference"),
        ({"visibility": Visibility.PRIVATE}, "is private"),
    ],
)
def test_firing_uses_rights_of_author(internal, changes, reason):
    world = new_world()
    assert world.request(commands.AddSchedule(ID, "fib", PLAN, internal)) == commands.ScheduleCreated(ID)
    assert isinstance(next_instant(world), schedule_events.ScheduleFired)
    redefine(world, **changes)
    cannot_fire = [problem for problem in problems(world) if "cannot fire" in problem]
    assert [reason in problem for problem in cannot_fire] == ([] if internal else [True])
    event = next_instant(world)
    if internal:
        assert isinstance(event, schedule_events.ScheduleFired)
    else:
        assert (event.reason, reason in event.detail) == (schedule_events.SkipReason.REFUSED, True)
    redefine(world)
    assert isinstance(next_instant(world), schedule_events.ScheduleFired)


def test_external_schedule_has_external_queue_limit():
    world = new_world(MachineSettings(limits=Limits(queued_jobs=20)))
    world.request(commands.AddSchedule(ID, "fib", PLAN, internal=False))
    assert [type(next_instant(world)) for _ in range(20)] == [schedule_events.ScheduleFired] * (1 + 18) + [
        schedule_events.ScheduleSkipped
    ]


def test_external_author_survives_backup_and_restore():
    old = new_world()
    old.request(commands.AddSchedule(ID, "fib", PLAN, internal=False))
    content = document(head_of(old.request(ShowBackup()).backup))
    written = json.loads(content)
    assert written["Schedules"][0]["Author"] == "External"
    new = new_world(allowed_overrides=())
    new.request(commands.RestoreBackup(read(read_head(content))))
    assert new.machine.state.schedules.by_id[ID].author is schedule_events.Author.EXTERNAL
    assert next_instant(new).reason is schedule_events.SkipReason.REFUSED


def test_owner_survives_backup_and_restricts_every_firing():
    old = new_world()
    old.request(commands.AddSchedule(ID, "fib", PLAN, internal=False, grant=Grant(Role.OPERATE, "ops")))
    content = document(head_of(old.request(ShowBackup()).backup))
    new = new_world(visibility=Visibility.PRIVATE, allowed_overrides=("Args", "Environments"))
    new.request(commands.RestoreBackup(read(read_head(content))))
    run = next_instant(new).run
    assert new.machine.state.active[run].owner == "ops"
    redefine(new, visibility=Visibility.PRIVATE, allowed_overrides=None)
    assert next_instant(new).reason is schedule_events.SkipReason.REFUSED


@pytest.mark.parametrize("visibility", Visibility)
@pytest.mark.parametrize("grant", [None, Grant(Role.OPERATE, "ops", ("fib",))])
def test_schedule_of_a_removed_job_does_not_fall_back_to_default(visibility, grant):
    world = new_world(visibility=visibility)
    world.request(commands.AddSchedule(ID, "fib", schedule_events.Plan("* * * * *", "UTC"), not grant, grant=grant))
    default = commands.DeclaredDefinition(Definition(command=("other",)), Source.CONFIGURATION)
    world.request(commands.Configure({"default": default}))
    event = next_instant(world)
    assert event.reason is schedule_events.SkipReason.REFUSED
    assert "'fib' was removed" in event.detail
    redefine(world)
    assert isinstance(next_instant(world), schedule_events.ScheduleFired)


def test_backup_names_no_administrator_as_an_author():
    world = new_world()
    world.request(commands.AddSchedule(ID, "fib", UNSAFE, internal=True))
    content = document(head_of(world.request(ShowBackup()).backup))
    assert b"Author" not in content


@pytest.mark.parametrize("visibility", Visibility)
def test_unsafe_authorless_schedule_fires_and_is_listed(visibility):
    world = new_world(visibility=visibility)
    restore_without_author(world, (ID, "fib", UNSAFE), (schedule_events.ScheduleId(b"schedule-2"), "fib", PLAN))
    [problem] = problems(world)
    assert f"fib/{schedule_events.schedule_id_text(ID)}" in problem
    assert "BASH_ENV" in problem
    assert isinstance(next_instant(world), schedule_events.ScheduleFired)
    world.request(commands.RemoveSchedule("fib", ID, internal=True))
    world.request(commands.AddSchedule(schedule_events.ScheduleId(b"schedule-3"), "fib", UNSAFE, internal=True))
    assert problems(world) == ()


def test_authorless_schedule_listed_once_forbidden():
    world = new_world()
    restore_without_author(world, (ID, "fib", PLAN))
    assert problems(world) == ()
    redefine(world, allowed_overrides=())
    assert len(problems(world)) == 1


def test_list_of_schedules_without_author_is_bounded():
    world = new_world()
    restore_without_author(world, *((schedule_events.ScheduleId(b"%010d" % n), f"job-{n}", UNSAFE) for n in range(50)))
    *listed, rest = problems(world)
    assert (len(listed), rest.startswith("30 more")) == (20, True)


def test_unsafe_authorless_run_now_is_internal_only():
    world = new_world()
    restore_without_author(world, (ID, "fib", UNSAFE))
    assert isinstance(world.request(commands.RunSchedule("fib", ID, RunId(b"external-1"), internal=False)), Forbidden)
    assert isinstance(
        world.request(commands.RunSchedule("fib", ID, RunId(b"internal-1"), internal=True)), commands.RunsAccepted
    )


def test_schedule_without_author_is_the_operators():
    world = new_world()
    restore_without_author(world, (ID, "fib", schedule_events.Plan("* * * * *", "UTC")))
    for command in (
        commands.PauseSchedule("fib", ID, True, internal=False),
        commands.RemoveSchedule("fib", ID, internal=False),
        commands.RunSchedule("fib", ID, RunId(b"external-1"), internal=False),
    ):
        assert isinstance(world.request(command), Forbidden)


def test_fires_name_no_private_run():
    world = new_world(visibility=Visibility.PRIVATE)
    world.request(commands.AddSchedule(ID, "fib", PLAN, internal=True))
    private = run_id_text(next_instant(world).run)
    redefine(world)
    public = run_id_text(next_instant(world).run)
    for internal, expected in ((True, [public, private]), (False, [public, ""])):
        fires = world.request(ListFires("fib", ID, internal, 0, world.now.wall_ms, 10)).fires
        assert [each.id for each in fires] == expected
