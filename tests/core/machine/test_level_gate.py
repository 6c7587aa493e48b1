"""The event level in a simulated cluster: when it rises, and what is refused or left out until then."""

import msgspec
import pytest

from slimjobs.core.configuration.cron import parse_cron
from slimjobs.core.configuration.schedules import DeclaredSchedule
from slimjobs.core.decide.commands import AddSchedule, RemoveMember, RestoreBackup, Restored, ScheduleCreated
from slimjobs.core.decide.errors import NotPossible
from slimjobs.core.machine.cluster.messages import ForwardedRequest
from slimjobs.core.machine.requests.queries import ShowCluster, ShowStatus
from slimjobs.core.orchestrators.ports import FoundDefinition
from slimjobs.eventlog.events.definitions import Definition, Overrides, Visibility
from slimjobs.eventlog.events.levels import EVENT_LEVEL, added
from slimjobs.eventlog.events.schedules import Author, Plan, ScheduleAdded, ScheduleId
from slimjobs.projections.schedules.backups import Backup, BackupSchedule
from tests.core.machine.test_cluster_scenarios import (
    NAMES,
    OLDER,
    all_ready,
    followers,
    new_world,
    the_leader,
    three_nodes,
)
from tests.core.machine.test_schedules import records_of


@added(2, name="eviction")
class Evict(RemoveMember, frozen=True, tag="RemoveMember"):
    """A command of level 2. The leader decides it like its base class."""


SCHEDULE, YEARLY = ScheduleId(b"schedule-1"), Plan("@yearly", "UTC")
EVICT = Evict("nobody")
DECIDED = "No member is named 'nobody'"
REFUSED = "Event level 2 is required for eviction, but the cluster is at level 1; nothing was changed. "


def restart(world, name, **settings):
    world.crash(name)
    host = world.hosts[name]
    host.settings = msgspec.structs.replace(host.settings, **settings)
    world.boot(name)
    world.run_until(lambda: all_ready(world))


def upgraded(count=3, **settings):
    """A cluster of level 1 whose first nodes are upgraded."""
    world = three_nodes(OLDER)
    for name in NAMES[:count]:
        restart(world, name, event_level=2, **settings)
    world.run_for(3)
    return world


def forwarded(world):
    return [
        each for each in world.messages if type(each) is ForwardedRequest and isinstance(each.payload, RemoveMember)
    ]


@pytest.mark.parametrize("hold", [False, True])
def test_new_cluster_is_founded_at_the_highest_level(hold):
    world = new_world()
    for host in world.hosts.values():
        host.settings = msgspec.structs.replace(host.settings, hold_event_level=hold)
    world.boot_all()
    world.run_until(lambda: bool(world.consistency.state.cluster))
    assert world.consistency.state.level == EVENT_LEVEL
    world.run_until(lambda: all_ready(world))


def test_new_cluster_with_an_old_node_is_founded_at_its_level():
    world = new_world()
    old = world.hosts[NAMES[-1]]
    old.settings = msgspec.structs.replace(old.settings, event_level=1)
    world.boot_all()
    world.run_until(lambda: all_ready(world))
    world.run_for(3)
    assert (world.consistency.state.level, old.stopped) == (1, None)


@pytest.mark.parametrize("holder_leads", [False, True])
def test_hold_on_one_node_keeps_the_level_until_it_is_unset(holder_leads):
    world = upgraded(hold_event_level=True)
    for name in NAMES[1:]:
        restart(world, name, hold_event_level=False)
    while (the_leader(world).name == NAMES[0]) != holder_leads:
        restart(world, the_leader(world).name)
    world.run_for(5)
    assert world.consistency.state.level == 1
    restart(world, NAMES[0], hold_event_level=False)
    world.run_until(lambda: world.consistency.state.level == 2)


def test_holding_node_joins_a_cluster_whose_level_has_risen():
    world = three_nodes()
    name = followers(world)[0].name
    world.crash(name)
    world.wipe(name)
    world.hosts[name].settings = msgspec.structs.replace(world.hosts[name].settings, hold_event_level=True)
    world.boot(name)
    world.run_until(lambda: all_ready(world))
    assert world.hosts[name].raft.is_voter


def test_level_does_not_rise_on_the_last_report_of_a_node_that_is_being_rolled_back():
    world = upgraded(hold_event_level=True)
    restart(world, NAMES[0], hold_event_level=False)
    restart(world, NAMES[1], hold_event_level=False)
    if the_leader(world).name == NAMES[2]:
        restart(world, NAMES[2])
    leader = the_leader(world)
    assert leader.name != NAMES[2]
    rolled_back = next(host for host in followers(world) if host.name != NAMES[2])
    world.run_for(1)
    # The leader keeps its term: it has the reports of both followers, one of which then changes its mind.
    world.crash(rolled_back.name)
    rolled_back.settings = msgspec.structs.replace(rolled_back.settings, event_level=1)
    world.crash(NAMES[2])
    world.hosts[NAMES[2]].settings = msgspec.structs.replace(world.hosts[NAMES[2]].settings, hold_event_level=False)
    term = leader.raft.term
    world.boot(NAMES[2])
    world.run_for(5)
    assert (the_leader(world), leader.raft.term) == (leader, term)
    assert world.consistency.state.level == 1
    world.boot(rolled_back.name)
    world.run_until(lambda: all_ready(world))


@pytest.mark.parametrize("at_leader", [False, True])
def test_request_above_the_level_is_refused_where_it_arrives_and_names_the_old_nodes(at_leader):
    world = upgraded(1)
    while (the_leader(world).name == NAMES[0]) != at_leader:
        restart(world, the_leader(world).name)
    world.run_for(1)
    assert world.request(NAMES[0], EVICT) == NotPossible(f"{REFUSED}Nodes still to be upgraded: node-1, node-2.")
    assert forwarded(world) == []


def test_refusal_names_members_that_are_not_connected():
    world = upgraded(2)
    world.crash(NAMES[2])
    world.run_for(5)
    expected = f"{REFUSED}Nodes that must be connected and upgraded, or removed: node-2."
    assert world.request(NAMES[0], EVICT) == NotPossible(expected)


def test_refusal_names_the_setting_when_all_nodes_are_upgraded():
    world = upgraded(hold_event_level=True)
    for name in NAMES:
        assert "SlimData__HoldEventLevel" in world.request(name, EVICT).detail


def test_request_is_decided_at_every_node_once_the_level_has_risen():
    world = upgraded()
    for name in NAMES:
        assert DECIDED in world.request(name, EVICT).detail
    assert len(forwarded(world)) == 2


def test_restarted_follower_waits_for_its_log_instead_of_refusing():
    world = upgraded()
    name = followers(world)[0].name
    world.crash(name)
    world.boot(name)
    assert world.hosts[name].machine.state.level == 1
    assert DECIDED in world.request(name, EVICT).detail


@pytest.mark.parametrize(("hold", "level"), [(True, 1), (False, 2)])
def test_every_node_shows_the_level(hold, level):
    world = upgraded(hold_event_level=hold)
    assert [world.request(name, ShowCluster()).event_level for name in NAMES] == [level] * 3


def recorded_authors(world):
    """The schedule's author in the log, and in the state of every node."""
    world.run_for(1)
    events = [event for record in records_of(world.consistency.entries) for event in record.events]
    [event] = [event for event in events if isinstance(event, ScheduleAdded)]
    return {event.author, *(host.machine.state.schedules.by_id[SCHEDULE].author for host in world.hosts.values())}


@pytest.mark.parametrize(("hold", "author"), [(True, None), (False, Author.EXTERNAL)])
def test_optional_field_is_left_out_of_the_record_below_its_level(hold, author):
    world = upgraded(hold_event_level=hold)
    command = AddSchedule(SCHEDULE, "fib", YEARLY, internal=False)
    world.reload({"fib": Definition(command=("run",), visibility=Visibility.PUBLIC)})
    world.run_for(1)
    assert world.request(followers(world)[0].name, command) == ScheduleCreated(SCHEDULE)
    assert recorded_authors(world) == {author}


@pytest.mark.parametrize(("hold", "author"), [(True, None), (False, Author.EXTERNAL)])
def test_optional_field_is_left_out_of_the_forwarded_request_below_its_level(hold, author):
    world = upgraded(hold_event_level=hold)
    at = world.consistency.state.at
    backup = Backup("old", 1, at, (BackupSchedule(SCHEDULE, "fib", YEARLY, at, author=Author.EXTERNAL),))
    assert world.request(followers(world)[0].name, RestoreBackup(backup)) == Restored(1, 0)
    [sent] = [
        each.payload
        for each in world.messages
        if type(each) is ForwardedRequest and type(each.payload) is RestoreBackup
    ]
    assert sent.backup.schedules[0].author is author
    assert recorded_authors(world) == {author}


def apply_cron_job(world, definition, expression):
    schedules = (DeclaredSchedule(parse_cron(expression), Overrides()),)
    world.discovery.declare(FoundDefinition("cron", definition, schedules))
    world.discovery_changed()
    world.run_for(1)


def cron_job_in_force(world):
    """The CronJob's definition, its schedules, and all problems."""
    status = world.request(NAMES[0], ShowStatus(internal=True))
    found = next((each for each in status.definitions if each.name == "cron"), None)
    if found is None:
        return None, [], status.problems
    return found.definition, [row.plan.expression for row in found.schedules], status.problems


@pytest.mark.parametrize("is_new", [False, True])
def test_cron_job_above_the_level_waits_with_its_last_definition_until_the_level_rises(is_new):
    world = upgraded(hold_event_level=True)
    before, restricted = Definition(image="app:1"), Definition(image="app:2", allowed_overrides=())
    if not is_new:
        apply_cron_job(world, before, "@yearly")
    apply_cron_job(world, restricted, "@monthly")
    definition, schedules, [problem] = cron_job_in_force(world)
    assert (definition, schedules) == ((None, []) if is_new else (before, ["@yearly"]))
    assert problem.startswith("CronJob 'cron': Event level 2 is required for AllowedOverrides")
    # The leader stays, so the rise of the level alone must make it decide again.
    leader = the_leader(world)
    while leader.settings.hold_event_level:
        restart(world, leader.name, hold_event_level=False)
        leader = the_leader(world)
    for host in followers(world):
        restart(world, host.name, hold_event_level=False)
    world.run_for(3)
    assert the_leader(world) is leader
    assert cron_job_in_force(world) == (restricted, ["@monthly"], ())
