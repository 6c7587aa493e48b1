"""The connection to a shared runner breaks and returns: the node reports it, and loses nothing."""

from __future__ import annotations

from collections.abc import AsyncIterator
from pathlib import Path

import pytest
import trio

from slimjobs.core import ports
from slimjobs.core.configuration.settings.setting_types import LoopbackAddress
from slimjobs.core.orchestrators.process import open_runner, watch
from slimjobs.core.orchestrators.shared import calls, handlers, protocol, server, streams
from slimjobs.core.orchestrators.shared.protocol import list_parts
from slimjobs.core.orchestrators.shared.remote import open_remote
from tests.core.orchestrators.process.support.world import QUICK, World, make_job, script_job
from tests.core.orchestrators.shared.support.shared_world import (
    WithoutServices,
    free_address,
    open_client,
    open_shared_world,
    served,
)
from tests.support.ports import free_port
from tests.timing import until


class Gated(WithoutServices):
    """An orchestrator that accepts everything, but finishes nothing before the gate is opened."""

    def __init__(self) -> None:
        self.gate = trio.Event()
        self.effects: list[ports.Effect] = []

    async def carry_out(self, effect: ports.Effect) -> ports.Outcome:
        self.effects.append(effect)
        await self.gate.wait()
        return ports.Accepted()

    async def observe(self) -> AsyncIterator[ports.Observation]:
        yield ports.Unobserved("")
        yield ports.Listed(())
        await self.gate.wait()
        yield ports.Unobserved("what runs the jobs is away")
        await trio.sleep_forever()

    async def output(
        self, name: str, uid: str, attempt: int | None, tail_lines: int | None, follow: bool
    ) -> AsyncIterator[bytes]:
        yield b"begun\n"
        await self.gate.wait()
        raise ports.OutputUnavailable("what runs the jobs is away")


@pytest.mark.slow
async def test_absent_runner_is_reported_everywhere(tmp_path: Path) -> None:
    with free_address() as address:
        async with open_remote(address) as remote:
            message = f"the runner at unix:{address.path} cannot be reached: No such file or directory"
            assert await remote.carry_out(ports.Create(make_job("true"))) == ports.Unavailable(
                f"{message} (tried for 2 s)"
            )
            assert await anext(remote.observe()) == ports.Unobserved(message)
            with pytest.raises(ports.OutputUnavailable, match="cannot be reached"):
                await anext(remote.output("name", "uid", None, None, False))


async def test_reconnect_starts_a_new_list(
    tmp_path: Path,
) -> None:
    with free_address() as address:
        async with open_client(address) as world:
            await until(lambda: bool(world.seen))
            async with open_runner(tmp_path, QUICK) as runner:
                async with served(runner, address):
                    job = await world.run(script_job("echo kept"))
                async with served(runner, address):
                    await until(lambda: world.seen[-1] == ports.Listed((world.jobs[job.name],)))
                    assert await world.output(job) == b"kept\n"
                    seen = world.seen[:]
        reported = [each.detail if isinstance(each, ports.Unobserved) else type(each) for each in seen]
        at = f"the runner at unix:{address.path}"
        assert reported[:3] == [f"{at} cannot be reached: No such file or directory", "", ports.Listed]
        lost = reported.index(f"{at} closed the connection")
        assert set(reported[3:lost]) == {ports.Changed}
        assert set(reported[lost + 1 : -2]) <= {f"{at} cannot be reached: Connection refused"}
        assert reported[-2:] == ["", ports.Listed]


async def test_broken_request_has_unknown_outcome() -> None:
    orchestrator, outcomes = Gated(), []
    with free_address() as address:
        async with open_remote(address) as remote, trio.open_nursery() as nursery:

            async def send_effect() -> None:
                outcomes.append(await remote.carry_out(ports.Create(make_job("true"))))

            async with served(orchestrator, address):
                nursery.start_soon(send_effect)
                await until(lambda: bool(orchestrator.effects))
        message = f"the runner at unix:{address.path} closed the connection; the request may have arrived"
        assert outcomes == [ports.Unavailable(message)]


async def test_effect_times_out(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(calls, "RESPONSE_TIMEOUT_SECONDS", 0.1)
    with free_address() as address:
        async with served(Gated(), address), open_remote(address) as remote:
            outcome = await remote.carry_out(ports.Create(make_job("true")))
            assert isinstance(outcome, ports.Unavailable)
            assert "did not respond within 0.1 s; the request may have arrived" in outcome.detail


async def test_effects_share_one_connection() -> None:
    orchestrator, outcomes = Gated(), []
    with free_address() as address:
        async with served(orchestrator, address), open_remote(address) as remote, trio.open_nursery() as nursery:

            async def send_effect() -> None:
                outcomes.append(await remote.carry_out(ports.Create(make_job("true"))))

            for _ in range(2 * handlers.MAX_CONCURRENT_EFFECTS):
                nursery.start_soon(send_effect)
            await until(lambda: len(orchestrator.effects) == handlers.MAX_CONCURRENT_EFFECTS)
            orchestrator.gate.set()
        assert outcomes == [ports.Accepted()] * 2 * handlers.MAX_CONCURRENT_EFFECTS


@pytest.mark.slow
async def test_heartbeats_keep_and_silence_ends_a_stream(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(streams, "IDLE_TIMEOUT_SECONDS", 0.3)
    monkeypatch.setattr(handlers, "HEARTBEAT_SECONDS", 0.05)
    orchestrator = Gated()
    with free_address() as address:
        async with served(orchestrator, address), open_client(address) as world:
            await trio.sleep(1)
            assert world.seen == [ports.Unobserved(""), ports.Listed(())]
            monkeypatch.setattr(handlers, "HEARTBEAT_SECONDS", 60)
            await until(lambda: len(world.seen) > 2)
            assert world.seen[2] == ports.Unobserved(f"the runner at unix:{address.path} sent nothing for 0.3 s")


async def test_orchestrator_errors_reach_the_node() -> None:
    orchestrator = Gated()
    with free_address() as address:
        async with served(orchestrator, address), open_client(address) as world:
            output = world.runner.output("name", "uid", None, None, True)
            assert await anext(output) == b"begun\n"
            orchestrator.gate.set()
            await until(lambda: len(world.seen) > 2)
            assert world.seen[2] == ports.Unobserved("what runs the jobs is away")
            with pytest.raises(ports.OutputUnavailable, match="what runs the jobs is away"):
                await anext(output)


async def test_list_begins_after_the_node_has_handled_a_gap(tmp_path, monkeypatch):
    monkeypatch.setattr(watch, "BUFFER_SIZE", 1)
    with free_address() as address:
        async with open_runner(tmp_path, QUICK) as runner, served(runner, address), open_remote(address) as remote:
            world, observations = World(runner), remote.observe()
            assert [await anext(observations), await anext(observations)] == [ports.Unobserved(""), ports.Listed(())]
            for _ in range(2):  # the second change overflows the buffer
                await world.create(make_job("true"))
            assert await anext(observations) == ports.Unobserved("")
            late = await world.create(make_job("true"))
            assert late in (await anext(observations)).jobs


async def test_changes_beyond_the_read_ahead_arrive_in_order(tmp_path, monkeypatch):
    monkeypatch.setattr(streams, "READ_AHEAD", 4)
    async with open_shared_world(tmp_path) as world:
        await world.listed()
        created = [await world.create(make_job("true")) for _ in range(11)]
        await world.wait_for(lambda: len(world.jobs) == len(created))
        assert world.seen[2:] == [ports.Changed(job) for job in created]


async def test_broken_output_is_an_error() -> None:
    with free_address() as address:
        async with open_remote(address) as remote:
            output = remote.output("name", "uid", None, None, True)
            async with served(Gated(), address):
                assert await anext(output) == b"begun\n"
            with pytest.raises(ports.OutputUnavailable, match="closed the connection"):
                await anext(output)


async def test_cancelled_output_read_loses_nothing() -> None:
    orchestrator = Gated()
    with free_address() as address:
        async with served(orchestrator, address), open_remote(address) as remote:
            output = remote.output("name", "uid", None, None, True)
            assert await anext(output) == b"begun\n"
            with trio.move_on_after(0.1):
                await anext(output)
            orchestrator.gate.set()
            with pytest.raises(ports.OutputUnavailable, match="what runs the jobs is away"):
                await anext(output)


async def test_output_readers_leave_connections_for_nodes(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(server, "MAX_OUTPUTS", 1)
    async with open_shared_world(tmp_path) as world:
        job = await world.start(script_job("echo begun; exec sleep 600"))
        await world.reached(job, ports.Phase.RUNNING)
        first = world.runner.output(job.name, job.uid, None, None, True)
        assert await anext(first) == b"begun\n"
        with pytest.raises(ports.OutputUnavailable, match="refuses: 1 outputs are being read already"):
            await world.output(job)
        assert (await world.run(make_job("true"))).phase is ports.Phase.SUCCEEDED
        with pytest.raises(ports.OutputUnavailable):
            await world.output(job)


async def test_two_nodes_share_objects(tmp_path: Path) -> None:
    with free_address() as address:
        async with (
            open_runner(tmp_path, QUICK) as runner,
            served(runner, address),
            open_client(address) as one,
            open_client(address) as other,
        ):
            job = await one.create(make_job("echo", "both"))
            await other.wait_for(lambda: job.name in other.jobs)
            await other.release(other.jobs[job.name])
            assert await one.ended(job) == await other.ended(job)
            assert await one.output(job) == await other.output(job) == b"both\n"
            await one.delete(job)
            assert await one.gone(job) == await other.gone(job)


@pytest.mark.slow
async def test_long_list_is_sent_in_parts(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(protocol, "LIST_PART_BYTES", 10_000)
    with free_address() as address:
        async with open_runner(tmp_path, QUICK) as runner, served(runner, address):
            async with open_client(address) as first, trio.open_nursery() as nursery:
                for _ in range(1000):
                    nursery.start_soon(first.create, make_job("true"))
            async with open_client(address) as second:
                await until(lambda: bool(second.jobs))
                assert len(second.seen) == 2
                assert len(second.jobs) == 1000
                assert len(list(list_parts(tuple(second.jobs.values())))) > 10


async def test_oversized_job_is_rejected(tmp_path: Path) -> None:
    async with open_shared_world(tmp_path) as world:
        outcome = await world.runner.carry_out(ports.Create(make_job("echo", "x" * protocol.MAX_FRAME_BYTES)))
        assert isinstance(outcome, ports.Rejected)
        assert "too large for the runner: 4,194," in outcome.detail
        assert (await world.run(make_job("true"))).phase is ports.Phase.SUCCEEDED


async def test_loopback_port_works(tmp_path: Path) -> None:
    address = LoopbackAddress("localhost", free_port())
    async with open_runner(tmp_path, QUICK) as runner, served(runner, address), open_client(address) as world:
        assert await world.output(await world.run(make_job("echo", "here"))) == b"here\n"


async def test_missing_and_unavailable_output_differ(tmp_path: Path) -> None:
    async with open_shared_world(tmp_path) as world:
        with pytest.raises(ports.OutputMissing, match="is gone") as raised:
            await anext(world.runner.output("name", "uid", None, None, False))
        assert not isinstance(raised.value, ports.OutputUnavailable)
