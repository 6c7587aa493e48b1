"""The creation of a run's object, with the caller's input still packed.

Many creations can be in flight. Each is unpacked only when the node has the memory to carry it out.
"""

from __future__ import annotations

import msgspec
from msgspec.structs import replace

from slimjobs.core import ports
from slimjobs.core.decide.overrides.external import has_input
from slimjobs.eventlog.events.definitions import Overrides, Visibility
from slimjobs.projections.runs.effective import effective
from slimjobs.projections.runs.inputs import unpack_input
from slimjobs.projections.runs.parameters import parameter_variables


class PackedCreate(msgspec.Struct, frozen=True):
    job: ports.Job
    """The job without the run's input."""
    input: bytes = b""
    """The run's packed input. It is the same object as in `State.inputs`, so it takes no further memory."""
    is_declared: bool = False
    """The input is that of a declared schedule, not of a caller."""
    has_owner: bool = False
    """A caller with limited rights chose the input."""

    def unpack(self) -> ports.Create:
        overrides, path = unpack_input(self.input)
        definition = effective(self.job.definition, overrides)
        chosen = Overrides() if self.is_declared else overrides
        if self.has_owner and not self.is_declared and (path or has_input(overrides)):
            # Marking the job as public makes its pod untrusted. Otherwise the owner could use its input to act with the
            # rights that the pod's address has.
            definition = replace(definition, visibility=Visibility.PUBLIC)
        # Parameters come first, so that other variables can refer to them. They are never expanded, whoever wrote them.
        if variables := parameter_variables(definition, overrides):
            definition = replace(definition, environments=(*variables, *definition.environments))
            chosen = replace(chosen, environments=(*variables, *(chosen.environments or ())))
        return ports.Create(replace(self.job, path=path, definition=definition, chosen=chosen))


PlannedEffect = (
    PackedCreate
    | ports.Release
    | ports.Expire
    | ports.Delete
    | ports.GiveUp
    | ports.Stop
    | ports.StopSidecars
    | ports.LiftGate
)
