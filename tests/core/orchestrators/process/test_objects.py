"""Names, uids, and late or repeated requests: the runner behaves like the Kubernetes API."""

from __future__ import annotations

from pathlib import Path

import msgspec
import pytest
import trio

from slimjobs.core import ports
from slimjobs.core.orchestrators.process import DamagedObject, watch
from slimjobs.eventlog.events.definitions import EnvironmentVariable
from tests.core.orchestrators.process.support.world import World, make_job, open_world, script_job
from tests.timing import until


async def test_object_is_suspended_until_released(open_world, tmp_path: Path) -> None:
    async with open_world(tmp_path / "runner") as world:
        mark = tmp_path / "mark"
        created = await world.create(make_job("touch", str(mark)))
        assert created.phase is ports.Phase.SUSPENDED
        assert await world.release(created, uid="another") == ports.Missing()
        await trio.testing.wait_all_tasks_blocked(0.05)
        assert not mark.exists()
        assert await world.release(created) == ports.Accepted()
        assert (await world.ended(created)).phase is ports.Phase.SUCCEEDED
        assert mark.exists()


async def test_name_is_taken_once(open_world, tmp_path: Path) -> None:
    async with open_world(tmp_path) as world:
        job = make_job("true")
        created = await world.create(job)
        assert await world.runner.carry_out(ports.Create(job)) == ports.AlreadyExists(created)


async def test_racing_creates_have_one_winner(open_world, tmp_path: Path) -> None:
    async with open_world(tmp_path) as world:
        job, outcomes = make_job("true"), []

        async def create() -> None:
            outcomes.append(await world.runner.carry_out(ports.Create(job)))

        async with trio.open_nursery() as nursery:
            for _ in range(10):
                nursery.start_soon(create)
        assert sum(isinstance(outcome, ports.Created) for outcome in outcomes) == 1
        assert (
            len({outcome.job.uid for outcome in outcomes if isinstance(outcome, ports.Created | ports.AlreadyExists)})
            == 1
        )


async def test_racing_releases_start_one_process(open_world, tmp_path: Path) -> None:
    async with open_world(tmp_path / "runner") as world:
        job = await world.create(script_job(f"echo started >> {tmp_path}/starts"))
        async with trio.open_nursery() as nursery:
            for _ in range(20):
                nursery.start_soon(world.release, job)
        assert len((await world.ended(job)).attempts) == 1
    assert (tmp_path / "starts").read_text() == "started\n"


async def test_late_and_duplicate_requests_change_nothing(open_world, tmp_path: Path) -> None:
    async with open_world(tmp_path) as world:
        job = await world.run(make_job("true"))
        assert await world.release(job) == ports.Accepted()
        assert await world.expire(job, 60) == ports.Accepted()
        assert await world.expire(job, 60) == ports.Accepted()
        await trio.testing.wait_all_tasks_blocked(0.05)
        assert len(world.jobs[job.name].attempts) == 1
        assert await world.delete(job, uid="another") == ports.Missing()
        assert await world.delete(job) == ports.Accepted()
        await world.gone(job)
        assert await world.release(job) == ports.Missing()
        assert await world.expire(job, 0) == ports.Missing()
        assert await world.delete(job) == ports.Missing()


async def test_reused_name_gets_a_new_uid(open_world, tmp_path: Path) -> None:
    async with open_world(tmp_path) as world:
        job = make_job("true")
        first = await world.create(job)
        await world.delete(first)
        await world.gone(first)
        second = await world.create(job)
        assert second.uid != first.uid
        assert await world.release(second, uid=first.uid) == ports.Missing()


async def test_object_is_collected_only_after_its_ttl(
    open_world,
    tmp_path: Path,
) -> None:
    async with open_world(tmp_path) as world:
        job = await world.run(make_job("echo", "kept"))
        await trio.testing.wait_all_tasks_blocked(0.05)
        assert await world.output(job) == b"kept\n"
        await world.expire(job, 0)
        assert (await world.gone(job)).phase is ports.Phase.SUCCEEDED
        await until(lambda: not list((tmp_path / "outputs").iterdir()))
        assert not list((tmp_path / "objects").iterdir())


@pytest.mark.parametrize(
    ("variable", "message"),
    [
        (EnvironmentVariable("A", value_from=b"{}"), "valueFrom"),
        (EnvironmentVariable("A=B", "c"), "is not a valid variable"),
        (EnvironmentVariable("A", "\0"), "is not a valid variable"),
    ],
)
async def test_invalid_variable_is_rejected(tmp_path: Path, variable: EnvironmentVariable, message: str) -> None:
    job = make_job("true")
    job = msgspec.structs.replace(job, definition=msgspec.structs.replace(job.definition, environments=(variable,)))
    async with open_world(tmp_path) as world:
        outcome = await world.runner.carry_out(ports.Create(job))
        assert isinstance(outcome, ports.Rejected)
        assert message in outcome.detail


async def test_job_without_command_is_rejected(open_world, tmp_path: Path) -> None:
    async with open_world(tmp_path) as world:
        outcome = await world.runner.carry_out(ports.Create(make_job()))
        assert isinstance(outcome, ports.Rejected)
        assert "no Command" in outcome.detail


async def test_disk_error_is_unavailable_and_changes_nothing(open_world, tmp_path: Path) -> None:
    async with open_world(tmp_path) as world:
        job = make_job("true")
        # A directory at the place of the new file makes the write fail, even for root.
        (tmp_path / "objects" / f".{job.name}.json.new").mkdir()
        outcome = await world.runner.carry_out(ports.Create(job))
        assert isinstance(outcome, ports.Unavailable)
        assert job.name not in world.jobs
        (tmp_path / "objects" / f".{job.name}.json.new").rmdir()
        assert (await world.run(job)).phase is ports.Phase.SUCCEEDED


async def test_disk_error_spares_changes_written_with_it(open_world, tmp_path: Path) -> None:
    jobs, outcomes = [make_job("true") for _ in range(5)], {}
    async with open_world(tmp_path) as world, trio.open_nursery() as nursery:
        (tmp_path / "objects" / f".{jobs[2].name}.json.new").mkdir()

        async def create(job: ports.Job) -> None:
            outcomes[job.name] = type(await world.runner.carry_out(ports.Create(job)))

        for job in jobs:
            nursery.start_soon(create, job)
    assert [outcomes[job.name] for job in jobs] == [
        ports.Created,
        ports.Created,
        ports.Unavailable,
        ports.Created,
        ports.Created,
    ]
    written = {path.stem for path in (tmp_path / "objects").glob("*.json")}
    assert written == {job.name for job in jobs} - {jobs[2].name}


async def test_idle_object_is_deleted_on_a_full_disk(open_world, tmp_path: Path) -> None:
    async with open_world(tmp_path) as world:
        job = await world.run(make_job("true"))
        (tmp_path / "objects" / f".{job.name}.json.new").mkdir()
        assert await world.delete(job) == ports.Accepted()
        await world.gone(job)


@pytest.mark.slow_after(1)
async def test_exit_is_persisted_after_a_disk_error(held, open_world, tmp_path: Path) -> None:
    async with open_world(tmp_path / "runner") as world:
        job = await world.start(script_job(held.script()))
        await world.reached(job, ports.Phase.RUNNING)
        blocked = tmp_path / "runner" / "objects" / f".{job.name}.json.new"
        blocked.mkdir()
        held.release()
        assert await world.runner.carry_out(ports.Expire(job.run, job.name, job.uid, 60)) == ports.Unavailable(
            "the runner's disk: Is a directory"
        )
        await trio.sleep(0.2)
        assert world.jobs[job.name].phase is ports.Phase.RUNNING
        blocked.rmdir()
        assert (await world.ended(job)).phase is ports.Phase.SUCCEEDED


async def test_objects_survive_a_restart(open_world, tmp_path: Path) -> None:
    async with open_world(tmp_path) as world:
        waiting = await world.create(make_job("true"))
        done = await world.run(make_job("echo", "kept"))
        removed = await world.create(make_job("true"))
        await world.delete(removed)
        await world.gone(removed)
    (tmp_path / "objects" / "half.new").write_bytes(b"{")
    async with open_world(tmp_path) as world:
        await world.listed()
        assert world.jobs == {waiting.name: waiting, done.name: done}
        assert await world.output(done) == b"kept\n"
        await world.release(waiting)
        assert (await world.ended(waiting)).phase is ports.Phase.SUCCEEDED


async def test_damaged_object_error_names_the_file(open_world, tmp_path: Path) -> None:
    (tmp_path / "objects").mkdir()
    (tmp_path / "objects" / "torn.json").write_bytes(b"{")
    with pytest.raises(DamagedObject, match=r"torn\.json"):
        async with open_world(tmp_path):
            pass


async def test_newer_object_format_is_rejected(open_world, tmp_path: Path) -> None:
    (tmp_path / "objects").mkdir()
    (tmp_path / "objects" / "later.json").write_bytes(b'{"format": 99, "another": "shape"}')
    with pytest.raises(DamagedObject, match=r"later\.json: format 99 is newer than"):
        async with open_world(tmp_path):
            pass


async def test_watch_lists_then_reports_changes_in_order(open_world, tmp_path: Path) -> None:
    async with open_world(tmp_path) as world:
        await until(lambda: len(world.seen) == 2)
        job = await world.run(script_job("exit 0"))
        await world.delete(job)
        await world.gone(job)
        assert world.seen[:2] == [ports.Unobserved(""), ports.Listed(())]
        assert [type(seen) for seen in world.seen[2:]] == [ports.Changed] * (len(world.seen) - 3) + [ports.Vanished]
        phases = [seen.job.phase for seen in world.seen if isinstance(seen, ports.Changed)]
        assert phases == [ports.Phase.SUSPENDED, ports.Phase.PENDING, ports.Phase.RUNNING, ports.Phase.SUCCEEDED]


async def test_slow_watcher_gets_a_new_list(open_world, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(watch, "BUFFER_SIZE", 3)
    async with open_world(tmp_path) as world:
        slow = world.runner.observe()
        assert [await anext(slow), await anext(slow)] == [ports.Unobserved(""), ports.Listed(())]
        names = {(await world.create(make_job("true"))).name for _ in range(5)}
        assert await anext(slow) == ports.Unobserved("")
        listed = await anext(slow)
        assert isinstance(listed, ports.Listed)
        assert {job.name for job in listed.jobs} == names
        created = await world.create(make_job("true"))
        assert await anext(slow) == ports.Changed(created)


@pytest.mark.slow_after(1)
async def test_closing_runner_is_unavailable(open_world, tmp_path: Path) -> None:
    world: World
    async with open_world(tmp_path) as world:
        pass
    assert isinstance(await world.runner.carry_out(ports.Create(make_job("true"))), ports.Unavailable)
