"""A log whose definitions come from the configuration and from CronJobs."""

from __future__ import annotations

from slimjobs.core.configuration.document.definitions import BUILT_IN_DEFAULT
from slimjobs.core.configuration.document.schedules import DeclaredSchedule
from slimjobs.core.decide.commands import Configure, DeclaredDefinition
from slimjobs.core.decide.definitions import decide_configuration, decide_discovery
from slimjobs.core.machine.leader.timetable_cache import TimetableCache
from slimjobs.core.ports import FoundDefinition
from slimjobs.eventlog.events.definitions import Definition, Source
from slimjobs.eventlog.events.record import Event
from tests.core.decide.support.log_builder import LogBuilder

ONE, TWO = Definition(command=("one",)), Definition(command=("two",), number_parallel_job=2)


class Cluster:
    """A log, into which the configuration and the CronJobs found in the cluster are put."""

    def __init__(self) -> None:
        self.log = LogBuilder()
        self.configure()

    def configure(self, schedules=None, **definitions: Definition) -> None:
        declared = {name: DeclaredDefinition(each, Source.CONFIGURATION) for name, each in definitions.items()}
        command = Configure(
            {"default": DeclaredDefinition(BUILT_IN_DEFAULT, Source.BUILT_IN)} | declared, schedules or {}
        )
        decision = decide_configuration(self.log.state, command, TimetableCache(), self.log.now)
        self.log.append(decision.events)

    def find(self, *found: FoundDefinition) -> tuple[Event, ...]:
        events = decide_discovery(self.log.state, found, TimetableCache(), "UTC", self.log.now)
        return self.log.append(events)

    def in_force(self, name: str) -> tuple[Source, Definition] | None:
        number = self.log.state.current.get(name)
        return (
            None if number is None else (lambda each: (each.source, each.definition))(self.log.state.versions[number])
        )


def valid(name: str, definition: Definition = ONE, *schedules: DeclaredSchedule) -> FoundDefinition:
    return FoundDefinition(name, definition, schedules)
