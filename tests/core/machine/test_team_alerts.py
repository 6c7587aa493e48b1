"""A webhook whose `Faults` has patterns hears of its own jobs, and of nothing else."""

import json
from itertools import pairwise

import pytest
from msgspec.structs import replace

from slimjobs.core.decide import commands
from slimjobs.core.machine.attention import findings
from slimjobs.eventlog.events.definitions import Visibility
from slimjobs.eventlog.events.queues import PoolPaused, PoolResumed, QueuePaused, QueueResumed
from slimjobs.eventlog.events.runs import run_id_text
from slimjobs.projections.work import outage_folds
from tests.core.machine.support.alert_scene import OUTAGE, AlertScene, counts, entries, failures, of, summaries
from tests.core.machine.support.work_scene import DAY, HOUR, JOB, MINUTE, plan

BILLING, DATA = ("RunFailed", "billing-a"), ("RunFailed", "data-a")
JOBS = {"billing-a": JOB, "billing-b": JOB, "data-a": JOB}
POOLED = replace(JOB, pool="db")


def company(schedules=(), jobs=JOBS, **keywords):
    scene = AlertScene(dict(schedules), dict(jobs), **keywords).subscribe(ops=True, billing="billing-*", data="data-*")
    assert scene.wait(2 * MINUTE) == []
    return scene


def everything(received):
    return json.dumps([(each.message.subject, each.message.text, each.data) for each in received])


def test_each_team_gets_its_faults_and_counts_no_others():
    scene = company()
    scene.fail_once("data-a")
    received = scene.wait(5 * MINUTE)
    assert sorted(each.webhook for each in received) == ["data", "ops"]
    scene.fail_once("billing-a")
    received = scene.wait(5 * MINUTE)
    assert summaries(of("billing", received)) == [{"Began": [BILLING]}]
    assert counts(of("billing", received)) == [(1, 0, 0)]
    assert counts(of("ops", received)) == [(1, 0, 1)]
    assert of("data", received) == []


def test_end_of_a_teams_last_fault_does_not_wait_for_other_teams():
    scene = company()
    scene.fail_once("data-a")
    scene.fail_once("billing-a")
    scene.wait(5 * MINUTE)
    scene.succeed_once("billing-a")
    received = scene.wait(MINUTE)
    [ended] = of("billing", received)
    assert ended.summary == {"Ended": [BILLING]}
    assert "No reported fault remains" in ended.message.text
    assert "No reported fault remains" not in everything(of("ops", received))


def test_id_lasts_from_the_beginning_to_the_end_and_is_new_for_a_return():
    scene = company()
    scene.fail_once("billing-a")
    received = scene.wait(DAY + HOUR)
    scene.outage(1)
    scene.succeed_once("billing-a")
    received += scene.wait(HOUR)
    first = [each["FaultId"] for each in entries(received, "Began", "Ongoing", "Ended")]
    assert len(first) == 6
    assert len(set(first)) == 1
    assert first[0].startswith("RunFailed/billing-a@")
    scene.fail_once("billing-a")
    [second] = {each["FaultId"] for each in entries(scene.wait(2 * HOUR), "Began")}
    assert second != first[0]


@pytest.mark.slow
def test_news_of_another_team_brings_no_daily_message_and_loses_no_count():
    scene = company()
    scene.fail_once("billing-a")
    scene.fail_once("data-a")
    received = scene.wait(5 * MINUTE)
    scene.fail_once("billing-a")
    for wave in 10, 20, 40:
        for _ in range(wave):
            scene.fail_once("data-a")
        received += scene.wait(HOUR)
    assert len(of("data", received)) == 4
    assert len(of("billing", received)) == 1
    received += scene.wait(2 * DAY)
    times = [each.second for each in of("billing", received)]
    assert [round((later - earlier) / HOUR) for earlier, later in pairwise(times)] == [24, 24]
    assert sum(failures(of("billing", received))) == 2
    assert sum(failures(of("data", received))) == 71
    assert sum(failures(of("ops", received))) == 73


def test_news_of_another_team_releases_no_flaky_job():
    scene = company()
    scene.fail_once("data-a")
    for _ in range(2):
        scene.fail_once("billing-a")
        scene.wait(2 * MINUTE)
        scene.succeed_once("billing-a")
        scene.wait(2 * MINUTE)
    for _ in range(10):
        scene.fail_once("data-a")
    assert sorted(each.webhook for each in scene.wait(HOUR)) == ["data", "ops"]
    assert summaries(of("billing", scene.wait(DAY))) == [{"Ended": [BILLING]}]


def test_notice_reaches_only_its_team_and_is_not_repeated_within_the_day():
    scene = company({"billing-a": (plan("0 0 1 1 *"),)})
    scene.send(commands.PauseSchedule("billing-a", scene.schedule(job="billing-a"), True, internal=True))
    scene.wait(12 * HOUR)
    scene.fail_once("data-a")
    scene.wait(HOUR)
    received = scene.wait(22 * HOUR)
    assert summaries(of("billing", received)) == [{"Notices": [("SchedulePaused", "billing-a")]}]
    assert of("data", received) == []


def test_problem_of_the_service_goes_only_to_true():
    scene = company(wakes_when_idle=True).subscribe(ops=True, every_job="*")
    scene.report("The proxy is wrong")
    received = scene.wait(5 * MINUTE)
    scene.report()
    received += scene.wait(5 * MINUTE)
    assert [each.webhook for each in received] == ["ops", "ops"]


def test_problem_that_holds_up_a_job_goes_to_its_team_too(monkeypatch):
    monkeypatch.setattr(findings, "PROBLEMS_INTERVAL_NS", 250 * 10**9)  # a node still reports it after its end
    scene = company(jobs={**JOBS, "billing-a": replace(JOB, max_queued_jobs=1)}, wakes_when_idle=True)
    scene.trigger(job="billing-a")
    scene.trigger(job="billing-a")
    received = scene.wait(10 * MINUTE)
    [began] = entries(of("billing", received), "Began")
    assert began["Text"] == "billing-a: its queue is at its MaxQueuedJobs, so triggers are refused"
    scene.succeed(job="billing-a")
    received += scene.wait(10 * MINUTE)
    [ended] = entries(of("billing", received), "Ended")
    assert (ended["FaultId"], ended["Outcome"]) == (began["FaultId"], "Resolved")
    assert of("data", received) == []


def test_paused_pool_goes_to_the_teams_that_use_it():
    scene = company(jobs={**JOBS, "billing-a": POOLED}, pools=[("db", 1)])
    scene.send(commands.PausePool(PoolPaused("db")))
    received = scene.wait(2 * HOUR)
    scene.send(commands.PausePool(PoolResumed("db")))
    received += scene.wait(5 * MINUTE)
    pool = [("PoolPaused", None)]
    assert summaries(of("billing", received)) == [{"Began": pool}, {"Ended": pool}]
    assert of("data", received) == []


@pytest.mark.parametrize(
    ("pause", "resume", "fault"),
    [
        (commands.PausePool(PoolPaused("db")), commands.PausePool(PoolResumed("db")), ("PoolPaused", None)),
        (
            commands.RestrictQueue(QueuePaused("default")),
            commands.RestrictQueue(QueueResumed("default")),
            ("QueuePaused", "default"),
        ),
    ],
)
def test_pause_goes_to_the_teams_whose_runs_wait_for_default(pause, resume, fault):
    scene = company(jobs={"default": POOLED}, pools=[("db", 1)])
    scene.send(pause)
    scene.trigger(job="billing-a")
    received = scene.wait(2 * HOUR)
    scene.send(resume)
    received += scene.wait(5 * MINUTE)
    assert summaries(of("billing", received)) == [{"Began": [fault]}, {"Ended": [fault]}]
    assert of("data", received) == []


@pytest.mark.slow
def test_late_job_names_only_the_blockers_that_the_team_may_see():
    scene = company(jobs={"billing-a": POOLED, "data-a": POOLED}, pools=[("db", 1)])
    scene.subscribe(ops=True, billing="billing-*", both="billing-* data-*")
    scene.trigger(job="data-a")
    scene.trigger(job="billing-a")
    received = scene.wait(3 * DAY)
    scene.succeed(job="data-a")
    scene.succeed(job="billing-a")
    received += scene.wait(2 * HOUR)
    own = of("billing", received)
    assert own[0].summary == {"Began": [("WorkLate", "billing-a")]}
    assert "The pool 'db' has no free slot" in own[0].message.text
    assert own[-1].summary == {"Ended": [("WorkLate", "billing-a")]}
    assert "data-a" not in everything(own)
    for webhook in "ops", "both":
        [text] = (each["Text"] for each in entries(of(webhook, received), "Began") if each["Job"] == "billing-a")
        assert "data-a/" in text


def test_notice_of_late_work_tells_the_team_which_run_it_is():
    scene = company(jobs={"billing-a": replace(JOB, visibility=Visibility.PUBLIC)})
    run = scene.trigger(job="billing-a", internal=False)
    [notice] = entries(of("billing", scene.wait(DAY + 2 * HOUR)), "Notices")
    assert run_id_text(run) in notice["Text"]
    assert f"slimjobs cancel billing-a/{run_id_text(run)}" in notice["Remedy"]


def test_outage_counts_only_the_teams_jobs_however_many_others_there_are(monkeypatch):
    monkeypatch.setattr(outage_folds, "MAX_JOBS", 1)
    scene = company({"data-a": (plan("*/5 * * * *"),), "billing-a": (plan("0 1 * * *"),)})
    scene.subscribe(ops=True, billing="billing-a", idle="billing-b")
    scene.outage(2 * HOUR)
    received = scene.wait(3 * MINUTE)
    [own] = of("billing", received)
    assert "so 1 scheduled time was skipped: billing-a (1)" in own.message.text
    assert "data" not in everything([own])
    assert of("idle", received) == []


def test_outage_that_concerns_no_webhook_does_not_wait_for_a_later_one():
    scene = company({"data-a": (plan("*/5 * * * *"),)}).subscribe(billing="billing-*")
    scene.wait(MINUTE)
    scene.outage(2 * HOUR)
    assert scene.wait(3 * MINUTE) == []
    scene.subscribe(billing="billing-*", ops=True)
    assert all(OUTAGE not in each.get("Notices", ()) for each in summaries(scene.wait(3 * MINUTE)))


@pytest.mark.parametrize("restarts", [False, True])
@pytest.mark.parametrize("before", [{}, {"late": "billing-b"}], ids=["added", "widened"])
def test_webhook_that_is_added_or_widened_hears_of_what_is_open(before, restarts):
    scene = company().subscribe(ops=True, **before)
    scene.fail_once("billing-a")
    scene.fail_once("data-a")
    [began, _] = entries(scene.wait(5 * MINUTE), "Began")
    scene.subscribe(ops=True, late="billing-*")
    if restarts:
        scene.outage(1)
    [message] = scene.wait(HOUR)
    assert (message.webhook, message.summary) == ("late", {"Ongoing": [BILLING]})
    assert message.data["Ongoing"][0]["FaultId"] == began["FaultId"]


def test_narrowed_webhook_hears_that_the_fault_is_closed_for_it_and_then_nothing():
    scene = company().subscribe(ops=True, team=True)
    scene.fail_once("data-a")
    [began] = entries(of("team", scene.wait(5 * MINUTE)), "Began")
    scene.subscribe(ops=True, team="billing-*")
    [message] = scene.wait(HOUR)
    [ended] = message.data["Ended"]
    assert (message.webhook, ended["FaultId"], ended["Outcome"]) == ("team", began["FaultId"], "Closed")
    assert "no longer reported to this webhook" in ended["Text"]
    scene.succeed_once("data-a")
    assert of("team", scene.wait(2 * DAY)) == []


@pytest.mark.slow
def test_fault_that_reaches_nobody_sends_nothing_and_lets_the_log_rest():
    scene = company().subscribe(billing="billing-*")
    scene.fail_once("data-a")
    assert scene.wait(HOUR) == []
    reported = scene.state.faults.reminded_at
    assert scene.wait(3 * DAY) == []
    assert scene.state.faults.reminded_at == reported
