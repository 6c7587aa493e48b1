"""A keeper serves one attempt after another, and nothing of an attempt reaches the next."""

from __future__ import annotations

import os
import signal

import pytest
import trio

from slimjobs.core.orchestrators.process import attempts
from slimjobs.core.orchestrators.process.guard import codes
from slimjobs.core.ports import Phase
from tests.core.orchestrators.process.support.world import is_sleeping, make_job, open_world, parent, pid_in, script_job
from tests.support.processes import alive
from tests.timing import HANG_SECONDS, until


@pytest.fixture(autouse=True)
def _keepers_stay(monkeypatch):
    monkeypatch.setattr(attempts, "KEEPER_IDLE_SECONDS", 3600)


async def keeper_of_a_run(world):
    ended = await world.run(script_job("echo $PPID"))
    assert ended.phase is Phase.SUCCEEDED
    return int(await world.output(ended))


async def test_keeper_is_reused_after_any_end(tmp_path, monkeypatch):
    monkeypatch.setattr(attempts, "_GUARD_EXIT_SECONDS", HANG_SECONDS)  # it counts real time
    async with open_world(tmp_path) as world:
        keeper = await keeper_of_a_run(world)
        for job in (make_job("no-such-program"), script_job("sleep 600 & kill -9 $$")):
            assert (await world.run(job)).phase is Phase.FAILED
            assert await keeper_of_a_run(world) == keeper
    assert not alive(keeper)


async def test_reused_keeper_leaks_no_descriptor(tmp_path):
    async with open_world(tmp_path) as world:
        keeper = await keeper_of_a_run(world)
        before = len(os.listdir(f"/proc/{keeper}/fd"))
        for command in ("no-such-program", "true"):
            await world.run(make_job(command))
        assert len(os.listdir(f"/proc/{keeper}/fd")) == before


async def test_idle_keeper_exits(tmp_path, monkeypatch):
    monkeypatch.setattr(attempts, "KEEPER_IDLE_SECONDS", 0.01)
    async with open_world(tmp_path) as world:
        keeper = await keeper_of_a_run(world)
        await until(lambda: not alive(keeper))


@pytest.mark.parametrize("victim", ["keeper", "guard"])
async def test_kill_between_attempts_fails_no_attempt(tmp_path, victim):
    async with open_world(tmp_path) as world:
        keeper = await keeper_of_a_run(world)
        pid = keeper if victim == "keeper" else parent(keeper)
        os.kill(pid, signal.SIGKILL)
        await until(lambda: not alive(pid))
        assert await keeper_of_a_run(world) != keeper


async def test_program_is_found_on_the_jobs_own_path(tmp_path):
    (tmp_path / "only-here").symlink_to("/bin/sh")
    command = ("only-here", "-c", "exit 0")
    async with open_world(tmp_path / "runner") as world:
        assert (await world.run(make_job(*command, variables={"PATH": str(tmp_path)}))).phase is Phase.SUCCEEDED
        assert (await world.run(make_job(*command))).attempts[0].exit_code == codes.NOT_FOUND


async def test_late_commands_do_not_reach_the_next_attempt(tmp_path):
    guard_process = attempts.Guard(lock_fd=None)
    try:
        keeper = await guard_process.acquire_keeper()
        keeper.channel.send(codes.TERMINATE + codes.NOTIFY_OUTPUT + codes.KILL)
        guard_process.release_keeper(keeper)
        program = ("sleep", "0.05"), {"PATH": os.defpath}
        assert (await attempts.Attempt(1).run(guard_process, tmp_path / "output", 4096, *program)).succeeded
    finally:
        await guard_process.close()


async def test_kernel_kills_the_process_of_a_reused_keeper(tmp_path):
    guard_process = attempts.Guard(lock_fd=None)

    async def run(script):
        await attempts.Attempt(1).run(
            guard_process, tmp_path / "output", 4096, ("sh", "-c", script), {"PATH": os.defpath}
        )

    try:
        await run(f"echo $PPID > {tmp_path}/keeper")
        async with trio.open_nursery() as nursery:
            nursery.start_soon(run, f"echo $$ > {tmp_path}/pid; exec sleep 600")
            keeper, pid = await pid_in(tmp_path / "keeper"), await pid_in(tmp_path / "pid")
            assert parent(pid) == keeper
            await until(lambda: is_sleeping(keeper))
            for victim in (parent(keeper), keeper):
                os.kill(victim, signal.SIGKILL)
        await until(lambda: not alive(pid))
    finally:
        await guard_process.close()
