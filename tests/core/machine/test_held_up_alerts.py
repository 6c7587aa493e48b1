"""The webhook of a team whose job waits for another team's job."""

import json

import pytest
from msgspec.structs import replace

from slimjobs.core.decide import commands
from slimjobs.core.machine.alerts import missing_sightings
from slimjobs.eventlog.events.queues import QueuePaused, QueueResumed
from tests.core.machine.support.alert_scene import AlertScene, of, summaries
from tests.core.machine.support.work_scene import DAY, HOUR, JOB, MINUTE, plan

pytestmark = pytest.mark.slow

HELD_UP, FAILED = ("WorkHeldUp", "billing-run"), ("RunFailed", "data-import")
IMPORT = replace(JOB, on_success=("billing-run",))


def company(parent=IMPORT, **further):
    """The scene is just after 02:00, when `data-import` starts."""
    jobs = {"data-import": parent, "billing-run": JOB, **further}
    scene = AlertScene({"data-import": (plan("0 2 * * *"),)}, jobs)
    scene.subscribe(ops=True, billing="billing-*", data="data-*", both="billing-* data-*", shop="shop-*")
    assert scene.wait(2 * HOUR) == []
    return scene


def after_failure(parent=IMPORT, **further):
    scene = company(parent, **further)
    scene.failed = scene.fail(job="data-import")
    scene.received = scene.wait(5 * MINUTE)
    return scene


def texts(webhook, received, name="Began"):
    return [entry["Text"] for each in of(webhook, received) for entry in each.data[name]]


def outcomes(received):
    return [entry["Outcome"] for each in of("billing", received) for entry in each.data["Ended"]]


def run_chain(scene):
    scene.succeed(job="data-import")
    scene.succeed(job="billing-run")


def dismiss(scene):
    scene.send(commands.DismissJob("data-import", internal=True))


def test_each_webhook_gets_one_fault_without_the_names_of_other_teams():
    received = after_failure().received
    assert summaries(of("billing", received)) == [{"Began": [HELD_UP]}]
    for webhook in ("ops", "both", "data"):
        assert summaries(of(webhook, received)) == [{"Began": [FAILED]}]
    assert of("shop", received) == []
    [message] = of("billing", received)
    assert "data-" not in json.dumps([message.message.text, message.data])
    assert texts("ops", received)[0].endswith("; it holds up billing-run")
    assert texts("both", received) == texts("ops", received)
    assert "billing" not in texts("data", received)[0]


def test_failure_beyond_those_that_a_comparison_keeps_holds_work_up_too(monkeypatch):
    monkeypatch.setattr(missing_sightings, "MAX_KEPT", 0)
    assert summaries(of("billing", after_failure().received)) == [{"Began": [HELD_UP]}]


def test_fault_is_resolved_only_once_the_follow_up_has_succeeded():
    scene = after_failure()
    scene.wait(DAY)
    scene.succeed(job="data-import")
    received = scene.wait(30 * MINUTE)
    assert summaries(of("ops", received)) == [{"Ended": [FAILED]}]
    assert of("billing", received) == []
    scene.succeed(job="billing-run")
    received = scene.wait(2 * HOUR)
    assert outcomes(received) == ["Resolved"]
    assert {each.webhook for each in received} == {"billing"}


def test_fault_stays_open_through_a_chain_and_a_restart():
    scene = after_failure(replace(JOB, on_success=("data-clean",)), **{"data-clean": IMPORT})
    scene.wait(DAY)
    scene.succeed(job="data-import")
    scene.outage(1)
    assert outcomes(scene.wait(30 * MINUTE)) == []
    scene.succeed(job="data-clean")
    assert outcomes(scene.wait(10 * MINUTE)) == []
    scene.succeed(job="billing-run")
    assert outcomes(scene.wait(10 * MINUTE)) == ["Resolved"]


def test_fault_is_closed_if_the_follow_up_then_fails():
    scene = after_failure()
    scene.wait(DAY)
    scene.succeed(job="data-import")
    scene.fail(job="billing-run")
    received = scene.wait(2 * HOUR)
    assert outcomes(received) == ["Closed"]
    assert summaries(of("billing", received))[0]["Began"] == [("RunFailed", "billing-run")]


def test_fault_is_closed_if_the_work_before_it_is_given_up():
    scene = after_failure()
    dismiss(scene)
    received = scene.wait(5 * MINUTE)
    assert outcomes(received) == ["Closed"]
    assert "data-" not in of("billing", received)[0].message.text


def with_missing_day_and_later_success():
    scene = after_failure(replace(IMPORT, catch_up_seconds=7 * DAY))
    scene.wait(DAY)
    run_chain(scene)
    assert outcomes(scene.wait(2 * HOUR)) == []
    return scene


def test_success_for_another_day_does_not_resolve_a_day_that_is_given_up():
    scene = with_missing_day_and_later_success()
    dismiss(scene)
    assert outcomes(scene.wait(5 * MINUTE)) == ["Closed"]


def test_success_for_another_day_does_not_end_the_wait_for_the_repeated_day():
    scene = with_missing_day_and_later_success()
    instant = scene.missing("data-import")[0].instant
    scene.send(
        commands.RunSchedule(
            "data-import",
            scene.schedule(job="data-import"),
            scene.new_id(),
            internal=True,
            instant=instant,
            instead_of=scene.failed,
        )
    )
    scene.succeed(job="data-import")
    assert outcomes(scene.wait(30 * MINUTE)) == []
    scene.succeed(job="billing-run")
    assert outcomes(scene.wait(5 * MINUTE)) == ["Resolved"]


def test_fault_is_closed_if_the_job_no_longer_follows_the_other():
    scene = with_missing_day_and_later_success()
    scene.jobs["data-import"] = replace(scene.jobs["data-import"], on_success=())
    scene.declare(scene.schedules)
    assert outcomes(scene.wait(5 * MINUTE)) == ["Closed"]


def test_team_hears_of_a_pause_when_its_owner_does():
    scene = company()
    run_chain(scene)
    scene.wait(DAY - 10 * MINUTE)
    scene.send(commands.RestrictQueue(QueuePaused("data-import")))
    assert scene.wait(50 * MINUTE) == []
    assert summaries(of("billing", scene.wait(15 * MINUTE))) == [{"Began": [HELD_UP]}]
    scene.send(commands.RestrictQueue(QueueResumed("data-import")))
    assert outcomes(scene.wait(10 * MINUTE)) == []
    run_chain(scene)
    assert outcomes(scene.wait(5 * MINUTE)) == ["Resolved"]


def with_first_of_two_held_up_runs_done():
    scene = company()
    run_chain(scene)
    scene.send(commands.RestrictQueue(QueuePaused("data-import")))
    for day in ("monday", "tuesday"):
        scene.trigger(day, job="data-import")
    assert summaries(of("billing", scene.wait(2 * HOUR))) == [{"Began": [HELD_UP]}]
    scene.send(commands.RestrictQueue(QueueResumed("data-import")))
    scene.wait(MINUTE)
    run_chain(scene)
    scene.succeed(job="data-import")
    return scene


def test_fault_waits_for_the_last_follow_up_of_a_backlog():
    scene = with_first_of_two_held_up_runs_done()
    assert outcomes(scene.wait(30 * MINUTE)) == []
    scene.succeed(job="billing-run")
    assert outcomes(scene.wait(5 * MINUTE)) == ["Resolved"]


def test_fault_of_a_chain_that_is_never_idle_is_closed_after_a_day():
    scene = with_first_of_two_held_up_runs_done()
    received = []
    for _ in range(26):
        scene.trigger(job="data-import")
        while scene.active("data-import"):
            scene.succeed(job="data-import")
        scene.succeed(job="billing-run")
        received += scene.wait(HOUR)
    assert outcomes(received) == ["Closed"]


def test_team_hears_of_a_hung_run_and_of_its_cancellation():
    scene = company()
    run_chain(scene)
    scene.wait(DAY)
    assert summaries(of("billing", scene.wait(DAY + 2 * HOUR))) == [{"Began": [HELD_UP]}]
    for run in [*scene.state.queued, *scene.active("data-import")]:
        scene.send(commands.CancelRun(run, True))
    dismiss(scene)
    assert outcomes(scene.wait(10 * MINUTE)) == ["Closed"]


def test_paused_schedule_is_a_notice_after_a_day():
    scene = company()
    run_chain(scene)
    scene.send(commands.PauseSchedule("data-import", scene.schedule(job="data-import"), paused=True, internal=True))
    [message] = of("billing", scene.wait(DAY + HOUR))
    assert message.summary == {"Notices": [HELD_UP]}
    assert "dismiss" not in message.message.text
