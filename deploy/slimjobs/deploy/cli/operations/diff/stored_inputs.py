"""Reads a service's definitions and schedules back from its responses, so that the leader's rules can check them.

The readers are those of the configuration. Their errors are ignored: the service has accepted these values, and only
hidden ones or those of a newer version can be unreadable.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import msgspec

from slimjobs.core.audit.refused_schedules import AuthorRole, ScheduleInput
from slimjobs.core.configuration.fields import job_fields
from slimjobs.core.configuration.fields.rendering import render_definition
from slimjobs.core.configuration.readers import JsonObject, known_keys
from slimjobs.core.json.relaxed import RelaxedDocument
from slimjobs.deploy.cli.client import Row
from slimjobs.eventlog.events.definitions import Definition, Overrides, ParameterValue, Source
from slimjobs.eventlog.events.roles import EXTERNAL_OWNER, Rights


def stored_definition(shown: Row, proposed: Definition | None, viewer: Rights) -> Definition:
    """A job's definition. A field that looks unchanged is taken from `proposed`, which also has its hidden parts."""
    values = _read(shown, job_fields.DEFINITION_FIELDS)
    if proposed is not None:
        as_shown = msgspec.json.decode(msgspec.json.encode(render_definition(proposed, viewer)))
        for field in job_fields.DEFINITION_FIELDS:
            if shown.get(field.key) == as_shown[field.key]:
                values[field.name] = getattr(proposed, field.name)
    return Definition(**values)


def stored_schedule(row: Row, viewer: Rights) -> ScheduleInput:
    """A schedule. A hidden parameter has the value None, which passes every check of values."""
    values = _read({**row, "Parameters": None}, job_fields.RECURRING_FIELDS)
    parameters = tuple(ParameterValue(name, value) for name, value in (row.get("Parameters") or {}).items())
    overrides = Overrides(**values, parameters=parameters or None)
    return ScheduleInput(row["Name"], row.get("Alias") or row["Id"], overrides, _possible_roles(row, viewer))


def has_hidden_values(schedule: ScheduleInput) -> bool:
    return any(each.value is None for each in schedule.overrides.parameters or ())


def _possible_roles(row: Row, viewer: Rights) -> tuple[AuthorRole, ...]:
    """Only administrators see the `Owner`. It names an administrator in the same way as a caller with another role."""
    if row["Source"] != Source.API:
        return (AuthorRole.ADMIN,)
    if not viewer.is_admin:
        return tuple(AuthorRole)
    if row.get("Owner") == EXTERNAL_OWNER:
        return (AuthorRole.EXTERNAL,)
    return (AuthorRole.ADMIN, AuthorRole.OTHER) if row.get("Owner") else (AuthorRole.ADMIN,)


def _read(row: Row, fields: Sequence[job_fields.JobField]) -> dict[str, Any]:
    present = {field.key: row[field.key] for field in fields if row.get(field.key) is not None}
    document = RelaxedDocument(msgspec.json.encode(present))
    return job_fields.read_fields(JsonObject(document.root, known_keys(*present)), fields)
