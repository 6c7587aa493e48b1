"""`StartDeadlineSeconds` on a single node."""

import msgspec
import pytest

from slimjobs.core.machine.inputs import JobObserved
from slimjobs.core.machine.requests.queries import ShowRun
from slimjobs.core.machine.settings import MachineSettings
from slimjobs.core.ports import SIDECARS_TO_STOP, Changed, Listed, ObservedAttempt, Phase, Unavailable, Unobserved
from slimjobs.deploy.simulation.timeline import SECOND
from slimjobs.eventlog.events.roles import ADMINISTRATOR, EXTERNAL
from slimjobs.http.rendering import run_json
from slimjobs.projections.views import RunStatus
from tests.core.decide.support.log_builder import run_of
from tests.core.machine.support.requests import trigger
from tests.core.machine.support.world_steps import NAME, pass_seconds, status_of
from tests.simulation.engine.world import World, definition

DEADLINE = 30
NO_SECRET = {"reason": "CreateContainerConfigError", "detail": 'secret "db" not found'}
FAILED_ATTEMPTS = (ObservedAttempt(1, 1, 2, 1, "Error"), ObservedAttempt(2, 3, 4, 1, "Error"))


def new_world(*, on_kubernetes=True):
    limited = msgspec.structs.replace(definition(cap=1), image="fib", start_deadline_seconds=DEADLINE)
    world = World({"fib": limited}, MachineSettings(image_required=on_kubernetes))
    world.settle()
    return world


def release(world):
    world.request(trigger(1))
    while NAME not in world.orchestrator.objects or world.orchestrator.objects[NAME].phase is not Phase.PENDING:
        world.possible()[0]()
    while world.orchestrator.watch.ahead:
        world.watch()


def change(world, **fields):
    changed = world.orchestrator.objects[NAME] = msgspec.structs.replace(world.orchestrator.objects[NAME], **fields)
    world.turn(JobObserved(world.watch_number, Changed(changed)))
    world.settle_node()


def is_stopping(world):
    return world.machine.state.active[run_of(1)].stop is not None


def failure(world):
    world.settle()
    run = world.machine.state.active_or_finished(run_of(1))
    assert (run.status, run.reason) == (RunStatus.FAILED, "StartDeadlineExceeded")
    return run.detail


def test_stuck_pod_fails_at_deadline_across_a_restart():
    world = new_world()
    release(world)
    change(world, **NO_SECRET)
    world.request(trigger(2))
    pass_seconds(world, DEADLINE // 2)
    world.crash()
    world.settle_node()
    while world.orchestrator.watch.ahead:
        world.watch()
    pass_seconds(world, DEADLINE // 2 - 1)
    assert not is_stopping(world)
    pass_seconds(world, 1)
    assert is_stopping(world)
    assert status_of(world, 2) is RunStatus.QUEUED, "the slot is held until the object is gone"
    shown = world.request(ShowRun("fib", run_of(1), True))
    assert b"secret" in msgspec.json.encode(run_json(shown, ADMINISTRATOR))
    assert b"secret" not in msgspec.json.encode(run_json(shown, EXTERNAL))
    assert failure(world) == 'it did not start within 30 s: CreateContainerConfigError: secret "db" not found'
    assert status_of(world, 2) is RunStatus.SUCCEEDED, "time in the queue does not count"
    world.check()


@pytest.mark.parametrize("is_watching", [True, False])
def test_run_without_object_fails_with_the_refusal(is_watching):
    world = new_world()
    if not is_watching:
        world.turn(JobObserved(world.watch_number, Unobserved("the API server is away")))
    world.request(trigger(1))
    for _ in range(DEADLINE):
        assert status_of(world, 1) is RunStatus.PENDING
        for sent in list(world.in_flight):
            world.reply(sent, Unavailable("the API server is away"))
        world.pass_time(SECOND)
        world.settle_node()
    assert status_of(world, 1) is RunStatus.FAILED
    assert failure(world) == "it did not start within 30 s: the API server is away"


def test_deadline_waits_for_the_watch():
    world = new_world()
    release(world)
    world.turn(JobObserved(world.watch_number, Unobserved("the API server is away")))
    pass_seconds(world, 2 * DEADLINE)
    assert world.wake_at is None or world.wake_at - world.now.monotonic_ns > SECOND // 50, "no busy loop"
    running = msgspec.structs.replace(
        world.orchestrator.objects[NAME], phase=Phase.RUNNING, attempts=(ObservedAttempt(1, 1),)
    )
    world.turn(JobObserved(world.watch_number, Listed((running,))))
    pass_seconds(world, 2 * DEADLINE)
    assert status_of(world, 1) is RunStatus.RUNNING
    assert not is_stopping(world)


def test_later_pod_has_the_deadline_after_its_backoff():
    world = new_world()
    release(world)
    pass_seconds(world, DEADLINE - 1)
    change(world, attempts=FAILED_ATTEMPTS, reason="FailedCreate", detail="exceeded quota")
    pass_seconds(world, 20 + DEADLINE - 1)
    assert not is_stopping(world)
    pass_seconds(world, 12)  # the stop waits for the output of the failed attempts
    assert failure(world) == "attempt 3 did not start within 30 s: FailedCreate: exceeded quota"


@pytest.mark.parametrize("fields", [{"phase": Phase.RUNNING}, {"reason": SIDECARS_TO_STOP}])
def test_pod_that_outlives_its_container_has_no_deadline(fields):
    world = new_world()
    release(world)
    change(world, attempts=(ObservedAttempt(1, 1, 2, 0, "Completed"),), **fields)
    pass_seconds(world, 10 + 2 * DEADLINE)
    assert not is_stopping(world)
    change(world, phase=Phase.SUCCEEDED, reason="")
    assert status_of(world, 1) is RunStatus.SUCCEEDED


def test_later_process_has_no_deadline():
    world = new_world(on_kubernetes=False)
    release(world)
    change(world, attempts=FAILED_ATTEMPTS, reason="BackOff")
    pass_seconds(world, 10 * DEADLINE)
    assert not is_stopping(world)
