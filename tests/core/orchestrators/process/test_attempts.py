"""What a process is given, how its end is reported, and when another attempt follows."""

from __future__ import annotations

import os
from pathlib import Path

import pytest
import trio

from slimjobs.core.orchestrators.process import RunnerSettings, open_runner
from slimjobs.core.orchestrators.process.runner import wall_clock_ms
from slimjobs.core.ports import Accepted, Phase
from slimjobs.eventlog.events.runs import run_id_text
from tests.core.orchestrators.process.support.world import make_job, open_world, pid_in, ready, script_job, watched
from tests.support.processes import alive
from tests.timing import HANG_SECONDS, until


async def test_process_gets_a_minimal_environment(open_world, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SECRET_OF_THE_NODE", "x")
    job = make_job("env", variables={"MINE": "a=b", "HOME": "/nowhere"}, path="some/path")
    async with open_world(tmp_path) as world:
        ended = await world.run(job)
        assert set((await world.output(ended)).decode().splitlines()) == {
            f"PATH={os.environ['PATH']}",
            "HOME=/nowhere",
            "MINE=a=b",
            f"SLIMFAAS_JOB_ID={run_id_text(job.run)}",
            "SLIMFAAS_JOB_PATH=some/path",
        }


async def test_process_has_empty_stdin_and_node_cwd(open_world, tmp_path: Path) -> None:
    async with open_world(tmp_path) as world:
        ended = await world.run(script_job('cat; pwd; echo "$# $1"'))
        assert await world.output(ended) == f"{Path.cwd()}\n0 \n".encode()


async def test_process_leads_a_session_with_default_signals(open_world, tmp_path: Path) -> None:
    async with open_world(tmp_path) as world:
        script = "import os, signal; print(os.getsid(0) == os.getpid(), signal.getsignal(signal.SIGTERM).name)"
        ended = await world.run(make_job("python3", "-c", script))
        assert await world.output(ended) == b"True SIG_DFL\n"


async def test_process_ignores_and_blocks_no_signal(open_world, tmp_path: Path) -> None:
    async with open_world(tmp_path) as world:
        ended = await world.run(make_job("grep", "-E", "^Sig(Ign|Blk)", "/proc/self/status"))
        assert [int(mask, 16) for mask in (await world.output(ended)).split()[1::2]] == [0, 0]


async def test_process_inherits_only_standard_descriptors(open_world, tmp_path: Path) -> None:
    async with open_world(tmp_path) as world:
        ended = await world.run(make_job("ls", "/proc/self/fd"))
        assert (await world.output(ended)).split() == [b"0", b"1", b"2", b"3"]  # 3 is the directory that `ls` reads


@pytest.mark.parametrize(
    ("script", "code"), [("exit 7", 7), ("kill -9 $$", 137), ("kill -TERM $$", 143)], ids=["exit", "KILL", "TERM"]
)
async def test_exit_codes_follow_the_shell(tmp_path: Path, script: str, code: int) -> None:
    async with open_world(tmp_path) as world:
        ended = await world.run(script_job(script))
        assert (ended.phase, ended.reason) == (Phase.FAILED, "BackoffLimitExceeded")
        assert (ended.attempts[0].exit_code, ended.attempts[0].reason) == (code, "Error")


@pytest.mark.parametrize(
    ("command", "code"), [("no-such-program", 127), ("", 127), ("/etc/passwd", 126), ("/etc", 126)]
)
async def test_start_failure_is_a_failed_attempt(tmp_path: Path, command: str, code: int) -> None:
    async with open_world(tmp_path) as world:
        ended = await world.run(make_job(command))
        assert (ended.attempts[0].reason, ended.attempts[0].exit_code) == ("StartError", code)
        assert (await world.output(ended)).startswith(f"slimjobs: cannot start {command}: ".encode())


async def test_oversized_command_is_a_start_error(open_world, tmp_path: Path) -> None:
    async with open_world(tmp_path) as world:
        ended = await world.run(make_job("echo", "x" * 200_000))
        assert ended.attempts[0].reason == "StartError"
        assert b"Argument list too long" in await world.output(ended)


async def test_failures_retry_with_doubling_backoff(open_world, tmp_path: Path) -> None:
    async with open_world(tmp_path) as world:
        ended = await world.run(script_job("echo $$; exit 3", backoff_limit=2))
        assert (ended.phase, ended.reason) == (Phase.FAILED, "BackoffLimitExceeded")
        assert ended.detail == "3 attempts failed, the last: Error with exit code 3"
        assert [attempt.number for attempt in ended.attempts] == [1, 2, 3]
        first, second, third = ended.attempts
        assert first.ended_at_ms is not None
        assert second.ended_at_ms is not None
        assert second.started_at_ms - first.ended_at_ms >= 50
        assert third.started_at_ms - second.ended_at_ms >= 100
        outputs = {await world.output(ended, attempt=number) for number in (1, 2, 3)}
        assert len(outputs) == 3


async def test_successful_retry_succeeds_the_run(open_world, tmp_path: Path) -> None:
    async with open_world(tmp_path / "runner") as world:
        ended = await world.run(script_job(f"mkdir {tmp_path}/once && exit 1; exit 0", backoff_limit=1))
        assert ended.phase is Phase.SUCCEEDED
        assert [attempt.reason for attempt in ended.attempts] == ["Error", "Completed"]


async def test_deadline_kills_a_hanging_process(tmp_path: Path, mock_clock: trio.testing.MockClock) -> None:
    mock_clock.rate = 1
    async with open_world(tmp_path / "runner") as world:
        job = await world.start(script_job(f"echo $$ > {tmp_path}/pid; exec sleep 600", deadline_seconds=1000))
        pid = await pid_in(tmp_path / "pid")
        mock_clock.jump(1000)
        ended = await world.ended(job)
        assert (ended.phase, ended.reason) == (Phase.FAILED, "DeadlineExceeded")
        assert (ended.attempts[0].reason, ended.attempts[0].exit_code) == ("DeadlineExceeded", 143)
        assert not alive(pid)


async def test_deadline_ends_a_backoff(tmp_path: Path, mock_clock: trio.testing.MockClock) -> None:
    mock_clock.rate = 1
    async with open_world(tmp_path, RunnerSettings(backoff_seconds=3600)) as world:
        job = await world.start(make_job("false", backoff_limit=5, deadline_seconds=1000))
        await world.wait_for(lambda: job.name in world.jobs and world.jobs[job.name].reason == "BackOff")
        mock_clock.jump(1000)
        ended = await world.ended(job)
        assert (ended.reason, len(ended.attempts)) == ("DeadlineExceeded", 1)


@pytest.mark.parametrize("hours", [-2, 2])
async def test_clock_step_affects_no_deadline_or_backoff(
    hours: int, tmp_path: Path, mock_clock: trio.testing.MockClock
) -> None:
    mock_clock.rate = 1
    is_set = tmp_path / "set"

    def now_ms() -> int:
        return wall_clock_ms() + (hours * 3_600_000 if is_set.exists() else 0)

    settings = RunnerSettings(backoff_seconds=1000)
    async with open_runner(tmp_path / "runner", settings, now_ms=now_ms) as runner, watched(runner) as world:
        job = await world.start(script_job(f"test -e {is_set}", backoff_limit=1, deadline_seconds=3600))
        await world.wait_for(lambda: any(each.ended_at_ms for each in world.jobs[job.name].attempts))
        await trio.testing.wait_all_tasks_blocked()
        is_set.touch()
        mock_clock.jump(1000)
        assert (await world.ended(job)).phase is Phase.SUCCEEDED


async def test_delete_allows_the_grace_period(held, open_world, tmp_path: Path) -> None:
    async with open_world(tmp_path / "runner") as world:
        script = held.script(f'trap "echo bye > {tmp_path}/bye; exit 0" TERM; hold')
        job = await world.start(script_job(script))
        pid = await ready(held)
        assert await world.delete(job) == Accepted()
        last = await world.gone(job)
        assert (last.ending, last.phase, last.attempts[0].exit_code) == (True, Phase.SUCCEEDED, 0)
        assert (tmp_path / "bye").read_text() == "bye\n"
        assert not alive(pid)


async def test_delete_kills_after_the_grace_period(held, tmp_path: Path, mock_clock: trio.testing.MockClock) -> None:
    mock_clock.rate = 1
    async with open_world(tmp_path / "runner", RunnerSettings(grace_seconds=200)) as world:
        job = await world.start(script_job(held.script('trap "" TERM; hold')))
        pid = await ready(held)
        await world.delete(job)
        assert await world.delete(job) == Accepted()
        await until(lambda: world.jobs[job.name].ending)
        mock_clock.jump(100)
        await world.run(make_job("true"))  # time for a signal that came too early
        assert alive(pid)
        mock_clock.jump(100)
        last = await world.gone(job)
        assert (last.phase, last.attempts[0].exit_code) == (Phase.RUNNING, 137)
        assert not alive(pid)


async def test_delete_during_backoff_starts_nothing(open_world, tmp_path: Path) -> None:
    async with open_world(tmp_path, RunnerSettings(backoff_seconds=3600)) as world:
        job = await world.start(make_job("false", backoff_limit=5))
        await until(lambda: world.jobs[job.name].reason == "BackOff")
        await world.delete(job)
        assert len((await world.gone(job)).attempts) == 1


async def test_exit_kills_the_process_group(open_world, tmp_path: Path) -> None:
    async with open_world(tmp_path / "runner") as world:
        job = await world.start(script_job(f"sleep 600 & echo $! > {tmp_path}/pid"))
        assert (await world.ended(job)).phase is Phase.SUCCEEDED
        assert not alive(await pid_in(tmp_path / "pid"))


# Starts an orphan in a session of its own, without the environment that could tell where it belongs.
ESCAPE = "(setsid env -i sh -c 'echo $$ > {path}/new; mv {path}/new {path}/pid; exec sleep 600' < /dev/null &);"


async def test_exit_kills_escaped_descendants(held, open_world, tmp_path: Path) -> None:
    escape = ESCAPE.format(path=tmp_path)
    async with open_world(tmp_path / "runner") as world:
        job = await world.start(script_job(held.script(f"{escape} hold")))
        await pid_in(tmp_path / "pid")
        held.release()
        assert (await world.ended(job)).phase is Phase.SUCCEEDED
        assert not alive(await pid_in(tmp_path / "pid"))


async def test_delete_kills_escaped_descendants(open_world, tmp_path: Path) -> None:
    async with open_world(tmp_path / "runner") as world:
        job = await world.start(script_job(ESCAPE.format(path=tmp_path) + " exec sleep 600"))
        pid = await pid_in(tmp_path / "pid")
        assert alive(pid)
        await world.delete(job)
        await world.gone(job)
        assert not alive(pid)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("backoff_seconds", "deadline_seconds", "reason"),
    [(1, 3600, "BackoffLimitExceeded"), (3600, 1, "DeadlineExceeded")],
)
async def test_future_dated_waits_end_after_a_restart(backoff_seconds, deadline_seconds, reason, tmp_path):
    settings = RunnerSettings(backoff_seconds=backoff_seconds)
    tomorrow = wall_clock_ms() + 86_400_000
    async with open_runner(tmp_path, settings, now_ms=lambda: tomorrow) as runner, watched(runner) as world:
        job = await world.start(make_job("false", backoff_limit=1, deadline_seconds=deadline_seconds))
        await world.wait_for(lambda: job.name in world.jobs and world.jobs[job.name].reason != "")
    async with open_world(tmp_path, settings) as world:
        await world.listed()
        with trio.fail_after(HANG_SECONDS):
            assert (await world.ended(job)).reason == reason
