"""What every orchestrator must do. Each has a subclass, with a fixture `contract_world` that is a `World`."""

from __future__ import annotations

import secrets
from typing import Any

import trio

from slimjobs.core import ports
from slimjobs.core.ports.output import OutputBytes, OutputQuery, OutputSelection
from slimjobs.eventlog.events.definitions import Definition, EnvironmentVariable
from slimjobs.eventlog.events.runs import RunId, job_object_name, run_id_text
from slimjobs.http.progress.reports import TAIL_BYTES, TAIL_LINES, last_report
from tests.core.orchestrators.process.support.world import World

OTHER_UID = "00000000-0000-0000-0000-000000000000"
UNTIL_TERMINATED = "sleep 86400 & trap 'echo stopping; exit 7' TERM; echo ready; wait"


def job_of(**fields: Any) -> ports.Job:
    run, definition = RunId(secrets.token_bytes(10)), Definition(**{"image": "busybox:1", "backoff_limit": 0} | fields)
    return ports.Job(job_object_name("test", run), "c1", run, "test", "a/path", definition)


def shell(script: str, **fields: Any) -> ports.Job:
    return job_of(command=("sh", "-c", script), **fields)


def endings(job: ports.ObservedJob) -> list[tuple[int | None, str]]:
    return [(attempt.exit_code, attempt.reason) for attempt in job.attempts]


async def started(world: World, job: ports.Job) -> ports.ObservedJob:
    """Start a job, and wait until it has written "ready"."""
    running = await world.reached(await world.start(job), ports.Phase.RUNNING)
    await world.has_written(running, b"ready\n")
    return running


class OrchestratorContract:
    async def test_late_and_repeated_effects_start_one_attempt(self, contract_world: World) -> None:
        world, job = contract_world, shell("echo once")
        created = await world.create(job)
        assert await world.release(created, OTHER_UID) == ports.Missing()
        again = await world.runner.carry_out(ports.Create(job))
        assert (type(again), again.job.uid, again.job.phase) == (ports.AlreadyExists, created.uid, "Suspended")
        async with trio.open_nursery() as nursery:
            for _ in range(5):
                nursery.start_soon(world.release, created)
        assert (await world.ended(created)).phase is ports.Phase.SUCCEEDED
        assert await world.release(created) == ports.Accepted()
        assert await world.output(created) == b"once\n"
        assert await world.expire(created, 0) == ports.Accepted()
        assert endings(await world.gone(created)) == [(0, "Completed")]
        assert await world.release(created) == ports.Missing()

    async def test_exit_with_0_is_finished_work_only_before_a_stop(self, contract_world: World) -> None:
        world = contract_world
        assert (await world.run(shell("true"))).has_finished
        job = await started(world, shell(UNTIL_TERMINATED.replace("exit 7", "exit 0")))
        assert await world.runner.carry_out(ports.Stop(job.run, job.name, job.uid)) == ports.Accepted()
        await world.wait_for(lambda: job.name in world.last or world.jobs[job.name].phase is ports.Phase.SUCCEEDED)
        stopped = world.last.get(job.name) or world.jobs[job.name]
        assert (stopped.attempts[-1].exit_code, bool(stopped.has_finished)) == (0, False)

    async def test_failed_job_has_its_input_output_and_exit_code(self, contract_world: World) -> None:
        script = 'echo "$0|$A|$SLIMFAAS_JOB_PATH|$SLIMFAAS_JOB_ID"; echo last; exit 3'
        variables = (EnvironmentVariable("A", "é='"),)
        job = await contract_world.run(shell(script, args=("a b",), environments=variables))
        assert (job.phase, job.reason, endings(job)) == ("Failed", "BackoffLimitExceeded", [(3, "Error")])
        assert await contract_world.output(job) == f"a b|é='|a/path|{run_id_text(job.run)}\nlast\n".encode()
        assert await contract_world.output(job, tail=1) == b"last\n"

    async def test_end_of_running_output_has_the_last_state_of_a_long_bar(self, contract_world: World) -> None:
        bar = r"printf '\r10%% page %s' `seq 3000`; printf '\r40%% last page\n'"
        created = await contract_world.start(shell(f"{bar}; {UNTIL_TERMINATED}"))
        job = await contract_world.reached(created, ports.Phase.RUNNING)
        states = b"".join(b"\r10%% page %d" % page for page in range(1, 3001))
        await contract_world.has_written(job, states + b"\r40% last page\nready\n")
        query = OutputQuery(job.name, job.uid, 1, TAIL_LINES, selection=OutputSelection(tail_bytes=TAIL_BYTES + 1))
        tail = b"".join([chunk async for chunk in OutputBytes(contract_world.runner.read_output(query))])
        assert last_report(tail) == (40, "last page")
        await contract_world.delete(job)
        await contract_world.gone(job)

    async def test_running_job_is_deleted_only_by_its_uid(self, contract_world: World) -> None:
        job = await started(contract_world, shell(UNTIL_TERMINATED, backoff_limit=3))
        assert await contract_world.delete(job, OTHER_UID) == ports.Missing()
        assert await contract_world.delete(job) == ports.Accepted()
        assert len((await contract_world.gone(job)).attempts) == 1
