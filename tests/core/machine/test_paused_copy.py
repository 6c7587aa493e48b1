"""What the leader of a paused copy leaves undone, and what it does after the resumption."""

import msgspec

from slimjobs.core.decide.commands import ItemRequest, PausePool, RunRequest, Trigger
from slimjobs.core.decide.recovery import PAUSE_OF_COPY
from slimjobs.core.machine.inputs import WebhooksLoaded
from slimjobs.core.machine.requests.queries import ShowRun
from slimjobs.core.machine.settings import MachineSettings
from slimjobs.eventlog.events.definitions import NotifyOutcome, Subscription
from slimjobs.eventlog.events.notifications import GiveUpReason, NotificationGivenUp
from slimjobs.eventlog.events.queues import PoolPaused, PoolResumed
from slimjobs.eventlog.events.runs import RunId
from slimjobs.projections.snapshot import restore, snapshot_frames
from tests.core.machine.support.alert_scene import AlertScene
from tests.core.machine.support.notifying import deliver, end_runs, respond, wait
from tests.core.machine.support.world_steps import logged
from tests.simulation.engine.world import World, definition

DAY = 86_400
RESUME = PausePool(PoolResumed("all"))
LOADED = WebhooksLoaded(frozenset({"ops"}))


def restart(world, loaded=LOADED):
    world.crash()
    wait(world, 1)
    world.turn(loaded)
    wait(world, 1)


def copy_with_pending_notification(loaded=LOADED):
    notify = (Subscription("ops", (NotifyOutcome.FAILED,)),)
    job = msgspec.structs.replace(definition(1), notify=notify, keep_failed_output_bytes=0)
    group = msgspec.structs.replace(definition(1), command=(), group_of=("job",))
    world = World({"job": job, "group": group, "page": definition(1)}, MachineSettings())
    wait(world, 1)
    end_runs(world)
    world.request(PausePool(PAUSE_OF_COPY))
    restart(world, loaded)
    return world


def test_notification_outlasts_the_pause_and_then_has_its_whole_deadline():
    world = copy_with_pending_notification()
    deadline = world.settings.notification_deadline_seconds
    wait(world, 3 * deadline)
    assert not world.deliveries
    assert not [each for each in world.machine.problems(world.now) if "Webhook" in each]
    assert restore(snapshot_frames(world.machine.state)).pools == world.machine.state.pools

    world.request(RESUME)
    restart(world)
    respond(world, world.deliveries[0], "it responded with status 500")
    wait(world, deadline - 60)
    assert not logged(world, NotificationGivenUp)
    respond(world, world.deliveries[0], "it responded with status 500")
    wait(world, 120)
    assert [each.reason for each in logged(world, NotificationGivenUp)] == [GiveUpReason.DEADLINE]
    world.check_log()


def test_other_changes_of_pauses_do_not_resume_it():
    world = copy_with_pending_notification()
    world.request(PausePool(PoolPaused("all", note="staging")))
    wait(world, 60)
    assert not world.deliveries
    world.request(RESUME)
    wait(world, 1)
    assert len(deliver(world)) == 1
    world.request(PausePool(PoolPaused("all")))
    assert not world.machine.state.pools.is_paused_copy


def test_pause_cannot_be_given_an_end():
    world = copy_with_pending_notification()
    refusal = world.request(PausePool(PoolPaused("all", world.now.wall_ms + 60_000)))
    wait(world, 120)
    assert not world.deliveries
    assert "slimjobs pool resume all" in refusal.detail


def test_receiving_job_gets_no_run():
    world = copy_with_pending_notification(WebhooksLoaded(frozenset({"ops"}), jobs={"ops": "page"}))
    wait(world, 60)
    assert not world.deliveries
    assert not world.unfinished()
    world.request(RESUME)
    wait(world, 1)
    assert len(world.deliveries) == 1


def test_group_waits_too_and_says_why():
    world, group = copy_with_pending_notification(), RunId(b"g" * 10)
    world.request(Trigger((RunRequest(group, "group", items=(ItemRequest(),)),), True))
    wait(world, 60)
    [why] = world.request(ShowRun("group", group, True)).why
    assert why.detail == "The pool 'all' is paused. Reason: recovered with --paused"
    assert not world.machine.state.active
    world.request(RESUME)
    wait(world, 1)
    assert len(world.machine.state.active) == 2


def test_days_of_the_pause_leave_no_alerts_behind():
    scene = AlertScene()
    scene.send(PausePool(PAUSE_OF_COPY))
    assert scene.wait(3 * DAY) == []
    scene.send(RESUME)
    assert scene.wait(DAY) == []
