"""A runner that stalls still reports when a program has exited, since the leader compares that with its stop."""

import time

import pytest

from slimjobs.core.orchestrators.process import RunnerSettings
from slimjobs.core.orchestrators.process.runner import wall_clock_ms
from slimjobs.core.ports import Stop
from tests.core.orchestrators.process.support.world import is_sleeping, open_world, parent, ready, script_job
from tests.support.processes import alive
from tests.timing import HANG_SECONDS

pytestmark = pytest.mark.slow

PATIENT = RunnerSettings(grace_seconds=9000, linger_seconds=9000)
STALL_SECONDS = 0.5


def stall_across_the_exit(held, pid):
    """Block the runner's event loop while the program exits. Returns a time after the exit, within the stall."""
    keeper = parent(pid)
    held.release()
    deadline = time.monotonic() + HANG_SECONDS
    while alive(pid) or not is_sleeping(keeper):
        assert time.monotonic() < deadline
        time.sleep(0.01)
    # These sleeps are the stall itself. They put the returned time well after the exit, and before the runner reads it.
    time.sleep(STALL_SECONDS)
    cancelled_at_ms = wall_clock_ms()
    time.sleep(STALL_SECONDS)
    return cancelled_at_ms


@pytest.mark.parametrize(
    ("script", "is_stopped"),
    [("hold", False), ("hold", True), ("sleep 600 & hold", True)],
    ids=["the exit is read first", "the stop comes first", "with a background process"],
)
async def test_attempt_ends_at_the_exit_and_not_after_the_stall(held, tmp_path, script, is_stopped):
    async with open_world(tmp_path / "runner", PATIENT) as world:
        job = await world.start(script_job(held.script(script)))
        cancelled_at_ms = stall_across_the_exit(held, await ready(held))
        if is_stopped:
            await world.runner.carry_out(Stop(job.run, job.name, job.uid))
        ended = await world.ended(job)
    assert ended.has_finished
    assert ended.attempts[0].ended_at_ms < cancelled_at_ms


async def test_exit_with_0_on_the_signal_is_no_finish(held, tmp_path):
    async with open_world(tmp_path / "runner", PATIENT) as world:
        job = await world.start(script_job(held.script("trap 'exit 0' TERM; hold")))
        await ready(held)
        await world.runner.carry_out(Stop(job.run, job.name, job.uid))
        ended = await world.ended(job)
    assert ended.attempts[0].exit_code == 0
    assert ended.has_finished is None
