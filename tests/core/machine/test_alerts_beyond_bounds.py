"""Where a bound keeps the alerts from knowing whether work was done, no fault is called resolved."""

import pytest
from msgspec.structs import replace

from slimjobs.core.attention import AttentionEntry, AttentionKind, AttentionSeverity
from slimjobs.core.decide import commands
from slimjobs.core.machine.alerts import problems
from slimjobs.core.machine.attention import findings
from slimjobs.core.machine.inputs import AttentionReported
from slimjobs.projections.work import failed_run_folds
from tests.core.machine.support.alert_scene import AlertScene
from tests.core.machine.support.work_scene import HOUR, JOB, MINUTE

KEPT = replace(JOB, ttl_seconds_after_finished=HOUR)


def ends(received):
    return {each["Job"]: each["Outcome"] for message in received for each in message.data["Ended"]}


def test_cancelled_retry_counts_although_more_retries_have_followed():
    scene = AlertScene(jobs={"dump": KEPT})
    scene.fail_once("dump", "stays")
    failed = [scene.fail_once("dump", str(number)) for number in range(4)]
    scene.wait(5 * MINUTE)
    retries = []
    for number, run in enumerate(failed):
        scene.send(commands.DeleteRun("dump", run, internal=True))
        retries.append(scene.trigger(str(number), retry_of=run))
    scene.send(commands.CancelRun(retries[0], internal=True))
    for _ in retries[1:]:
        scene.wait(MINUTE)
        scene.succeed()
    scene.succeed_once("dump", "stays")
    assert ends(scene.wait(HOUR)) == {"dump": "Closed"}


@pytest.mark.slow
def test_condition_does_not_end_because_others_have_pushed_it_out_of_the_report(monkeypatch):
    monkeypatch.setattr(findings, "MAX_PER_KIND", 1)
    first, second = (
        AttentionEntry(AttentionKind.RUN_STUCK, AttentionSeverity.FAULT, "stuck", "", subject=each) for each in "ab"
    )
    scene = AlertScene(wakes_when_idle=True)
    scene.tell(AttentionReported("runner", (second,)))
    scene.wait(5 * MINUTE)
    scene.tell(AttentionReported("runner", (first, second)))
    assert ends(scene.wait(HOUR + 10 * MINUTE)) == {}
    scene.tell(AttentionReported("runner", ()))
    assert sum(each.data["EndedCount"] for each in scene.wait(5 * MINUTE)) == 3


@pytest.mark.slow
def test_problem_does_not_end_because_others_have_pushed_it_out_of_the_report(monkeypatch):
    monkeypatch.setattr(problems, "MAX_PROBLEMS", 1)
    scene = AlertScene(wakes_when_idle=True)
    scene.report(source="configuration")  # its problems will come first
    scene.report("The proxy is wrong")
    assert len(scene.wait(5 * MINUTE)) == 1
    scene.report("The file is wrong", source="configuration")
    assert ends(scene.wait(HOUR + 10 * MINUTE)) == {}
    scene.report()
    scene.report(source="configuration")
    assert sum(each.data["EndedCount"] for each in scene.wait(5 * MINUTE)) == 2


def test_success_of_an_older_run_ends_no_counted_failure(monkeypatch):
    monkeypatch.setattr(failed_run_folds, "MAX_FAILED_RUNS", 1)
    scene = AlertScene(jobs={"dump": replace(JOB, any_success_counts=True, number_parallel_job=2)})
    slow = scene.trigger("v1")
    for version in "v2", "v3":
        scene.wait(1)
        scene.fail(scene.trigger(version))
    scene.succeed(slow)
    assert [each.missing for each in scene.entries()] == [2]
    scene.succeed_once("dump", "v4")
    assert scene.faults() == []


def test_problems_of_other_teams_do_not_hide_that_of_one(monkeypatch):
    monkeypatch.setattr(problems, "MAX_REPORTED_PROBLEMS", 1)
    jobs = dict.fromkeys(("a", "b", "c"), replace(JOB, max_queued_jobs=1))
    scene = AlertScene(jobs=jobs, wakes_when_idle=True).subscribe(**{job: job for job in jobs})
    for job in (*jobs, *jobs):
        scene.trigger(job=job)
    assert sorted(each.webhook for each in scene.wait(10 * MINUTE)) == list(jobs)
