"""The fault of a removed job whose runtime schedules now start the program of `Default`."""

import pytest
from msgspec.structs import replace

from slimjobs.core.decide import commands
from slimjobs.eventlog.events.aliases import id_of_alias
from slimjobs.eventlog.events.definitions import Definition, Overrides, Parameter, ParameterValue
from slimjobs.eventlog.events.roles import Grant, Rights, Role
from slimjobs.eventlog.events.schedules import Plan
from tests.core.machine.support.alert_scene import AlertScene, summaries
from tests.core.machine.support.work_scene import DAY, HOUR, JOB, MINUTE, plan

PAYROLL = replace(JOB, command=("./payroll",))
GENERIC = replace(JOB, command=("./generic",))
NIGHTLY = plan("0 2 * * *")
UNDECLARED = ("JobUndeclared", "payroll")


def deploy(scene, **jobs):
    scene.jobs = jobs
    scene.declare(scene.schedules)


def add(scene, alias="nightly", wanted=NIGHTLY, job="payroll", **rights):
    rights = rights or {"internal": True}
    scene.send(commands.SetSchedule(id_of_alias(job, alias), job, wanted, alias=alias, **rights))


def remove(scene, alias="nightly"):
    scene.send(commands.RemoveSchedule("payroll", id_of_alias("payroll", alias), internal=True))


def pause(scene, *, is_paused=True):
    scene.send(commands.PauseSchedule("payroll", id_of_alias("payroll", "nightly"), is_paused, internal=True))


def dismiss(scene, job="payroll"):
    scene.send(commands.DismissJob(job, internal=True))


def declare_again(scene):
    deploy(scene, default=GENERIC, payroll=PAYROLL)


def with_schedule(former=PAYROLL, default=GENERIC, wanted=NIGHTLY, **settings):
    scene = AlertScene(jobs={"default": default, "payroll": former}, **settings)
    add(scene, wanted=wanted)
    return scene


def after_removal(former=PAYROLL, default=GENERIC, wanted=NIGHTLY, **settings):
    scene = with_schedule(former, default, wanted, **settings)
    deploy(scene, default=default)
    return scene


def test_fault_begins_at_the_removal_and_outlasts_successes_and_a_restart():
    scene = after_removal()
    assert scene.faults() == [UNDECLARED]
    assert scene.metric() == 1
    [began] = scene.wait(3 * HOUR)
    assert began.summary == {"Began": [UNDECLARED]}
    assert "payroll is no longer declared" in began.message.subject
    assert "slimjobs dismiss payroll" in began.message.text
    scene.succeed(job="payroll")
    scene.outage(5)
    assert scene.faults() == [UNDECLARED]
    assert summaries(scene.wait(DAY)) == [{"Ongoing": [UNDECLARED]}]


@pytest.mark.parametrize(
    ("end", "reason"),
    [
        (dismiss, "it was dismissed"),
        (remove, "its schedules no longer start Default"),
        (declare_again, "the job is declared again"),
    ],
)
def test_fault_is_closed_since_the_runs_of_default_have_not_done_the_work(end, reason):
    scene = after_removal()
    scene.wait(3 * HOUR)
    scene.succeed(job="payroll")
    end(scene)
    assert scene.faults() == []
    assert scene.metric() == 0
    assert scene.state.removed_jobs == {}
    [message] = scene.wait(MINUTE)
    [ended] = message.data["Ended"]
    assert ended["Outcome"] == "Closed"
    assert reason in ended["Text"]
    assert "slimjobs history payroll" in ended["Remedy"]


def test_many_schedules_are_one_fault_that_ends_with_the_last():
    scene = with_schedule()
    add(scene, "weekly", plan("0 3 * * 1"))
    deploy(scene, default=GENERIC)
    assert scene.faults() == [UNDECLARED]
    remove(scene)
    assert scene.faults() == [UNDECLARED]
    remove(scene, "weekly")
    add(scene)
    assert scene.faults() == []


@pytest.mark.parametrize(
    "change",
    [
        pause,
        lambda scene: add(scene, wanted=plan("0 4 * * *")),
        lambda scene: dismiss(scene, "default"),
        lambda scene: deploy(scene, default=replace(GENERIC, number_parallel_job=2), salaries=PAYROLL),
    ],
)
def test_other_changes_do_not_end_it(change):
    scene = after_removal()
    scene.wait(MINUTE)
    change(scene)
    assert scene.faults() == [UNDECLARED]


def test_second_removal_is_a_new_fault():
    scene = after_removal()
    dismiss(scene)
    declare_again(scene)
    deploy(scene, default=GENERIC)
    assert scene.faults() == [UNDECLARED]


ANY_IMAGE = replace(JOB, command=(), images_whitelist=("app:*",))
WITH_CUSTOMER = replace(PAYROLL, parameters=(Parameter("CUSTOMER"),))
FOR_ACME = Overrides(parameters=(ParameterValue("CUSTOMER", "acme"),))


@pytest.mark.parametrize(
    ("former", "default", "overrides", "is_fault"),
    [
        (replace(GENERIC, number_parallel_job=5, backoff_limit=3), GENERIC, Overrides(), False),
        (replace(GENERIC, args=("payroll",)), GENERIC, Overrides(), True),
        (replace(GENERIC, args=("payroll",)), GENERIC, Overrides(args=()), False),
        (replace(GENERIC, working_directory="/srv/payroll"), GENERIC, Overrides(), True),
        (replace(ANY_IMAGE, image="app:payroll"), replace(ANY_IMAGE, image="app:generic"), Overrides(), True),
        (replace(ANY_IMAGE, image="app:payroll"), ANY_IMAGE, Overrides(image="app:2"), False),
        (PAYROLL, GENERIC, Overrides(args=("acme",)), True),
        (WITH_CUSTOMER, replace(WITH_CUSTOMER, command=("./generic",)), FOR_ACME, True),
    ],
)
def test_only_a_schedule_that_would_start_another_program_counts(former, default, overrides, is_fault):
    scene = after_removal(former, default, Plan("0 2 * * *", "UTC", overrides))
    assert scene.faults() == ([UNDECLARED] if is_fault else [])


@pytest.mark.parametrize(
    ("former", "default", "overrides"), [(WITH_CUSTOMER, GENERIC, FOR_ACME), (PAYROLL, Definition(), Overrides())]
)
def test_schedule_that_default_refuses_is_only_a_problem(former, default, overrides):
    scene = after_removal(former, default, Plan("0 2 * * *", "UTC", overrides))
    assert scene.faults() == [("Problem", "")]


def test_later_change_of_a_default_that_had_the_same_program_is_no_fault():
    scene = after_removal(former=GENERIC)
    deploy(scene, default=replace(GENERIC, command=("./generic-2",)))
    assert scene.faults() == []


def test_fault_begins_when_default_gets_a_program_later():
    scene = after_removal(default=Definition())
    deploy(scene, default=GENERIC)
    assert scene.faults() == [UNDECLARED]


def test_schedule_that_was_paused_before_counts_once_it_is_resumed():
    scene = with_schedule()
    pause(scene)
    deploy(scene, default=GENERIC)
    assert scene.faults() == []
    pause(scene, is_paused=False)
    assert scene.faults() == [UNDECLARED]


@pytest.mark.parametrize("has_ended_before", [True, False])
def test_schedule_with_an_end_counts_if_it_was_due_after_the_removal(has_ended_before):
    scene = with_schedule(wanted=plan("0 2 * * *", not_after="2023-11-15"))
    if not has_ended_before:
        deploy(scene, default=GENERIC)
    scene.wait(3 * HOUR)
    scene.succeed(job="payroll")
    deploy(scene, default=GENERIC)
    assert scene.faults() == ([] if has_ended_before else [UNDECLARED])


@pytest.mark.parametrize(
    ("job", "rights"),
    [("pay_roll", {}), ("payroll", Rights(False, Grant(Role.OPERATE, "app", ())).as_fields())],
    ids=["name that cannot use Default", "schedule of a role"],
)
def test_schedule_that_default_does_not_run_has_only_its_skip(job, rights):
    scene = AlertScene(jobs={"default": GENERIC, job: PAYROLL})
    add(scene, job=job, **rights)
    deploy(scene, default=GENERIC)
    scene.wait(3 * HOUR)
    assert [kind for kind, name in scene.faults() if name == job] == ["ScheduleSkipped"]


def test_declared_schedules_and_those_added_after_the_removal_are_no_fault():
    scene = AlertScene({"payroll": (NIGHTLY,)}, {"default": GENERIC, "payroll": PAYROLL})
    deploy(scene, default=GENERIC)
    add(scene, wanted=plan("0 4 * * *"))
    assert scene.faults() == []


def test_only_callers_that_may_read_the_job_see_the_fault():
    scene = after_removal()
    assert scene.faults(Rights(False, Grant(Role.READ, "hr", ("payroll",)))) == [UNDECLARED]
    assert scene.faults(Rights(False, Grant(Role.READ, "shop", ("default", "invoice")))) == []
