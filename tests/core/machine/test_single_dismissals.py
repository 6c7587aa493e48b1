"""What the dismissal of one schedule or run does to alerts, health and repeated commands."""

import pytest
from msgspec.structs import replace

from slimjobs.core.decide import commands
from slimjobs.core.decide.dismissal import decide_for_run, decide_for_schedule
from slimjobs.core.decide.errors import Forbidden, OutcomeUnknown
from slimjobs.eventlog.events.aliases import id_of_alias
from slimjobs.eventlog.events.definitions import Visibility
from slimjobs.eventlog.events.roles import EXTERNAL, Grant, Rights, Role
from tests.core.machine.support.catch_up_scene import CATCHING_UP, CatchUpScene, at
from tests.core.machine.support.subscriptions import ACME
from tests.core.machine.support.work_scene import JOB


def dismiss_schedule(customer, **fields):
    return commands.DismissSchedule("dump", id_of_alias("dump", customer), internal=True, **fields)


@pytest.mark.parametrize("job", [JOB, CATCHING_UP])
@pytest.mark.parametrize("by_run", [False, True])
def test_alert_is_closed_when_the_last_failing_customer_is_dismissed(job, by_run):
    scene = CatchUpScene(("acme", "beta"), job=job)
    scene.until(15, 10)
    failed = {}
    while scene.active():
        schedule = scene.state.schedules.by_id[scene.state.owed.schedule_of(scene.active()[0])]
        failed[schedule.alias] = scene.fail()
    scene.wait(60)
    for customer, run in failed.items():
        assert scene.ends() == []
        assert [each.kind for each in scene.entries() if each.is_fault] == ["RunFailed"]
        scene.send(commands.DismissRun("dump", run, internal=True) if by_run else dismiss_schedule(customer))
    [(outcome, text)] = scene.ends()
    assert outcome == "Closed"
    assert text.endswith(": dismissed)")
    assert scene.state.health.of("dump").failing == ()
    assert scene.state.work.of("dump").failure is None


def test_skip_without_the_key_is_closed():
    scene = CatchUpScene(job=JOB)
    scene.down_until(16)
    scene.wait(120)
    scene.send(dismiss_schedule("acme"))
    assert [each for each in scene.entries() if each.is_fault] == []
    assert [outcome for outcome, _ in scene.ends()] == ["Closed"]


def test_second_copy_of_a_command_covers_no_later_failure():
    scene = CatchUpScene()
    scene.until(15, 10)
    failed = scene.fail()
    of_run = commands.DismissRun("dump", failed, internal=True, schedule=ACME, instant=at(15))
    scene.send(of_run)
    scene.trigger("acme", retry_of=failed, scheduled_at=at(15), scheduled_date="2023-11-15")
    scene.fail()
    scene.send(of_run)
    assert isinstance(decide_for_schedule(scene.state, dismiss_schedule("acme", repeated=True)), OutcomeUnknown)
    assert scene.gauge() == 1


@pytest.mark.parametrize("caller", [EXTERNAL, Rights(False, Grant(Role.OPERATE, "ops", ("other",)))])
def test_leader_refuses_external_callers_and_roles_of_other_jobs(caller):
    scene = CatchUpScene(job=replace(CATCHING_UP, visibility=Visibility.PUBLIC))
    of_run = commands.DismissRun("dump", scene.new_id(), **caller.as_fields())
    of_schedule = commands.DismissSchedule("dump", ACME, **caller.as_fields())
    assert isinstance(decide_for_run(scene.state, of_run), Forbidden)
    assert isinstance(decide_for_schedule(scene.state, of_schedule), Forbidden)


@pytest.mark.parametrize("job", [JOB, replace(CATCHING_UP, catch_up_seconds=1)])
def test_dismissal_of_a_job_counts_the_times_that_it_does_not_name(job):
    scene = CatchUpScene(tuple("abcdefgh"), job=job)
    scene.down_until(16)
    scene.wait(120)
    missing = len(scene.missing("dump"))
    assert missing >= 8
    scene.send(commands.DismissJob("dump", internal=True))
    assert scene.missing("dump") == []
    assert scene.state.given_up["RunFailed/dump"].count == missing
    assert not scene.state.schedules._skipped_work
