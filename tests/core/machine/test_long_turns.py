"""A leader sends no heartbeat during a turn. So neither many late customers nor many webhooks may make one long."""

import pytest
from msgspec.structs import replace

from slimjobs.core.decide import commands
from slimjobs.eventlog.events.queues import QueuePaused
from tests.core.machine.support.alert_scene import AlertScene
from tests.core.machine.support.turns import longest_turn
from tests.core.machine.support.work_scene import DAY, HOUR, JOB, MINUTE, plan

pytestmark = pytest.mark.slow

DEADLINE = HOUR + 7 * MINUTE
REPORT = replace(JOB, done_by="01:07", catch_up_seconds=7 * DAY)
PARENT = replace(JOB, on_success=("report",), catch_up_seconds=7 * DAY)


def customers(size, jobs):
    """Each has a schedule for 01:00 in the first of the jobs."""
    return AlertScene(
        {next(iter(jobs)): [plan("0 1 * * *", str(number)) for number in range(size)]}, jobs | {"other": JOB}
    )


def queued(size, report):
    return customers(size, {"report": report})


def queued_after_successes(size, report):
    """These are enough for the early warning."""
    scene = queued(size, report)
    scene.wait(HOUR)
    for _ in range(5):
        scene.wait(10)
        scene.succeed(job="report")
    return scene


def paused(size, report):
    scene = queued(size, report)
    scene.send(commands.RestrictQueue(QueuePaused("report")))
    return scene


def behind_a_parent(size, report):
    return customers(size, {"import": PARENT, "report": report})


def skipped(size, report):
    scene = customers(size, {"report": replace(report, catch_up_seconds=None)})
    scene.outage(HOUR + 90)
    return scene


def around_the_deadline(scene):
    """The log is kept busy, as by other jobs, so that each look compares."""
    scene.wait(int(DEADLINE - 30 - scene.second))
    lines, received = 0, []
    for number in range(3):
        scene.trigger(str(number), job="other")
        longest, messages = longest_turn(scene, 15)
        lines = max(lines, longest)
        received += messages
    return lines, received + scene.wait(5 * MINUTE)


@pytest.mark.parametrize("size", [2500, pytest.param(10_000, marks=pytest.mark.release_check)])
@pytest.mark.parametrize("incident", [queued, queued_after_successes, paused, behind_a_parent, skipped])
def test_missed_deadline_is_one_message_and_makes_no_turn_longer(incident, size):
    """Also without the key, a turn grows with the customers: one searches them all for schedules that cannot fire."""
    lines, received = around_the_deadline(incident(size, REPORT))
    [(second, fault)] = [
        (each.second, entry)
        for each in received
        for entry in (*each.data["Began"], *each.data["Ongoing"])
        if entry["Kind"] == "WorkLate"
    ]
    assert DEADLINE <= second <= DEADLINE + 15  # so the counted turns include the one that has sent it
    assert fault["Late"] >= size - 5
    lines_without_the_key, _ = around_the_deadline(incident(size, replace(REPORT, done_by=None)))
    assert lines < 1.1 * lines_without_the_key


# Webhooks with patterns -----------------------------------------------------------------------------------------------

TEAMS = [f"team{number}" for number in range(16)]
PATTERNS = {
    "own jobs": {team: (f"{team}-*",) for team in TEAMS},
    "all jobs": {team: ("team*", f"{team}-*") for team in TEAMS},
    "many patterns": {team: tuple(f"{team}-*{number}" for number in range(20)) for team in TEAMS},
}
ONE_WEBHOOK = {160: 42_422, 960: 88_832}
"""By the number of jobs: the lines of the longest turn with one webhook, before webhooks could have patterns."""


def longest_turn_of_an_incident(size, webhooks, **fields):
    """All jobs fail at once. Their faults begin, are repeated a day later, and are given up."""
    jobs = {f"{TEAMS[number % 16]}-job-{number}": JOB for number in range(size)}
    scene = AlertScene((), jobs)
    scene.load(*webhooks, **fields)
    scene.wait(5 * MINUTE)
    for job in jobs:
        scene.fail_once(job)
    turns = {"Began": longest_turn(scene, 5 * MINUTE)}
    scene.wait(DAY - 10 * MINUTE)
    turns["Ongoing"] = longest_turn(scene, 10 * MINUTE)
    for job in jobs:
        scene.send(commands.DismissJob(job, True))
    turns["Ended"] = longest_turn(scene, 5 * MINUTE)
    for name, (_, received) in turns.items():
        assert {each.webhook for each in received if each.data[name]} == set(webhooks)
    return max(lines for lines, _ in turns.values())


@pytest.mark.parametrize("size", [160, pytest.param(960, marks=pytest.mark.release_check)])
@pytest.mark.parametrize("patterns", PATTERNS)
def test_sixteen_webhooks_with_patterns_make_no_turn_longer_than_one_webhook_did(patterns, size):
    assert longest_turn_of_an_incident(size, TEAMS, fault_patterns=PATTERNS[patterns]) <= ONE_WEBHOOK[size]
