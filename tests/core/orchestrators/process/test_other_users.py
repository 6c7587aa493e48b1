"""Processes that the runner may not signal, and has no cgroup for. `make e2e-host` tests sudo, also with a cgroup."""

import os
import shlex
import signal
import sys

import pytest
import trio
from msgspec.structs import replace

from slimjobs.core.orchestrators.process import attempts
from slimjobs.core.ports import Phase, Stop
from tests.core.orchestrators.process.support.world import QUICK, open_world, pid_in, script_job
from tests.support.processes import alive
from tests.timing import HANG_SECONDS

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="only root can start a process of another user")

CAUSE = "cannot kill another user's processes, so the attempt lasts until they end: sleep; "
AS_NOBODY = "setpriv --reuid=65534 --regid=65534 --clear-groups"


@pytest.fixture(autouse=True)
def _guard_cannot_signal_other_users(tmp_path, monkeypatch):
    wrapper = tmp_path / "python"
    wrapper.write_text(
        f'#!/bin/sh\nexec setpriv --bounding-set=-kill --inh-caps=-kill {shlex.quote(sys.executable)} "$@"'
    )
    wrapper.chmod(0o755)
    monkeypatch.setattr(attempts.sys, "executable", str(wrapper))


def start_foreign_sleep(directory):
    return f"{AS_NOBODY} sleep 600 & until grep -q sleep /proc/$!/comm; do :; done; echo $! > {directory}/pid"


async def until_named_in_output(world, job):
    with trio.fail_after(HANG_SECONDS):
        while b"cannot kill" not in await world.output(job):  # noqa: ASYNC110
            await trio.sleep(0.01)


@pytest.mark.parametrize("ending", ["stop", "exit"])
async def test_attempt_names_the_process_and_lasts_until_it_ends(tmp_path, ending):
    script = f"{start_foreign_sleep(tmp_path)}; " + ("wait" if ending == "stop" else "exit 0")
    async with open_world(tmp_path / "runner", replace(QUICK, grace_seconds=0)) as world:
        job = await world.start(script_job(script))
        pid = await pid_in(tmp_path / "pid")
        try:
            if ending == "stop":
                await world.runner.carry_out(Stop(job.run, job.name, job.uid))
            await until_named_in_output(world, job)
            assert alive(pid)
            assert (await world.reached(job, Phase.RUNNING)).attempts[0].ended_at_ms is None
        finally:
            os.kill(pid, signal.SIGKILL)
        [attempt] = (await world.ended(job)).attempts
        assert attempt.warning.startswith(CAUSE)
        assert "SlimFaas__EnforceResources" in attempt.warning
        assert "were killed" not in attempt.warning
        assert (await world.output(job)).count(CAUSE.encode()) == 1


async def test_process_does_not_block_on_its_output_after_the_kill(tmp_path):
    gate, pid_file = tmp_path / "gate", tmp_path / "pid"
    os.mkfifo(gate)
    foreign = f"{AS_NOBODY} sh -c 'echo $$ >&4; read go <&3; seq 100000' 3<>{gate} 4>{pid_file}"
    script = f"{foreign} & until [ -s {pid_file} ]; do :; done"
    async with open_world(tmp_path / "runner") as world:
        job = await world.start(script_job(script))
        await pid_in(pid_file)
        try:
            await until_named_in_output(world, job)
        finally:
            gate.write_text("go\n")
        assert (await world.ended(job)).phase is Phase.SUCCEEDED
        assert (await world.output(job)).endswith(b"\n99999\n100000\n")
