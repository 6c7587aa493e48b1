"""The memory that a leader needs for active and ended runs. Ten thousand ended ones must fit into its pod."""

from __future__ import annotations

import gc
import random
import tracemalloc
import uuid
from collections.abc import Callable, Iterable, Mapping

import msgspec
import pytest

from slimjobs.core.decide.commands import Configure, DeclaredDefinition, RunRequest, Trigger
from slimjobs.core.decide.decision import Limits
from slimjobs.core.machine import raft_driver
from slimjobs.core.machine.inputs import CommandRequest, EffectEnded, Input, JobObserved, Now, Started, Tick, Token
from slimjobs.core.machine.machine import Machine
from slimjobs.core.machine.outputs import Observe, StartEffect
from slimjobs.core.machine.settings import MachineSettings
from slimjobs.core.orchestrators.kubernetes.objects import JobObject, PodObject
from slimjobs.core.orchestrators.kubernetes.runs.outcomes import create_outcome
from slimjobs.core.orchestrators.kubernetes.status.object_cache import ObjectCache
from slimjobs.core.orchestrators.kubernetes.status.phases import summarize_job, summarize_pod
from slimjobs.core.ports import Accepted, Create, Effect, Expire, Observation, Outcome, Release, Unobserved
from slimjobs.core.supervisor.expiries import QUIET_SECONDS
from slimjobs.eventlog.events.definitions import Overrides, Source
from slimjobs.eventlog.events.runs import RunId, job_object_name, run_id_text
from slimjobs.eventlog.storage.requests import Persist, Persisted
from slimjobs.projections.snapshot import restore, snapshot_frames
from slimjobs.projections.state import State
from slimjobs.projections.views import RunStatus
from tests.core.machine.support.requests import trigger
from tests.core.machine.support.world_steps import status_of
from tests.core.orchestrators.kubernetes.support.objects import (
    CLUSTER,
    NAME,
    RUN,
    UID,
    Json,
    condition,
    container,
    ended,
    job_json,
    pod_json,
    running,
)
from tests.simulation.engine.world import DEFAULT, World, definition
from tests.support.disk import SimulatedDisk

BATCH_SIZE = 32
BATCHES = 50
WRITABLE_BYTES = 1 << 40
MAX_BYTES = 1350

LOG = ("*/slimjobs/eventlog/*", "*/core/machine/journal.py")
"""The modules that create log entries. They are not counted: the log keeps its latest MiB in memory in any case."""

RELEASED = job_json(active=1)
RUNS = pod_json("Running", container(running()))
SUCCEEDED = pod_json("Succeeded", container(ended()))
COMPLETE = job_json(condition("Complete"), succeeded=1)


class LeaderHarness:
    """A node whose disk stores nothing, in a namespace where Jobs succeed and stay."""

    def __init__(self) -> None:
        start = SimulatedDisk().start(seed=1).start
        settings = MachineSettings(limits=Limits(finished_jobs=10_000), snapshot_interval_bytes=WRITABLE_BYTES)
        self.machine = Machine(start, State(), WRITABLE_BYTES, CLUSTER, settings, blank=True)
        self.view = ObjectCache()
        self.watch = 0
        self.now = Now(1_700_000_000_000, 0)
        self.chance = random.Random(1)
        self.handle(Started())
        definitions = {"default": DEFAULT, "fibonacci": definition(BATCH_SIZE)}
        declared = {name: DeclaredDefinition(each, Source.CONFIGURATION) for name, each in definitions.items()}
        self.handle(CommandRequest(Token(0), Configure(declared), "test"))
        self.observe([Unobserved(""), self.view.listed()])

    def handle(self, *inputs: Input) -> Mapping[int, Effect]:
        """Call the machine, and confirm its writes. Returns the effects that it starts."""
        effects: dict[int, Effect] = {}
        while inputs:
            outputs = self.machine.handle(inputs, self.now)
            effects.update((each.effect_id, each.unpack()) for each in outputs if isinstance(each, StartEffect))
            self.watch = next((each.watch or 0 for each in outputs if isinstance(each, Observe)), self.watch)
            inputs = tuple(Persisted(each.ticket, WRITABLE_BYTES) for each in outputs if isinstance(each, Persist))
        return effects

    def observe(self, observations: Iterable[Observation | None]) -> Mapping[int, Effect]:
        """Pass these observations to the machine."""
        return self.handle(*[JobObserved(self.watch, each) for each in observations if each is not None])

    def end(
        self, effects: Mapping[int, Effect], kind: type[Effect], outcome: Callable[[Effect], Outcome]
    ) -> Mapping[int, Effect]:
        """Pass the outcomes of these effects to the machine. There must be one effect of this kind for each run."""
        assert [type(each) for each in effects.values()] == [kind] * BATCH_SIZE
        return self.handle(*[EffectEnded(number, outcome(each)) for number, each in effects.items()])

    def complete_runs(self) -> None:
        """Run as many runs as the cap allows, from the trigger to the accepted expiry."""
        uids = {
            RunId(self.chance.randbytes(10)): uuid.UUID(int=self.chance.getrandbits(128)) for _ in range(BATCH_SIZE)
        }

        def written(run: RunId, json: Json) -> bytes:
            mine = {NAME: job_object_name("fibonacci", run), run_id_text(RUN): run_id_text(run), UID: str(uids[run])}
            content = msgspec.json.encode(json)
            for before, after in mine.items():
                content = content.replace(before.encode(), after.encode())
            return content

        def created(effect: Effect) -> Outcome:
            assert isinstance(effect, Create)
            outcome = create_outcome(effect.job.name, 201, written(effect.job.run, job_json(suspend=True)))
            assert outcome is not None
            return outcome

        def jobs_are(json: Json) -> Mapping[int, Effect]:
            summaries = (summarize_job(msgspec.json.decode(written(run, json), type=JobObject)) for run in uids)
            return self.observe([self.view.put_job(each) for each in summaries if each is not None])

        def pods_are(json: Json) -> Mapping[int, Effect]:
            summaries = (summarize_pod(msgspec.json.decode(written(run, json), type=PodObject)) for run in uids)
            return self.observe([self.view.put_pod(each) for each in summaries if each is not None])

        trigger = Trigger(tuple(RunRequest(run, "fibonacci") for run in uids), internal=True)
        to_release = self.end(self.handle(CommandRequest(Token(0), trigger, "test")), Create, created)
        self.end(to_release, Release, lambda _: Accepted())
        jobs_are(RELEASED)
        pods_are(RUNS)
        assert not pods_are(SUCCEEDED)
        self.expire_runs()
        assert not jobs_are(COMPLETE)

    def expire_runs(self) -> None:
        """Accept the expiries of these runs after a quiet moment."""
        self.now = Now(self.now.wall_ms, self.now.monotonic_ns + QUIET_SECONDS * 1_000_000_000)
        expired, effects = 0, self.handle(Tick())
        while effects:
            assert {type(each) for each in effects.values()} == {Expire}
            expired += len(effects)
            effects = self.handle(*[EffectEnded(number, Accepted()) for number in effects])
        assert expired == BATCH_SIZE


@pytest.mark.slow
def test_ended_run_takes_little_memory() -> None:
    leader = LeaderHarness()
    tracemalloc.start()
    try:
        for _ in range(BATCHES):
            leader.complete_runs()
        gc.collect()
        kept = tracemalloc.take_snapshot().filter_traces([tracemalloc.Filter(False, each) for each in LOG])
    finally:
        tracemalloc.stop()
    assert len(leader.machine.state.finished) == leader.view.ended == BATCHES * BATCH_SIZE
    assert sum(trace.size for trace in kept.traces) / (BATCHES * BATCH_SIZE) < MAX_BYTES


@pytest.mark.slow
def test_active_runs_take_no_more_than_their_encoded_input() -> None:
    def wide_args() -> tuple[str, ...]:
        return tuple(f"\N{ROCKET}{number:096}" for number in range(200))

    def traced() -> int:
        gc.collect()
        kept = tracemalloc.take_snapshot().filter_traces([tracemalloc.Filter(False, each) for each in LOG])
        return sum(trace.size for trace in kept.traces)

    leader, encoded = LeaderHarness(), BATCH_SIZE * 200 * 100
    tracemalloc.start()
    try:
        for number in range(BATCH_SIZE):  # their creations stay in flight
            request = RunRequest(RunId(b"%010d" % number), "fibonacci", Overrides(args=wide_args()), "a/path")
            [created] = leader.handle(CommandRequest(Token(0), Trigger((request,), internal=True), "test")).values()
        of_leader = traced()
        restored = restore(snapshot_frames(leader.machine.state))
        of_restored = traced() - of_leader
    finally:
        tracemalloc.stop()
    assert max(of_leader, of_restored) < 2 * encoded  # decoded, it is five times as large
    assert (created.job.definition.args, created.job.path) == (wide_args(), "a/path")
    whole = restored.with_input(restored.active[request.run])
    assert {(each.overrides.args, each.path) for each in (whole, whole.events[0].event)} == {(wide_args(), "a/path")}


def test_elected_node_does_not_collect_the_runs_that_it_replays(monkeypatch: pytest.MonkeyPatch) -> None:
    world = World({"fib": definition(cap=2)}, MachineSettings(limits=Limits(finished_jobs=2)))
    world.request(trigger(*range(1, 41)))
    world.settle()
    world.request(trigger(41))  # its object is not created before the crash
    world.in_flight.clear()
    monkeypatch.setattr(raft_driver, "APPLY_BATCH_BYTES", 1)  # one entry in each call
    world.crash()
    collected = []
    while not world.machine.is_leader:
        collected.append(len(world.machine._parts.supervisor._dirty))
        world.write() if world.disk.pending else world.wake()
    assert len(collected) > 40
    assert max(collected) <= 4
    world.settle()
    assert status_of(world, 41) is RunStatus.SUCCEEDED
    assert world.orphans() == []
