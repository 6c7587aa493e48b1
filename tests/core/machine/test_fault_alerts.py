"""What one node sends to a webhook with `Faults`, and when."""

from itertools import pairwise

import msgspec
import pytest
from msgspec.structs import replace

from slimjobs.core import ports
from slimjobs.core.decide import commands
from slimjobs.core.machine import inputs
from slimjobs.core.machine.attention.failures import failure_entry
from slimjobs.core.node.event_feed.filter import EventFilter, EventQuery, StateResolver
from slimjobs.core.ports.orchestrator import NOTE_SUFFIX
from slimjobs.eventlog.events.definitions import EnvironmentVariable, Overrides, Requeue
from slimjobs.eventlog.events.faults import FaultsChanged
from slimjobs.eventlog.events.queues import PoolPaused, QueueLimitChanged, QueuePaused, QueueResumed
from slimjobs.eventlog.events.roles import ADMINISTRATOR, EXTERNAL, Grant, Rights, Role
from slimjobs.eventlog.events.runs import run_id_text
from tests.core.machine.support.alert_scene import OUTAGE, AlertScene, counts, failures, many_jobs, summaries
from tests.core.machine.support.work_scene import DAY, HOUR, JOB, MINUTE, plan
from tests.simulation.fault_receiver import FaultReceiver, time_of

FAILED, PROBLEM, LATE = ("RunFailed", "dump"), ("Problem", None), ("WorkLate", "dump")
LOOK = 11
"""The leader looks every 10 s, and its timers may be 10 ms late."""
REQUEUING = replace(JOB, requeue=Requeue(1, 600))


# Failures -----------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("wakes_when_idle", [True, False])
def test_failure_and_its_end_are_each_sent_within_ten_seconds(wakes_when_idle):
    scene = AlertScene(wakes_when_idle=wakes_when_idle)
    run = run_id_text(scene.fail_once())
    [began] = scene.wait(LOOK)
    assert (began.summary, began.message.subject) == ({"Began": [FAILED]}, "dump failed")
    assert began.message.text.splitlines()[2:] == [
        f"What to do: slimjobs show {run}",
        f"To run it again: slimjobs retry dump/{run}",
        f"If you do not need this work: slimjobs dismiss dump/{run}",
        f"https://jobs.test/#/dump/{run}",
    ]
    assert scene.wait(2 * MINUTE) == []
    scene.succeed_once()
    [ended] = scene.wait(LOOK)
    assert (ended.summary, ended.message.subject) == ({"Ended": [FAILED]}, "Resolved: dump failed")


def test_changes_within_a_minute_are_one_message():
    scene = AlertScene(jobs=many_jobs(4))
    scene.fail_once("job-0")
    [first] = scene.wait(LOOK)
    for job in ("job-1", "job-2", "job-3"):
        scene.fail_once(job)
        assert scene.wait(15) == []
    [second] = scene.wait(15)
    assert (round(second.second - first.second), counts([second])) == (60, [(3, 0, 1)])


@pytest.mark.slow
def test_reminder_comes_every_day_and_counts_the_failures():
    scene = AlertScene()
    scene.fail_once()
    [began] = scene.wait(HOUR)
    scene.fail_once()
    scene.fail_once()
    reminders = scene.wait(3 * DAY)
    assert [each.second - began.second for each in reminders] == [DAY, 2 * DAY, 3 * DAY]
    assert (summaries(reminders), failures(reminders)) == ([{"Ongoing": [FAILED]}] * 3, [2, 0, 0])
    assert reminders[0].message.subject == "Reminder: dump failed"


def test_try_that_is_requeued_neither_begins_nor_ends_a_fault():
    scene = AlertScene(jobs={"dump": REQUEUING})
    scene.fail_once()
    assert scene.wait(HOUR) == []
    scene.succeed()
    scene.fail_once()
    assert scene.wait(HOUR) == []
    scene.fail()
    [began] = scene.wait(MINUTE)
    assert (failures([began]), "in the last of 2 tries" in began.message.text) == ([1], True)
    scene.fail_once()
    assert scene.wait(HOUR) == []


def test_names_under_default_are_one_fault():
    scene, received = AlertScene(jobs={"default": JOB}), []
    for number in range(5):
        run = run_id_text(scene.fail_once(f"name-{number}"))
        received += scene.wait(2 * MINUTE)
    assert summaries(received) == [{"Began": [("RunFailed", "default")]}]
    [reminder] = scene.wait(DAY)
    assert (failures([reminder]), reminder.data["Ongoing"][0]["Url"]) == ([4], f"https://jobs.test/#/name-4/{run}")
    assert "Cause, under the name name-4" in reminder.message.text


def test_scheduled_names_under_default_each_have_their_fault():
    scene = AlertScene(jobs={"default": replace(JOB, number_parallel_job=2)})
    for name in ("first", "second"):
        scene.send(commands.AddSchedule(scene.new_id(), name, plan("0 1 * * *"), True))
    scene.wait(HOUR)
    scene.fail(job="first")
    scene.fail(job="second")
    assert summaries(scene.wait(2 * HOUR)) == [{"Began": [("RunFailed", "first"), ("RunFailed", "second")]}]


def test_first_webhook_hears_of_the_faults_that_there_are_but_of_no_earlier_ones():
    scene = AlertScene(jobs={"dump": JOB, "other": JOB}, webhooks=())
    run = scene.fail_once()
    scene.fail_once("other")
    scene.succeed_once("other")
    scene.load("ops")
    [began] = scene.wait(2 * HOUR)
    assert (began.summary, began.data["Began"][0]["Id"]) == ({"Began": [FAILED]}, run_id_text(run))


def test_failure_from_before_the_upgrade_is_sent_and_outlasts_a_restart():
    scene = AlertScene(event_level=11)  # a job that is declared at level 12 has no such failure
    scene.load("ops", earlier_failures=(failure_entry("dump", "old", scene.world.now.wall_ms),))
    assert summaries(scene.wait(MINUTE)) == [{"Began": [FAILED]}]
    scene.load("ops", earlier_failures=None)
    scene.outage(5)
    assert scene.wait(HOUR) == []
    scene.succeed_once()
    assert summaries(scene.wait(MINUTE)) == [{"Ended": [FAILED]}]


# Many faults --------------------------------------------------------------------------------------------------------


@pytest.mark.slow
def test_outage_that_skips_a_thousand_schedules_is_one_short_message():
    scene = AlertScene([plan("0 1 * * *", str(number)) for number in range(1000)], {"dump": JOB, "other": JOB})
    scene.outage(2 * HOUR)
    scene.fail_once("other")
    [began] = scene.wait(3 * HOUR)
    assert began.summary == {"Began": [("RunFailed", "other"), ("ScheduleSkipped", "dump")], "Notices": [OUTAGE]}
    assert len(began.message.text) < 1500
    assert "dump: 1000 runs are missing since 2023-11-15T01:00:00+00:00, in 1000 schedules" in began.message.text
    assert set(scene.state.faults.by_key) == {"RunFailed/dump", "RunFailed/other"}
    scene.outage(5)
    assert scene.wait(HOUR) == []
    scene.send(commands.DismissJob("dump", True))
    [ended] = scene.wait(3 * HOUR)
    assert ended.message.text.startswith("Closed: dump: 1000 runs are given up (")


@pytest.mark.slow
def test_failure_beside_a_hundred_others_is_named_at_once():
    scene = AlertScene(jobs={"dump": JOB, **many_jobs(101)})
    for job in many_jobs(101):
        scene.fail_once(job)
    assert counts(scene.wait(5 * MINUTE)) == [(101, 0, 0)]
    scene.fail_once()
    assert summaries(scene.wait(LOOK)) == [{"Began": [FAILED]}]


@pytest.mark.slow
def test_each_of_many_flapping_jobs_is_held_back():
    scene = AlertScene(jobs=many_jobs(110))
    for job in scene.jobs:
        scene.fail_once(job)
        scene.succeed_once(job)
    assert counts(scene.wait(2 * MINUTE)) == [(110, 0, 0), (0, 110, 0)]
    for job in "job-0", "job-109":
        scene.fail_once(job)
        scene.succeed_once(job)
    assert scene.wait(3 * HOUR) == []


# Skips and late work ------------------------------------------------------------------------------------------------


def test_edit_of_a_skipped_schedule_sends_nothing():
    scene = AlertScene([plan("0 1 * * 3")])
    scene.outage(2 * HOUR)
    [began] = scene.wait(HOUR)
    scene.declare([plan("15 1 * * 3")])
    assert scene.wait(HOUR) == []
    scene.send(commands.DismissJob("dump", True))
    [ended] = scene.wait(MINUTE)
    assert ended.data["Ended"][0]["Key"] == began.data["Began"][0]["Key"]


def test_skip_does_not_end_before_the_next_run_has_succeeded():
    scene = AlertScene([plan("0 1,4 * * *")])
    scene.outage(2 * HOUR)
    assert summaries(scene.wait(3 * HOUR)) == [{"Began": [("ScheduleSkipped", "dump")], "Notices": [OUTAGE]}]
    assert len(scene.active()) == 1
    scene.succeed()
    assert summaries(scene.wait(MINUTE)) == [{"Ended": [("ScheduleSkipped", "dump")]}]


def test_overdue_jobs_are_not_counted_again_as_a_problem():
    scene = AlertScene(jobs=dict.fromkeys(many_jobs(25), replace(JOB, expect_success_seconds=3 * HOUR)))
    assert counts(scene.wait(3 * HOUR)) == [(25, 0, 0)]


def late_scene():
    """Only the second run, which is queued, becomes a fault."""
    scene = AlertScene()
    scene.trigger(internal=False)
    scene.trigger()
    assert scene.wait(DAY - MINUTE) == []
    return scene


def test_late_work_does_not_end_while_a_pause_or_a_lost_orchestrator_hides_it():
    scene = late_scene()
    assert summaries(scene.wait(HOUR)) == [{"Began": [LATE]}]
    scene.send(commands.RestrictQueue(QueuePaused("dump")))
    assert (scene.wait(30 * MINUTE), scene.faults()) == ([], [("QueuePaused", "dump")])
    scene.send(commands.RestrictQueue(QueueResumed("dump")))
    scene.tell(inputs.JobObserved(scene.world.watch_number, ports.Unobserved("no route")))
    assert (summaries(scene.wait(HOUR)), scene.faults()) == ([{"Began": [PROBLEM]}], [("Problem", "")])


def test_late_work_does_not_end_while_it_has_time_to_catch_up_after_a_restart():
    scene = late_scene()
    assert summaries(scene.wait(HOUR)) == [{"Began": [LATE]}]
    for _ in range(3):
        scene.outage(5)
        assert scene.wait(40 * MINUTE) == []
    scene.succeed()
    assert summaries(scene.wait(MINUTE)) == [{"Ended": [LATE]}]


@pytest.mark.slow
def test_late_work_does_not_end_when_a_skip_hides_it():
    scene = AlertScene([plan("0 */6 * * *")])
    assert summaries(scene.wait(2 * DAY + HOUR)) == [{"Began": [LATE]}]
    scene.outage(6 * HOUR)
    [received] = scene.wait(2 * HOUR)
    assert received.summary == {"Began": [("ScheduleSkipped", "dump")], "Ongoing": [LATE], "Notices": [OUTAGE]}


# Pauses and conditions ----------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("command", "fault"),
    [
        (commands.RestrictQueue(QueuePaused("dump")), ("QueuePaused", "dump")),
        (commands.RestrictQueue(QueueLimitChanged("dump", 1)), ("QueueLimited", "dump")),
        (commands.PausePool(PoolPaused("all")), ("PoolPaused", None)),
    ],
)
def test_pause_or_limit_is_sent_after_an_hour_whatever_restarts(command, fault):
    scene = AlertScene(jobs={"dump": replace(JOB, number_parallel_job=2)})
    scene.send(command)
    since = scene.second
    scene.wait(30 * MINUTE)
    scene.outage(5)
    [began] = scene.wait(HOUR)
    assert (began.summary, round(began.second - since)) == ({"Began": [fault]}, HOUR)


def test_condition_must_last_a_minute_and_be_gone_for_one():
    scene = AlertScene(wakes_when_idle=True)
    for _ in range(3):
        scene.report("The proxy is wrong")
        assert scene.wait(55) == []
        scene.report()
        assert scene.wait(15) == []
    scene.report("The proxy is wrong")
    assert (scene.wait(59), summaries(scene.wait(2 * LOOK))) == ([], [{"Began": [PROBLEM]}])
    scene.report()
    assert (scene.wait(59), summaries(scene.wait(2 * LOOK))) == ([], [{"Ended": [PROBLEM]}])


@pytest.mark.slow
def test_condition_that_returns_is_sent_at_once_and_ends_after_a_quiet_hour():
    scene, received = AlertScene(wakes_when_idle=True), []
    for _ in range(5):
        scene.report("The proxy is wrong")
        received += scene.wait(2 * MINUTE)
        scene.report()
        received += scene.wait(2 * MINUTE)
    assert summaries(received) == [{"Began": [PROBLEM]}, {"Ended": [PROBLEM]}, {"Began": [PROBLEM]}]
    assert (scene.wait(57 * MINUTE), summaries(scene.wait(2 * MINUTE))) == ([], [{"Ended": [PROBLEM]}])


def test_problem_whose_text_changes_is_one_fault():
    scene, received = AlertScene(wakes_when_idle=True), []
    for number in range(5):
        scene.report(
            f"{number} callers have come through a proxy since 2023-11-15T00:0{number}:00+00:00: {'x' * number}"
        )
        received += scene.wait(2 * MINUTE)
    assert summaries(received) == [{"Began": [PROBLEM]}]


def test_restart_does_not_end_the_wait_for_a_dependency():
    scene = AlertScene()
    scene.trigger(overrides=Overrides(depends_on=("db",)))
    scene.world.list_services()
    assert summaries(scene.wait(HOUR)) == [{"Began": [PROBLEM]}]
    scene.outage(5)
    scene.world.list_services()
    assert scene.wait(HOUR) == []


def test_clock_that_was_set_back_is_reported():
    scene = AlertScene(wakes_when_idle=True)
    scene.fail_once()
    scene.wait(2 * MINUTE)
    scene.outage(-2 * HOUR)
    [began] = scene.wait(3 * MINUTE)
    assert "slimjobs cluster reset-clock" in began.data["Began"][0]["Text"]


def test_messages_follow_a_corrected_clock_before_the_log_is_reset():
    scene = AlertScene(jobs=many_jobs(3), wakes_when_idle=True)
    scene.fail_once("job-0")
    [ahead] = scene.wait(LOOK)
    scene.world.now = replace(scene.world.now, wall_ms=scene.world.now.wall_ms - 30 * MINUTE * 1000)
    scene.fail_once("job-1")
    [corrected] = scene.wait(LOOK)
    scene.fail_once("job-2")
    [following] = scene.wait(MINUTE + LOOK)
    payloads = [msgspec.to_builtins(each.message.payload) for each in (ahead, corrected, following)]
    assert [round(time_of(each) - time_of(payloads[0])) for each in payloads] == [0, -1790, -1730]

    informed, uninformed = FaultReceiver(was_clock_ahead=lambda at: at == time_of(payloads[0])), FaultReceiver()
    assert [informed.receive(each) for each in payloads] == [[], [], []]
    assert [len(uninformed.receive(each)) for each in payloads] == [0, 1, 0]


# What is never sent -------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("source", ["configuration", "access tokens", "backups"])
def test_problem_that_quotes_a_file_gets_a_fixed_sentence(source):
    scene = AlertScene(wakes_when_idle=True)
    scene.report("line 3: hunter2 is invalid", "line 4: hunter2 too", source=source)
    [began] = scene.wait(2 * MINUTE)
    assert (began.summary, "hunter2" in repr(began)) == ({"Began": [PROBLEM]}, False)


@pytest.mark.parametrize(("suffix", "expected"), [("", [{"Began": [("Problem", "cron")]}]), (NOTE_SUFFIX, [])])
def test_cron_job_is_sent_without_its_text_unless_it_is_harmless(suffix, expected):
    scene = AlertScene()
    found = ports.DefinitionsFound((ports.FoundDefinition("cron", None, problems=(f"hunter2 is wrong{suffix}",)),))
    scene.tell(inputs.DiscoveryObserved(scene.world.watch_number, found))
    received = scene.wait(HOUR)
    assert (len(scene.faults()), summaries(received), "hunter2" in repr(received)) == (1, expected, False)


@pytest.mark.slow
def test_orchestrators_message_about_a_variable_is_not_sent():
    scene = AlertScene()
    scene.world.arrive = lambda sent: setattr(sent, "outcome", ports.Unavailable("denied: TOKEN=hunter2"))
    scene.trigger("hunter2", overrides=Overrides(("hunter2",), environments=(EnvironmentVariable("TOKEN", "hunter2"),)))
    received = scene.wait(DAY + HOUR)
    assert all("hunter2" in each.text for each in scene.entries())
    assert {each for message in received for each in message.summary.get("Began", ())} == {PROBLEM, LATE}
    assert "hunter2" not in repr(received)


def test_dependencies_that_strangers_name_are_one_fault_without_the_names():
    scene, received = AlertScene(), []
    for number in range(3):
        blocked = replace(plan("0 * * * *"), overrides=Overrides(depends_on=(f"hunter{number}",)))
        scene.send(commands.AddSchedule(scene.new_id(), "dump", blocked, False))
        scene.world.list_services()
        received += scene.wait(2 * HOUR)
    assert (len(scene.faults()), summaries(received), "hunter" in repr(received)) == (3, [{"Began": [PROBLEM]}], False)


@pytest.mark.parametrize("viewer", [EXTERNAL, Rights(False, Grant(Role.READ, "reader")), ADMINISTRATOR])
def test_only_administrators_see_the_events(viewer):
    events = EventFilter(StateResolver(AlertScene().state), EventQuery(job=None, viewer=viewer))
    assert (events.select(FaultsChanged(("ops",))) is not None) == viewer.is_admin


# Webhooks -----------------------------------------------------------------------------------------------------------


def test_only_the_other_webhook_is_told_that_one_fails():
    scene = AlertScene(webhooks=("ops", "chat"))
    scene.errors["ops"] = "no response"
    scene.fail_once()
    assert summaries(scene.wait(HOUR)) == [{"Began": [FAILED]}, {"Began": [PROBLEM]}]
    scene.errors.clear()
    late = [(each.webhook, each.summary) for each in scene.wait(2 * HOUR)]
    assert late == [("ops", {"Began": [FAILED]}), ("chat", {"Ended": [PROBLEM]})]


def test_webhook_that_was_removed_starts_anew():
    scene = AlertScene()
    scene.fail_once()
    scene.wait(HOUR)
    scene.load()
    scene.fail_once()
    scene.succeed_once()
    scene.load("ops")
    assert scene.wait(2 * HOUR) == []


def test_further_webhook_gets_the_open_faults():
    scene = AlertScene()
    scene.fail_once()
    scene.wait(HOUR)
    scene.load("ops", "chat")
    assert [(each.webhook, each.summary) for each in scene.wait(HOUR)] == [("chat", {"Ongoing": [FAILED]})]


def test_webhook_that_has_missed_a_message_gets_the_open_faults_once_it_works():
    scene = AlertScene(notification_deadline_seconds=HOUR)
    scene.errors["ops"] = "no response"
    scene.fail_once()
    scene.wait(5 * HOUR + MINUTE)
    assert scene.state.notifications.queues["ops"].given_up == 5
    scene.errors.clear()
    [summary] = scene.wait(3 * HOUR)
    assert (summary.summary, summary.data["FollowsLoss"]) == ({"Ongoing": [FAILED]}, True)


def test_rejected_message_holds_back_no_later_one():
    scene = AlertScene(jobs={"dump": JOB, "other": JOB})
    scene.errors["ops"] = "no response"
    scene.fail_once("other")
    scene.wait(LOOK)
    scene.errors = dict.fromkeys(scene.state.notifications.queues["ops"].pending, "it is spam")
    scene.fail_once()
    assert summaries(scene.wait(3 * MINUTE)) == [{"Began": [FAILED]}]


@pytest.mark.parametrize("restarts", [False, True])
def test_messages_keep_their_order_after_a_failure_that_delays_no_callback(restarts):
    scene = AlertScene()
    scene.errors["ops"], scene.delays_others = "it responded with status 500", False
    scene.fail_once()
    scene.wait(10 * MINUTE)
    if restarts:
        scene.outage(1)
        scene.wait(10 * MINUTE)
    scene.errors.clear()
    scene.succeed_once()
    assert summaries(scene.wait(HOUR)) == [{"Began": [FAILED]}, {"Ended": [FAILED]}]


def test_message_that_is_longer_than_the_whole_limit_is_still_sent():
    scene = AlertScene(jobs=many_jobs(10), webhooks=("chat", "ops"), max_pending_notifications=2)
    for job in scene.jobs:
        scene.fail_once(job)
    assert sorted(each.webhook for each in scene.wait(90)) == ["chat", "ops"]


@pytest.mark.slow
def test_messages_for_a_dead_receiver_take_bounded_memory():
    scene = AlertScene(jobs=many_jobs(60), max_pending_notifications=20)
    scene.errors["ops"] = "no response"
    for first, second in pairwise(scene.jobs):
        scene.fail_once(second)
        scene.succeed_once(first)
        scene.wait(MINUTE)
    queue = scene.state.notifications.queues["ops"]
    assert queue.given_up > 40
    assert sum(map(len, queue.pending.values())) <= 20 * 320
