"""The callers of the nodes. Some repeat a request with an idempotency key, and some leave before the response."""

from __future__ import annotations

from typing import Final

import trio

from slimjobs.core.decide.commands import Command, DeleteRun, IdempotencyKey, RunRequest, RunsAccepted, Trigger
from slimjobs.core.machine.requests.queries import ListRuns, Query, ShowCluster, ShowRun, ShowStatus
from slimjobs.core.node.service import Reply
from slimjobs.eventlog.events.definitions import Overrides
from slimjobs.eventlog.events.runs import RunId
from tests.core.decide.support.log_builder import run_of
from tests.simulation.engine.run_actions import draw_ending
from tests.simulation.programs.cluster import CAPS, ProgramCluster

KEYS: Final = 8
MAX_ARGUMENT_LENGTH: Final = 6_000
TIMEOUT_SECONDS: Final = 60.0
"""Longer than any node lets a caller wait. A caller that waits this long was forgotten."""


class Clients:
    """`triggered`: all requested runs, accepted or not. `keyed`: the runs that were returned for each key."""

    def __init__(self, cluster: ProgramCluster) -> None:
        self.calls = self.responses = 0
        self.triggered: list[tuple[str, RunId]] = []
        self.keyed: dict[str, set[RunId]] = {}
        self.waiting = 0
        self._cluster, self._random = cluster, cluster.random
        self._jobs_of_keys: dict[str, str] = {}
        self._big_share = self._random.choice([0.0, 0.0, 0.1, 0.4])
        self._pause_seconds = self._random.choice([0.02, 0.1, 0.4])

    async def call(self, limit: int | None) -> None:
        """Make requests until there were this many. None: for ever."""
        while limit is None or self.calls < limit:
            await trio.sleep(self._random.uniform(0, 2 * self._pause_seconds))
            self._cluster.nursery.start_soon(self._call)

    async def _call(self) -> None:
        roll = self._random.random()
        if roll < 0.15:
            await self._trigger_with_key()
        elif roll < 0.5 or not self.triggered:
            await self._request(self._trigger())
        elif roll < 0.6:
            job, run = self._random.choice(self.triggered)
            await self._request(DeleteRun(job, run, True))
        elif roll < 0.67:
            await self._request(draw_ending(self._random, self.triggered))
        else:
            await self._request(self._query(), stale=self._random.random() < 0.2)

    async def _request(self, message: Command | Query, *, stale: bool = False) -> Reply | None:
        serving = self._cluster.serving
        if not serving:
            return None
        timeout = self._random.uniform(0, 2) if self._random.random() < 0.2 else TIMEOUT_SECONDS
        self.calls += 1
        self.waiting += 1
        began_at = trio.current_time()
        reply = await self._cluster.request(self._random.choice(serving), message, timeout, stale=stale)
        self.waiting -= 1
        self.responses += reply is not None
        waited = trio.current_time() - began_at
        assert waited < TIMEOUT_SECONDS, f"no response to {message} for {waited} s"
        return reply

    # Requests ---------------------------------------------------------------------------------------------------------

    def _trigger(self) -> Trigger:
        job, overrides = self._random.choice(list(CAPS)), Overrides()
        if self._random.random() < self._big_share:
            overrides = Overrides(args=("x" * self._random.randrange(MAX_ARGUMENT_LENGTH),))
        runs = self._mint(job, self._random.choice([1, 1, 3]))
        return Trigger(tuple(RunRequest(run, job, overrides) for run in runs), True)

    def _mint(self, job: str, count: int) -> list[RunId]:
        first = len(self.triggered) + 1
        runs = [run_of(first + i) for i in range(count)]
        self.triggered += [(job, run) for run in runs]
        return runs

    # A repeated request has new run ids. The response says which run was accepted.
    async def _trigger_with_key(self) -> None:
        """Repeat a trigger with the same key until it is accepted, at any node."""
        key = f"key{self._random.randrange(KEYS)}"
        job = self._jobs_of_keys.setdefault(key, self._random.choice(list(CAPS)))
        named = IdempotencyKey(key.encode().ljust(16), bytes(16))
        for _ in range(self._random.choice([1, 3, 5])):
            (run,) = self._mint(job, 1)
            reply = await self._request(Trigger((RunRequest(run, job),), True, named))
            if reply is not None and isinstance(reply.value, RunsAccepted):
                self._compare(key, reply.value)
                return
            await trio.sleep(self._random.uniform(0, 1))

    def _compare(self, key: str, accepted: RunsAccepted) -> None:
        known_runs = self.keyed.setdefault(key, set(accepted.runs))
        assert known_runs == set(accepted.runs), f"the key {key!r} returned {known_runs}, and then {accepted.runs}"

    def _query(self) -> Query:
        job, run = self._random.choice(self.triggered)
        match self._random.randrange(8):
            case 0:
                return ListRuns(job, True)
            case 1:
                return ShowStatus(True)
            case 2:
                return ShowCluster()
            case _:
                return ShowRun(job, run, True, self._random.choice([0.0, 0.0, 0.0, 1.0, 5.0]))
