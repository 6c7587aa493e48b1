"""What a program leaves in the background gets time to end, and the outcome stays that of the program."""

import json
import os
import signal

import pytest
from msgspec.structs import replace

from slimjobs.core.orchestrators.process import RunnerSettings
from slimjobs.core.ports import Phase, Stop
from tests.core.orchestrators.process.support.world import (
    make_job,
    only_job,
    open_world,
    parent,
    pid_in,
    script_job,
    start_host,
    unlocked,
)
from tests.support.processes import alive
from tests.timing import until

PATIENT = RunnerSettings(backoff_seconds=9000, grace_seconds=9000, linger_seconds=2000)
KILLED = "background processes were killed after the program had exited: sleep; "
LOST = "background processes may not have finished, because the runner was killed while it waited: sleep"


def leave_sleep(directory, code=0):
    """A script that leaves a process which ignores SIGTERM, in another session."""
    start = f"trap '' TERM; setsid sleep 600 & echo $! > {directory}/pid"
    return f"{start}; until grep -q sleep /proc/$!/comm; do :; done; exit {code}"


async def lingering(directory):
    """Wait until the program's exit is on the disk. Returns the pid of the process that it left."""
    objects = directory / "runner" / "objects"
    await until(
        lambda: any("program_exit" in json.loads(each.read_text())["object"] for each in objects.glob("*.json"))
    )
    return await pid_in(directory / "pid")


def outcome(job):
    return job.phase, [(attempt.reason, attempt.exit_code) for attempt in job.attempts]


def with_result(job):
    return replace(job, definition=replace(job.definition, keep_result=True))


SUCCESS = Phase.SUCCEEDED, [("Completed", 0)]


async def test_background_process_finishes_with_its_output_and_result(held, open_world, tmp_path):
    late = held.script("hold; echo late | tee $SLIMFAAS_RESULT_FILE")
    async with open_world(tmp_path / "runner", PATIENT) as world:
        job = await world.start(with_result(script_job(f"cd {tmp_path}; ({late}) & echo $! > pid; echo early")))
        await lingering(tmp_path)
        assert outcome(await world.reached(job, Phase.RUNNING)) == (Phase.RUNNING, [("", None)])
        await world.wait_for(lambda: world.jobs[job.name].has_finished)
        held.release()
        ended = await world.ended(job)
        assert outcome(ended) == SUCCESS
        assert (ended.attempts[0].warning, ended.result.content) == ("", b"late\n")
        assert await world.output(job) == b"early\nlate\n"


async def test_process_is_killed_and_named_when_the_time_is_over(tmp_path, mock_clock):
    mock_clock.rate = 1
    async with open_world(tmp_path / "runner", PATIENT) as world:
        job = await world.start(script_job(leave_sleep(tmp_path, code=3)))
        pid = await lingering(tmp_path)
        mock_clock.jump(1800)
        assert not (await world.run(make_job("true"))).attempts[0].warning  # it leaves nothing, and does not wait
        assert alive(pid)
        mock_clock.jump(200)
        ended = await world.ended(job)
        assert outcome(ended) == (Phase.FAILED, [("Error", 3)])
        assert ended.attempts[0].warning.startswith(KILLED)
        assert not alive(pid)


async def test_zero_seconds_kill_at_once(tmp_path):
    async with open_world(tmp_path / "runner", RunnerSettings(linger_seconds=0)) as world:
        ended = await world.run(script_job(leave_sleep(tmp_path)))
        assert outcome(ended) == SUCCESS
        assert ended.attempts[0].warning.startswith(KILLED)


@pytest.mark.parametrize("cause", ["deadline", "stop", "keeper-sigterm", "keeper-sigkill"])
async def test_outcome_is_the_programs_whatever_ends_the_wait(tmp_path, mock_clock, cause):
    mock_clock.rate = 1
    async with open_world(tmp_path / "runner", PATIENT) as world:
        script = f"echo 42 > $SLIMFAAS_RESULT_FILE; {leave_sleep(tmp_path)}"
        job = await world.start(with_result(script_job(script, deadline_seconds=1000)))
        pid = await lingering(tmp_path)
        if cause == "deadline":
            mock_clock.jump(1000)
        elif cause == "stop":
            await world.runner.carry_out(Stop(job.run, job.name, job.uid))
        else:
            os.kill(parent(pid), signal.SIGTERM if cause == "keeper-sigterm" else signal.SIGKILL)
        ended = await world.ended(job)
        assert (outcome(ended), ended.result.content, ended.has_finished) == (SUCCESS, b"42\n", True)
        assert ended.attempts[0].warning.startswith(LOST if cause == "keeper-sigkill" else KILLED)
        assert not alive(pid)


async def test_stop_during_the_wait_dates_the_attempts_end_to_the_exit(tmp_path):
    async with open_world(tmp_path / "runner", PATIENT) as world:
        job = await world.start(script_job(leave_sleep(tmp_path)))
        await lingering(tmp_path)
        [file] = (tmp_path / "runner" / "objects").glob("*.json")
        exited_at_ms = json.loads(file.read_text())["object"]["program_exit"]["at_ms"]
        await world.runner.carry_out(Stop(job.run, job.name, job.uid))
        assert (await world.ended(job)).attempts[0].ended_at_ms == exited_at_ms


@pytest.mark.slow
@pytest.mark.parametrize(
    ("signum", "warning"), [(signal.SIGTERM, KILLED), (signal.SIGKILL, LOST)], ids=["stop", "kill"]
)
async def test_program_is_not_repeated_if_the_node_ends_during_the_wait(tmp_path, signum, warning):
    with start_host(tmp_path / "runner", leave_sleep(tmp_path)) as host:
        pid = await lingering(tmp_path)
        host.send_signal(signum)
        await unlocked(tmp_path / "runner")
        assert not alive(pid)
    async with open_world(tmp_path / "runner") as world:
        ended = await world.ended(await only_job(world))
        assert outcome(ended) == SUCCESS
        assert ended.attempts[0].warning.startswith(warning)


async def test_name_of_a_process_cannot_break_the_report(held, tmp_path):
    rename = r"printf '\377\nended 9' > /proc/self/comm; : > named; read _ < fifo"
    async with open_world(tmp_path / "runner") as world:
        job = await world.start(script_job(held.script(f"cd {tmp_path}; mkfifo fifo; ({rename}) & hold")))
        await until((tmp_path / "named").exists)
        held.release()
        ended = await world.ended(job)
        assert outcome(ended) == SUCCESS
        assert ": ??ended?9; " in ended.attempts[0].warning
