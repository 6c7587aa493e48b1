"""An early warning is sent at once, and once. Every scene begins at midnight."""

import pytest
from msgspec.structs import replace

from slimjobs.core.decide import commands
from slimjobs.eventlog.events.queues import QueuePaused
from tests.core.machine.support.alert_scene import AlertScene, summaries
from tests.core.machine.support.warning_scene import BY_SIX, with_successes
from tests.core.machine.support.work_scene import DAY, HOUR, JOB, MIDNIGHT_MS, MINUTE

WARNING = {"Notices": [("DeadlineAtRisk", "dump")]}
LATE = {"Began": [("WorkLate", "dump")]}


def warned_at_five():
    scene = with_successes(AlertScene(jobs={"dump": BY_SIX}), {"dump": 2 * HOUR})
    scene.wait(5 * HOUR)
    scene.trigger()
    return scene, scene.wait(15)


def test_warning_has_the_deadline_and_the_expected_end():
    _, [warning] = warned_at_five()
    assert warning.summary == WARNING
    assert warning.message.subject == "Notice: dump is expected to be late"
    assert "expected to end at 2023-11-16T07:00:00+00:00\nWhat to do: slimjobs show dump/" in warning.message.text
    assert "dismiss" not in warning.message.text

    [notice] = warning.data["Notices"]
    assert notice["DeadlineTimestamp"] == MIDNIGHT_MS + 1000 * (DAY + 6 * HOUR)
    assert notice["ExpectedEndTimestamp"] == MIDNIGHT_MS + 1000 * (DAY + 7 * HOUR)
    assert notice["Late"] == 1


def test_neither_further_runs_nor_a_new_leader_repeat_it_and_the_fault_follows():
    scene, _ = warned_at_five()
    scene.trigger()
    scene.wait(10 * MINUTE)
    scene.outage(5)
    assert scene.wait(49 * MINUTE) == []
    assert summaries(scene.wait(2 * MINUTE)) == [LATE]


def test_work_that_is_on_time_after_all_causes_no_further_message():
    scene, _ = warned_at_five()
    scene.wait(30 * MINUTE)
    scene.succeed()
    assert scene.wait(DAY + MINUTE) == []

    scene.trigger()
    assert summaries(scene.wait(15)) == [WARNING]


def test_idle_leader_wakes_when_a_hung_run_can_no_longer_be_repeated_in_time():
    scene = with_successes(AlertScene(jobs={"dump": BY_SIX}), {"dump": 7 * MINUTE})
    scene.trigger()
    assert scene.wait(6 * HOUR - 7 * MINUTE) == []
    assert summaries(scene.wait(15)) == [WARNING]


def test_no_warning_is_sent_in_the_last_minute():
    scene = with_successes(AlertScene(jobs={"dump": BY_SIX}), {"dump": 30})
    scene.trigger()
    assert summaries(scene.wait(6 * HOUR + 15)) == [LATE]


@pytest.mark.slow
def test_overloaded_job_is_warned_of_once_while_its_fault_is_open():
    scene = with_successes(AlertScene(jobs={"dump": replace(JOB, done_by="15m")}), {"dump": 10 * MINUTE})
    for _ in range(4):
        scene.trigger()
    received = []
    for _ in range(8):
        scene.trigger()
        scene.trigger()
        received += scene.wait(10 * MINUTE)
        scene.succeed()
    assert [each for each in summaries(received) if "Notices" in each] == [WARNING]


def test_team_hears_only_of_its_own_job():
    jobs = {"import": replace(JOB, on_success=("dump",)), "dump": BY_SIX}
    scene = with_successes(AlertScene(jobs=jobs), {"import": 5 * HOUR, "dump": 2 * HOUR})
    scene.load("billing", "data", "ops", fault_patterns={"billing": ("dump",), "data": ("import",)})
    scene.wait(2 * MINUTE)
    scene.trigger(job="import")
    received = {each.webhook: each for each in scene.wait(15)}
    assert sorted(received) == ["billing", "ops"]
    assert received["billing"].summary == WARNING
    assert "import" not in str(received["billing"].data)
    assert "slimjobs show import/" in received["ops"].message.text


@pytest.mark.slow
def test_warnings_that_a_message_only_counts_are_not_sent_again():
    names = [f"job-{number}" for number in range(12)]
    scene = with_successes(AlertScene(jobs=dict.fromkeys(names, BY_SIX)), dict.fromkeys(names, MINUTE))
    for name in names:
        scene.send(commands.RestrictQueue(QueuePaused(name, until_ms=scene.world.now.wall_ms + 7000 * HOUR)))
        scene.trigger(job=name)
    [warnings] = scene.wait(5 * HOUR)
    assert warnings.data["NoticesCount"] == 12
    assert "2 more notices" in warnings.message.text
    assert "over a day" not in warnings.message.text


def test_warning_under_a_wrong_clock_mutes_none_after_the_reset():
    scene, _ = warned_at_five()
    scene.send(commands.CancelRun(scene.active()[0], True))
    scene.world.now = replace(scene.world.now, wall_ms=MIDNIGHT_MS + 5000 * HOUR)
    scene.send(commands.ResetClock())
    scene.trigger()
    assert summaries(scene.wait(2 * MINUTE)) == [WARNING]
