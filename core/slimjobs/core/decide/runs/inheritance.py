"""What a follow-up or an item of a group takes over from its parent."""

from __future__ import annotations

from functools import lru_cache
from typing import Final

from msgspec.structs import replace

from slimjobs.core.configuration.fields.parameters import MAX_PARAMETERS
from slimjobs.core.decide.commands import RunRequest
from slimjobs.eventlog.events.definitions import Definition, Overrides, ParameterValue
from slimjobs.projections.runs.parameters import parameter_values, showable_names, withheld_names
from slimjobs.projections.state import QueuedRun, Run

# The items of a group share the objects of their inherited values, of which there can be 200,000.
_shared_value: Final = lru_cache(MAX_PARAMETERS)(ParameterValue)


def inherit(
    request: RunRequest, definition: Definition, parent: RunRequest | QueuedRun | Run, parent_definition: Definition
) -> RunRequest:
    """The request with its parent's instant, and the parent's value of each parameter that `definition` declares too.

    The parent's defaults count as its values, and the request's own values win. A value that the parent hides stays
    hidden. The result must still be checked.
    """
    overrides = request.overrides
    if definition.parameters and (offered := parameter_values(parent_definition, parent.overrides)):
        names = offered.keys() & {each.name for each in definition.parameters}
        values = {name: _shared_value(name, offered[name]) for name in names}
        values.update((each.name, each) for each in overrides.parameters or ())
        own = {each.name for each in overrides.parameters or ()}
        hidden = (names - own - showable_names(parent_definition, parent.overrides)) | withheld_names(overrides)
        parameters = tuple(values[name] for name in sorted(values)) or None
        overrides = withhold(replace(overrides, parameters=parameters), hidden, definition)
    return replace(request, overrides=overrides, scheduled_at=parent.scheduled_at, scheduled_date=parent.scheduled_date)


def withhold(overrides: Overrides, hidden: set[str], definition: Definition) -> Overrides:
    """Keep these parameters hidden in a run of this definition. `showable` is set only if that makes a difference."""
    shown = {each.name for each in definition.parameters if each.shown}
    return replace(overrides, showable=tuple(sorted(shown - hidden)) if shown & hidden else None)
