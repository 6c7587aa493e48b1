"""`SLIMFAAS_JOB_FIRST_ID`: what each kind of run gets, and who may set a variable of that name."""

import pytest
from msgspec.structs import replace

from slimjobs.core import ports
from slimjobs.core.decide import commands
from slimjobs.core.decide.errors import Forbidden
from slimjobs.core.decide.overrides.external import has_input
from slimjobs.core.machine.requests.queries import ShowStatus
from slimjobs.core.machine.settings import MachineSettings
from slimjobs.core.node.notifications.links import NotificationLinks
from slimjobs.core.node.notifications.messages import render
from slimjobs.core.orchestrators.kubernetes.runs.manifest import manifest
from slimjobs.eventlog.events.definitions import (
    Definition,
    EnvironmentVariable,
    NotifyOutcome,
    Overrides,
    Requeue,
    Subscription,
    Visibility,
)
from slimjobs.eventlog.events.runs import RunEnqueued, RunId, run_id_text
from slimjobs.eventlog.events.schedules import Author, Plan, ScheduleFired, ScheduleId, ScheduleSkipped
from slimjobs.projections.schedules.backups import Backup, BackupSchedule
from tests.core.machine.support.work_scene import HOUR, JOB, MINUTE, Scene
from tests.core.machine.support.world_steps import logged
from tests.core.orchestrators.support.creation_requests import request_for, variables
from tests.simulation.engine.world import World

VARIABLE = "SLIMFAAS_JOB_FIRST_ID"
CALLBACK = (Subscription("app", (NotifyOutcome.SUCCEEDED, NotifyOutcome.FAILED)),)
FLAKY = replace(JOB, image="pay:1", requeue=Requeue(100, 1), notify=CALLBACK, ttl_seconds_after_finished=1)


class Tries(Scene):
    """`created` has the objects that the orchestrator was asked for, by their runs."""

    def __init__(self, jobs=None, **settings):
        super().__init__(jobs=jobs or {"dump": FLAKY}, **settings)
        self.created, arrive = {}, self.world.arrive

        def note_creation(sent):
            if isinstance(sent.effect, ports.Create):
                self.created[sent.effect.job.run] = sent.effect.job
            arrive(sent)

        self.world.arrive = note_creation

    def fail_and_wait(self, job="dump"):
        self.fail(job=job)
        self.wait(2 * HOUR)

    def first_ids(self, job="dump"):
        return [dict(each.context).get(VARIABLE) for each in self.created.values() if each.job == job]

    @property
    def first_id_of_callback(self):
        [started] = self.world.deliveries
        return render(started.notification, NotificationLinks(), {}).payload.data.first_id


@pytest.mark.slow
def test_every_try_has_the_first_id_of_the_callback_after_expiry_and_restarts():
    scene = Tries()
    first = run_id_text(scene.trigger())
    for failures in range(70):
        scene.fail_and_wait()
        if failures % 30 == 0:
            scene.outage(MINUTE)
    scene.succeed()
    assert scene.first_ids() == [first] * 71
    assert scene.first_id_of_callback == first


def test_callback_of_a_retry_names_the_retry_although_its_job_gets_the_first_id():
    scene = Tries({"dump": replace(FLAKY, requeue=None, notify=(Subscription("app", (NotifyOutcome.SUCCEEDED,)),))})
    first = scene.trigger()
    retry = scene.trigger(retry_of=scene.fail(), overrides=Overrides(first_id=run_id_text(first)))
    scene.succeed()
    assert scene.first_ids() == [run_id_text(first)] * 2
    assert scene.first_id_of_callback == run_id_text(retry)


def test_first_id_is_no_input_that_would_make_a_pod_untrusted():
    assert not has_input(Overrides(first_id="a" * 16, work=b"a12345678", own_time=True))


def test_items_and_follow_ups_are_work_of_their_own():
    scene = Tries({"both": Definition(group_of=("dump",)), "dump": replace(FLAKY, on_success=("next",)), "next": FLAKY})
    scene.trigger(job="both", items=(commands.ItemRequest(),) * 2)
    for job in ("dump", "next"):
        for _ in range(2):
            scene.fail_and_wait(job)
        while scene.active(job):
            scene.succeed(job=job)
        enqueued = [each for each in logged(scene.world, RunEnqueued) if each.job == job]
        first_tries = {run_id_text(each.run) for each in enqueued if not each.requeues}
        assert (len(first_tries), len(scene.first_ids(job))) == (2, 4)
        assert set(scene.first_ids(job)) == first_tries


def test_pod_and_container_of_a_later_try_have_it_and_can_refer_to_it():
    scene = Tries({"dump": replace(FLAKY, args=(f"$({VARIABLE})",))})
    first = run_id_text(scene.trigger())
    scene.fail_and_wait()
    _, second = scene.created.values()
    [container] = manifest(second)["spec"]["template"]["spec"]["containers"]
    assert {"name": VARIABLE, "value": first} in container["env"]
    request = request_for(second)
    assert (variables(request)[VARIABLE], request["Cmd"]) == (first, [first])


# Who may set it -------------------------------------------------------------------------------------------------------

SCHEDULE, RUN = ScheduleId(b"schedule-1"), RunId(b"the run id")
OWN_VALUE = Overrides(environments=(EnvironmentVariable(VARIABLE, "mine"),))


@pytest.fixture
def world():
    started = World({"pay": Definition(command=("run",), visibility=Visibility.PUBLIC)}, MachineSettings())
    started.settle()
    return started


@pytest.mark.parametrize(
    "command",
    [
        commands.Trigger((commands.RunRequest(RUN, "pay", OWN_VALUE),), internal=False),
        commands.AddSchedule(SCHEDULE, "pay", Plan("* * * * *", "UTC", OWN_VALUE), internal=False),
    ],
)
def test_external_caller_may_not_choose_it(world, command):
    refusal = world.request(command)
    assert isinstance(refusal, Forbidden)
    assert VARIABLE in refusal.detail


@pytest.mark.parametrize("author", [Author.EXTERNAL, None])
def test_stored_schedule_that_sets_it_still_fires_and_is_no_problem(world, author):
    now = world.now.wall_ms
    stored = BackupSchedule(SCHEDULE, "pay", Plan("* * * * *", "UTC", OWN_VALUE), now, author=author)
    world.request(commands.RestoreBackup(Backup("old", 1, now, (stored,))))
    world.pass_time(MINUTE * 10**9)
    world.settle_node()
    assert (len(logged(world, ScheduleFired)), logged(world, ScheduleSkipped)) == (1, [])
    assert world.request(ShowStatus(internal=True)).problems == ()
    assert isinstance(world.request(commands.RunSchedule("pay", SCHEDULE, RUN, internal=True)), commands.Result)


def test_stored_run_that_sets_it_can_be_retried(world):
    retry = commands.RunRequest(RUN, "pay", OWN_VALUE, retry_of=RunId(b"an old run"), untrusted=True)
    assert world.request(commands.Trigger((retry,), internal=False)) == commands.RunsAccepted((RUN,))
