"""A whole simulation: its node, what surrounds the node, and what a user can make happen."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from pathlib import Path
from random import Random
from typing import Final

from slimjobs.core.configuration.document.jobs import Configuration
from slimjobs.core.configuration.nearest import nearest
from slimjobs.core.configuration.settings.settings import OrchestratorKind, Settings
from slimjobs.core.node.notifications.links import NotificationLinks
from slimjobs.deploy.simulation.deadlines import Miss
from slimjobs.deploy.simulation.disk import VirtualDirectory
from slimjobs.deploy.simulation.messages import Behaviour, SimulationError
from slimjobs.deploy.simulation.node import Surroundings, VirtualNode
from slimjobs.deploy.simulation.receiver import NotificationReceiver
from slimjobs.deploy.simulation.runner import VirtualRunner
from slimjobs.deploy.simulation.timeline import MILLISECOND, Timeline
from slimjobs.eventlog.events.names import job_name
from slimjobs.projections.state import DEFAULT_DEFINITION

FIRST_MS, LAST_MS = 946_684_800_000, 7_258_118_400_000
_YEARS: Final = "the years 2000 to 2199"


class SimulationEngine:
    """Keeps its files in `directory`. Call `configure` first, and `close` last. All methods raise `SimulationError`."""

    def __init__(
        self,
        directory: Path,
        settings: Settings,
        orchestrator: OrchestratorKind | None,
        start_ms: int,
        seed: int,
        *,
        holds_time: bool = False,
    ) -> None:
        check_time(start_ms)
        self._timeline = timeline = Timeline(start_ms * MILLISECOND)
        self.world = Surroundings(
            settings=settings,
            timeline=timeline,
            random=Random(seed),
            files=VirtualDirectory(directory, timeline),
            runner=VirtualRunner(timeline, settings, orchestrator, seed),
            receiver=NotificationReceiver(NotificationLinks(settings.public_url, settings.logs_url)),
            holds_time=holds_time,
        )
        self.node = VirtualNode(self.world)
        self._configuration = Configuration({})
        self._jobs_with_behaviour: set[str] = set()

    async def configure(self, configuration: Configuration) -> None:
        await self.node.configure(configuration)
        self._configuration = configuration

    def set_behaviour(self, job: str, behaviour: Behaviour) -> None:
        """Set a job's behaviour. That of a group applies to those of its jobs that have none of their own."""
        name = known_job(self._configuration, job)
        self._jobs_with_behaviour.add(name)
        for each in {name} | (set(group_members(self._configuration, name)) - self._jobs_with_behaviour):
            self.world.runner.set_behaviour(each, behaviour)

    async def advance(self, duration_ms: int) -> None:
        """Move the time, and do all that is due until then, including at its end."""
        check_time(end_ms := self._timeline.now_ms + duration_ms)
        await self._move_time(end_ms, lambda: self._timeline.now_ms >= end_ms)

    async def step(self, waiting: int) -> None:
        """Wait until this many requests are held, and move the time until one is answered."""
        settings = self.world.settings
        connections = min(settings.max_connections, settings.max_connections_per_address)
        if waiting > connections:
            raise SimulationError(
                f"{waiting} requests cannot wait on the {connections} connections that the settings allow; "
                "see SlimFaas__MaxConnectionsPerAddress and SlimFaas__MaxConnections"
            )
        await self.world.held.step(waiting, partial(self._move_time, None))

    async def _move_time(self, end_ms: int | None, is_done: Callable[[], bool]) -> None:
        """The time pauses for each released request, so that its response shows the moment at which its wait ended."""
        held = self.world.held
        await held.until_idle()
        while not (is_done() or self.node.killed.is_set()):
            await self.node.run_until(end_ms, lambda: is_done() or held.is_busy)
            await held.until_idle()

    async def outage(self, duration_ms: int) -> None:
        """Kill the node, and start another on its directory after this time."""
        check_time(self._timeline.now_ms + duration_ms)
        self.world.deadlines.before_time_moves(self.node.state, self._timeline.now_ms + duration_ms)
        self.node.kill()
        self.world.runner.on_node_killed()
        self._timeline.run_for(duration_ms * MILLISECOND)
        self.world.runner.on_node_started()
        self.node = VirtualNode(self.world)
        await self.node.configure(self._configuration)

    def missed_deadlines(self) -> list[Miss]:
        return self.world.deadlines.misses(self.node.state, self._timeline.now_ms)

    def close(self) -> None:
        self.node.kill()


def check_time(at_ms: int) -> None:
    """Raises `SimulationError` for a time that cannot be simulated."""
    if not FIRST_MS <= at_ms < LAST_MS:
        raise SimulationError(f"a simulation must stay within {_YEARS}")


def group_members(configuration: Configuration, job: str) -> tuple[str, ...]:
    """The jobs of a group; none for any other job."""
    return configuration.definitions.get(job, configuration.definitions[DEFAULT_DEFINITION]).group_of


def inheriting_jobs(configuration: Configuration, job: str) -> tuple[str, ...]:
    """The jobs of a group, or for `Default` the names that have schedules but no definition."""
    if job == DEFAULT_DEFINITION:
        return tuple(name for name in configuration.schedules if name not in configuration.definitions)
    return group_members(configuration, job)


def known_job(configuration: Configuration, given: str) -> str:
    """The name as the service writes it. Raises `SimulationError` if it is probably misspelt.

    A configuration that declares `Default` is meant to run jobs of any name.
    """
    name = job_name(given)
    is_named = name != DEFAULT_DEFINITION and (name in configuration.definitions or name in configuration.schedules)
    if name is not None and (is_named or not configuration.default_is_built_in):
        return name
    similar = nearest(given, sorted({*configuration.definitions, *configuration.schedules} - {DEFAULT_DEFINITION}))
    raise SimulationError(
        f"the configuration has no job {given!r}" + (f"; did you mean '{similar}'?" if similar else "")
    )
