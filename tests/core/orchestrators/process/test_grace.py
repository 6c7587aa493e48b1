"""Every process of a job or service gets the grace period, and an attempt that a shutdown interrupts is lost."""

from __future__ import annotations

import os
import signal

import pytest
import trio

from slimjobs.core.configuration.document.services import Service
from slimjobs.core.orchestrators.process import RunnerSettings, open_runner
from slimjobs.core.ports import Delete, Phase, Stop
from tests.core.orchestrators.process.support.service_world import serving
from tests.core.orchestrators.process.support.world import (
    TIMEOUT_SECONDS,
    is_sleeping,
    open_world,
    parent,
    pid_in,
    ready,
    script_job,
    watched,
)
from tests.support.jobs import HeldJob
from tests.support.ports import free_port
from tests.support.processes import alive
from tests.timing import until

# No test may depend on the end of this grace period, or on the retry after this back-off.
PATIENT = RunnerSettings(backoff_seconds=3600, grace_seconds=2 * TIMEOUT_SECONDS)


class Worker:
    """A program below a shell that dies at SIGTERM. Its clean-up lasts until the test lets it finish."""

    def __init__(self, directory, launcher=""):
        self.directory, self._held = directory, HeldJob(directory)
        script = f"trap 'hold cleanup; touch {directory}/cleaned; exit 0' TERM; hold"
        (directory / "worker").write_text(self._held.script(script))
        self.script = f"echo $$ > {directory}/shell; {launcher} sh {directory}/worker; echo end"

    async def started(self):
        return await ready(self._held)

    async def outlived_its_shell(self):
        shell = await pid_in(self.directory / "shell")
        await until(lambda: not os.path.exists(f"/proc/{shell}") and self._held.pids("cleanup"))
        keeper = parent(await self.started())  # it has adopted the worker, and sleeps once it has decided to wait
        await until(lambda: is_sleeping(keeper))

    async def finish(self, clock=None):
        await self.outlived_its_shell()
        if clock is not None:
            clock.jump(PATIENT.grace_seconds / 2)
            await trio.testing.wait_all_tasks_blocked()
        self._held.release("cleanup")

    @property
    def cleaned_up(self):
        return (self.directory / "cleaned").exists()


@pytest.mark.parametrize("effect", [Stop, Delete])
@pytest.mark.parametrize("launcher", ["", "setsid"], ids=["same group", "own group"])
async def test_program_below_a_shell_gets_the_grace_period(tmp_path, effect, launcher):
    worker = Worker(tmp_path, launcher)
    async with open_world(tmp_path / "runner", PATIENT) as world:
        job = await world.start(script_job(worker.script))
        pid = await worker.started()
        await world.runner.carry_out(effect(job.run, job.name, job.uid))
        await worker.outlived_its_shell()
        assert world.jobs[job.name].attempts[0].ended_at_ms is None
        await worker.finish()
        last = await (world.ended(job) if effect is Stop else world.gone(job))
        assert worker.cleaned_up
        assert last.attempts[0].exit_code == 143
        assert not alive(pid)


async def test_deadline_gives_the_grace_period(tmp_path, mock_clock):
    mock_clock.rate, worker = 1, Worker(tmp_path)
    async with open_world(tmp_path / "runner", PATIENT) as world:
        job = await world.start(script_job(worker.script, deadline_seconds=1000))
        await worker.started()
        mock_clock.jump(1000)
        await worker.finish()
        assert (await world.ended(job)).reason == "DeadlineExceeded"
        assert worker.cleaned_up


async def test_program_below_a_shell_is_killed_after_the_grace_period(tmp_path, mock_clock):
    mock_clock.rate, worker = 1, Worker(tmp_path)
    async with open_world(tmp_path / "runner", PATIENT) as world:
        job = await world.start(script_job(worker.script))
        pid = await worker.started()
        await world.delete(job)
        await worker.outlived_its_shell()
        mock_clock.jump(PATIENT.grace_seconds)
        await world.gone(job)
        assert not alive(pid)
        assert not worker.cleaned_up


async def test_shutdown_gives_a_job_the_grace_period(tmp_path, mock_clock, nursery):
    mock_clock.rate, worker = 1, Worker(tmp_path)
    async with open_world(tmp_path / "runner", PATIENT) as world:
        await world.start(script_job(worker.script))
        await worker.started()
        nursery.start_soon(worker.finish, mock_clock)
    assert worker.cleaned_up


async def test_shutdown_gives_a_service_the_grace_period(tmp_path, mock_clock, nursery):
    mock_clock.rate, worker = 1, Worker(tmp_path)
    services = {"web": Service(("sh", "-c", worker.script), free_port())}
    async with serving(tmp_path / "runner", services, PATIENT) as world:
        await world.scale("web", 1)
        await worker.started()
        nursery.start_soon(worker.finish, mock_clock)
    assert worker.cleaned_up


async def test_scaling_down_gives_the_grace_period(tmp_path):
    worker = Worker(tmp_path)
    services = {"web": Service(("sh", "-c", worker.script), free_port())}
    async with serving(tmp_path / "runner", services, PATIENT) as world:
        await world.scale("web", 1)
        pid = await worker.started()
        await world.wait_for(lambda: world.services["web"].replicas == 1)
        await world.scale("web", 0)
        await worker.finish()
        await until(lambda: not alive(pid))
        assert worker.cleaned_up


async def test_cancelled_shutdown_kills_at_once(tmp_path, nursery):
    worker = Worker(tmp_path)

    async def cancel(scope):
        await worker.outlived_its_shell()
        scope.cancel()

    with trio.fail_after(TIMEOUT_SECONDS), trio.CancelScope() as scope:
        async with open_world(tmp_path / "runner", PATIENT) as world:
            await world.start(script_job(worker.script))
            pid = await worker.started()
            nursery.start_soon(cancel, scope)
    await until(lambda: not alive(pid))
    assert not worker.cleaned_up


def exits_with_0_at_sigterm(held):
    return script_job(held.script('trap "exit 0" TERM; hold'))


async def first_attempt_after_restart(directory, job):
    async with open_world(directory, PATIENT) as world:
        ended = await world.ended(job)
        return ended.phase, ended.attempts[0].reason


async def test_attempt_that_a_shutdown_interrupts_is_lost(held, tmp_path):
    async with open_world(tmp_path / "runner", PATIENT) as world:
        job = await world.start(exits_with_0_at_sigterm(held))
        await ready(held)
    assert await first_attempt_after_restart(tmp_path / "runner", job) == (Phase.FAILED, "NodeLost")


async def test_attempt_that_ended_before_the_signal_succeeds(held, tmp_path):
    async with open_world(tmp_path / "runner", PATIENT) as world:
        job = await world.start(exits_with_0_at_sigterm(held))
        pid = await ready(held)
        keeper = parent(pid)
        os.kill(keeper, signal.SIGSTOP)  # so that it finds the exit and the command to terminate together
        held.release()
        await until(lambda: not alive(pid))
        async with trio.open_nursery() as nursery:
            nursery.start_soon(world.runner.close)
            await trio.testing.wait_all_tasks_blocked()
            os.kill(keeper, signal.SIGCONT)
    assert await first_attempt_after_restart(tmp_path / "runner", job) == (Phase.SUCCEEDED, "Completed")


async def test_attempt_that_an_init_system_signals_with_its_node_is_lost(held, tmp_path):
    closing = trio.Event()
    async with open_runner(tmp_path / "runner", PATIENT, closing=closing) as runner, watched(runner) as world:
        job = await world.start(exits_with_0_at_sigterm(held))
        pid = await ready(held)
        closing.set()
        for each in (parent(pid), pid):
            os.kill(each, signal.SIGTERM)
        await until(lambda: not alive(pid))
    assert await first_attempt_after_restart(tmp_path / "runner", job) == (Phase.FAILED, "NodeLost")
