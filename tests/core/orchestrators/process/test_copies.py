"""A runner on a copied or moved directory ends true orphans, and nothing that belongs to a live runner."""

import os
import signal
import sys

import pytest

from tests.core.orchestrators.process.support.service_world import serving
from tests.core.orchestrators.process.support.world import (
    HOST,
    only_job,
    open_world,
    parent,
    pid_in,
    script_job,
    start_host,
    unlocked,
)
from tests.support.ports import free_port
from tests.support.processes import alive, copy_while_paused
from tests.timing import until


def first_attempt_stays(path):
    """A script whose first execution stays, with a child that has left its session. Later ones succeed at once."""
    stray = f"(setsid sh -c 'echo $$ > {path}/stray; exec sleep 600' &);"
    return f"if [ -e {path}/pid ]; then exit 0; fi; {stray} echo $$ > {path}/pid; exec sleep 600"


async def leave_orphan(host, directory, path):
    """Kill node, guard and keeper so that none of them cleans up. Returns the process that is left."""
    pid, stray = await pid_in(path / "pid"), await pid_in(path / "stray")
    keeper = parent(pid)
    os.kill(host.pid, signal.SIGSTOP)
    for victim in (parent(keeper), keeper, host.pid):
        os.kill(victim, signal.SIGKILL)
    await unlocked(directory)
    assert alive(stray)
    return stray


@pytest.mark.slow
@pytest.mark.parametrize("guard_killed", [False, True])
async def test_copy_spares_live_job(tmp_path, guard_killed):
    with start_host(tmp_path / "live", first_attempt_stays(tmp_path)) as host:
        pids = [await pid_in(tmp_path / "pid"), await pid_in(tmp_path / "stray")]
        if guard_killed:
            os.kill(parent(parent(pids[0])), signal.SIGKILL)
        copy_while_paused(host.pid, tmp_path / "live", tmp_path / "copy")
        async with open_world(tmp_path / "copy") as copy:
            ended = await copy.ended(await only_job(copy))
        assert ended.attempts[0].reason == "NodeLost"
        assert all(map(alive, pids))


@pytest.mark.slow
async def test_copy_served_by_a_job_spares_that_job(tmp_path):
    serve_copy = f"PYTHONPATH={os.pathsep.join(sys.path)} {sys.executable} {HOST} {tmp_path}/copy {free_port()} true"
    script = (
        f"if [ -e {tmp_path}/pid ]; then echo $$ > {tmp_path}/retried; exit 0; fi; echo $$ > {tmp_path}/pid; "
        f"cp -r {tmp_path}/live {tmp_path}/copy; {serve_copy}"
    )
    with start_host(tmp_path / "live", script):
        pid = await pid_in(tmp_path / "pid")
        await until(lambda: (tmp_path / "retried").exists() or not alive(pid))
        assert alive(pid)


async def test_lost_keeper_spares_same_run_of_another_runner(tmp_path):
    job = script_job(f"mkdir {tmp_path}/lock && name=one || name=other; echo $$ > {tmp_path}/$name; exec sleep 600")
    async with open_world(tmp_path / "first") as first, open_world(tmp_path / "second") as second:
        await first.start(job)
        spared = await pid_in(tmp_path / "one")
        lost = await second.start(job)
        os.kill(parent(await pid_in(tmp_path / "other")), signal.SIGKILL)
        assert (await second.ended(lost)).attempts[0].reason == "KeeperLost"
        assert alive(spared)


# As for two containers, each with its copy of the directory mounted at the same path.
@pytest.mark.slow
@pytest.mark.parametrize("same_path", [False, True])
async def test_copy_spares_live_service(tmp_path, same_path):
    live, copy = tmp_path / "live", tmp_path / "copy"
    with start_host(live, first_attempt_stays(tmp_path), free_port()) as host:
        pids = [await pid_in(tmp_path / "pid"), await pid_in(tmp_path / "stray")]
        copy_while_paused(host.pid, live, copy)
        if same_path:
            live.rename(tmp_path / "elsewhere")
            copy = copy.rename(live)
        async with serving(copy, {}):
            assert all(map(alive, pids))


@pytest.mark.slow
async def test_moved_directory_ends_orphan_of_job(tmp_path):
    with start_host(tmp_path / "before", first_attempt_stays(tmp_path)) as host:
        orphan = await leave_orphan(host, tmp_path / "before", tmp_path)
    async with open_world((tmp_path / "before").rename(tmp_path / "after")) as world:
        job = await only_job(world)
        await until(lambda: world.jobs[job.name].attempts[0].reason == "NodeLost")
        assert not alive(orphan)


@pytest.mark.slow
async def test_moved_directory_ends_orphan_of_service(tmp_path):
    with start_host(tmp_path / "before", first_attempt_stays(tmp_path), free_port()) as host:
        orphan = await leave_orphan(host, tmp_path / "before", tmp_path)
    async with serving((tmp_path / "before").rename(tmp_path / "after"), {}):
        assert not alive(orphan)
