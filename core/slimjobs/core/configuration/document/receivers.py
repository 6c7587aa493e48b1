"""Checks the jobs that receive notifications. It is imported only when a webhook has `Job`.

These rules apply to a configuration, and again to the definitions in force when a notification is delivered. The two
can differ: each node has its own webhooks, and a CronJob may name one at any time.

`receivers` maps the name of each such webhook to its job.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import partial

from slimjobs.core.configuration.fields.follow_ups import FollowUpError, shortest_path, started_jobs, visibility_error
from slimjobs.eventlog.events.definitions import Definition, Visibility

DefinitionLookup = Callable[[str], Definition | None]


def receiver_error(job: str, definition_of: DefinitionLookup, receivers: Mapping[str, str]) -> str:
    """Why this job cannot receive any notification; empty if it can."""
    receiver = definition_of(job)
    for name in (job, *(receiver.group_of if receiver else ())):  # the items of a group get its variables
        if (definition := definition_of(name)) is None:
            return f"'{name}' is not defined"
        if definition.visibility is Visibility.PUBLIC:
            return f"'{name}' must be private, or external callers could read and forge its notifications"
        inherited = {each.name for each in receiver.parameters if each.default is not None} if receiver else ()
        if required := [each.name for each in definition.parameters if each.required and each.name not in inherited]:
            return f"'{name}' requires parameters, which a notification does not have: {', '.join(required)}"

    successors = partial(_successors, definition_of, receivers)
    for first in successors(job):
        if path := shortest_path(successors, first, job):
            return f"Notify, follow-ups and groups must not form a cycle: {' -> '.join((job, *path))}"
    return ""


def _successors(definition_of: DefinitionLookup, receivers: Mapping[str, str], job: str) -> Iterator[str]:
    """The jobs that a run of this one may start: its follow-ups, its items and the receivers in its `Notify`."""
    if (definition := definition_of(job)) is not None:
        yield from started_jobs(definition)
        yield from (receivers[each.webhook] for each in definition.notify if each.webhook in receivers)


def relays(with_faults: Iterable[str], definition_of: DefinitionLookup, receivers: Mapping[str, str]) -> set[str]:
    """The jobs that run because of a message about faults. `with_faults` has the names of the webhooks with `Faults`.

    No webhook with `Job` gets the faults of a relay. The run for that message could fail too, and cause the next one.
    """
    found = [receivers[name] for name in with_faults if name in receivers]
    for job in found:
        found += set(_successors(definition_of, receivers, job)).difference(found)
    return set(found)


def public_sender_errors(
    definitions: Mapping[str, Definition], receivers: Mapping[str, str]
) -> Iterator[FollowUpError]:
    """An error for each public job that notifies a receiver without `AllowPublicParents`."""
    for job, sender in definitions.items():
        for name in (receivers.get(each.webhook, "") for each in sender.notify):
            if name in definitions and (error := visibility_error(sender, name, definitions[name])):
                yield FollowUpError(job, "Notify", error)
