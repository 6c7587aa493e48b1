"""Crashes at every write: nothing acknowledged is lost, nothing is done twice, caps hold, and every run ends."""

from __future__ import annotations

import random

import pytest

from slimjobs.core.decide.commands import Deleted, DeleteRun, IdempotencyKey, RunRequest, RunsAccepted, Trigger
from slimjobs.core.machine.inputs import Token
from slimjobs.core.machine.requests.queries import ListRuns, ShowRun
from slimjobs.core.machine.settings import MachineSettings
from slimjobs.core.ports import Unavailable
from slimjobs.eventlog.events.runs import RunId
from slimjobs.eventlog.storage.requests import Persist
from tests.core.decide.support.log_builder import run_of
from tests.seeds import seeds
from tests.simulation.engine.world import World, definition, runs_in

DEFINITIONS = {"fib": definition(cap=2), "web": definition(cap=1)}
FREQUENT_SNAPSHOTS = MachineSettings(snapshot_interval_entries=7)


def trigger(*runs: int, job: str = "fib", key: str = "") -> Trigger:
    requests = tuple(RunRequest(run_of(run), job) for run in runs)
    return Trigger(requests, True, IdempotencyKey(key.encode().ljust(16), bytes(16)) if key else None)


class CrashInjector:
    """Runs the node until its n-th write, and crashes it before or after that write is durable."""

    def __init__(self, world: World, writes: int, *, durable: bool) -> None:
        self.world = world
        self.writes = writes
        self.durable = durable

    def step(self) -> bool:
        """Take the next step. False if there is none."""
        steps = [step for step in self.world.possible() if step != self.world.wake]
        if not steps:
            return False
        if steps[0] == self.world.write and isinstance(self.world.disk.pending[0], Persist):
            self.writes -= 1
            if self.writes == 0:
                self.world.crash(kept=int(self.durable))
                return True
        steps[0]()
        return True


def run_scenario(world: World, injector: CrashInjector) -> list[Token]:
    """Triggers, a batch, repeated keys, deletions in every state, and a vanished object, with steps in between."""
    acts: list[Trigger | DeleteRun] = [
        trigger(1),
        trigger(2, 3, 4),
        trigger(5, key="a"),
        trigger(6, key="a"),
        DeleteRun("fib", run_of(4), True),
        trigger(7, 8, job="web"),
        DeleteRun("fib", run_of(1), True),
        trigger(9, key="b", job="web"),
        trigger(10, key="b", job="web"),
        DeleteRun("web", run_of(7), True),
    ]
    tokens = []
    for number, act in enumerate(acts):
        tokens.append(world.call(act))
        for _ in range(number + 2):
            injector.step()
        if number == 6:
            for name in list(world.orchestrator.objects)[:1]:
                world.orchestrator.vanish(name)
    while injector.step():
        pass
    world.settle()
    return tokens


def keys_enqueued_once(world: World) -> None:
    assert len(runs_in(world, (run_of(5), run_of(6)))) <= 1
    assert len(runs_in(world, (run_of(9), run_of(10)))) <= 1


def test_scenario_completes_without_crash() -> None:
    world = World(DEFINITIONS)
    tokens = run_scenario(world, CrashInjector(world, 10**9, durable=True))
    values = [world.value_of(token) for token in tokens]
    assert values[:4] == [
        RunsAccepted((run_of(1),)),
        RunsAccepted((run_of(2), run_of(3), run_of(4))),
        RunsAccepted((run_of(5),)),
        RunsAccepted((run_of(5),), replayed=True),
    ]
    assert values[4] == Deleted(promised=True)
    assert not world.pending_requests
    world.check()
    assert len(world.disk.history) > 20


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("durable", [False, True], ids=["before it is durable", "after"])
@pytest.mark.parametrize("settings", [MachineSettings(), FREQUENT_SNAPSHOTS], ids=["one log", "snapshots"])
def test_crash_at_any_write_loses_and_repeats_nothing(settings: MachineSettings, durable: bool) -> None:
    writes = 0
    while True:
        writes += 1
        world = World(DEFINITIONS, settings)
        injector = CrashInjector(world, writes, durable=durable)
        run_scenario(world, injector)
        keys_enqueued_once(world)
        world.check()
        if injector.writes > 0:
            break
    assert writes > 25, "every write of the scenario was tried"


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("between", range(1, 8))
def test_repeated_crashes_still_complete(between: int) -> None:
    world = World(DEFINITIONS, FREQUENT_SNAPSHOTS)
    for round_ in range(12):
        run_single_job_scenario(world, 10 * round_, CrashInjector(world, between, durable=bool(round_ % 2)))
    world.settle()
    world.check()


def run_single_job_scenario(world: World, first: int, injector: CrashInjector) -> None:
    world.call(trigger(first + 1, first + 2, first + 3))
    for _ in range(30):
        injector.step()


def test_restart_uses_snapshot() -> None:
    world = World(DEFINITIONS, FREQUENT_SNAPSHOTS)
    for number in range(1, 40):
        world.call(trigger(number))
        world.settle()
    assert world.disk.newest is not None
    assert world.disk.newest.header.index > 100
    world.crash()
    world.settle()
    world.check()


def test_refused_snapshot_is_retried() -> None:
    world = World(DEFINITIONS, FREQUENT_SNAPSHOTS)
    world.disk.refuses_snapshots = True
    for number in range(1, 10):
        world.call(trigger(number))
        world.settle()
    assert world.disk.newest is None
    world.disk.refuses_snapshots = False
    for number in range(10, 20):
        world.call(trigger(number))
        world.settle()
    assert world.disk.newest is not None
    world.crash()
    world.settle()
    world.check()


class RandomDriver:
    """Random steps, calls and faults, drawn from a seed."""

    def __init__(self, seed: int) -> None:
        self.dice = random.Random(seed)
        settings = MachineSettings(snapshot_interval_entries=self.dice.choice([5, 20, 10**6]))
        self.world = World(DEFINITIONS, settings)
        self.triggered: list[tuple[str, RunId]] = []
        self.keys: dict[str, tuple[str, list[RunId]]] = {}

    def step(self) -> None:
        roll, world = self.dice.random(), self.world
        if roll < 0.01:
            world.crash(kept=self.dice.randrange(4))
        elif roll < 0.02:
            world.orchestrator.lose_watch()
        elif roll < 0.03 and world.orchestrator.objects:
            world.orchestrator.vanish(self.dice.choice(list(world.orchestrator.objects)))
        elif roll < 0.05 and world.in_flight:
            self._answer_nothing(world)
        elif roll < 0.15:
            self._call()
        elif roll < 0.2 and world.acknowledged:
            run, job = self.dice.choice(list(world.acknowledged.items()))
            world.query(ShowRun(job, run, True) if self.dice.random() < 0.5 else ListRuns(job, True))
        elif steps := world.possible():
            self.dice.choice(steps)()

    def _answer_nothing(self, world: World) -> None:
        sent = self.dice.choice(world.in_flight)
        if self.dice.random() < 0.5 and sent.outcome is None:
            world.arrive(sent)
        world.reply(sent, Unavailable("no answer"))

    def _call(self) -> None:
        job = self.dice.choice(["fib", "web"])
        if self.dice.random() < 0.25 and self.triggered:
            name, run = self.dice.choice(self.triggered)
            self.world.call(DeleteRun(name, run, True))
            return
        first = len(self.triggered) + 1
        runs = tuple(run_of(first + i) for i in range(self.dice.choice([1, 1, 3])))
        key = self.dice.choice(["", "", f"key{self.dice.randrange(5)}"])
        if key:
            job, known = self.keys.setdefault(key, (job, []))
            runs = runs[:1]
            known += runs
        self.triggered += [(job, run) for run in runs]
        numbers = [int.from_bytes(run, "big") for run in runs]
        self.world.call(trigger(*numbers, job=job, key=key))


@pytest.mark.parametrize("block", seeds(10, fast=1))
def test_invariants_hold_in_random_order(block: int) -> None:
    for seed in range(20 * block, 20 * block + 20):
        driver = RandomDriver(seed)
        for _ in range(400):
            driver.step()
        driver.world.settle()
        for _, runs in driver.keys.values():
            assert len(runs_in(driver.world, runs)) <= 1, f"seed {seed}: a key was enqueued twice"
        driver.world.check()
