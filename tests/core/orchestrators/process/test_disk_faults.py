"""A runner stops jobs on a disk that refuses writes, and goes on when its folders are deleted."""

from __future__ import annotations

import errno
import os
import shutil

import pytest
import trio

from slimjobs.core.configuration.document.services import Service
from slimjobs.core.orchestrators.process import RunnerSettings, run_drivers
from slimjobs.core.orchestrators.process.files import ObjectFiles
from slimjobs.core.ports import Accepted, Create, Delete, Missing, Phase, Stop, Unavailable
from tests.core.orchestrators.process.support.service_world import serving
from tests.core.orchestrators.process.support.world import (
    TIMEOUT_SECONDS,
    make_job,
    open_world,
    ready,
    script_job,
)
from tests.support.ports import free_port
from tests.support.processes import alive
from tests.timing import until

FULL = Unavailable("the runner's disk: No space left on device")
LONG_BACKOFF = RunnerSettings(backoff_seconds=3600)
both_effects = pytest.mark.parametrize("effect", [Stop, Delete])


@pytest.fixture
def full(tmp_path, monkeypatch):
    """While this file exists, no object can be written. Its size counts the refused writes."""
    marker, fdatasync = tmp_path / "full", os.fdatasync

    def refuse_if_full(fd):
        if not marker.exists():
            return fdatasync(fd)
        os.truncate(marker, marker.stat().st_size + 1)
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    monkeypatch.setattr(os, "fdatasync", refuse_if_full)
    monkeypatch.setattr(run_drivers, "DISK_RETRY_SECONDS", 0.01)
    return marker


def waiting_job(held, at_sigterm="exit 1", **options):
    return script_job(held.script(f"trap '{at_sigterm}' TERM; hold"), backoff_limit=5, **options)


def request(world, effect, job):
    return world.runner.carry_out(effect(job.run, job.name, job.uid))


async def objects_after_restart(directory):
    async with open_world(directory) as world:
        await world.listed()
        return world.jobs


@both_effects
async def test_running_job_is_stopped_on_a_full_disk(held, tmp_path, full, effect):
    async with open_world(tmp_path / "runner") as world:
        job = await world.start(waiting_job(held))
        pid = await ready(held)
        full.touch()
        assert await request(world, effect, job) == FULL  # a crash now would forget it, so the node must repeat it
        last = await world.gone(job)
        assert [attempt.exit_code for attempt in last.attempts] == [1]
        assert not alive(pid)
        assert await request(world, effect, job) == Missing()
    assert await objects_after_restart(tmp_path / "runner") == {}


@both_effects
async def test_stop_is_completed_if_the_disk_fills_in_the_grace_period(held, tmp_path, full, effect):
    async with open_world(tmp_path / "runner") as world:
        job = await world.start(waiting_job(held, at_sigterm=":"))
        await ready(held)
        assert await request(world, effect, job) == Accepted()
        full.touch()
        held.release()
        await world.gone(job)


async def test_stopped_job_that_frees_the_disk_stays_and_is_not_retried(held, tmp_path, full):
    async with open_world(tmp_path / "runner") as world:
        job = await world.start(waiting_job(held, at_sigterm=f"rm {tmp_path}/full; exit 1"))
        await ready(held)
        full.touch()
        assert await request(world, Stop, job) == FULL
        ended = await world.ended(job)
        assert (ended.reason, len(ended.attempts)) == ("Stopped", 1)
    assert await objects_after_restart(tmp_path / "runner") == {job.name: ended}


@both_effects
async def test_job_whose_end_cannot_be_written_is_stopped(held, tmp_path, full, effect):
    async with open_world(tmp_path / "runner") as world:
        job = await world.start(waiting_job(held))
        await ready(held)
        full.touch()
        held.release()
        await until(lambda: full.stat().st_size > 0)
        await request(world, effect, job)
        await world.gone(job)


@both_effects
async def test_job_between_attempts_is_stopped_on_a_full_disk(tmp_path, full, effect):
    async with open_world(tmp_path / "runner", LONG_BACKOFF) as world:
        job = await world.start(make_job("false", backoff_limit=5))
        await world.wait_for(lambda: job.name in world.jobs and world.jobs[job.name].reason == "BackOff")
        full.touch()
        assert await request(world, effect, job) == Accepted()
    assert await objects_after_restart(tmp_path / "runner") == {}


async def test_deadline_stops_a_job_on_a_full_disk(held, tmp_path, full, mock_clock):
    mock_clock.rate = 1
    async with open_world(tmp_path / "runner") as world:
        job = await world.start(waiting_job(held, deadline_seconds=1000))
        pid = await ready(held)
        full.touch()
        mock_clock.jump(1000)
        await until(lambda: not alive(pid))
        full.rename(tmp_path / "freed")
        assert (await world.ended(job)).reason == "DeadlineExceeded"


async def test_end_that_cannot_be_written_is_a_fault_until_it_is(held, tmp_path, full):
    async with open_world(tmp_path / "runner") as world:
        job = await world.start(waiting_job(held))
        full.touch()
        held.release()
        await until(
            lambda: world.runner.storage_condition().disk_fault == "cannot be written (No space left on device)"
        )
        full.rename(tmp_path / "freed")
        await world.ended(job)
        assert not world.runner.storage_condition().disk_fault


async def test_reserve_is_for_existing_runs_and_receivers_and_is_refilled(tmp_path, monkeypatch, mock_clock):
    def refuse(*_):
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    mock_clock.rate = 1
    async with open_world(tmp_path) as world:
        spares, existing = set(os.listdir(tmp_path / "reserve")), await world.create(make_job("false"))
        monkeypatch.setattr(ObjectFiles, "_write_temporary", refuse)
        assert await world.runner.carry_out(Create(make_job("true"))) == FULL
        await world.release(existing)
        ended = [
            await world.ended(existing),
            await world.run(make_job("true", variables={"SLIMFAAS_NOTIFICATION": "{}"})),
        ]
        mock_clock.jump(2)
        await until(lambda: set(os.listdir(tmp_path / "reserve")) == spares)
    assert await objects_after_restart(tmp_path) == {job.name: job for job in ended}


async def test_full_disk_does_not_delay_a_shutdown(held, tmp_path, full):
    async with open_world(tmp_path / "runner", RunnerSettings(grace_seconds=3600)) as world:
        await world.start(waiting_job(held))
        await ready(held)
        full.touch()
        held.release()
        await until(lambda: full.stat().st_size > 0)
        with trio.fail_after(TIMEOUT_SECONDS):
            await world.runner.close()


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("folder", ["objects", "outputs", "."])
async def test_runner_goes_on_after_a_folder_was_deleted(held, tmp_path, folder):
    directory = tmp_path / "runner"
    async with open_world(directory) as world:
        suspended = [await world.create(make_job("true")) for _ in range(20)]
        running = await world.start(waiting_job(held))
        await ready(held)
        shutil.rmtree((directory / folder).resolve())
        later = await world.run(make_job("echo", "hello"))
        assert await world.output(later) == b"hello\n"
        held.release()
        assert (await world.ended(running)).phase is Phase.SUCCEEDED
        assert {path.stat().st_mode & 0o777 for path in (directory / "objects", directory / "outputs")} == {0o700}
    assert (await objects_after_restart(directory)).keys() == {job.name for job in (*suspended, running, later)}


async def test_service_has_output_after_its_folder_was_deleted(tmp_path):
    services = {"web": Service(("sh", "-c", "echo hello; exec sleep 600"), free_port())}
    async with serving(tmp_path, services) as world:
        shutil.rmtree(tmp_path / "services")
        await world.scale("web", 1)
        output = tmp_path / "services" / "web.0.output"
        await until(lambda: output.exists() and output.read_bytes().endswith(b"hello\n"))
