"""A failure whose try is replaced is sent when the newer run ends without success. The policy `Replace` names none."""

from random import Random

import pytest
from msgspec.structs import replace

from slimjobs.core.decide import commands
from slimjobs.eventlog.events.definitions import Overrides, Parameter, ParameterValue, Requeue
from slimjobs.eventlog.events.runs import run_id_text
from slimjobs.eventlog.events.schedules import ConcurrencyPolicy, Plan
from slimjobs.projections.notifications import deferred_failures
from slimjobs.projections.snapshot import restore, snapshot_frames
from tests.core.machine.support.alert_scene import AlertScene, failures, summaries
from tests.core.machine.support.levels import with_open_runs
from tests.core.machine.support.work_scene import DAY, HOUR, JOB, MINUTE, plan

FAILED = ("RunFailed", "dump")
BEGAN = [{"Began": [FAILED]}]
JOBS = {"dump": replace(JOB, requeue=Requeue(3, 2 * HOUR), replace_queued=True)}
PARALLEL = {"dump": replace(JOBS["dump"], number_parallel_job=3)}
ONE_REQUEUE = {"dump": replace(JOBS["dump"], requeue=Requeue(1, 10 * MINUTE))}
HOURLY = Plan("0 * * * *", "UTC", Overrides(concurrency_key="acme"))


def request(scene, key, delay=None):
    """Each request has other input."""
    not_before = delay and scene.world.now.wall_ms + 1000 * delay
    return scene.trigger(overrides=Overrides((scene.new_id().decode(),), concurrency_key=key, not_before=not_before))


def replace_waiting_try(scene, delay=None):
    failed = scene.fail(request(scene, "acme"))
    return failed, request(scene, "acme", delay)


def replace_active_run(scene, delay=None):
    """The newer run comes before the failure, so no try is enqueued."""
    failed = request(scene, "acme")
    newer = request(scene, "acme", delay)
    return scene.fail(failed), newer


either_order = pytest.mark.parametrize("defer", [replace_waiting_try, replace_active_run])


def outcomes(received):
    return [entry["Outcome"] for each in received for entry in each.data["Ended"]]


def only_entry(received):
    assert summaries(received) == BEGAN
    return received[0].data["Began"][0]


@pytest.mark.slow_after(1)
@either_order
@pytest.mark.parametrize("jobs", [JOBS, PARALLEL], ids=["queued", "active"])
def test_nothing_is_sent_if_the_newer_run_succeeds(defer, jobs):
    scene = AlertScene(jobs=jobs)
    _, newer = defer(scene)
    assert scene.wait(10 * MINUTE) == []
    assert scene.faults() == []
    scene.outage(5)
    assert scene.wait(10 * MINUTE) == []
    scene.succeed(newer)
    assert scene.faults() == []
    assert scene.wait(2 * DAY) == []
    assert not scene.state.deferred_failures


@either_order
def test_nothing_is_sent_if_a_try_of_the_newer_run_succeeds(defer):
    scene = AlertScene(jobs=JOBS)
    scene.fail(defer(scene)[1])
    assert scene.wait(3 * HOUR) == []
    scene.succeed()
    assert scene.wait(2 * DAY) == []


@either_order
def test_both_failures_are_counted_if_the_newer_run_fails_for_good(defer):
    scene = AlertScene(jobs=ONE_REQUEUE)
    scene.fail(defer(scene)[1])
    assert scene.wait(15 * MINUTE) == []
    last = run_id_text(scene.fail())
    [began] = scene.wait(MINUTE)
    entry = only_entry([began])
    assert entry["Id"] == last
    assert entry["Failures"] == 2
    assert began.message.text.count("slimjobs retry") == 1
    assert "slimjobs retry --missing dump" in began.message.text


@either_order
@pytest.mark.parametrize("delay", [None, HOUR], ids=["active", "queued"])
@pytest.mark.parametrize("has_role", [False, True])
@pytest.mark.parametrize("deletes", [False, True])
@with_open_runs()
def test_failure_is_sent_if_the_newer_run_is_stopped(defer, delay, has_role, deletes):
    scene = AlertScene(jobs=JOBS)
    failed, newer = defer(scene, delay)
    assert scene.wait(10 * MINUTE) == []
    scene.send(commands.DeleteRun("dump", newer, has_role) if deletes else commands.CancelRun(newer, has_role))
    received = scene.wait(MINUTE)
    entry = only_entry(received)
    assert entry["Id"] == run_id_text(failed)
    assert entry["ExitCode"] == 1
    assert "To run it again: slimjobs retry --missing dump\n" in received[0].message.text
    assert not scene.state.deferred_failures
    scene.succeed(request(scene, "acme"))
    assert outcomes(scene.wait(MINUTE)) == ["Resolved"]


@either_order
@pytest.mark.parametrize("succeeds", [False, True])
def test_failure_follows_runs_that_are_replaced_before_they_start(defer, succeeds):
    scene = AlertScene(jobs=JOBS)
    defer(scene, delay=10 * MINUTE)
    for _ in range(3):
        assert scene.wait(5 * MINUTE) == []
        last = request(scene, "acme", delay=10 * MINUTE)
    assert scene.wait(11 * MINUTE) == []
    if succeeds:
        scene.succeed(last)
    else:
        scene.send(commands.CancelRun(last, True))
    assert summaries(scene.wait(HOUR)) == ([] if succeeds else BEGAN)


def test_failure_finds_the_newest_run_after_the_one_that_replaced_it_has_expired():
    scene = AlertScene(jobs=JOBS)
    failed, expired, newest = [request(scene, "acme") for _ in range(3)]
    scene.wait(10 * MINUTE)
    assert expired not in scene.state.finished
    scene.fail(failed)
    assert scene.wait(10 * MINUTE) == []
    scene.succeed(newest)
    assert scene.wait(2 * DAY) == []


@pytest.mark.parametrize("pause", [0, HOUR], ids=["at once", "after the newer run has expired"])
def test_nothing_is_sent_or_listed_if_the_newer_run_has_succeeded_already(pause):
    scene = AlertScene(jobs=PARALLEL)
    failed = request(scene, "acme")
    newer = scene.succeed(request(scene, "acme"))
    scene.wait(pause)
    assert (newer in scene.state.finished) == (pause == 0)
    scene.outage(5)
    assert scene.faults() == []
    scene.fail(failed)
    assert scene.faults() == []
    assert scene.wait(2 * DAY) == []
    assert not scene.state.deferred_failures


@pytest.mark.parametrize("has_same_input", [False, True])
def test_scheduled_failure_has_the_same_result_before_and_after_the_newer_success(has_same_input):
    results = []
    for fails_first in (False, True):
        scene = AlertScene([replace(HOURLY, expression="0 1 * * *")], PARALLEL)
        scene.wait(HOUR + MINUTE)
        [failed] = scene.active()
        newer = scene.trigger(overrides=HOURLY.overrides) if has_same_input else request(scene, "acme")
        if fails_first:
            scene.fail(failed)
        scene.succeed(newer)
        if not fails_first:
            scene.fail(failed)
        assert bool(scene.state.owed.by_id) != has_same_input
        results.append((scene.faults(), summaries(scene.wait(20 * HOUR)), scene.faults()))
    assert results[0] == results[1]


@pytest.mark.parametrize("is_cancelled", [False, True], ids=["failed", "cancelled"])
def test_failure_is_final_if_the_newer_run_has_ended_without_success(is_cancelled):
    scene = AlertScene(jobs={"dump": replace(ONE_REQUEUE["dump"], number_parallel_job=3)})
    failed = request(scene, "acme")
    newer = request(scene, "acme")
    if is_cancelled:
        scene.send(commands.CancelRun(newer, True))
    else:
        scene.fail(newer)
        scene.wait(15 * MINUTE)
        newer = scene.fail(scene.active()[-1])
    scene.succeed(request(scene, "globex"))
    scene.fail(failed)
    entry = only_entry(scene.wait(MINUTE))
    assert entry["Id"] == run_id_text(failed if is_cancelled else newer)  # its retry must have the newest input
    assert entry["Failures"] == 1


def test_success_of_an_older_run_does_not_hide_the_failure_of_a_newer_one():
    scene = AlertScene(jobs=PARALLEL)
    older, failed, cancelled = [request(scene, "acme") for _ in range(3)]
    scene.succeed(older)
    scene.send(commands.CancelRun(cancelled, True))
    scene.fail(failed)
    assert only_entry(scene.wait(MINUTE))["Id"] == run_id_text(failed)


@either_order
@pytest.mark.parametrize(("delay", "expected"), [(DAY, []), (DAY + 1, BEGAN), (300 * DAY, BEGAN)])
def test_failure_waits_only_for_a_run_that_is_due_within_a_day(defer, delay, expected):
    scene = AlertScene(jobs=JOBS)
    defer(scene, delay)
    assert summaries(scene.wait(MINUTE)) == expected


def test_external_caller_cannot_postpone_the_alert():
    job = replace(JOBS["dump"], allowed_overrides=("ConcurrencyKey", "NotBefore"), max_delay_seconds=30 * DAY)
    scene = AlertScene(jobs={"dump": job})
    failed = scene.fail(scene.trigger(overrides=Overrides(concurrency_key="acme"), internal=False))
    far = Overrides(concurrency_key="acme", not_before=scene.world.now.wall_ms + 29 * DAY * 1000)
    scene.trigger(overrides=far, internal=False)
    assert only_entry(scene.wait(MINUTE))["Id"] == run_id_text(failed)


@either_order
def test_chain_of_replacements_defers_a_failure_for_at_most_a_day(defer):
    scene = AlertScene(jobs=JOBS)
    failed, _ = defer(scene, 10 * HOUR)
    assert scene.wait(9 * HOUR) == []
    request(scene, "acme", 10 * HOUR)
    assert scene.wait(9 * HOUR) == []
    last = request(scene, "acme", 10 * HOUR)
    assert only_entry(scene.wait(MINUTE))["Id"] == run_id_text(failed)
    assert not scene.state.deferred_failures
    scene.wait(10 * HOUR)
    scene.succeed(last)
    assert outcomes(scene.wait(MINUTE)) == ["Resolved"]


def test_each_failure_of_a_chain_has_its_own_day():
    scene = AlertScene(jobs=PARALLEL)
    first, second = [request(scene, "acme") for _ in range(2)]
    request(scene, "acme", 10 * HOUR)
    scene.fail(first)
    scene.wait(2 * HOUR)
    scene.fail(second)
    assert scene.wait(MINUTE) == []
    request(scene, "acme", 23 * HOUR)
    entry = only_entry(scene.wait(MINUTE))
    assert entry["Id"] == run_id_text(first)
    assert entry["Failures"] == 1
    assert scene.state.deferred_failures.deferred_to(second) is not None


def test_failure_waits_for_an_active_newer_run_although_the_newest_is_far_away():
    scene = AlertScene(jobs=PARALLEL)
    failed, newer = [request(scene, "acme") for _ in range(2)]
    request(scene, "acme", 30 * DAY)
    scene.fail(failed)
    assert scene.wait(10 * MINUTE) == []
    scene.succeed(newer)
    assert scene.wait(2 * DAY) == []


@pytest.mark.parametrize("deletes", [False, True])
def test_bulk_action_makes_each_deferred_failure_final(deletes):
    scene = AlertScene(jobs=JOBS)
    for key in "abc":
        scene.fail(request(scene, key))
    newer = tuple(request(scene, key) for key in "abc")
    assert scene.wait(10 * MINUTE) == []
    scene.send(commands.EndRuns(newer, delete=deletes, keep_slots=False))
    assert only_entry(scene.wait(MINUTE))["Failures"] == 3
    assert not scene.state.deferred_failures


def test_item_of_a_group_does_not_do_the_work_of_a_run_with_its_key():
    scene = AlertScene(jobs={**PARALLEL, "all": replace(JOB, group_of=("dump",))})
    failed = request(scene, "acme")
    newer = request(scene, "acme", HOUR)
    item = commands.ItemRequest(overrides=Overrides(concurrency_key="acme"))
    scene.trigger(job="all", items=(item,))
    [_, active_item] = scene.active()
    assert scene.state.active[active_item].overrides.concurrency_key == "acme"
    scene.succeed(active_item)
    scene.fail(failed)
    assert scene.wait(10 * MINUTE) == []
    scene.send(commands.CancelRun(newer, True))
    assert only_entry(scene.wait(MINUTE))["Id"] == run_id_text(failed)


def test_success_of_a_still_newer_run_does_the_work_too():
    scene = AlertScene(jobs=PARALLEL)
    _, hung = replace_waiting_try(scene)
    scene.succeed(request(scene, "acme"))
    scene.send(commands.CancelRun(hung, True))
    assert scene.wait(2 * DAY) == []


@pytest.mark.slow
def test_job_that_always_fails_is_sent_when_the_second_try_is_replaced():
    scene = AlertScene(jobs=JOBS)
    first = scene.fail(request(scene, "acme"))
    assert scene.wait(HOUR) == []
    assert first not in scene.state.finished
    scene.fail(request(scene, "acme"))
    assert scene.wait(HOUR) == []
    scene.outage(5)
    scene.fail(request(scene, "acme"))
    [began] = scene.wait(MINUTE)
    entry = only_entry([began])
    assert (entry["Id"], entry["Failures"], entry["ExitCode"]) == (run_id_text(first), 1, 1)
    assert "slimjobs retry" not in began.message.text
    for _ in range(5):
        scene.fail(request(scene, "acme"))
        assert scene.wait(HOUR) == []
    scene.succeed(request(scene, "acme"))
    received = scene.wait(2 * DAY)
    assert outcomes(received) == ["Resolved"]
    assert failures(received) == [6]


def test_job_that_always_fails_is_sent_if_no_try_is_ever_enqueued():
    scene = AlertScene(jobs=JOBS)
    first, second = replace_active_run(scene)
    third = request(scene, "acme")
    scene.fail(second)
    assert only_entry(scene.wait(MINUTE))["Id"] == run_id_text(first)
    scene.succeed(third)
    assert outcomes(scene.wait(2 * DAY)) == ["Resolved"]


@pytest.mark.slow
def test_each_key_waits_for_its_own_newer_run():
    scene = AlertScene(jobs=JOBS)
    keys = [f"page-{number}" for number in range(60)]
    failed = [scene.fail(request(scene, key)) for key in keys]
    newer = [request(scene, key) for key in keys]
    for run in newer[:-1]:
        scene.succeed(run)
    assert scene.wait(10 * MINUTE) == []
    scene.send(commands.CancelRun(newer[-1], True))
    entry = only_entry(scene.wait(MINUTE))
    assert entry["Id"] == run_id_text(failed[-1])
    assert entry["Failures"] == 1
    scene.succeed(request(scene, keys[0]))
    assert outcomes(scene.wait(MINUTE)) == []
    scene.succeed(request(scene, keys[-1]))
    assert outcomes(scene.wait(MINUTE)) == ["Resolved"]


def test_message_has_the_values_of_the_failed_run():
    scene = AlertScene(jobs={"dump": replace(JOBS["dump"], parameters=(Parameter("PAGE", shown=True),))})
    old, new = (Overrides(concurrency_key="acme", parameters=(ParameterValue("PAGE", each),)) for each in "12")
    scene.fail(scene.trigger(overrides=old))
    scene.send(commands.CancelRun(scene.trigger(overrides=new), True))
    assert only_entry(scene.wait(MINUTE))["Parameters"] == {"PAGE": "1"}


@pytest.mark.slow_after(2)
@pytest.mark.parametrize("seed", range(20))
def test_every_failure_is_counted_once_or_its_work_is_done(seed):
    """The model knows the keys whose newest run has taken over a failure, and those that wait for a try."""
    scene, random = AlertScene(jobs={"dump": replace(PARALLEL["dump"], requeue=Requeue(3, 7 * DAY))}), Random(seed)
    newest, deferred, waiting, expected, received = {}, set(), set(), 0, []
    for _ in range(40):
        key = random.choice("abc")
        is_active = key in newest and key not in waiting
        if is_active and random.random() < 0.6:
            if random.random() < 0.3:
                scene.succeed(newest.pop(key))
                deferred.discard(key)
            else:
                scene.fail(newest[key])
                waiting.add(key)
        elif key in newest and random.random() < 0.3:
            scene.send(commands.CancelRun(newest.pop(key), True))
            expected += key in deferred
            deferred.discard(key)
            waiting.discard(key)
        else:
            older, newest[key] = newest.get(key), request(scene, key)
            if is_active:
                scene.fail(older)
            if older is not None:
                expected += key in deferred
                deferred.add(key)
                waiting.discard(key)
        received += scene.wait(2 * MINUTE)
        assert bool(received) == (expected > 0)
        assert len(scene.state.deferred_failures) == len(deferred)
    for key in newest:
        if key not in waiting:
            scene.succeed(newest[key])
    assert sum(failures(received + scene.wait(2 * DAY))) == expected


@pytest.mark.parametrize("is_replaced_first", [False, True])
def test_failure_that_does_not_fit_into_the_table_is_final(monkeypatch, is_replaced_first):
    monkeypatch.setattr(deferred_failures, "MAX_BYTES", 2000)
    parameters = tuple(Parameter(f"PARAMETER_{number:030}", shown=True) for number in range(100))
    scene = AlertScene(jobs={"dump": replace(JOBS["dump"], parameters=parameters)})
    large = Overrides(concurrency_key="large", parameters=tuple(ParameterValue(each.name, "x") for each in parameters))
    failed = scene.trigger(overrides=large)
    if not is_replaced_first:
        scene.fail(failed)
    newer = request(scene, "large")
    if is_replaced_first:
        scene.fail(failed)
    assert only_entry(scene.wait(MINUTE))["Id"] == run_id_text(failed)
    scene.succeed(newer)
    small, _ = replace_waiting_try(scene)
    assert scene.state.deferred_failures.deferred_to(small) is not None


def test_table_has_the_same_size_after_a_snapshot_and_regains_its_room(monkeypatch):
    monkeypatch.setattr(deferred_failures, "MAX_BYTES", 1000)
    scene = AlertScene(jobs=JOBS)
    for key in "abcdefgh":
        scene.fail(request(scene, key))
    for _ in range(2):
        for key in "abcdefgh":
            request(scene, key, HOUR)
    table = scene.state.deferred_failures
    assert only_entry(scene.wait(MINUTE))["Failures"] == 8 - len(table)
    assert 500 < table.size <= 1000
    assert restore(snapshot_frames(scene.state)).deferred_failures.size == table.size
    scene.send(commands.EndRuns(tuple(table), delete=False, keep_slots=False))
    assert table.size == 0


def test_command_lists_failures_that_are_older_than_their_replacement():
    scene = AlertScene(jobs=JOBS)
    for key in "ab":
        scene.fail(request(scene, key))
        scene.wait(10 * MINUTE)
    for key in "ba":
        scene.send(commands.CancelRun(request(scene, key), True))
    [began] = scene.wait(MINUTE)
    assert "slimjobs history dump --failed --since 2023-11-15T00:02:00Z" in began.message.text


@pytest.mark.parametrize("is_replaced_first", [False, True])
def test_dismissed_failure_stays_dismissed(is_replaced_first):
    scene = AlertScene(jobs=JOBS)
    scene.fail(request(scene, "acme"))
    newer = request(scene, "acme") if is_replaced_first else None
    scene.send(commands.DismissJob("dump", True))
    scene.send(commands.CancelRun(newer or request(scene, "acme"), True))
    assert scene.wait(2 * DAY) == []


def test_failure_under_a_wrong_clock_can_be_dismissed_after_its_reset():
    scene = AlertScene(jobs=JOBS)
    scene.outage(30 * DAY)
    _, newer = replace_waiting_try(scene)
    scene.outage(-30 * DAY)
    scene.send(commands.ResetClock())
    scene.send(commands.DismissJob("dump", True))
    scene.send(commands.CancelRun(newer, True))
    assert scene.wait(2 * DAY) == []


@pytest.mark.parametrize("fails_after", [0, HOUR], ids=["waiting try", "active run"])
def test_nothing_is_sent_if_the_next_scheduled_run_takes_over_and_succeeds(fails_after):
    scene = AlertScene([HOURLY], JOBS)
    scene.wait(HOUR + fails_after)
    scene.fail()
    assert scene.wait(HOUR - fails_after + 10 * MINUTE) == []
    scene.succeed()
    assert scene.faults() == []
    assert scene.wait(40 * MINUTE) == []
    assert not scene.state.owed.by_id


@pytest.mark.parametrize("is_edited", [False, True])
def test_schedule_that_always_fails_is_listed_until_its_time_is_settled(is_edited):
    scene = AlertScene([HOURLY], JOBS)
    scene.wait(HOUR)
    first = scene.fail()
    assert scene.wait(HOUR) == []
    scene.fail()
    if is_edited:
        scene.declare([replace(HOURLY, expression="0 0-22 * * *")])
    entry = only_entry(scene.wait(HOUR))
    assert entry["Id"] == run_id_text(first)
    assert entry["FailingSchedules"] == 1
    other = request(scene, "globex")
    scene.send(commands.CancelRun(scene.active()[0], True))
    scene.succeed(other)
    assert scene.faults() == [FAILED]
    assert scene.wait(HOUR) == []
    scene.succeed()
    assert outcomes(scene.wait(MINUTE)) == ["Resolved"]


def test_failure_after_a_dismissal_makes_its_time_owed_again():
    scene = AlertScene([HOURLY], JOBS)
    scene.wait(HOUR)
    scene.send(commands.DismissJob("dump", True))
    scene.wait(MINUTE)
    scene.fail()
    scene.send(commands.CancelRun(request(scene, "acme"), True))
    scene.succeed(request(scene, "globex"))
    assert summaries(scene.wait(10 * MINUTE)) == BEGAN
    assert scene.faults() == [FAILED]


def test_failure_of_a_removed_schedule_is_sent_if_the_newer_run_is_cancelled():
    scene = AlertScene([HOURLY], JOBS)
    scene.wait(HOUR)
    failed = scene.fail()
    newer = request(scene, "acme")
    scene.declare([])
    scene.send(commands.CancelRun(newer, True))
    assert only_entry(scene.wait(MINUTE))["Id"] == run_id_text(failed)


def test_policy_replace_makes_a_failure_final_too():
    scene = AlertScene([plan("0 * * * *", concurrency=ConcurrencyPolicy.REPLACE)], JOBS)
    assert scene.wait(HOUR) == []
    scene.fail()
    scene.succeed_once("dump", "another customer")
    received = scene.wait(HOUR)
    assert ([fault for each in received for fault in each.summary["Began"]], scene.faults()) == ([FAILED], [FAILED])
    scene.succeed()
    assert outcomes(scene.wait(MINUTE)) == ["Resolved"]


def test_group_that_is_always_replaced_is_late_and_its_item_has_no_fault():
    schedules = {"all": [plan("0 * * * *", concurrency=ConcurrencyPolicy.REPLACE)]}
    scene = AlertScene(schedules, {**JOBS, "all": replace(JOB, group_of=("dump",))})
    received = scene.wait(HOUR)
    scene.succeed()
    for _ in range(6):
        received += scene.wait(HOUR)
        scene.fail()
    assert summaries(received) == [{"Began": [("WorkLate", "all")]}]
