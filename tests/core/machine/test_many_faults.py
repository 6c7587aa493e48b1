"""Every fault has a row and an id, however many there are. People get one message, and a job gets every fault."""

from collections import Counter

import pytest
from msgspec.structs import replace

from slimjobs.core.decide import commands
from slimjobs.core.machine.alerts import known_faults, messages, missing_sightings, records
from slimjobs.core.machine.inputs import MemoryMeasured
from slimjobs.core.machine.requests.queries import ShowStatus
from slimjobs.eventlog.events import causes
from slimjobs.eventlog.events.definitions import NotifyOutcome, Subscription, Visibility
from slimjobs.eventlog.events.faults import FaultsChanged
from slimjobs.eventlog.events.schedules import Plan
from slimjobs.projections.snapshot import restore, snapshot_frames
from tests.core.machine.support.alert_scene import AlertScene, counts, entries, many_jobs, of, summaries
from tests.core.machine.support.work_scene import DAY, HOUR, JOB, MINUTE

COUNT = 35
JOBS = many_jobs(COUNT)


@pytest.fixture(autouse=True)
def small_bounds(monkeypatch):
    monkeypatch.setattr(records, "ENTRIES_PER_RECORD", 12)
    monkeypatch.setattr(records, "FORGOTTEN_PER_RECORD", 12)
    monkeypatch.setattr(missing_sightings, "MAX_KEPT", 5)


def company():
    scene = AlertScene(jobs={**JOBS, "billing": JOB, "page": replace(JOB, visibility=Visibility.PRIVATE)})
    scene.subscribe({"pager": "page"}, ops=True, billing="billing", pager=True)
    scene.wait(2 * MINUTE)
    return scene


def fail_all(scene):
    for job in JOBS:
        scene.fail_once(job)


def repair_all(scene):
    for job in JOBS:
        scene.succeed_once(job)


def ids(received, *lists):
    return Counter(each["FaultId"] for each in entries(of("pager", received), *lists))


@pytest.mark.slow
def test_job_gets_every_fault_in_parts_and_people_get_one_message():
    scene = company()
    fail_all(scene)
    scene.fail_once("billing")
    received = scene.wait(5 * MINUTE)
    assert counts(of("ops", received)) == [(COUNT + 1, 0, 0)]
    assert len(entries(of("ops", received), "Began")) == 10
    assert summaries(of("billing", received)) == [{"Began": [("RunFailed", "billing")]}]
    began = ids(received, "Began")
    assert list(began.values()) == [1] * (COUNT + 1)
    assert all(len(each.data["Began"]) == each.data["BeganCount"] <= 10 for each in of("pager", received))
    assert all(each["ExitCode"] and each["Failures"] == 1 for each in entries(received, "Began"))
    assert restore(snapshot_frames(scene.state)).faults == scene.state.faults

    received = scene.wait(DAY)
    assert counts(of("ops", received)) == [(0, 0, COUNT + 1)]
    assert ids(received, "Ongoing") == began

    repair_all(scene)
    scene.send(commands.DismissJob("billing", True))
    received = scene.wait(5 * MINUTE)
    assert counts(of("ops", received)) == [(0, COUNT + 1, 0)]
    assert of("ops", received)[0].data["Ended"][0]["Outcome"] == "Closed"
    assert ids(received, "Ended") == began
    assert Counter(each["Outcome"] for each in entries(of("pager", received), "Ended"))["Closed"] == 1
    assert scene.wait(2 * DAY) == []
    assert scene.state.faults.by_key == {}


@pytest.mark.slow
def test_one_fault_among_many_begins_and_ends_by_name():
    scene = company()
    fail_all(scene)
    scene.wait(5 * MINUTE)
    scene.succeed_once("job-9")
    scene.fail_once("billing")
    [message] = of("ops", scene.wait(MINUTE))
    assert message.summary == {"Began": [("RunFailed", "billing")], "Ended": [("RunFailed", "job-9")]}


def wait_for_first_record(scene):
    while not scene.state.faults.by_key:
        scene.wait_for_timer()
    assert len(scene.state.faults.by_key) < COUNT


@pytest.mark.slow
def test_new_leader_reports_the_faults_that_have_no_row_yet():
    scene = company()
    fail_all(scene)
    wait_for_first_record(scene)
    scene.outage(1)
    received = scene.wait(5 * MINUTE)
    assert Counter(each["Job"] for each in entries(of("pager", received), "Began")) == Counter(list(JOBS))
    assert max(Counter(each["Job"] for each in entries(of("ops", received), "Began")).values()) == 1


@pytest.mark.slow
def test_work_that_is_given_up_between_two_records_is_not_called_resolved():
    scene = company()
    fail_all(scene)
    wait_for_first_record(scene)
    for job in JOBS:
        scene.send(commands.DismissJob(job, True))
    received = scene.wait(2 * HOUR)
    assert {each["Outcome"] for each in entries(received, "Ended")} == {"Closed"}
    assert ids(received, "Ended") == ids(received, "Began")


@pytest.mark.parametrize("returns", [False, True])
@pytest.mark.slow_after(1)
def test_job_that_is_behind_hears_of_everything_later_and_delays_no_other_webhook(monkeypatch, returns):
    monkeypatch.setattr(messages, "NOTIFICATION_BYTES", 1)  # the job has room for about ten faults
    scene = company()
    scene.errors["pager"] = "the log's disk is full"
    fail_all(scene)
    assert counts(scene.wait(MINUTE)) == [(COUNT, 0, 0)]
    scene.wait(5 * MINUTE)
    assert any("pager" not in scene.state.faults.by_key[f"RunFailed/{job}"].heard_by for job in JOBS)
    scene.errors.clear()
    received = scene.wait(HOUR)
    opened = ids(received, "Began", "Ongoing")
    assert list(opened.values()) == [1] * COUNT

    scene.errors["pager"] = "the log's disk is full"
    repair_all(scene)
    scene.wait(5 * MINUTE)
    assert any(each.heard_by for each in scene.state.faults.by_key.values())
    if returns:
        fail_all(scene)
        scene.wait(2 * HOUR)
    scene.outage(1)
    scene.errors.clear()
    received = scene.wait(3 * HOUR)
    assert {each["Outcome"] for each in entries(of("pager", received), "Ended")} == {"Resolved"}
    assert ids(received, "Ended") == opened
    assert len(ids(received, "Began", "Ongoing").keys() - opened.keys()) == COUNT * returns
    assert scene.state.notifications.queues["pager"].given_up == 0


@pytest.mark.parametrize("level", [11, 12])
@pytest.mark.parametrize("repaired", [0, 2])
@pytest.mark.slow_after(1)
def test_faults_that_an_older_release_has_only_counted_do_not_begin_again(level, repaired):
    scene = AlertScene(jobs={**JOBS, "billing": JOB}, event_level=level)
    fail_all(scene)
    scene.wait(5 * MINUTE)
    counted = list(JOBS)[:20]
    keys = tuple(f"RunFailed/{job}" for job in counted)
    reminded_at = scene.state.faults.reminded_at
    as_released = FaultsChanged(("ops",), forgotten=keys, others=(("RunFailed", 20),), reminded_at=reminded_at)
    scene.world.machine._parts.journal.record([as_released], causes.NOTIFICATIONS, scene.world.now.wall_ms)
    for job in counted[:repaired]:
        scene.succeed_once(job)
    scene.tell()
    scene.outage(1)
    assert counts(scene.wait(2 * HOUR)) == ([(0, repaired, COUNT - repaired)] if repaired else [])
    assert scene.state.faults.others == ()
    scene.fail_once("billing")
    scene.succeed_once(counted[-1])
    [message] = scene.wait(2 * HOUR)
    assert message.summary == {"Began": [("RunFailed", "billing")], "Ended": [("RunFailed", counted[-1])]}
    assert counts(scene.wait(DAY)) == [(0, 0, COUNT - repaired)]


def test_rows_of_invented_names_do_not_pile_up(monkeypatch):
    monkeypatch.setattr(known_faults, "MANY_ROWS", 20)
    scene = AlertScene(jobs={"default": replace(JOB, number_parallel_job=1)})
    scene.declare({name: (Plan("0 1 * * *", "UTC"),) for name in JOBS})
    scene.outage(2 * HOUR)
    assert counts(scene.wait(5 * MINUTE)) == [(COUNT, 0, 0)]
    scene.declare({})
    assert counts(scene.wait(HOUR)) == [(0, COUNT, 0)]
    assert scene.state.faults.by_key == {}


@pytest.mark.slow
@pytest.mark.parametrize("cause", ["deadline", "overflow"])
def test_end_reaches_a_job_however_long_its_message_waits(cause):
    noisy = replace(JOB, notify=(Subscription("ops", (NotifyOutcome.SUCCEEDED,)),))
    scene = AlertScene(jobs={**JOBS, "noisy": noisy, "page": JOB}, max_pending_notifications=24)
    scene.subscribe({"pager": "page"}, ops=True, pager=True).wait(2 * MINUTE)
    fail_all(scene)
    began = ids(scene.wait(HOUR), "Began", "Ongoing")
    assert len(began) == COUNT

    scene.errors = dict.fromkeys(("ops", "pager"), "memory is short")
    repair_all(scene)
    scene.wait(2 * DAY if cause == "deadline" else 5 * MINUTE)
    for _ in range(30 if cause == "overflow" else 0):
        scene.succeed_once("noisy")
    assert scene.state.notifications.queues["ops"].given_up
    scene.errors.clear()
    received = scene.wait(3 * HOUR)
    opened = began | ids(received, "Began", "Ongoing")  # also the fault of the webhook `ops`
    assert ids(received, "Ended") >= opened


@pytest.mark.slow
def test_rows_beyond_the_first_summaries_share_one_text():
    scene = company()
    fail_all(scene)
    scene.wait(5 * MINUTE)
    rows = restore(snapshot_frames(scene.state)).faults.by_key.values()
    assert len({id(each.text) for each in rows}) <= missing_sightings.MAX_KEPT + 1
    repair_all(scene)
    assert all(each["Text"] for each in entries(scene.wait(5 * MINUTE), "Ended"))


def test_memory_for_the_faults_of_all_names_is_set_aside():
    def is_short(scene):
        scene.tell(MemoryMeasured(20_000))
        return any("Memory is short" in each for each in scene.world.request(ShowStatus(True)).problems)

    assert not is_short(AlertScene(jobs=JOBS, webhooks=()))
    assert not is_short(AlertScene())
    assert is_short(AlertScene(jobs=JOBS))
