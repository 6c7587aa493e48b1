"""Annotated CronJobs in the simulation: they are applied, changed, broken and removed, and their effect is checked."""

from __future__ import annotations

from random import Random
from typing import Final

import msgspec

from slimjobs.core.configuration.cron.grammar import parse_cron
from slimjobs.core.configuration.document.schedules import DeclaredSchedule
from slimjobs.core.decide.definitions import HIDDEN
from slimjobs.core.ports import FoundDefinition
from slimjobs.eventlog.events.cluster import DefinitionDeclared, DefinitionRemoved
from slimjobs.eventlog.events.definitions import Definition, Source
from slimjobs.eventlog.events.record import Record
from slimjobs.eventlog.events.schedules import ConcurrencyPolicy
from slimjobs.projections.state import State
from tests.simulation import customers, renames
from tests.simulation.checkers.invariants import CheckCounter, Invariant
from tests.simulation.engine.discovery import SimulatedDiscovery
from tests.simulation.engine.world import definition
from tests.simulation.schedules import draw_plan

OWN: Final = ("nightly", "import")
"""Names that only CronJobs declare."""

NAMES: Final = (*OWN, "web")
"""The configuration also declares a job of the last name, which takes precedence over the CronJob."""

BROKEN: Final = ("SlimFaas/NumberParallelJob takes a whole number of at least 1, not 'many'",)


class CronJobs:
    """The annotated CronJobs of the namespace, each as a node reads it."""

    def __init__(self, discovery: SimulatedDiscovery, checked: CheckCounter) -> None:
        self._discovery = discovery
        self._checked = checked
        self._ever: dict[str, list[FoundDefinition]] = {}

    def apply(self, random: Random, name: str, depends_on: tuple[str, ...], *, scheduled: bool) -> Definition:
        """Apply a CronJob that can be read. Returns the definition that it declares."""
        plans = [draw_plan(random) for _ in range(random.choice([0, 1, 2]))] if scheduled else []
        declared = msgspec.structs.replace(definition(cap=random.randint(1, 4)), depends_on=depends_on)
        schedules = tuple(
            DeclaredSchedule(
                parse_cron(plan.expression),
                plan.overrides,
                "UTC",
                plan.concurrency,
                plan.starting_deadline_seconds,
                catches_up=plan.concurrency is ConcurrencyPolicy.FORBID,
            )
            for plan in plans
        )
        found = FoundDefinition(name, declared, schedules)
        self._ever.setdefault(name, []).append(found)
        self._discovery.declare(found)
        return declared

    def apply_invalid(self, name: str) -> None:
        """Apply a CronJob that cannot be read."""
        self._discovery.declare(FoundDefinition(name, None, problems=BROKEN))

    def remove(self, name: str) -> None:
        if name in self._discovery.declared:
            self._discovery.undeclare(name)

    def end_schedules(self) -> None:
        """Remove the schedules of all CronJobs. An unreadable one keeps the schedules that it had, so it is removed."""
        for found in list(self._discovery.declared.values()):
            if found.schedules:
                self._discovery.declare(msgspec.structs.replace(found, schedules=()))
            elif found.problems and any(each.schedules for each in self._ever.get(found.name, ())):
                self.remove(found.name)

    def read(self, record: Record) -> None:
        """Check a committed record: annotations bring into force only what a CronJob has declared."""
        for event in record.events:
            match event:
                case DefinitionDeclared(_, name, Source.ANNOTATION, declared):
                    self._checked.count(Invariant.DECLARED)
                    ever = [each.definition for each in self._ever.get(name, ())]
                    assert declared in ever, f"no CronJob has declared {declared} as {name}"
                case DefinitionRemoved(name) if not name.startswith(renames.PREFIX) and name != customers.JOB:
                    self._checked.count(Invariant.DECLARED)
                    assert name in self._ever, f"{name} is removed, which no CronJob has ever declared"

    def unsettled(self, state: State, configured: frozenset[str]) -> list[str]:
        """The differences between what the CronJobs declare and what is in force at the end."""
        self._checked.count(Invariant.DECLARED)
        declared = {name: each for name, each in self._discovery.declared.items() if name not in configured}
        wanted = {name: each.definition for name, each in declared.items() if each.definition is not None}
        versions = {name: state.versions[number] for name, number in state.current.items()}
        found = {name: each.definition for name, each in versions.items() if each.source is Source.ANNOTATION}
        pending = [f"the CronJob {name} is not in force" for name in wanted if found.get(name) != wanted[name]]
        pending += [f"{name} is in force, and no CronJob declares it" for name in found.keys() - declared.keys()]
        expected_problems = {name: each.problems for name, each in declared.items() if each.problems}
        for name in self._discovery.declared.keys() & configured:
            expected_problems[name] = (HIDDEN, *self._discovery.declared[name].problems)
        if dict(state.refused) != expected_problems:
            pending.append(f"problems are reported for {sorted(state.refused)} instead of {sorted(expected_problems)}")
        return pending
