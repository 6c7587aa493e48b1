"""An attempt's output is durable before its outcome is, and a sync that fails or hangs does not hold the outcome."""

import errno
import os
import threading
from pathlib import Path

import pytest
import trio
import trio.testing

from slimjobs.core.orchestrators.process import RunnerSettings, run_drivers
from slimjobs.core.orchestrators.process.outputs.syncing import OutputSyncer
from slimjobs.core.ports import OutputMissing, Phase
from slimjobs.core.ports.output import OutputGap, OutputQuery, OutputSummary
from tests.core.orchestrators.process.support.world import open_world, script_job
from tests.timing import HANG_SECONDS, until


def on_sync(monkeypatch, observe):
    for name in ("fsync", "fdatasync"):
        monkeypatch.setattr(os, name, lambda fd: observe(Path(os.readlink(f"/proc/self/fd/{fd}"))))


@pytest.mark.parametrize(
    ("script", "outcome"), [("echo hello", b"Succeeded"), ("echo hello; sleep 600 &", b'"code":0')]
)
async def test_output_is_synced_before_the_outcome(tmp_path, monkeypatch, script, outcome):
    synced = []
    on_sync(monkeypatch, lambda path: synced.append((path.name, path.read_bytes() if path.is_file() else b"")))
    async with open_world(tmp_path, RunnerSettings(linger_seconds=3600)) as world:
        job = await world.start(script_job(script))
        await until(lambda: any(outcome in content for _, content in synced))
    before = dict(synced[: [outcome in content for _, content in synced].index(True)])
    assert before[f"{job.uid}.1"].endswith(b"hello\n")
    assert {f"{job.uid}.1-times", "outputs"} <= set(before)


@pytest.mark.parametrize("failing", ["outputs", "outputs/*"])
async def test_failed_sync_is_a_warning(tmp_path, monkeypatch, failing):
    def fail(path):
        if path.match(failing):
            raise OSError(errno.EIO, os.strerror(errno.EIO))

    async with open_world(tmp_path) as world:
        on_sync(monkeypatch, fail)
        job = await world.run(script_job("echo hello"))
        assert (job.phase, await world.output(job)) == (Phase.SUCCEEDED, b"hello\n")
        assert (
            job.attempts[0].warning == "a power failure may lose the output, which was not synced: Input/output error"
        )


async def test_hanging_sync_does_not_hold_the_end(tmp_path, monkeypatch):
    monkeypatch.setattr(run_drivers, "OUTPUT_SYNC_SECONDS", 0.01)
    released = threading.Event()
    async with open_world(tmp_path) as world:
        on_sync(monkeypatch, lambda path: path.match("outputs/*") and released.wait(HANG_SECONDS))
        jobs = [await world.run(script_job("echo hello")) for _ in range(2)]
        released.set()
    assert all(job.phase is Phase.SUCCEEDED and "not synced" in job.attempts[0].warning for job in jobs)


async def test_outputs_share_a_sync(tmp_path, monkeypatch):
    synced, released, syncer = [], threading.Event(), OutputSyncer(tmp_path)

    def record(path):
        if path.is_relative_to(tmp_path):  # a thread that an earlier test has abandoned may still sync its files
            released.wait(HANG_SECONDS)
            synced.append(path)

    on_sync(monkeypatch, record)
    paths = [tmp_path / str(number) for number in range(17)]
    async with trio.open_nursery() as nursery:
        for path in paths:
            path.touch()
            nursery.start_soon(syncer.sync, path)
        await trio.testing.wait_all_tasks_blocked()
        released.set()
    assert sorted(synced) == sorted([*paths, *[tmp_path] * 3])


@pytest.mark.parametrize("remains", [b"", bytes(38)], ids=["empty", "zeros"])
async def test_lost_output_does_not_read_as_empty(tmp_path, remains):
    async with open_world(tmp_path) as world:
        job = await world.run(script_job("echo hello"))
        (tmp_path / "outputs" / f"{job.uid}.1").write_bytes(remains)
        with pytest.raises(OutputMissing, match="power failure"):
            await world.output(job)


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    ("event", "remains", "text", "is_reported"),
    [
        ("shutdown", None, b"hello\n", False),
        ("crash", None, b"hello\n", False),
        ("power failure", None, b"hello\n", True),
        ("power failure", bytes(38), b"", True),
    ],
)
async def test_only_a_power_failure_gives_a_running_attempt_a_gap(tmp_path, event, remains, text, is_reported):
    async with open_world(tmp_path) as world:
        ended, job = (
            await world.run(script_job("echo whole")),
            await world.start(script_job("echo hello; exec sleep 600")),
        )
        await world.has_written(job, b"hello\n")
        boot_id = (tmp_path / "boot-id").read_text()
    assert not (tmp_path / "boot-id").exists()
    if event != "shutdown":
        (tmp_path / "boot-id").write_text(boot_id if event == "crash" else "another")
    for name in () if remains is None else (f"{job.uid}.1", f"{job.uid}.1-times"):
        (tmp_path / "outputs" / name).write_bytes(remains)
    async with open_world(tmp_path) as world:
        assert (await world.ended(job)).attempts[0].reason == "NodeLost"
        summary = await anext(world.runner.read_output(OutputQuery(job.name, job.uid, None, None, False)))
        assert summary == OutputSummary(gap := OutputGap(None, "disk") if is_reported else None, has_times=True)
        assert await world.output(job) == text + (gap.marker if gap else b"")
        assert await world.output(ended) == b"whole\n"
