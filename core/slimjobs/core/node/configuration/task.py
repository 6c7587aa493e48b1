"""Proposes the configuration to the log: once at the start, then whenever its file changes."""

from __future__ import annotations

import math
from typing import Final

import structlog
import trio

from slimjobs.core.configuration.advice.bound_warnings import declared_bound_warnings, has_ends
from slimjobs.core.configuration.document.jobs import Configuration
from slimjobs.core.decide.commands import Configure, Configured, DeclaredDefinition
from slimjobs.core.decide.errors import NotPossible, Refusal
from slimjobs.core.node.configuration.memory import reserve_for_reload
from slimjobs.core.node.configuration.source import POLL_SECONDS, ConfigurationSource
from slimjobs.core.node.declared_services import Declaration
from slimjobs.core.node.memory.budget import MemoryBudget
from slimjobs.core.node.memory.reservations import Share
from slimjobs.core.node.program import Node
from slimjobs.eventlog.events.actors import Actor, ActorKind, actor_text
from slimjobs.eventlog.events.levels import additions

FIRST_RETRY_SECONDS: Final = 10.0
MAX_RETRY_SECONDS: Final = 600.0
"""The longest pause before a configuration that did not fit into memory is read again.

The pauses double, because each try may take all free memory.
"""

_log: structlog.typing.FilteringBoundLogger = structlog.get_logger("slimjobs.configuration")


def proposal(configuration: Configuration, time_zone: str = "UTC", *, only_first: bool = False) -> Configure:
    """The command that puts this configuration in force. `time_zone` applies to schedules that name none."""
    definitions = {
        name: DeclaredDefinition(definition, configuration.source_of(name))
        for name, definition in configuration.definitions.items()
    }
    schedules = {
        job: tuple(each.plan(time_zone) for each in declared) for job, declared in configuration.schedules.items()
    }
    slots = tuple((name, pool.slots) for name, pool in configuration.pools.items())
    holds = tuple((name, pool.min_hold_seconds) for name, pool in configuration.pools.items() if pool.min_hold_seconds)
    return Configure(definitions, schedules, only_first, pools=slots, min_hold_seconds=holds)


async def propose_forever(
    node: Node, source: ConfigurationSource, declaration: Declaration | None = None, time_zone: str = "UTC"
) -> None:
    """Propose the source's configuration, then check its file every second. An invalid file changes nothing.

    Services go to `declaration` once their configuration is in force: they concern the runner, and are not in the log.
    """
    actor = Actor(ActorKind.CONFIGURATION, name=actor_text(source.name), node=node.hello.name)
    proposed: Configuration | None = None
    last_refusal: Refusal | None = None
    awaited_level: int | None = None  # from which the log takes an optional field that it has left out
    reloader = Reloader(node.memory, source)
    await _log_warnings(source, time_zone, node.wall_ms)
    while True:
        configuration, level = source.configuration, node.event_level
        if awaited_level is not None and level >= awaited_level:
            proposed = None
        if configuration is not None and configuration is not proposed:
            proposed = None  # frees the previous one, which takes 3 MiB for a thousand jobs
            refusal = await _propose(
                node, configuration, proposal(configuration, time_zone, only_first=source.is_absent), actor
            )
            if refusal is None:
                proposed = configuration
                left_out = additions(list(configuration.definitions.values()), level)
                awaited_level = min((each.level for each in left_out if each.optional), default=None)
                if declaration is not None:
                    declaration.change(configuration.services)
            elif refusal != last_refusal:
                _log.warning("the configuration is not active yet", reason=refusal.detail)
            if refusal != last_refusal:
                _report_problems(node, source, refusal)
            last_refusal = refusal
        if source.file is None and proposed is not None and awaited_level is None:
            return
        await trio.sleep(POLL_SECONDS)
        if source.file is not None and await reloader.reload():
            _report_problems(node, source, last_refusal)
            await _log_warnings(source, time_zone, node.wall_ms)
            for problem in map(str, source.problems):
                message = f"the changed configuration {_verdict(source)}; the previous one stays active"
                _log.error(message, file=source.name, problem=problem)


class Reloader:
    """Reloads a source within a reservation."""

    def __init__(self, memory: MemoryBudget, source: ConfigurationSource) -> None:
        self._memory, self._source = memory, source
        self._retry_at, self._retry_seconds = math.inf, FIRST_RETRY_SECONDS

    async def reload(self) -> bool:
        """See `ConfigurationSource.reload`."""
        if trio.current_time() >= self._retry_at:
            self._source.retry()
        with self._memory.reservation(Share.RELOAD) as reservation:
            if not await trio.to_thread.run_sync(self._source.reload, reserve_for_reload(self._memory, reservation)):
                return False
        if self._source.lacks_memory:
            self._retry_at = trio.current_time() + self._retry_seconds
            self._retry_seconds = min(2 * self._retry_seconds, MAX_RETRY_SECONDS)
        else:
            self._retry_at, self._retry_seconds = math.inf, FIRST_RETRY_SECONDS
        return True


def _verdict(source: ConfigurationSource) -> str:
    return "does not fit into memory" if source.lacks_memory else "is invalid"


async def _log_warnings(source: ConfigurationSource, time_zone: str, now_ms: int) -> None:
    warnings = source.warnings
    configuration = None if source.problems else source.configuration
    if configuration is not None and has_ends(configuration):
        # Searching the times of a thousand schedules would stall the node.
        warnings += await trio.to_thread.run_sync(tuple, declared_bound_warnings(configuration, time_zone, now_ms))
    for text in (*source.advice, *(each.text for each in warnings)):
        _log.warning("the configuration may not do what is meant", warning=text)


async def _propose(node: Node, configuration: Configuration, command: Configure, actor: Actor) -> Refusal | None:
    """Propose it. Returns why it is not in force yet and must be proposed again, or None."""
    reply = await node.command(command, actor)
    if isinstance(reply.value, Refusal):
        return reply.value
    assert isinstance(reply.value, Configured)
    node.report_configuration(frozenset(command.definitions), reply.index)
    if reply.value.changed:
        schedules = sum(map(len, configuration.schedules.values()))
        definitions = len(configuration.definitions)
        _log.info("new configuration active", definitions=definitions, schedules=schedules)
    return None


# Other refusals, such as a missing leader, pass by themselves. A wait for the event level needs an operator.
def _report_problems(node: Node, source: ConfigurationSource, refusal: Refusal | None) -> None:
    waiting = [f"The configuration is not active yet. {refusal.detail}"] if isinstance(refusal, NotPossible) else []
    invalid = f"The changed configuration in {source.name} {_verdict(source)}, so the previous one stays active"
    node.report_problems("configuration", (*(f"{invalid}: {problem}" for problem in source.problems), *waiting))
