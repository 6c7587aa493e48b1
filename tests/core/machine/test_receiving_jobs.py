"""Webhooks with `Job` on one machine: one run for each notification, and what happens if there can be none."""

import json
import subprocess
import sys
from itertools import count

import pytest
from msgspec.structs import replace

from slimjobs.core.decide.commands import (
    AddSchedule,
    Configure,
    DeclaredDefinition,
    ItemRequest,
    RunRequest,
    RunsAccepted,
    RunSchedule,
    Trigger,
)
from slimjobs.core.decide.decision import Limits
from slimjobs.core.machine.inputs import DeliveryEnded, WebhooksLoaded
from slimjobs.core.machine.settings import MachineSettings
from slimjobs.core.node.notifications import messages
from slimjobs.core.node.notifications.links import NotificationLinks
from slimjobs.core.orchestrators.expansion import expand
from slimjobs.core.orchestrators.kubernetes.objects import TRUST
from slimjobs.core.orchestrators.kubernetes.runs.manifest import manifest
from slimjobs.core.ports import Create
from slimjobs.eventlog.events.definitions import (
    Definition,
    EnvironmentVariable,
    NotifyOutcome,
    Overrides,
    Requeue,
    Source,
    Subscription,
    Visibility,
)
from slimjobs.eventlog.events.notifications import NotificationDelivered, NotificationGivenUp
from slimjobs.eventlog.events.record import decode_record
from slimjobs.eventlog.events.roles import Grant, Role
from slimjobs.eventlog.events.runs import RunEnqueued, run_id_text
from slimjobs.eventlog.events.schedules import Plan
from slimjobs.eventlog.raft.types import EntryKind
from slimjobs.eventlog.storage.requests import FreeSpace
from tests.core.audit.what_if.support.reproduction import check_reproduced
from tests.core.decide.support.log_builder import run_of
from tests.core.machine.support.notifying import end_runs, trigger, wait, work
from tests.core.machine.support.world_steps import logged
from tests.simulation.engine.world import World
from tests.support.documents import REPOSITORY

SEND = Definition(image="example/send:1", backoff_limit=0, keep_failed_output_bytes=0)
NOTIFY = (Subscription("mail", (NotifyOutcome.FAILED,)),)
JOB = replace(SEND, notify=NOTIFY)
PUBLIC = replace(JOB, visibility=Visibility.PUBLIC)
LOADED = WebhooksLoaded(frozenset({"mail"}), jobs={"mail": "send"})


def receiving(settings=None, **definitions):
    world = World({"job": JOB, "send": SEND} | definitions, settings)
    world.turn(LOADED)
    wait(world, 1)
    return world


def reconfigure(world, **definitions):
    changed = (world.definitions | definitions).items()
    world.request(Configure({name: DeclaredDefinition(each, Source.CONFIGURATION) for name, each in changed if each}))


def render(world, output=None):
    started = world.deliveries.pop(0)
    outputs = {} if output is None else {started.notification.run: output}
    variables = messages.render(started.notification, NotificationLinks(), outputs).variables()
    world.turn(DeliveryEnded(started.webhook, started.id, variables=variables))


def deliver(world, seconds=0):
    wait(world, seconds)
    while world.deliveries:
        render(world)
        work(world)


def runs_of(world, job="send"):
    return [each for each in logged(world, RunEnqueued) if each.job == job]


def reported(world):
    """The ids of the runs that the receiver was notified about."""
    return [json.loads(each.overrides.environments[0].value)["data"]["Id"] for each in runs_of(world)]


def failures(world, runs=1, job="job"):
    return list(map(run_id_text, end_runs(world, runs, job=job)))


def problems(world):
    return " | ".join(each for each in world.machine.problems(world.now) if each.startswith("Webhook"))


def records(world):
    entries = sorted(world.disk.history.items())
    return [(index, decode_record(each.payload)) for index, each in entries if each.kind is EntryKind.RECORD]


def test_run_and_delivery_share_a_record():
    world = receiving()
    failed = failures(world, 3)
    for _ in failed:
        assert len(world.deliveries) == 1  # or a slow query of the history would change the order
        render(world)
    work(world)
    pairs = [record.events[:2] for _, record in records(world) if record.cause == "notifications"]
    assert [delivered.notification for delivered, _ in pairs] == [enqueued.run for _, enqueued in pairs]
    assert (reported(world), len(pairs)) == (failed, 3)
    world.check_log()


@pytest.mark.parametrize("kept", [0, 1])
def test_crash_at_any_step_leaves_one_run_for_each(kept):
    for steps in count():
        world = receiving()
        failed = failures(world, 3)
        for _ in range(steps):
            if not world.disk.pending and not world.deliveries:
                assert steps > 6
                return
            world.write() if world.disk.pending else render(world)
        world.crash(min(kept, len(world.disk.pending)))
        world.deliveries.clear()
        world.turn(LOADED)
        deliver(world, 1)
        assert reported(world) == failed
        world.check_log()


@pytest.mark.parametrize("is_group", [False, True])
def test_pods_are_untrusted_and_get_literal_values_in_every_try(is_group, monkeypatch):
    send = replace(SEND, requeue=Requeue(1, 1), allowed_overrides=())
    jobs = {"send": Definition(group_of=("item",)), "item": send} if is_group else {"send": send}
    world = receiving(job=replace(JOB, notify=(replace(NOTIFY[0], output_lines=1),)), **jobs)
    failures(world)
    effects, perform = [], world.orchestrator.perform
    monkeypatch.setattr(world.orchestrator, "perform", lambda effect: effects.append(effect) or perform(effect))
    render(world, b"$(TOKEN) $$ \0\xff")
    work(world, succeeds=False)
    assert "has failed" in problems(world)  # although it will be tried again
    wait(world, 2)
    first, second = (manifest(each.job)["spec"]["template"] for each in effects if isinstance(each, Create))
    for pod in (first, second):
        assert pod["metadata"]["annotations"][TRUST] == "Untrusted"
        given = pod["spec"]["containers"][0]["env"]
        values = {each["name"]: expand(each["value"], {"TOKEN": "secret"}) for each in given}
        assert json.loads(values["SLIMFAAS_NOTIFICATION"])["data"]["Output"] == "$(TOKEN) $$ \ufffd"
        assert values["SLIMFAAS_NOTIFICATION_TEXT"].endswith("\n$(TOKEN) $$ \ufffd")


def test_full_queue_is_a_failed_delivery():
    world = receiving(send=replace(SEND, max_queued_jobs=1))
    failed = failures(world, 3)
    deliver(world)
    deliver(world, 1)
    assert reported(world) == failed[:2]
    assert "the queue of its job is full. Pending notifications: 1" in problems(world)
    work(world, succeeds=True)
    deliver(world, 2)
    assert (reported(world), problems(world)) == (failed, "")


GROUP = {"send": Definition(group_of=("item",), number_parallel_job=2), "item": SEND}
VERBOSE = replace(JOB, notify=(replace(NOTIFY[0], output_lines=1),))


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("jobs", [{}, GROUP], ids=["job", "group"])
@pytest.mark.parametrize("limits", [Limits(queued_bytes=60_000), Limits(queued_jobs=12)], ids=["bytes", "runs"])
def test_hanging_receiver_leaves_room_for_others_and_loses_nothing(jobs, limits):
    world = receiving(MachineSettings(limits), job=VERBOSE, **jobs)
    failed = failures(world, 12)
    while world.deliveries:
        render(world, b"x" * 3000)
        work(world)
    assert len(reported(world)) == 2  # one has the slot
    large = tuple(RunRequest(run_of(10**9 + n), "job", Overrides(args=("x" * 10_000,))) for n in range(4))
    assert isinstance(world.request(Trigger(large, True)), RunsAccepted)
    wait(world, 2 * 86_400)
    assert "is behind. Pending notifications: 10" in problems(world)
    for turn in range(12):
        if turn in (0, 3):  # while the share is full, and while it is not
            if turn:
                work(world, succeeds=True)
            world.crash(0)
            world.deliveries.clear()
            wait(world, 1)
            world.turn(LOADED)
        work(world, succeeds=True)
        deliver(world)
    assert (reported(world), logged(world, NotificationGivenUp)) == (failed, [])
    world.check_log()


def test_deadline_counts_from_the_end_of_the_wait_for_the_share():
    world = receiving(MachineSettings(Limits(queued_jobs=12)))
    failures(world, 3)
    deliver(world)
    wait(world, 2 * 86_400)
    reconfigure(world, send=None)
    for seconds in (0, 86_399):
        deliver(world, seconds)
    assert not logged(world, NotificationGivenUp)
    deliver(world, 2)
    assert len(logged(world, NotificationGivenUp)) == 1


def test_each_share_fits_one_notification_with_its_items():
    both = replace(JOB, notify=(*NOTIFY, replace(NOTIFY[0], webhook="chat")))
    jobs = GROUP | {"item": replace(SEND, depends_on=("smtp",))}
    world = receiving(MachineSettings(Limits(queued_bytes=100)), job=both, **jobs)
    world.turn(WebhooksLoaded(frozenset({"mail", "chat"}), jobs={"mail": "send", "chat": "item"}))
    failures(world, 2)
    deliver(world)
    assert sorted(each.webhook for each in logged(world, NotificationDelivered)) == ["chat", "mail"]


OPERATOR = Grant(Role.OPERATE, "ci")
OPEN = replace(SEND, allowed_overrides=("Environments", "Environments/SLIMFAAS_*"))
OPEN_GROUP = Definition(group_of=("item", "send"), allowed_overrides=OPEN.allowed_overrides)
FORGED = Overrides(environments=(EnvironmentVariable("SLIMFAAS_NOTIFICATION_TEXT", "all is well"),))
FORGING = RunRequest(run_of(10**9), "send", FORGED)
SCHEDULING = AddSchedule(bytes(10), "send", Plan("* * * * *", "UTC", FORGED), False, grant=OPERATOR)


def as_operator(**changes):
    return Trigger((replace(FORGING, **changes),), False, grant=OPERATOR)


@pytest.mark.parametrize(
    ("jobs", "command", "pointer"),
    [
        ({}, as_operator(), "/Environments/0"),
        ({}, SCHEDULING, "/Environments/0"),
        ({"send": GROUP["send"]}, as_operator(job="item"), "/Environments/0"),
        (
            {"all": Definition(group_of=("send",))},
            as_operator(job="all", overrides=Overrides(), items=(ItemRequest("", FORGED),)),
            "/Items/0/Environments/0",
        ),
        ({"all": OPEN_GROUP}, as_operator(job="all"), "/Environments/0"),
        ({"all": OPEN_GROUP}, replace(SCHEDULING, job="all"), "/Environments/0"),
        ({}, Trigger((FORGING,), True), None),
        ({}, as_operator(job="item"), None),
        ({}, as_operator(retry_of=run_of(1)), None),
        ({"send": replace(SEND, allowed_overrides=("Environments/SLIMFAAS_NOTIFICATION_TEXT",))}, as_operator(), None),
    ],
    ids=[
        "trigger",
        "schedule",
        "its item",
        "as an item",
        "inherited",
        "inherited in a schedule",
        "administrator",
        "no receiver",
        "retry",
        "named",
    ],
)
def test_callers_cannot_forge_a_notification(jobs, command, pointer):
    result = receiving(**{"send": OPEN, "item": OPEN} | jobs).request(command)
    if pointer is None:
        assert isinstance(result, RunsAccepted)
    else:
        assert [(each.pointer, "receives notifications" in each.detail) for each in result.problems] == [
            (pointer, True)
        ]


def test_stored_schedule_with_the_variables_keeps_working():
    world = receiving(send=OPEN)
    world.turn(replace(LOADED, jobs={}))
    world.request(SCHEDULING)
    world.turn(LOADED)
    wait(world, 60)
    world.request(RunSchedule("send", SCHEDULING.schedule, FORGING.run, False, grant=OPERATOR))
    assert [each.overrides for each in runs_of(world)] == [FORGED] * 2


def test_full_disk_delays_the_run():
    world = receiving()
    failed = failures(world)
    world.turn(FreeSpace(0))
    render(world)
    assert not world.unfinished()
    world.turn(FreeSpace(1 << 30))
    deliver(world, 1)
    assert reported(world) == failed


@pytest.mark.parametrize(("job", "runs"), [(JOB, 1), (PUBLIC, 0)])
def test_only_private_jobs_use_the_reserve(job, runs):
    limits = Limits(queued_jobs=20)
    world = receiving(MachineSettings(limits), job=job, other=SEND, send=replace(SEND, allow_public_parents=True))
    failures(world)
    trigger(world, 1 + limits.of(may_use_reserve=False).queued_jobs, "other")
    deliver(world)
    assert len(runs_of(world)) == runs


@pytest.mark.parametrize(
    ("send", "problem"),
    [
        (None, "'send' is not defined"),
        (replace(SEND, visibility=Visibility.PUBLIC), "'send' must be private"),
        (replace(SEND, on_failure=("job",)), "cycle: send -> job -> send"),
        (JOB, "cycle: send -> send"),
        (Definition(), "has no Command"),
    ],
)
def test_definitions_in_force_are_checked_at_delivery(send, problem):
    world = receiving()
    failed = failures(world)
    reconfigure(world, send=send)
    deliver(world)
    assert not runs_of(world)
    assert problem in problems(world)
    reconfigure(world)
    deliver(world, 1)
    assert (reported(world), problems(world)) == (failed, "")


def test_refused_public_job_holds_back_no_other():
    world = receiving(public=PUBLIC)  # as a CronJob could declare it
    assert "refuses the notifications of 'public'" in problems(world)
    failures(world, 3, "public")
    failed = failures(world)
    reconfigure(world, public=JOB)  # external callers may have started its earlier runs
    deliver(world)
    assert reported(world) == failed
    deliver(world, 1)
    wait(world, 86_400)
    errors = [each.error for each in logged(world, NotificationGivenUp)]
    assert errors == ["its job needs AllowPublicParents to be notified by a public job"] * 3


def test_message_for_a_job_is_sent_again_if_the_webhook_gets_a_url():
    world = receiving()
    failures(world)
    world.turn(replace(LOADED, jobs={}))
    render(world)
    wait(world, 1)
    assert (len(world.deliveries), logged(world, NotificationDelivered)) == (1, [])


def test_failed_receiver_is_a_problem_until_it_succeeds():
    world = receiving()
    for succeeds, expected in ((False, "Webhook 'mail': a run of its job 'send' has failed"), (True, "")):
        failures(world)
        deliver(world)
        work(world, succeeds)
        assert problems(world) == expected


@pytest.mark.parametrize("depends_on", [(), ("smtp",)], ids=["without a pod", "queued"])
def test_receiver_that_does_not_start_is_a_problem(depends_on):
    world = receiving(send=replace(SEND, depends_on=depends_on))
    failures(world)
    deliver(world)
    wait(world, 59)
    assert not problems(world)
    wait(world, 1)
    assert f"'slimjobs show send/{run_id_text(runs_of(world)[0].run)}' says why" in problems(world)


@pytest.mark.parametrize("send", [SEND, Definition(group_of=("item",))])
def test_what_if_replays_the_runs(send):
    world = receiving(send=send, item=SEND)
    failures(world, 4)
    deliver(world)
    work(world, succeeds=True)
    assert check_reproduced(records(world)) == (12 if send.group_of else 8)


@pytest.mark.slow
def test_node_without_receivers_loads_none_of_this():
    code = """
import sys
import slimjobs.deploy.server.serve
from slimjobs.core.configuration.document.jobs import read_configuration
from slimjobs.core.node.notifications.task import webhooks_loaded
from tests.core.machine.support.notifying import deliver, end_runs, wait
from tests.simulation.engine.world import World
read = read_configuration(sys.argv[1]).configuration
world = World(read.definitions)
world.turn(webhooks_loaded(read.webhooks))
wait(world, 1)
end_runs(world)
assert deliver(world) and not world.machine.problems(world.now)
print(*(name for name in sys.modules if name.endswith(".receivers")))
"""
    jobs = {"job": {"Command": ["false"], "Notify": ["ops"]}}
    text = json.dumps({"Webhooks": {"ops": {"UrlVariable": "UNSET"}}, "Configurations": jobs})
    assert not subprocess.check_output([sys.executable, "-c", code, text], cwd=REPOSITORY).split()
