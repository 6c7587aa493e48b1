"""Webhooks are notified of a refused time only when the leader gives up making it up."""

import pytest
from msgspec.structs import replace

from slimjobs.core.audit.archive.lines import with_digests
from slimjobs.core.decide import commands
from slimjobs.core.decide.recovery import hold_back
from slimjobs.core.machine.leader.scheduler import MAX_FIRES_PER_BATCH
from slimjobs.core.machine.leader.timetable_cache import TimetableCache
from slimjobs.eventlog.events.definitions import (
    NotifyOutcome,
    Overrides,
    Parameter,
    ParameterType,
    ParameterValue,
    Subscription,
)
from slimjobs.eventlog.events.schedules import Plan, ScheduleMadeUp
from slimjobs.projections.fold import apply, apply_events
from slimjobs.projections.notifications.tables import SkippedInstants, unpack_notification
from slimjobs.projections.snapshot import restore, snapshot_frames
from slimjobs.projections.state import State
from slimjobs.projections.work.refusals import is_notification_deferred
from tests.core.audit.what_if.support.reproduction import check_reproduced
from tests.core.machine.support.requests import records_of
from tests.core.machine.support.subscriptions import (
    ACME,
    NEEDS_FORMAT,
    NINE,
    deploy,
    events,
    pause_and_resume,
    remove_and_set_again,
    report,
    subscribe,
)
from tests.core.machine.support.work_scene import DAY, HOUR, JOB, MINUTE, Scene

NOTIFY = (Subscription("app", (NotifyOutcome.SCHEDULE_SKIPPED,)),)
SMALL_QUEUE = replace(JOB, notify=NOTIFY, max_queued_jobs=4)
REFUSAL = ("Refused", SkippedInstants(ACME, NINE, NINE, 1))


def skips(state):
    """The reason and the times of each notification. The receiver never responds, so all stay in the state."""
    queue = state.notifications.queues.get("app")
    found = [] if queue is None else [*map(unpack_notification, queue.pending.values()), *queue.held.values()]
    return [(each.reason, each.details) for each in found]


def refused(wanted=None, declared=(), job=SMALL_QUEUE, **settings):
    """It is 09:00:02. The queue was full at 09:00. It has room for one run now, but is too full for a make-up."""
    scene = Scene(declared, jobs={"dump": job}, **settings)
    if not declared:
        subscribe(scene, wanted or report())
    for _ in range(5):
        scene.trigger("other")
    scene.wait(9 * HOUR + 1)
    scene.succeed()
    scene.wait(1)
    return scene


def empty_queue(scene):
    while scene.active():
        scene.succeed()
        scene.wait(1)


def test_refusal_is_a_fault_at_once_and_is_notified_at_its_deadline():
    scene = refused()
    assert ("ScheduleSkipped", "dump") in scene.faults()
    scene.wait(6 * HOUR - 2)
    assert skips(scene.state) == []
    scene.wait(1)
    assert skips(scene.state) == [REFUSAL]
    assert ("ScheduleSkipped", "dump") in scene.faults()


def test_idle_leader_wakes_for_the_deadline():
    scene = Scene(jobs={"dump": SMALL_QUEUE}, wakes_when_idle=False)
    subscribe(scene, report(deadline=7))
    deploy(scene, replace(NEEDS_FORMAT, notify=NOTIFY))
    scene.wait(9 * HOUR)
    while not skips(scene.state) and scene.world.now.wall_ms < NINE + 8000:
        scene.world.wake()
    assert skips(scene.state) == [REFUSAL]
    assert NINE + 7000 < scene.state.at < NINE + 7100


def test_new_leader_notifies_once_of_a_deadline_that_passed_in_an_outage():
    scene = refused()
    for seconds in (7 * HOUR, HOUR):
        scene.outage(seconds)
        scene.wait(1)
        assert skips(scene.state) == [REFUSAL]
    scene.wait(17 * HOUR)
    assert skips(scene.state) == [REFUSAL]


def test_refusal_is_notified_at_the_next_time():
    scene = refused(report(expression="0 9,10 * * *"))
    scene.wait(HOUR - 3)
    assert skips(scene.state) == []
    scene.wait(1)
    assert skips(scene.state) == [REFUSAL]
    scene.wait(7 * HOUR)
    assert skips(scene.state) == [REFUSAL]


def test_each_of_two_refusals_in_a_row_is_notified():
    scene = refused(report(expression="0 9,10 * * *"))
    scene.trigger("other")
    scene.wait(HOUR)
    assert skips(scene.state) == [REFUSAL]
    scene.wait(6 * HOUR)
    ten = NINE + 1000 * HOUR
    assert skips(scene.state) == [REFUSAL, ("Refused", SkippedInstants(ACME, ten, ten, 1))]


@pytest.mark.parametrize("edited", [report(), report("edited")])
def test_refusal_is_notified_if_the_next_time_passes_in_an_outage(edited):
    scene = refused(declared=[report()])
    scene.schedules = {"dump": (edited,)}
    scene.outage(DAY + 7 * HOUR)
    scene.wait(1)
    assert [details.first for _, details in skips(scene.state)].count(NINE) == 1


OTHER_TIMES = [report(expression="0 8 * * *"), report(not_after="2024-01-01"), report(not_before="2023-11-15")]


@pytest.mark.parametrize("edited", OTHER_TIMES)
def test_refusal_is_notified_at_an_edit_of_the_times(edited):
    scene = refused()
    assert skips(scene.state) == []
    subscribe(scene, edited)
    assert skips(scene.state) == [REFUSAL]
    scene.wait(7 * HOUR)
    assert skips(scene.state) == [REFUSAL]


@pytest.mark.parametrize(("edited", "seconds"), [(OTHER_TIMES[0], 0), (report("edited"), 6 * HOUR)])
def test_notification_names_the_successor_of_a_declared_schedule(edited, seconds):
    scene = refused(declared=[report()])
    scene.declare([edited])
    scene.wait(seconds)
    assert skips(scene.state) == [("Refused", SkippedInstants(scene.schedule(), NINE, NINE, 1))]


@pytest.mark.parametrize("deadline", [HOUR, 9 * HOUR])
def test_notification_follows_an_edited_deadline(deadline):
    scene = refused()
    subscribe(scene, report(deadline=deadline))
    scene.wait(deadline - 2)
    assert skips(scene.state) == []
    scene.wait(1)
    assert skips(scene.state) == [REFUSAL]


def run_schedule(scene, **fields):
    scene.send(commands.RunSchedule("dump", ACME, scene.new_id(), internal=True, **fields))


SILENT_ENDS = {
    "the leader's make-up": empty_queue,
    "a make-up by hand": lambda scene: run_schedule(scene, instant=NINE),
    "an extra run": run_schedule,
    "a trigger with its input": lambda scene: scene.trigger("acme"),
    "a dismissal": lambda scene: scene.send(commands.DismissJob("dump", internal=True)),
    "a pause": lambda scene: scene.send(commands.PauseSchedule("dump", ACME, True, internal=True)),
    "a pause that has ended": pause_and_resume,
    "a pause with other times": lambda scene: subscribe(scene, OTHER_TIMES[0], paused=True),
    "a removal": remove_and_set_again,
    "an end before the time": lambda scene: subscribe(scene, report(not_after="2023-11-15T08:00:00Z")),
    "a start after the time": lambda scene: subscribe(scene, report(not_before="2023-11-16")),
}


@pytest.mark.parametrize("end", SILENT_ENDS)
def test_nothing_is_sent_after(end):
    scene = refused()
    SILENT_ENDS[end](scene)
    scene.wait(7 * HOUR)
    scene.outage(1)
    empty_queue(scene)
    scene.wait(18 * HOUR)
    assert skips(scene.state) == []


@pytest.mark.parametrize("notify", [NOTIFY, ()])
def test_longer_deadline_does_not_revive_a_time_that_was_given_up(notify):
    scene = refused(job=replace(SMALL_QUEUE, notify=notify))
    scene.wait(7 * HOUR)
    subscribe(scene, report(deadline=9 * HOUR))
    empty_queue(scene)
    assert events(scene, ScheduleMadeUp) == []
    assert scene.states() == ["Missing"]
    records = records_of(scene.world.disk.history.values())
    assert check_reproduced(list(enumerate(records, 1))) == 5


def test_time_after_one_that_was_given_up_is_made_up_even_if_the_webhook_is_gone():
    scene = refused()
    scene.trigger("other")
    scene.wait(7 * HOUR)
    deploy(scene, replace(SMALL_QUEUE, notify=()))
    scene.wait(17 * HOUR)
    empty_queue(scene)
    assert [each.instant for each in events(scene, ScheduleMadeUp)] == [NINE + 1000 * DAY]


def test_refusal_at_level_9_is_notified_at_once_and_not_again_after_the_upgrade():
    scene = Scene(jobs={"dump": SMALL_QUEUE}).upgrade_from("9-refusal-that-was-notified", 1)
    assert skips(scene.state) == [REFUSAL]
    scene.wait(7 * HOUR)
    assert skips(scene.state) == [REFUSAL]


def test_refusal_for_an_external_caller_is_notified_at_once_since_it_never_waits():
    scene = Scene()
    scene.send(commands.AddSchedule(ACME, "dump", Plan("0 9 * * *", "UTC"), False))
    deploy(scene, replace(NEEDS_FORMAT, notify=NOTIFY))
    scene.wait(9 * HOUR)
    assert skips(scene.state) == [REFUSAL]


def test_full_restore_sends_nothing_since_the_former_cluster_may_have_made_the_time_up():
    scene = refused()
    state = restore(snapshot_frames(scene.state))
    assert is_notification_deferred(state, state.schedules.by_id[ACME])
    apply_events(state, tuple(hold_back(state, TimetableCache(), scene.world.now.wall_ms)))
    assert not is_notification_deferred(state, state.schedules.by_id[ACME])
    assert skips(state) == []


def test_archive_has_the_same_notifications_although_it_cannot_recognize_a_run_by_hand():
    def with_count(text):
        return Overrides(args=("acme",), parameters=(ParameterValue("COUNT", text),))

    job = replace(SMALL_QUEUE, parameters=(Parameter("COUNT", type=ParameterType.INTEGER),))
    scene = refused(replace(report(), overrides=with_count("07")), job=job)
    scene.trigger(overrides=with_count("7"))
    scene.succeed()
    scene.wait(DAY)
    replayed = State()
    for index, record in enumerate(records_of(scene.world.disk.history.values()), 1):
        apply(replayed, index, b"", replace(record, events=tuple(with_digests(each, b"key") for each in record.events)))
    assert skips(scene.state) == []
    assert skips(replayed) == []


@pytest.mark.parametrize("count", [MAX_FIRES_PER_BATCH + 1, pytest.param(10_000, marks=pytest.mark.slow)])
def test_many_times_are_given_up_in_batches(count):
    scene = refused(declared=[report(f"customer-{number}") for number in range(count)])
    scene.wait(MINUTE)
    assert skips(scene.state) == []
    scene.wait(6 * HOUR)
    for _ in range(count // MAX_FIRES_PER_BATCH):
        scene.wait(1)
    assert sum(details.count for _, details in skips(scene.state)) == count
    records = records_of(scene.world.disk.history.values())
    assert max(len(each.events) for each in records if each.at > NINE + 1000 * HOUR) == MAX_FIRES_PER_BATCH
