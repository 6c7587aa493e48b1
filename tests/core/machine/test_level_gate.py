"""The event level in a simulated cluster: when it rises, and what is refused or left out until then."""

import msgspec
import pytest

from slimjobs.core.configuration.cron import parse_cron
from slimjobs.core.configuration.document.schedules import DeclaredSchedule
from slimjobs.core.decide.commands import (
    AddSchedule,
    RemoveMember,
    RestoreBackup,
    Restored,
    RestrictQueue,
    ScheduleCreated,
)
from slimjobs.core.decide.errors import NotPossible
from slimjobs.core.decide.table import COMMANDS
from slimjobs.core.machine.cluster.messages import ForwardedRequest
from slimjobs.core.machine.requests.queries import ShowCluster, ShowStatus
from slimjobs.core.machine.settings import MachineSettings
from slimjobs.core.ports import FoundDefinition
from slimjobs.eventlog.events.actors import Actor, ActorKind
from slimjobs.eventlog.events.definitions import Definition, Overrides, Visibility
from slimjobs.eventlog.events.levels import added
from slimjobs.eventlog.events.queues import QueuePaused
from slimjobs.eventlog.events.roles import Role
from slimjobs.eventlog.events.schedules import Author, Plan, ScheduleAdded, ScheduleId
from slimjobs.projections.schedules.backups import Backup, BackupSchedule
from tests.core.machine.support.cluster_steps import (
    NAMES,
    all_ready,
    followers,
    leader_of,
    led_by,
    new_world,
    restart,
    upgraded,
)
from tests.core.machine.support.requests import records_of
from tests.support.next_level import NEXT_LEVEL, PRESENT_LEVEL, added_at_next_level


@added(PRESENT_LEVEL, name="eviction")
class Evict(RemoveMember, frozen=True, tag="RemoveMember"):
    """A command of the next level. The leader decides it like its base class."""


@pytest.fixture(autouse=True)
def next_level(monkeypatch):
    monkeypatch.setitem(COMMANDS, Evict, COMMANDS[RemoveMember])
    fields = (ScheduleAdded, "author"), (BackupSchedule, "author"), (Definition, "allowed_overrides")
    with added_at_next_level(Evict, QueuePaused, *fields):
        yield


SCHEDULE, YEARLY = ScheduleId(b"schedule-1"), Plan("@yearly", "UTC")
EVICT = Evict("nobody")
DECIDED = "No member is named 'nobody'"
REFUSED = (
    f"Event level {NEXT_LEVEL} is required for eviction, but the cluster is at level {PRESENT_LEVEL}; "
    "nothing was changed. "
)


def forwarded(world):
    return [
        each for each in world.messages if type(each) is ForwardedRequest and isinstance(each.payload, RemoveMember)
    ]


@pytest.mark.parametrize("hold", [False, True])
def test_new_cluster_uses_highest_level(hold):
    world = new_world(MachineSettings(event_level=NEXT_LEVEL, hold_event_level=hold))
    world.boot_all()
    world.run_until(lambda: bool(world.consistency.state.cluster))
    assert world.consistency.state.level == NEXT_LEVEL
    world.run_until(lambda: all_ready(world))


def test_new_cluster_uses_level_of_oldest_node():
    world = new_world(MachineSettings(event_level=NEXT_LEVEL))
    old = world.hosts[NAMES[-1]]
    old.settings = msgspec.structs.replace(old.settings, event_level=PRESENT_LEVEL)
    world.boot_all()
    world.run_until(lambda: all_ready(world))
    world.run_for(3)
    assert (world.consistency.state.level, old.stopped) == (PRESENT_LEVEL, None)


@pytest.mark.parametrize("holder_leads", [False, True])
def test_hold_on_one_node_keeps_level(holder_leads):
    world = upgraded(hold_event_level=True)
    for name in NAMES[1:]:
        restart(world, name, hold_event_level=False)
    while (leader_of(world).name == NAMES[0]) != holder_leads:
        restart(world, leader_of(world).name)
    world.run_for(5)
    assert world.consistency.state.level == PRESENT_LEVEL
    restart(world, NAMES[0], hold_event_level=False)
    world.run_until(lambda: world.consistency.state.level == NEXT_LEVEL)


def test_holding_node_joins_raised_cluster():
    world = upgraded()
    name = followers(world)[0].name
    world.crash(name)
    world.wipe(name)
    world.hosts[name].settings = msgspec.structs.replace(world.hosts[name].settings, hold_event_level=True)
    world.boot(name)
    world.run_until(lambda: all_ready(world))
    assert world.hosts[name].raft.is_voter


def test_report_before_rollback_raises_no_level():
    world = upgraded(hold_event_level=True)
    restart(world, NAMES[0], hold_event_level=False)
    restart(world, NAMES[1], hold_event_level=False)
    if leader_of(world).name == NAMES[2]:
        restart(world, NAMES[2])
    leader = leader_of(world)
    assert leader.name != NAMES[2]
    rolled_back = next(host for host in followers(world) if host.name != NAMES[2])
    world.run_for(1)
    # The leader keeps its term: it has the reports of both followers, one of which then changes its mind.
    world.crash(rolled_back.name)
    rolled_back.settings = msgspec.structs.replace(rolled_back.settings, event_level=PRESENT_LEVEL)
    world.crash(NAMES[2])
    world.hosts[NAMES[2]].settings = msgspec.structs.replace(world.hosts[NAMES[2]].settings, hold_event_level=False)
    term = leader.raft.term
    world.boot(NAMES[2])
    world.run_for(5)
    assert (leader_of(world), leader.raft.term) == (leader, term)
    assert world.consistency.state.level == PRESENT_LEVEL
    world.boot(rolled_back.name)
    world.run_until(lambda: all_ready(world))


@pytest.mark.parametrize("at_leader", [False, True])
def test_request_above_level_names_old_nodes(at_leader):
    world = upgraded(1)
    while (leader_of(world).name == NAMES[0]) != at_leader:
        restart(world, leader_of(world).name)
    world.run_for(1)
    assert world.request(NAMES[0], EVICT) == NotPossible(f"{REFUSED}Nodes still to be upgraded: node-1, node-2.")
    assert forwarded(world) == []


def test_refusal_names_disconnected_members():
    world = upgraded(2)
    world.crash(NAMES[2])
    world.run_for(5)
    expected = f"{REFUSED}Nodes that must be connected and upgraded, or removed: node-2."
    assert world.request(NAMES[0], EVICT) == NotPossible(expected)


def test_refusal_names_hold_setting():
    world = upgraded(hold_event_level=True)
    for name in NAMES:
        assert "SlimData__HoldEventLevel" in world.request(name, EVICT).detail


def test_request_succeeds_after_level_rises():
    world = upgraded()
    for name in NAMES:
        assert DECIDED in world.request(name, EVICT).detail
    assert len(forwarded(world)) == 2


def test_refusal_of_a_follower_is_not_older_than_an_earlier_response():
    world = upgraded(hold_event_level=True)
    follower = followers(world)[0]
    assert REFUSED in world.request(follower.name, EVICT).detail
    world.request(leader_of(world).name, AddSchedule(SCHEDULE, "fib", YEARLY, internal=True))
    assert follower.raft.commit < (committed := leader_of(world).raft.commit)
    assert REFUSED in world.request(follower.name, EVICT).detail
    assert follower.raft.commit >= committed


def test_follower_that_has_not_seen_the_rise_refuses_nothing():
    world = led_by(upgraded(2), NAMES[0])
    world.run_for(1)
    leader, follower, last = world.hosts.values()
    assert REFUSED in world.request(follower.name, EVICT).detail
    world.crash(last.name)
    last.settings = msgspec.structs.replace(last.settings, event_level=NEXT_LEVEL)
    world.boot(last.name)
    world.run_until(lambda: leader.machine.committed_level == NEXT_LEVEL)
    assert follower.machine.committed_level == PRESENT_LEVEL
    assert DECIDED in world.request(follower.name, EVICT).detail


def test_restarted_follower_waits_for_its_log():
    world = upgraded()
    name = followers(world)[0].name
    world.crash(name)
    world.boot(name)
    assert world.hosts[name].machine.state.level < NEXT_LEVEL
    assert DECIDED in world.request(name, EVICT).detail


@pytest.mark.parametrize(("hold", "level"), [(True, PRESENT_LEVEL), (False, NEXT_LEVEL)])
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
def test_record_omits_field_above_level(hold, author):
    world = upgraded(hold_event_level=hold)
    command = AddSchedule(SCHEDULE, "fib", YEARLY, internal=False)
    world.reload({"fib": Definition(command=("run",), visibility=Visibility.PUBLIC)})
    world.run_for(1)
    assert world.request(followers(world)[0].name, command) == ScheduleCreated(SCHEDULE)
    assert recorded_authors(world) == {author}


@pytest.mark.parametrize(("hold", "author"), [(True, None), (False, Author.EXTERNAL)])
def test_forwarded_request_omits_field_above_level(hold, author):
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
def test_cron_job_above_level_keeps_old_definition(is_new):
    world = upgraded(hold_event_level=True)
    before, restricted = Definition(image="app:1"), Definition(image="app:2", allowed_overrides=())
    if not is_new:
        apply_cron_job(world, before, "@yearly")
    apply_cron_job(world, restricted, "@monthly")
    definition, schedules, [problem] = cron_job_in_force(world)
    assert (definition, schedules) == ((None, []) if is_new else (before, ["@yearly"]))
    assert problem.startswith(f"CronJob 'cron': Event level {NEXT_LEVEL} is required for AllowedOverrides")
    # The leader stays, so the rise of the level alone must make it decide again.
    leader = leader_of(world)
    while leader.settings.hold_event_level:
        restart(world, leader.name, hold_event_level=False)
        leader = leader_of(world)
    for host in followers(world):
        restart(world, host.name, hold_event_level=False)
    world.run_for(3)
    assert leader_of(world) is leader
    assert cron_job_in_force(world) == (restricted, ["@monthly"], ())


@pytest.mark.parametrize("role", [None, Role.ADMIN, Role.OPERATE])
def test_only_administrators_get_advice_about_nodes(role, monkeypatch):
    world = upgraded(hold_event_level=True)
    pause, actor = RestrictQueue(QueuePaused("default")), Actor(ActorKind.INTERNAL, role=role)
    monkeypatch.setattr(world.consistency.audit_checker, "actor_for", lambda _: actor)
    refusal = world.request(leader_of(world).name, pause)
    assert ("Try again after its upgrade" in refusal.detail) is (role is Role.OPERATE)
