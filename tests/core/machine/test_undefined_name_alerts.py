"""A team hears of its triggered runs that fail under `Default`, and of no other team's."""

import json

import pytest
from msgspec.structs import replace

from slimjobs.core.decide import commands
from slimjobs.eventlog.events.definitions import Visibility
from slimjobs.projections.work import failed_run_folds
from tests.core.machine.support.alert_scene import AlertScene, counts, entries, of, summaries
from tests.core.machine.support.work_scene import DAY, HOUR, JOB, MINUTE

OWN = [("RunFailed", "billing-x")]


def company(default=JOB):
    scene = AlertScene(jobs={"default": default}).subscribe(ops=True, every="*", billing="billing-*", data="data-*")
    scene.wait(2 * MINUTE)
    return scene


def fail(scene, job, **fields):
    return scene.fail(scene.trigger(job=job, **fields))


def outcomes(webhook, received):
    return [each["Outcome"] for each in entries(of(webhook, received), "Ended")]


@pytest.mark.slow
def test_each_team_hears_of_its_own_name_and_the_others_of_one_fault():
    scene = company()
    fail(scene, "data-x")
    run = fail(scene, "billing-x")
    received = scene.wait(DAY + HOUR)
    scene.succeed(scene.trigger(job="billing-x", retry_of=run))
    received += scene.wait(5 * MINUTE)
    own = of("billing", received)
    assert summaries(own) == [{"Began": OWN}, {"Ongoing": OWN}, {"Ended": OWN}]
    assert counts(own) == [(1, 0, 0), (0, 0, 1), (0, 1, 0)]
    assert outcomes("billing", received) == ["Resolved"]
    assert own[0].data["Began"][0]["ExitCode"]
    assert len({each["FaultId"] for each in entries(own, "Began", "Ongoing", "Ended")}) == 1
    assert "data-x" not in json.dumps([(each.message.text, each.data) for each in own])
    assert "billing" not in json.dumps([(each.message.text, each.data) for each in of("data", received)])
    for webhook in "ops", "every":
        assert counts(of(webhook, received)) == [(1, 0, 0), (0, 0, 1)]


def test_work_that_one_team_gives_up_closes_only_its_fault():
    scene = company()
    runs = {job: fail(scene, job) for job in ("data-x", "billing-x")}
    scene.wait(5 * MINUTE)
    scene.send(commands.DismissJob("data-x", True))
    scene.succeed(scene.trigger(job="billing-x", retry_of=runs["billing-x"]))
    received = scene.wait(5 * MINUTE)
    assert [outcomes(each, received) for each in ("data", "billing")] == [["Closed"], ["Resolved"]]


@pytest.mark.parametrize("is_dismissed", [False, True])
def test_work_that_is_only_counted_is_not_called_resolved(monkeypatch, is_dismissed):
    monkeypatch.setattr(failed_run_folds, "MAX_FAILED_RUNS", 1)
    scene = company()
    fail(scene, "billing-x")
    scene.wait(5 * MINUTE)
    fail(scene, "data-x")
    if is_dismissed:
        scene.send(commands.DismissJob("default", True))
    assert outcomes("billing", scene.wait(2 * HOUR)) == ["Closed"]


def test_work_that_moves_to_a_new_definition_is_not_called_resolved():
    scene = company()
    fail(scene, "billing-x")
    scene.wait(5 * MINUTE)
    scene.jobs["billing-x"] = JOB
    scene.declare({})
    scene.trigger("other work", job="billing-x")
    received = scene.wait(2 * HOUR)
    assert outcomes("billing", received) == ["Closed"]
    assert [each["Key"] for each in entries(of("billing", received), "Began")] == ["RunFailed/billing-x"]


def test_name_that_an_external_caller_invents_alerts_no_team():
    scene = company(replace(JOB, visibility=Visibility.PUBLIC))
    fail(scene, "billing-x", internal=False)
    assert sorted(each.webhook for each in scene.wait(5 * MINUTE)) == ["every", "ops"]
