"""An event as users see it, in REST and on the command line: as a JSON object.

    {"Index": "7.0", "At": 1795557215058, "Cause": "internal", "Type": "RunEnqueued", "Job": "greet", "Id": ..., ...}

`Index` is the index of the entry and the position of the event in it. After `Type` come the fields of the event, with
the names that the configuration and REST use; empty ones are left out. So are fields from level 6 on that have their
default, unless `added` declares otherwise.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import cache
from typing import Any, Final, NamedTuple

import msgspec

from slimjobs.core.configuration.fields.rendering import redact, render_hook, render_parameters, render_variable
from slimjobs.core.node.event_feed.cursor import Cursor
from slimjobs.core.node.event_feed.fields import field_name
from slimjobs.core.redaction import redacted
from slimjobs.eventlog.events import causes
from slimjobs.eventlog.events.actors import Actor
from slimjobs.eventlog.events.definitions import Definition, EnvironmentVariable, Overrides
from slimjobs.eventlog.events.levels import addition_of
from slimjobs.eventlog.events.record import Event, Record, type_name
from slimjobs.eventlog.events.roles import ADMINISTRATOR, Rights
from slimjobs.eventlog.events.runs import RUN_ID_BYTES, RunAdmitted, RunId, run_id_text, unpack_ids

_EMPTY: Final[tuple[object, ...]] = (None, "", {})

EventJson = dict[str, Any]  # JSON, for which Python has no exact type
_Renderer = Callable[[Any, Rights], Any]


class _Field(NamedTuple):
    attribute: str
    name: str  # for users
    render: _Renderer | None  # None for a plain text or number
    hidden_values: tuple[object, ...]


def render_event(cursor: Cursor, record: Record, event: Event, job: str | None, *, viewer: Rights) -> EventJson:
    """An event of a record, and of this job if it has one.

    Only administrators see the values of variables, pod templates, names of Secrets, actors, and causes other than
    `external`. Any role sees an operator's note, and the alias of a schedule.
    """
    fields: EventJson = {"Index": str(cursor), "At": record.at}
    if viewer.is_admin or record.cause == causes.EXTERNAL:
        fields["Cause"] = record.cause
    fields["Type"] = type_name(event)
    if job is not None:
        fields["Job"] = job
    _add_fields(fields, event, viewer)
    # An admission shares the record of the request that made it possible, but nobody requested it.
    if viewer.is_admin and type(event) is not RunAdmitted and (actor := record.actor_at(cursor.position)) is not None:
        fields["Actor"] = actor_fields(actor)
    return fields


def actor_fields(actor: Actor) -> EventJson:
    """An actor as a JSON object, without its empty fields. For administrators only."""
    fields: EventJson = {}
    _add_fields(fields, actor, ADMINISTRATOR)
    return fields


def _add_fields(fields: EventJson, struct: msgspec.Struct, viewer: Rights) -> None:
    for field, name, render, hidden_values in _fields_of(type(struct)):
        value = getattr(struct, field)
        if value in hidden_values:
            continue
        if render is not None:
            value = render(value, viewer)
        if value not in _EMPTY:
            fields[name] = value


@cache
def _fields_of(kind: type[msgspec.Struct]) -> tuple[_Field, ...]:
    return tuple(
        _Field(
            field.name,
            field_name(kind, field.name),
            _RENDERERS.get(field.name, None if field.type in (int, str, bool) else _render),
            (field.default,) if (addition := addition_of(kind, field.name)) and addition.is_hidden_at_default else (),
        )
        for field in msgspec.structs.fields(kind)
    )


def _render(value: Any, viewer: Rights) -> Any:
    match value:
        case EnvironmentVariable(name, text):
            # The spelling of Kubernetes and of the other routes.
            rendered = {"name": name, "value": text, "valueFrom": render_variable(value).value_from}
            return {key: each for key, each in rendered.items() if each is not None}
        case msgspec.Struct():
            fields: EventJson = {}
            visible = redact(value) if isinstance(value, Definition | Overrides) and not viewer.is_admin else value
            _add_fields(fields, visible, viewer)
            if isinstance(value, Definition) and value.pod_template is not None and not viewer.is_admin:
                del fields["Args"]  # redacted, not empty
            return fields
        case tuple():
            return [_render(each, viewer) for each in value]
        case bytes():
            return _id(value, viewer) if len(value) == RUN_ID_BYTES else value.hex()
        case _:
            return value


def _id(value: bytes | None, _: Rights) -> str | None:
    return None if value is None else run_id_text(RunId(value))


def _if_true(value: bool, _: Rights) -> bool | None:
    return value or None


def _if_admin(value: msgspec.Struct | None, viewer: Rights) -> object:
    return _render(value, viewer) if viewer.is_admin else None


def _output(value: bytes, _: Rights) -> str:
    return value.decode(errors="replace")


def _ids(value: tuple[RunId, ...] | bytes, _: Rights) -> list[str]:
    return list(map(run_id_text, unpack_ids(value) if isinstance(value, bytes) else value))


def _document(value: bytes | None, _: Rights) -> msgspec.Raw | None:
    return None if value is None else msgspec.Raw(value)


_RENDERERS: Final[Mapping[str, _Renderer]] = {
    "run": _id,
    "runs": _ids,
    "schedule": _id,
    "retry_of": _id,
    "declared": _if_true,
    "skipped": lambda counts, _: list(counts) or None,
    "requeues": _if_true,
    "replace_queued": _if_true,
    "catches_up": _if_true,
    "range_to_sunday": _if_true,
    "parameters": lambda parameters, _: msgspec.to_builtins(render_parameters(parameters)) if parameters else None,
    "hook": lambda hook, _: None if hook is None else msgspec.Raw(msgspec.json.encode(render_hook(hook))),  # also {}
    "pod_template": _document,
    "job_metadata": _document,
    "container": _document,
    "pod_failure_policy": _document,
    "detail": redacted,
    "error": redacted,
    "note": lambda note, viewer: note if viewer.has_role else None,
    "run_ids": lambda ids, viewer: list(ids) if ids and viewer.has_role else None,  # some may be private
    "by_id": lambda run, viewer: run if viewer.is_admin else None,
    "last_failure": _if_admin,
    "neighbour": _if_admin,
    "alias": lambda alias, viewer: alias if viewer.has_role else None,
    "warning": lambda warning, viewer: warning if viewer.is_admin else None,
    "cpu_ms": lambda cpu_ms, _: None if cpu_ms is None else cpu_ms / 1000,
    "output": _output,
    "result": _output,
    "keep_result": _if_true,
    "finishes_on_stop": _if_true,
    "min_hold_seconds": _if_true,
    "may_have_started": _if_true,
    "keep_succeeded_output_bytes": _if_true,
    "owner": lambda owner, viewer: owner if viewer.is_admin else None,
    "administrator": lambda name, viewer: name if viewer.is_admin else None,
    "author": lambda author, viewer: author if viewer.is_admin else None,  # the kind of an actor
}
