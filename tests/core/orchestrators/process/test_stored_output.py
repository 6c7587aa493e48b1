"""The output of expired objects is stored within its limits, and survives a crash at any step."""

import os
import shutil
import sqlite3
import sys
from contextlib import closing

import pytest
from msgspec.structs import replace
from structlog.testing import capture_logs

from slimjobs.core import ports
from slimjobs.core.orchestrators.process import open_runner
from slimjobs.core.orchestrators.process.outputs import store
from slimjobs.core.orchestrators.process.outputs.directory import DAY_MS, RESERVE_BYTES, STORE_NAME
from slimjobs.core.orchestrators.process.run_drivers import RunnerContext
from slimjobs.core.ports.output import OutputBytes, OutputQuery, OutputSelection
from slimjobs.eventlog.storage.files import Volume
from tests.core.orchestrators.process.support.output_disk import MIB, Disk, noise
from tests.core.orchestrators.process.support.world import QUICK, script_job, watched


@pytest.mark.parametrize("lines", [0, 1, 3000, 60_000])
def test_stored_output_reads_like_the_live_one(tmp_path, lines):
    def views():
        return [disk.read(run), disk.read(run, tail=2), disk.read(run, timestamps=True), disk.reader(run).summary]

    disk = Disk(tmp_path)
    run = disk.ended(b"".join(b"%79d\n" % number for number in range(lines)))
    live = views()
    disk.outputs.retire(run, [1])
    assert views() == live
    disk.upkeep()
    assert views() == live
    assert not os.listdir(tmp_path / "outputs")
    assert disk.used() < MIB / 2
    assert (tmp_path / STORE_NAME).stat().st_mode & 0o777 == 0o600


def test_each_output_goes_after_its_days(tmp_path):
    disk = Disk(tmp_path)
    runs = [disk.expired(b"a", days=days) for days in (2, 1, 0)]
    for expected in ([b"a", b"a", None], [b"a", None, None], [None] * 3):
        disk.upkeep()
        assert [disk.read(run) for run in runs] == expected
        assert disk.outputs.losses.jobs_with_drops == ()
        disk.now += DAY_MS
    assert disk.used() == 0


@pytest.mark.parametrize("limits", [{"max_stored": MIB}, {"total": 4 * MIB}])
def test_chatty_job_loses_its_oldest_and_a_nightly_one_nothing(tmp_path, limits):
    disk = Disk(tmp_path, **limits)
    nightly = disk.expired(noise(300_000), "nightly")
    chatty = [disk.expired(noise(100_000), "chatty") for _ in range(12)]
    assert disk.used() <= MIB
    assert disk.read(nightly) == noise(300_000)
    assert [disk.read(run) for run in chatty] == [None] * 6 + [noise(100_000)] * 6


def test_output_too_large_for_the_store_keeps_its_ends(tmp_path):
    disk, text = Disk(tmp_path, MIB), noise(2 * MIB)
    run = disk.expired(text)
    gap = disk.reader(run).summary.gap
    head, tail = disk.read(run).split(gap.marker)
    assert (head, tail) == (text[: len(head)], text[len(head) + gap.size :])
    assert min(len(head), len(tail)) > MIB / 8
    assert gap.cause == "SlimFaas__MaxStoredOutputBytes"


def test_output_gives_up_as_much_space_as_is_lacking(tmp_path):
    disk = Disk(tmp_path)
    runs = [disk.expired(noise(MIB)) for _ in range(3)]
    disk.foreign = disk.volume().free - RESERVE_BYTES + MIB // 2
    disk.upkeep()
    assert [disk.read(run) is not None for run in runs] == [False, True, True]

    large = disk.ended(bytes(3 * MIB), "other", days=0)
    disk.upkeep(large)
    assert disk.read(large) == bytes(3 * MIB)
    assert disk.volume().free >= RESERVE_BYTES

    small, disk.foreign = disk.ended(b"small"), disk.total
    disk.upkeep(large, small)
    assert [disk.read(run) for run in (*runs, large, small)] == [None] * 4 + [b"small"]
    assert disk.outputs.losses.jobs_with_drops == ("job", "other")
    disk.now += DAY_MS
    assert disk.outputs.losses.jobs_with_drops == ()


@pytest.mark.slow
@pytest.mark.parametrize("size", [7, 600_000])
def test_many_small_live_outputs_do_not_displace_another_jobs_stored_one(tmp_path, size):
    disk = Disk(tmp_path, total=8 * MIB)
    nightly = disk.expired(noise(size), "nightly")
    chatty = [disk.ended(noise(200_000), "chatty") for _ in range(25)]
    disk.upkeep(*chatty)
    assert [disk.read(run) for run in (nightly, chatty[0], chatty[-1])] == [noise(size), None, noise(200_000)]
    assert disk.outputs.losses.jobs_with_drops == ("chatty",)


def test_small_store_stays_while_running_jobs_take_the_space(tmp_path):
    disk = Disk(tmp_path, total=128 * MIB)
    before = disk.expired(b"before")
    disk.foreign = 80 * MIB
    during = disk.expired(b"during")
    assert (disk.read(before), disk.read(during), disk.outputs.losses.jobs_with_drops) == (b"before", b"during", ())


def test_output_that_nobody_wants_stored_is_no_loss(tmp_path):
    disk = Disk(tmp_path, max_stored=0)
    assert (disk.read(disk.expired(b"a")), disk.outputs.losses.jobs_with_drops) == (None, ())


@pytest.mark.slow
def test_crash_at_any_call_of_the_system_loses_nothing(tmp_path):
    """A copy of the directory has what `kill -9` would leave at that moment."""
    disk, copies = Disk(tmp_path / "runner"), []
    older, run = disk.expired(b"older\n"), disk.ended(noise(400_000))
    expected = disk.read(run, timestamps=True)

    def copy_directory(frame, event, function):
        if event == "c_return" and function.__name__ in ("rename", "unlink", "execute", "commit", "stat"):
            copies.append((shutil.copytree(disk.path, tmp_path / str(len(copies))), uids))

    sys.setprofile(copy_directory)
    try:
        uids = [run.uid]
        disk.outputs.retire(run, [1])
        uids = []
        disk.upkeep()
    finally:
        sys.setprofile(None)
    assert any((path / f"{STORE_NAME}-journal").exists() for path, _ in copies)
    for path, uids in copies:
        restarted = Disk(path, uids=uids)
        if uids:  # the object still exists, so it expires again
            restarted.outputs.retire(run, [1])
        restarted.upkeep()
        assert (restarted.read(older), restarted.read(run, timestamps=True)) == (b"older\n", expected)
        assert not os.listdir(path / "outputs")


def test_damaged_store_is_replaced_and_a_newer_one_left_alone(tmp_path):
    (tmp_path / STORE_NAME).write_bytes(noise(8192))
    disk = Disk(tmp_path)
    disk.outputs.retire(run := disk.ended(b"a"), [1])
    with capture_logs() as logged, pytest.raises(OSError, match="not a database"):
        disk.upkeep()
    assert [each["event"] for each in logged] == ["the stored output was damaged"]
    disk.upkeep()
    assert disk.read(run) == b"a"
    with closing(sqlite3.connect(tmp_path / STORE_NAME)) as newer:
        newer.execute("PRAGMA user_version = 2")
        newer.executescript("PRAGMA writable_schema = ON; UPDATE sqlite_master SET sql = sql || ' NEW SYNTAX'")
    with pytest.raises(OSError, match="format 2 is newer"):
        Disk(tmp_path, max_stored=0).upkeep()
    assert disk.read(run) == b"a"


@pytest.mark.parametrize("is_lasting", [False, True])
def test_store_is_set_aside_only_if_a_second_look_confirms_the_damage(tmp_path, monkeypatch, is_lasting):
    disk, path = Disk(tmp_path), tmp_path / STORE_NAME
    run = disk.expired(b"a")
    intact, close = path.read_bytes(), store.OutputStore.close
    path.write_bytes(intact[:8192].ljust(len(intact), b"\0"))
    if not is_lasting:  # as if the disk had failed one read
        monkeypatch.setattr(store.OutputStore, "close", lambda self: (close(self), path.write_bytes(intact)))
    disk = Disk(tmp_path)
    with pytest.raises(OSError, match="malformed"):
        disk.read(run)
    assert disk.read(run) == (None if is_lasting else b"a")


def test_expiry_on_a_full_disk_frees_the_space_at_once(tmp_path):
    disk = Disk(tmp_path, total=10 * MIB)
    disk.foreign = 8 * MIB
    disk.outputs.retire(disk.ended(bytes(MIB)), [1])
    assert disk.used() == 0


def test_damaged_block_is_a_gap(tmp_path):
    disk = Disk(tmp_path)
    run = disk.expired(b"abc")
    with closing(sqlite3.connect(tmp_path / STORE_NAME)) as db, db:
        db.execute("UPDATE blocks SET zlib = x'00'")
    assert disk.read(run) == b"\n[... 3 bytes left out ...]\n"


def test_deletion_breaks_off_a_read(tmp_path):
    disk = Disk(tmp_path)
    reader = disk.reader(run := disk.expired(noise(MIB)))
    reader.next()
    disk.outputs.delete(run.uid, ())
    assert noise(MIB)[1000:1100] not in (tmp_path / STORE_NAME).read_bytes()
    with pytest.raises(OSError, match="removed during the read"):
        reader.next()


async def stored(world, job, attempt=1):
    query = OutputQuery(job.name, job.uid, attempt, selection=OutputSelection(stored=True))
    try:
        return b"".join([chunk async for chunk in OutputBytes(world.runner.read_output(query))])
    except ports.OutputMissing:
        return None


async def test_expiry_stores_and_deletion_does_not(open_world, tmp_path):
    async with open_world(tmp_path) as world:
        jobs = [await world.run(replace(script_job("echo a"), store_output_days=1)) for _ in range(3)]
        collected, surplus, deleted = jobs
        await world.expire(collected, 0)
        await world.runner.carry_out(ports.Delete(surplus.run, surplus.name, surplus.uid, has_expired=True))
        await world.delete(deleted)
        await world.wait_for(lambda: not world.jobs)
    async with open_world(tmp_path) as world:
        assert [await stored(world, job) for job in jobs] == [b"a\n", b"a\n", None]
        await world.delete(collected)  # a deletion that lost the race with the TTL
        await world.runner.delete_output(surplus.uid)
        assert [await stored(world, job) for job in jobs] == [None] * 3


def fail(*_):
    raise OSError("Input/output error")


async def test_failed_deletion_hides_the_output_and_is_repeated_after_a_restart(open_world, tmp_path, monkeypatch):
    disk = Disk(tmp_path)
    run, other = disk.expired(b"secret"), disk.expired(b"other")
    with monkeypatch.context() as patch:
        patch.setattr(store.OutputStore, "delete", fail)
        patch.setattr(store.OutputStore, "trim", fail)  # by the runner's clock, both have expired
        async with open_world(tmp_path) as world:
            await world.runner.carry_out(ports.Delete(bytes(10), run.name, run.uid))
    disk = Disk(tmp_path)
    assert disk.read(run) is None
    disk.upkeep()
    assert os.listdir(tmp_path / "outputs") == []
    assert [Disk(tmp_path).read(each) for each in (run, other)] == [None, b"other"]


def test_deletion_is_repeated_although_it_cannot_be_noted_on_the_disk(tmp_path, monkeypatch):
    disk = Disk(tmp_path)
    run = disk.expired(b"secret")
    with monkeypatch.context() as patch:
        patch.setattr(store.OutputStore, "delete", fail)
        patch.setattr("pathlib.Path.touch", fail)
        disk.outputs.delete_later(run.uid)
        other = disk.expired(b"other")
        assert (disk.read(run), os.listdir(tmp_path / "outputs")) == (None, [])
    disk.upkeep()
    assert [Disk(tmp_path).read(each) for each in (run, other)] == [None, b"other"]


async def test_expiry_during_a_deletion_stores_nothing(open_world, tmp_path, monkeypatch):
    async def expire_instead(context, name, uid):
        assert await context.expire(name, uid)
        return False

    async with open_world(tmp_path) as world:
        job = await world.run(replace(script_job("echo a"), store_output_days=1))
        monkeypatch.setattr(RunnerContext, "remove", expire_instead)
        await world.delete(job)
        assert await stored(world, job) is None


async def test_attempts_that_the_object_has_forgotten_are_stored(open_world, tmp_path):
    async with open_world(tmp_path, replace(QUICK, backoff_seconds=0)) as world:
        job = await world.run(replace(script_job("echo a; false", backoff_limit=10), store_output_days=1))
        assert (job.attempts[0].number, await stored(world, job)) == (2, b"a\n")
        await world.delete(job)
        assert await stored(world, job) is None


@pytest.mark.parametrize(("free", "cause"), [(0, "disk"), (1000 * MIB, "SlimFaas__MaxOutputBytes")])
async def test_cause_of_a_gap_outlasts_a_change_of_the_setting(tmp_path, free, cause):
    before = open_runner(tmp_path, replace(QUICK, max_output_bytes=8192), volume=lambda: Volume(1000 * MIB, free))
    async with before as runner, watched(runner) as world:
        job = await world.run(script_job("seq 10000"))
    async with open_runner(tmp_path, QUICK) as runner:
        assert (await anext(runner.read_output(OutputQuery(job.name, job.uid)))).gap.cause == cause
