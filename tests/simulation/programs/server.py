"""The simulated orchestrator as nodes reach it: requests take time, responses get lost, watches break.

A request that was sent arrives even if its sender has died. The objects, their rules and their checks are those of the
other simulations.
"""

from __future__ import annotations

from collections import deque
from collections.abc import AsyncIterator
from random import Random
from typing import TYPE_CHECKING, Final

import trio

from slimjobs.core import ports
from tests.simulation.engine.shared_orchestrator import SharedOrchestrator
from tests.simulation.programs.trace import ProgramTrace
from tests.support.fake_output import OutputFromBytes

if TYPE_CHECKING:
    from tests.simulation.programs.process import NodeProcess

TIMEOUT_SECONDS: Final = 4.0
"""How long a node waits for the response to a request."""


class Objects(SharedOrchestrator):
    """The objects, and the watches that report their changes."""

    def __init__(self, caps: dict[str, int]) -> None:
        super().__init__(caps)
        self.feeds: dict[str, Feed] = {}
        self.changed = trio.Event()

    def _publish(self, observation: ports.Observation) -> None:
        for feed in self.feeds.values():
            feed.publish(observation)
        self.changed.set()


class OrchestratorServer:
    """`down`: all requests get a 503. `lost`: the share of responses that get lost.

    `late`: the share of requests that take up to 20 s. `in_flight`: how many requests have not arrived yet.
    """

    def __init__(self, objects: Objects, random: Random, trace: ProgramTrace, nursery: trio.Nursery) -> None:
        self.objects = objects
        self.down = False
        self.lost = self.late = 0.0
        self.slowest_seconds = 0.02
        self.in_flight = 0
        self._random, self._trace, self._nursery = random, trace, nursery

    def client_of(self, process: NodeProcess) -> OrchestratorClient:
        """The orchestrator as this process reaches it."""
        return OrchestratorClient(self, process)

    # Requests ---------------------------------------------------------------------------------------------------------

    async def request(self, effect: ports.Effect) -> ports.Outcome:
        request = Request(effect)
        self.in_flight += 1
        self._nursery.start_soon(self._serve, request)
        with trio.move_on_after(TIMEOUT_SECONDS):
            await request.done.wait()
        return request.outcome

    async def output(self, name: str, uid: str, attempt: int) -> bytes:
        """The output of an attempt. It is late and unavailable like any other request."""
        await trio.sleep(self._random.uniform(0.001, 20 if self._random.random() < self.late else self.slowest_seconds))
        if self.down:
            raise ports.OutputUnavailable("503")
        if (output := self.objects.output(name, uid, attempt)) is None:
            raise ports.OutputMissing("it is gone")
        return output

    async def _serve(self, request: Request) -> None:
        late = self._random.random() < self.late
        await trio.sleep(self._random.uniform(0.001, 20 if late else self.slowest_seconds))
        self.in_flight -= 1
        outcome = ports.Unavailable("503") if self.down else self.objects.perform(request.effect)
        self._trace.record("the orchestrator receives", type(request.effect).__name__, type(outcome).__name__)
        if self._random.random() >= self.lost:
            await trio.sleep(self._random.uniform(0.001, self.slowest_seconds))
            request.outcome = outcome
            request.done.set()

    # Objects ----------------------------------------------------------------------------------------------------------

    async def move_forever(self) -> None:
        """Let the objects make progress, one step at a time."""
        while True:
            while not (moving := self.objects.moving()):
                self.objects.changed = trio.Event()
                await self.objects.changed.wait()
            self.objects.move(self._random.choice(moving), succeeds=self._random.random() < 0.9)
            await trio.sleep(self._random.uniform(0.001, 0.06))

    # Watches ----------------------------------------------------------------------------------------------------------

    async def pause(self) -> None:
        """Wait for as long as a watch takes to report something."""
        await trio.sleep(self._random.uniform(0.001, self.slowest_seconds))


class Request:
    """A node's request. Its outcome is unknown until the response."""

    def __init__(self, effect: ports.Effect) -> None:
        self.effect = effect
        self.outcome: ports.Outcome = ports.Unavailable("no response")
        self.done = trio.Event()


class OrchestratorClient(OutputFromBytes):
    """Implements `Orchestrator` for one process."""

    def __init__(self, server: OrchestratorServer, process: NodeProcess) -> None:
        self._server, self._process = server, process

    async def carry_out(self, effect: ports.Effect) -> ports.Outcome:
        """Carry out an effect. If no response comes in time, the outcome is unknown."""
        self._process.cluster.trace.record(self._process.name, "requests", type(effect).__name__)
        return await self._server.request(effect)

    def observe(self) -> AsyncIterator[ports.Observation]:
        return Feed(self._server, self._process.name)

    async def output(
        self, name: str, uid: str, attempt: int | None, tail_lines: int | None, follow: bool
    ) -> AsyncIterator[bytes]:
        yield await self._server.output(name, uid, attempt)


class Feed(AsyncIterator[ports.Observation]):
    """A watch. Each node has at most one, the newest."""

    def __init__(self, server: OrchestratorServer, node: str) -> None:
        self._server, self._node = server, node
        self._ahead: deque[ports.Observation] = deque()
        self._error = ""
        self._announced = self._listed = False
        self._changed = trio.Event()
        server.objects.feeds[node] = self

    def publish(self, observation: ports.Observation) -> None:
        if self._listed:
            self._ahead.append(observation)
            self._changed.set()

    def lose(self, error: str) -> None:
        """Break the watch. The node is notified, and then gets a new list."""
        self._ahead.clear()
        self._error = error
        self._announced = self._listed = False
        self._changed.set()

    async def __anext__(self) -> ports.Observation:
        while True:
            if not self._announced:
                self._announced = True
                return ports.Unobserved(self._error)
            if not self._listed:
                await self._list()
            elif self._ahead:
                await self._server.pause()
                if self._ahead:
                    return self._ahead.popleft()
            else:
                self._changed = trio.Event()
                await self._changed.wait()

    async def _list(self) -> None:
        await self._server.pause()
        if self._server.down:
            await trio.sleep(0.3)
        elif self._announced:
            self._listed = True
            self._ahead.append(ports.Listed(tuple(self._server.objects.objects.values())))
