"""A job with many skipped schedules causes few messages, hides no other job, and ends when its work is done."""

import msgspec
import pytest
from msgspec.structs import replace

from slimjobs.core.decide import commands
from slimjobs.eventlog.events.definitions import Parameter
from slimjobs.eventlog.events.schedules import schedule_id_text
from tests.core.machine.support.alert_scene import AlertScene, counts, summaries
from tests.core.machine.support.work_scene import DAY, HOUR, JOB, MIDNIGHT_MS, MINUTE, plan
from tests.simulation.fault_receiver import FaultReceiver

WIDE = replace(JOB, number_parallel_job=50)
REFUSING = replace(WIDE, parameters=(Parameter("FORMAT", required=True),))
ONE_O_CLOCK = MIDNIGHT_MS + 1000 * HOUR
OTHER = ("ScheduleSkipped", "other")


def each_minute(count):
    """Daily schedules, from 01:00 on."""
    return [plan(f"{number % 60} {1 + number // 60} * * *", str(number)) for number in range(count)]


def at_one(count):
    return [plan("0 1 * * *", str(number)) for number in range(count)]


def deploy(scene, job):
    scene.jobs = dict.fromkeys(scene.jobs, job)
    scene.declare(scene.schedules)


def subscribed_scene(plans, of_other=(), **settings):
    scene = AlertScene((), {"dump": WIDE, "other": WIDE}, **settings)
    for job, of_job in (("dump", plans), ("other", of_other)):
        for each in of_job:
            scene.send(commands.AddSchedule(scene.new_id(), job, each, True))
    return scene


def refusing_scene(plans, of_other=(), **settings):
    """The problems of the wrong deployment have been sent, and stay open."""
    scene = subscribed_scene(plans, of_other, **settings)
    deploy(scene, REFUSING)
    scene.wait(10 * MINUTE)
    return scene


def began_and_ended(received):
    return [(began, ended) for began, ended, _ in counts(received)]


def make_up(scene, numbers, job="dump"):
    for number in numbers:
        scene.send(commands.RunSchedule(job, scene.schedule(number, job), scene.new_id(), True, instant=ONE_O_CLOCK))


def succeed_all(scene):
    while scene.active():
        scene.succeed()


def total(received, name):
    return sum(each.data[f"{name}Count"] for each in received)


def broken_rules(received):
    receiver = FaultReceiver()
    return [rule for each in received for rule in receiver.receive(msgspec.to_builtins(each.message.payload))]


@pytest.mark.slow
def test_three_skips_are_sent_at_once_and_further_ones_every_hour():
    scene = refusing_scene(each_minute(120))
    received = scene.wait(10 * HOUR)
    assert [int(each.second - HOUR) // MINUTE for each in received] == [0, 1, 2, 62, 122]
    assert total(received, "Began") == 120
    first_keys = [f"ScheduleSkipped/dump/{schedule_id_text(scene.schedule(number))}" for number in range(3)]
    assert [each.data["Began"][0]["Key"] for each in received[:3]] == first_keys


@pytest.mark.slow
def test_same_skips_on_the_next_days_cause_only_the_daily_message():
    scene = refusing_scene(each_minute(120))
    scene.wait(10 * HOUR)
    assert began_and_ended(scene.wait(3 * DAY)) == [(0, 0)] * 3


def test_new_leader_neither_repeats_nor_loses_skips():
    scene = refusing_scene(each_minute(40))
    received = scene.wait(HOUR + 20)
    for _ in range(4):
        scene.outage(5)
        received += scene.wait(20 * MINUTE)
    assert began_and_ended(received) == [(1, 0), (1, 0), (1, 0), (37, 0)]


def test_skip_of_another_job_is_sent_at_once():
    scene = refusing_scene(each_minute(120), [plan("50 2 * * *")])
    scene.wait(2 * HOUR + 37 * MINUTE)
    [message] = scene.wait(2 * MINUTE)
    assert OTHER in message.summary["Began"]


def test_skip_of_another_job_is_named_beside_many_simultaneous_ones():
    scene = refusing_scene(at_one(150), at_one(1))
    [message] = scene.wait(3 * HOUR)
    assert began_and_ended([message]) == [(151, 0)]
    assert OTHER in message.summary["Began"]


def test_skip_of_another_job_is_not_cancelled_out_by_ends():
    scene = refusing_scene(at_one(40), [plan("10 1 * * *")])
    scene.wait(55 * MINUTE)
    for number in range(20, 30):
        scene.send(commands.PauseSchedule("dump", scene.schedule(number), paused=True, internal=True))
    [message] = scene.wait(5 * MINUTE)
    assert message.summary == {"Began": [OTHER]}
    assert began_and_ended([message]) == [(1, 10)]


def test_skips_end_only_when_their_runs_have_succeeded():
    scene = AlertScene(at_one(30), {"dump": WIDE})
    scene.outage(2 * HOUR)
    [began] = scene.wait(2 * HOUR)
    make_up(scene, range(30))
    assert scene.wait(2 * HOUR) == []
    succeed_all(scene)
    [ended] = scene.wait(3 * HOUR)
    assert counts([ended]) == [(0, 30, 0)]
    assert {each["Key"] for each in ended.data["Ended"]} == {each["Key"] for each in began.data["Began"]}
    assert {each["Outcome"] for each in ended.data["Ended"]} == {"Resolved"}


def test_subject_does_not_call_counted_skips_resolved():
    scene = AlertScene(at_one(11), {"dump": WIDE})
    scene.outage(2 * HOUR)
    scene.wait(2 * HOUR)
    make_up(scene, range(10))
    succeed_all(scene)
    scene.send(commands.DismissJob("dump", True))
    [ended] = scene.wait(MINUTE)
    assert ended.message.subject == "Ended: dump missed a scheduled time, and 10 more ended"


def test_slow_recovery_causes_a_message_an_hour():
    scene = AlertScene(at_one(30), {"dump": WIDE})
    scene.outage(2 * HOUR)
    received = scene.wait(2 * HOUR)
    for number in range(30):
        make_up(scene, [number])
        succeed_all(scene)
        received += scene.wait(4 * MINUTE)
    assert len(received) <= 4
    assert total(received, "Ended") == 30
    assert broken_rules(received) == []


@pytest.mark.slow
def test_skips_that_are_each_made_up_before_the_next_cause_few_messages_day_after_day():
    scene = subscribed_scene([plan(f"{3 * number} 1 * * *", str(number)) for number in range(20)])
    days = []
    for day in range(2):
        received = scene.wait(round(day * DAY + HOUR - scene.second) - 10)
        for number in range(20):
            deploy(scene, REFUSING)
            received += scene.wait(40)  # too short for the deployment's own alert
            deploy(scene, WIDE)
            instant = ONE_O_CLOCK + 1000 * (day * DAY + 3 * number * MINUTE)
            if not scene.active():
                scene.send(commands.RunSchedule("dump", scene.schedule(number), scene.new_id(), True, instant=instant))
            succeed_all(scene)
            received += scene.wait(140)
        days.append(received + scene.wait(5 * HOUR))
    assert summaries(days[0][:2]) == [{name: [("ScheduleSkipped", "dump")]} for name in ("Began", "Ended")]
    assert max(map(len, days)) <= 8


@pytest.mark.slow
def test_skips_that_return_within_a_day_share_their_messages():
    scene = refusing_scene(each_minute(10))
    scene.wait(5 * HOUR)
    scene.send(commands.DismissJob("dump", True))
    scene.wait(HOUR)
    received = scene.wait(DAY)
    assert total(received, "Began") == 10
    assert len([each for each in received if each.data["Began"]]) <= 2


def test_alert_names_the_command_for_all_schedules_once():
    scene = AlertScene(at_one(2), {"dump": WIDE})
    scene.outage(2 * HOUR)
    [began] = scene.wait(5 * MINUTE)
    command = "slimjobs schedule run --from 2023-11-15 --to 2023-11-15 dump"
    assert [each["MakeUpCommand"] for each in began.data["Began"]] == [command] * 2
    assert began.message.text.count(f"To make up for all its schedules: {command}\n") == 1


def test_alert_does_not_repeat_the_command_that_a_remedy_has():
    scene = AlertScene(at_one(2), {"dump": WIDE})
    scene.outage(DAY + 2 * HOUR)
    [began] = scene.wait(5 * MINUTE)
    command = "slimjobs schedule run --from 2023-11-15 --to 2023-11-16 dump"
    assert [(each["Remedy"], each["MakeUpCommand"]) for each in began.data["Began"]] == [(command, command)] * 2
    assert "To make up for all its schedules" not in began.message.text


def test_alert_of_failing_schedules_names_the_command_too():
    scene = AlertScene(at_one(2), {"dump": WIDE})
    scene.wait(HOUR)
    scene.fail()
    scene.fail()
    [began] = scene.wait(MINUTE)
    assert began.data["Began"][0]["MakeUpCommand"] == "slimjobs schedule run --from 2023-11-15 --to 2023-11-15 dump"


@pytest.mark.slow
def test_ten_thousand_skips_are_one_message():
    scene = AlertScene(at_one(10_000), {"dump": WIDE})
    scene.outage(2 * HOUR)
    [received] = scene.wait(2 * HOUR)
    assert counts([received]) == [(10_000, 0, 0)]
    assert received.data["Notices"][0]["Text"].endswith("10000 scheduled times were skipped: dump (10000)")
    assert len(scene.state.faults.by_key) == 10
