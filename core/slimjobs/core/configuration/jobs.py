"""Reads the whole jobs configuration, from the variable or the file, or reports all that is wrong with it."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Final, TypeVar

import msgspec

from slimjobs.core.configuration.definitions import BUILT_IN_DEFAULT, read_definition
from slimjobs.core.configuration.follow_ups import follow_up_errors
from slimjobs.core.configuration.groups import group_errors
from slimjobs.core.configuration.names import (
    DEFAULT,
    dependency_name_error,
    job_name_error,
    pool_name_error,
    unknown_pool_error,
)
from slimjobs.core.configuration.readers import IntegerReader, JsonObject, Reader, known_keys
from slimjobs.core.configuration.schedules import DeclaredSchedule, read_schedules
from slimjobs.core.configuration.services import Service, read_service
from slimjobs.core.configuration.webhooks import Webhook, read_webhooks, report_unknown_webhooks
from slimjobs.core.json.relaxed import ConfigurationProblem, RelaxedDocument
from slimjobs.core.json.tree import JsonLocation, JsonMembers
from slimjobs.eventlog.events.definitions import Definition, Source
from slimjobs.eventlog.events.names import lower_case

T = TypeVar("T")

KEYS: Final = known_keys("Configurations", "Schedules", "Dependencies", "Webhooks", "Pools")

MAX_POOLS: Final = 200


class Configuration(msgspec.Struct, frozen=True):
    """What may be run and when, by lower-cased name. `definitions` always has `default`, by default the built-in one.

    A schedule's name needs no definition of its own: like a trigger, it falls back to `default`.
    """

    definitions: Mapping[str, Definition]
    schedules: Mapping[str, tuple[DeclaredSchedule, ...]] = {}
    services: Mapping[str, Service] = {}
    default_is_built_in: bool = True
    webhooks: Mapping[str, Webhook] = {}
    pools: Mapping[str, int] = {}

    def source_of(self, name: str) -> Source:
        """Where the definition of this name comes from."""
        return Source.BUILT_IN if name == DEFAULT and self.default_is_built_in else Source.CONFIGURATION


EMPTY: Final = Configuration({DEFAULT: BUILT_IN_DEFAULT})
BLANK: Final = "the configuration is empty; to configure no jobs, use {}"


class ConfigurationResult(msgspec.Struct, frozen=True):
    """The configuration, or None and every problem in the order of the text."""

    configuration: Configuration | None
    problems: tuple[ConfigurationProblem, ...] = ()


def read_configuration(source: str | bytes) -> ConfigurationResult:
    """Read the configuration from this text, or from these bytes."""
    # A file that is being written, or whose writer failed, is empty. Accepting it would remove every job.
    if not source.strip():
        return ConfigurationResult(None, (ConfigurationProblem("$", 0, 0, BLANK),))
    document = RelaxedDocument(source)
    sections = JsonObject(document.root, KEYS)
    webhooks = sections.get("Webhooks", read_webhooks) or {}
    pools = sections.get("Pools", _by_name(_read_slots, pool_name_error)) or {}
    if len(pools) > MAX_POOLS:
        sections.members["Pools"].error(f"there can be at most {MAX_POOLS} pools, not {len(pools)}")

    def read_job(location: JsonLocation) -> Definition:
        definition = read_definition(location)
        report_unknown_webhooks(location, definition.notify, webhooks)
        if error := unknown_pool_error(definition.pool, pools):
            next(each for key, each in location.members() if key.casefold() == "pool").error(error)
        return definition

    definitions = sections.get("Configurations", _by_name(read_job, job_name_error)) or {}
    if definitions:
        _check_follow_ups(sections.members["Configurations"], definitions)
    configuration = Configuration(
        definitions={DEFAULT: BUILT_IN_DEFAULT} | definitions,
        schedules=sections.get("Schedules", _by_name(read_schedules, job_name_error)) or {},
        services=sections.get("Dependencies", _by_name(read_service, dependency_name_error)) or {},
        default_is_built_in=DEFAULT not in definitions,
        webhooks={name: webhook for name, webhook in webhooks.items() if webhook is not None},
        pools=pools,
    )
    problems = sorted(document.problems, key=lambda problem: (problem.line, problem.column))
    if document.unlisted:
        problems.append(ConfigurationProblem("$", 0, 0, f"and {document.unlisted} more problems"))
    return ConfigurationResult(None if problems else configuration, tuple(problems))


# A follow-up must be defined in this configuration. A CronJob may be deleted at any time, and a misspelt name would
# silently run Default.
def _check_follow_ups(section: JsonLocation, definitions: Mapping[str, Definition]) -> None:
    locations = {lower_case(name): member for name, member in reversed(list(section.members()))}
    for job, key, text in (*follow_up_errors(definitions, definitions), *group_errors(definitions)):
        for name, member in locations[job].members():
            if name.casefold() == key.lower():
                member.error(text)


def _read_slots(location: JsonLocation) -> int:
    """The slots of a pool. An invalid one has 0, so that its jobs are not reported too."""
    if not isinstance(location.value, JsonMembers):
        location.expected('an object such as {"Slots": 5}')
        return 0
    return JsonObject(location, known_keys("Slots")).require("Slots", IntegerReader(1)) or 0


def _by_name(reader: Reader[T], name_error: Callable[[str], str | None]) -> Reader[dict[str, T]]:
    """A reader for an object whose keys are names. They are converted to lower case, and must be unique."""

    def read(location: JsonLocation) -> dict[str, T]:
        values: dict[str, T] = {}
        for key, member in location.members():
            name = lower_case(key)
            if (error := name_error(name)) is not None:
                member.error(error, at_key=True)
            value = reader(member)
            if name in values:
                member.error(f"'{name}' is given twice (names are not case-sensitive)", at_key=True)
            elif value is not None and error is None:
                values[name] = value
        return values

    return read
