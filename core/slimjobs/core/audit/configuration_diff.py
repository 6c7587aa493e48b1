"""Compares two sets of declared jobs, schedules and pools, for `slimjobs diff`.

Both sides are compared in the JSON form of the status route. That is all that a service tells, and it also works for a
service of another version. Kinds, actions and fields have the names that `slimjobs changes` gives them.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator, Mapping
from typing import Any, Final, NamedTuple

import msgspec

from slimjobs.core.configuration.document.jobs import Configuration
from slimjobs.core.configuration.document.schedules import STARTING_DEADLINE_SECONDS
from slimjobs.core.configuration.fields.rendering import render_definition, render_overrides
from slimjobs.core.configuration.fields.webhooks import JobWebhook
from slimjobs.core.decide.schedules.management import with_declared_ids
from slimjobs.core.json.leaves import changed_leaves, leaves
from slimjobs.eventlog.events.definitions import Definition, Source
from slimjobs.eventlog.events.roles import ADMINISTRATOR, Rights
from slimjobs.eventlog.events.schedules import ConcurrencyPolicy, schedule_id_text

HIDDEN: Final = "(hidden)"
_SHOWN_WEBHOOK_KEYS: Final = ("Format", "Faults", "OutputLines", "Job")


class Subject(NamedTuple):
    """What is declared. A schedule's name is its id, which follows from its job and its alias, or else its keys."""

    kind: str
    job: str
    name: str


Declarations = dict[Subject, Mapping[str, Any]]


class FieldDifference(msgspec.Struct, frozen=True, rename={"field": "Field", "before": "From", "after": "To"}):
    field: str
    before: object
    after: object


class Difference(msgspec.Struct, rename="pascal"):
    """A subject that would be `Added`, `Changed` or `Removed`."""

    kind: str
    job: str
    name: str
    action: str
    fields: list[FieldDifference]
    consequences: list[str] = []
    alias: str | msgspec.UnsetType = msgspec.UNSET


class _Secret:
    """A value that is compared, but never printed."""

    def __init__(self, value: object) -> None:
        self.value = value

    def __eq__(self, other: object) -> bool:
        return isinstance(other, _Secret) and self.value == other.value


def _plain(rendered: object) -> Any:
    return msgspec.json.decode(msgspec.json.encode(rendered))


DEFINITION_DEFAULTS: Final[Mapping[str, Any]] = _plain(render_definition(Definition(), ADMINISTRATOR))
_DEFAULTS: Final[Mapping[str, Mapping[str, Any]]] = {
    "Definition": {"Source": Source.CONFIGURATION.value, **DEFINITION_DEFAULTS},
    "Pool": {"MinHoldSeconds": 0},
    "Schedule": {
        "Source": Source.CONFIGURATION.value,
        "Concurrency": ConcurrencyPolicy.ALLOW.value,
        "StartingDeadlineSeconds": STARTING_DEADLINE_SECONDS,
    },
    "Webhook": {"Faults": False, "OutputLines": 0},
}


def stored_declarations(configuration: Configuration, time_zone: str, viewer: Rights) -> Declarations:
    """What a service with this configuration would store, as far as the viewer would see it."""
    declared: Declarations = {
        Subject("Pool", "", name): {"Slots": pool.slots, "MinHoldSeconds": pool.min_hold_seconds}
        for name, pool in configuration.pools.items()
    }
    for name, definition in configuration.definitions.items():
        keys = {"Source": configuration.source_of(name), **render_definition(definition, viewer)}
        declared[Subject("Definition", name, name)] = _plain(keys)
    plans = {job: [each.plan(time_zone) for each in schedules] for job, schedules in configuration.schedules.items()}
    for schedule, (job, plan) in with_declared_ids(Source.CONFIGURATION, plans):
        keys = {
            "Alias": plan.alias or None,
            "Expression": plan.expression,
            "TimeZone": plan.time_zone,
            "NotBefore": plan.not_before,
            "NotAfter": plan.not_after,
            "Concurrency": plan.concurrency,
            "StartingDeadlineSeconds": plan.starting_deadline_seconds,
            **render_overrides(plan.overrides, viewer),
        }
        declared[Subject("Schedule", job, schedule_id_text(schedule))] = _plain(keys)
    return declared


def all_declarations(configuration: Configuration, time_zone: str) -> Declarations:
    """Like `stored_declarations`, plus the webhooks and dependencies, which each node takes from its own file."""
    declared = stored_declarations(configuration, time_zone, ADMINISTRATOR)
    for name, webhook in configuration.webhooks.items():
        if isinstance(webhook, JobWebhook):
            target = {"Job": webhook.job}
        else:
            credentials = {each.key: each.text for each in (webhook.url, webhook.secret) if each is not None}
            target = {**credentials, "Format": webhook.format.value}
        declared[Subject("Webhook", "", name)] = {
            **target,
            "Faults": list(webhook.faults) if isinstance(webhook.faults, tuple) else webhook.faults,
            "OutputLines": webhook.output_lines,
        }
    for name, service in configuration.services.items():
        declared[Subject("Dependency", "", name)] = {
            "Command": list(service.command),
            "ReadyPort": service.ready_port,
            "ReplicasAtStart": service.replicas_at_start,
            "TimeoutSecondBeforeSetReplicasMin": service.sleep_after_seconds,
        }
    return declared


def compare_declarations(before: Declarations, after: Declarations) -> Iterator[Difference]:
    """The differences, job by job. What is added or removed has only the fields that differ from their defaults."""
    for subject in sorted({*before, *after}, key=lambda each: (each.job, each.kind, each in after, each.name)):
        defaults = _DEFAULTS.get(subject.kind, {})
        old, new = {**defaults, **before.get(subject, {})}, {**defaults, **after.get(subject, {})}
        action = "Removed" if subject not in after else "Changed" if subject in before else "Added"
        keys = {**after.get(subject, {}), **before.get(subject, {})}
        if action == "Changed" and json.dumps([*map(old.get, keys)]) == json.dumps([*map(new.get, keys)]):
            continue  # for thousands of jobs, this is much faster than a comparison of each key
        fields = [field for key in keys for field in _compare_key(subject.kind, key, old.get(key), new.get(key))]
        alias = new.get("Alias") or old.get("Alias") or msgspec.UNSET
        if action != "Changed":
            absent = "before" if action == "Added" else "after"
            fields = [msgspec.structs.replace(each, **{absent: None}) for each in fields]
        if fields or action != "Changed":
            yield Difference(*subject, action, fields, alias=alias)


def _compare_key(kind: str, key: str, before: object, after: object) -> list[FieldDifference]:
    if json.dumps(before) == json.dumps(after):
        return []
    old, new = _mark_secrets(kind, key, before), _mark_secrets(kind, key, after)
    # If no leaf differs, the order does. It matters for variables, parameters and containers.
    changed = list(changed_leaves(dict(leaves(key, old)), dict(leaves(key, new)))) or [(key, old, new)]
    return [FieldDifference(*msgspec.to_builtins(each, enc_hook=lambda _: HIDDEN)) for each in changed]


# A job gets its parameters as variables, so their values are hidden too.
def _mark_secrets(kind: str, key: str, value: Any) -> object:
    if value is None:
        return None
    if kind == "Webhook" and key not in _SHOWN_WEBHOOK_KEYS:  # a secret may be written where its file's name belongs
        return _Secret(value)
    if key == "Parameters" and kind == "Schedule":
        return {name: _Secret(each) for name, each in value.items()}
    if key == "Parameters":
        return {name: _mark_key(each, "Default") for name, each in value.items()}
    if key == "Environments":
        return _mark_variables(value)
    if key == "PodTemplate":  # a probe's headers have values too
        return _mark_key(_mark_key(value, "value"), "env", _mark_variables)
    return value


def _mark_variables(value: object) -> object:
    """Only Kubernetes validates a PodTemplate, so a variable may have another form, such as `NAME=value`."""
    if isinstance(value, list):
        return list(map(_mark_variables, value))
    if isinstance(value, str) and "=" not in value:  # a label such as `env: staging`
        return value
    is_variable = isinstance(value, dict) and value.keys() <= {"name", "value", "valueFrom"}
    return _mark_key(value, "value") if is_variable else _Secret(value)


def _mark_key(value: object, secret: str, mark: Callable[[object], object] = _Secret) -> object:
    """A copy of `value` in which `mark` is applied to the value of every key named `secret`, at any depth."""
    if isinstance(value, dict):
        return {key: mark(each) if key == secret else _mark_key(each, secret, mark) for key, each in value.items()}
    return [_mark_key(each, secret, mark) for each in value] if isinstance(value, list) else value
