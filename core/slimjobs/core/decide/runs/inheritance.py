"""What a follow-up or an item of a group takes over from its parent."""

from __future__ import annotations

from functools import lru_cache
from typing import Final

from msgspec.structs import replace

from slimjobs.core.configuration.fields.parameters import MAX_PARAMETERS
from slimjobs.core.decide.commands import RunRequest
from slimjobs.eventlog.events.definitions import Definition, ParameterValue
from slimjobs.projections.runs.parameters import parameter_values
from slimjobs.projections.state import QueuedRun, Run

# The items of a group share the objects of their inherited values, of which there can be 200,000.
_shared_value: Final = lru_cache(MAX_PARAMETERS)(ParameterValue)


def inherit(
    request: RunRequest, definition: Definition, parent: RunRequest | QueuedRun | Run, parent_definition: Definition
) -> RunRequest:
    """The request with its parent's instant, and the parent's value of each parameter that `definition` declares too.

    The parent's defaults count as its values, and the request's own values win. The result must still be checked.
    """
    overrides = request.overrides
    if definition.parameters and (offered := parameter_values(parent_definition, parent.overrides)):
        names = offered.keys() & {each.name for each in definition.parameters}
        values = {name: _shared_value(name, offered[name]) for name in names}
        values.update((each.name, each) for each in overrides.parameters or ())
        overrides = replace(overrides, parameters=tuple(values[name] for name in sorted(values)) or None)
    return replace(request, overrides=overrides, scheduled_at=parent.scheduled_at, scheduled_date=parent.scheduled_date)
