"""Reads the whole jobs configuration, from one text or several, or reports all that is wrong with it.

A parsed text takes about twenty times its size, so only one is kept at a time. The references between names are checked
when all are read. A text with such an error is parsed again, to find its line.

A reload parses only the texts that have changed. It takes the others' declarations from the previous configuration.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, Final, NamedTuple

import msgspec

from slimjobs.core.configuration.document.definitions import BUILT_IN_DEFAULT, read_definition
from slimjobs.core.configuration.document.empty_args import EMPTY_ARGS, without_needless_mark
from slimjobs.core.configuration.document.groups import group_errors
from slimjobs.core.configuration.document.schedules import DeclaredSchedule, read_schedules
from slimjobs.core.configuration.document.services import Service, read_service
from slimjobs.core.configuration.document.texts import ConfigurationText, ReserveMemory, reserve_nothing
from slimjobs.core.configuration.fields.follow_ups import follow_up_errors
from slimjobs.core.configuration.fields.webhooks import (
    MAX_WEBHOOKS,
    Webhooks,
    read_webhooks,
    receiving_jobs,
    unknown_webhook_errors,
)
from slimjobs.core.configuration.names import (
    DEFAULT,
    dependency_name_error,
    job_name_error,
    pool_name_error,
    unknown_pool_error,
)
from slimjobs.core.configuration.nearest import did_you_mean
from slimjobs.core.configuration.readers import IntegerReader, JsonObject, Reader, known_keys
from slimjobs.core.json.relaxed import MAX_CHARACTERS, MAX_PROBLEMS, ConfigurationProblem, RelaxedDocument
from slimjobs.core.json.tree import JsonLocation, JsonMembers
from slimjobs.eventlog.events.definitions import Definition, Source
from slimjobs.eventlog.events.names import lower_case
from slimjobs.eventlog.plural import plural
lazy from slimjobs.core.configuration.document.receivers import public_sender_errors, receiver_error

IGNORED_KEYS: Final = r"^(x-|\$schema$)"
"""Top-level keys that hold YAML's anchors, or tell an editor where the schema is."""

MAX_POOLS: Final = 200
MAX_HOLD_SECONDS: Final = 86_400
MAX_HOLDS: Final = 10_000
"""The slots of all pools with `MinHoldSeconds` together. The state may have to keep a time for each."""


class DeclaredPool(NamedTuple):
    """An entry of `Pools`."""

    slots: int
    min_hold_seconds: int = 0


class Configuration(msgspec.Struct, frozen=True):
    """What may be run and when, by lower-cased name. `definitions` always has `default`, by default the built-in one.

    A schedule's name needs no definition of its own: like a trigger, it falls back to `default`.
    """

    definitions: Mapping[str, Definition]
    schedules: Mapping[str, tuple[DeclaredSchedule, ...]] = {}
    services: Mapping[str, Service] = {}
    default_is_built_in: bool = True
    webhooks: Webhooks = {}
    pools: Mapping[str, DeclaredPool] = {}

    def source_of(self, name: str) -> Source:
        """Where the definition of this name comes from."""
        return Source.BUILT_IN if name == DEFAULT and self.default_is_built_in else Source.CONFIGURATION


EMPTY: Final = Configuration({DEFAULT: BUILT_IN_DEFAULT})
BLANK: Final = "the configuration is empty; to configure no jobs, use {}"
MISNAMED_YAML: Final = "this is YAML, which is read only from a file whose name ends in .yaml or .yml"


class TextOutline(NamedTuple):
    """What a valid text declares. The values are in the configuration, so keeping an outline takes little memory."""

    size: int
    names: tuple[tuple[str, ...], ...]
    """The names in each section, in the order of `_SECTION_READERS`."""


class ConfigurationResult(msgspec.Struct, frozen=True):
    """The configuration, or None and every problem in the order of the text.

    `advice` is about how a valid configuration is written, such as a YAML key without a value.
    """

    configuration: Configuration | None
    problems: tuple[ConfigurationProblem, ...] = ()
    advice: tuple[ConfigurationProblem, ...] = ()
    outlines: Mapping[bytes, TextOutline] = {}
    """By their digests, the texts that a later `read_texts` need not parse."""

    @classmethod
    def failure(cls, text: str) -> ConfigurationResult:
        """The result with one problem, which has no position."""
        return cls(None, (ConfigurationProblem("$", 0, 0, text),))


def read_configuration(source: str | bytes) -> ConfigurationResult:
    """Read the configuration from this JSON."""
    return read_texts([ConfigurationText(source)])


def read_texts(
    texts: Sequence[ConfigurationText],
    reserve: ReserveMemory = reserve_nothing,
    previous: ConfigurationResult | None = None,
) -> ConfigurationResult:
    """Read the configuration that these texts make up together. The result does not depend on `previous`."""
    collector = _Collector(reserve)
    for text in texts:
        if previous is None or not collector.reuse(text, previous):
            collector.add(text)
        if collector.size > MAX_CHARACTERS:
            break
    return collector.finish()


class _NameError(NamedTuple):
    """An error that depends on other names. `path` leads to it from the section that declares `name`."""

    section: str
    name: str
    path: tuple[str, ...]
    text: str


class _Collector:
    """The declarations and the problems of the texts so far."""

    def __init__(self, reserve: ReserveMemory) -> None:
        self._reserve = reserve
        self.size = 0
        self._sections: dict[str, dict[str, Any]] = {section: {} for section in _SECTION_READERS}
        self._origins: dict[tuple[str, str], ConfigurationText] = {}
        self._problems: list[ConfigurationProblem] = []
        self._advice: list[ConfigurationProblem] = []
        self._unlisted = 0
        self._knows_all_names = True
        self._outlines: dict[bytes, TextOutline] = {}

    def reuse(self, text: ConfigurationText, previous: ConfigurationResult) -> bool:
        """Take an unchanged text's declarations from the previous result. False if the text must be parsed."""
        digest = text.digest()
        outline = previous.outlines.get(digest)
        if outline is None or previous.configuration is None or self.size + outline.size > MAX_CHARACTERS:
            return False
        keys = [
            (section, name) for section, names in zip(_SECTION_READERS, outline.names, strict=True) for name in names
        ]
        if any(key in self._origins for key in keys):
            return False  # the error needs a line
        values = _sections_of(previous.configuration)
        for section, name in keys:
            self._origins[section, name] = text
            self._sections[section][name] = values[section][name]
        self.size += outline.size
        self._outlines[digest] = outline
        return True

    def add(self, text: ConfigurationText) -> None:
        document = text.parse(self._reserve)
        self.size += document.size
        if error := self._whole_text_error(text, document):
            document.problems, document.unlisted = [ConfigurationProblem("$", 0, 0, error)], 0
        else:
            sections = JsonObject(document.root, KEYS, IGNORED_KEYS)
            declared: dict[str, dict[str, Any]] = {section: {} for section in _SECTION_READERS}
            for section, location in sections.members.items():
                declared[section] = sections.get(section, _SECTION_READERS[section]) or {}
                self._declare(text, section, location, declared[section])
            # The configuration keeps neither advice nor a mark that another text's job makes needless.
            if not document.advice and not _has_empty_args(declared["Schedules"]):
                self._outlines[text.digest()] = TextOutline(document.size, tuple(map(tuple, declared.values())))
        self._knows_all_names &= not error and isinstance(document.root.value, JsonMembers)
        self._add_problems(text, document.problems, document.unlisted)
        advice = document.advice[: MAX_PROBLEMS - len(self._advice)]
        self._advice += (msgspec.structs.replace(each, file=text.name) for each in advice)

    def _whole_text_error(self, text: ConfigurationText, document: RelaxedDocument) -> str:
        # A file that is being written, or whose writer failed, is empty. Accepting it would remove its jobs.
        if not text.content.strip() or (text.may_be_yaml and document.root.value is None):
            return BLANK
        if document.size <= MAX_CHARACTERS < self.size:
            return f"with this file and all aliases, the configuration has more than {MAX_CHARACTERS} characters"
        return MISNAMED_YAML if document.problems and not text.may_be_yaml and text.looks_like_yaml else ""

    def _declare(self, text: ConfigurationText, section: str, location: JsonLocation, values: dict[str, Any]) -> None:
        for name, value in values.items():
            if (origin := self._origins.setdefault((section, name), text)) is text:
                self._sections[section][name] = value
            else:
                message = f"this name is also declared in {origin.name}; rename or remove one of the two"
                (_find(location, name) or location).error(message, at_key=True)

    def _add_problems(self, text: ConfigurationText, problems: list[ConfigurationProblem], unlisted: int) -> None:
        listed = problems[: MAX_PROBLEMS - len(self._problems)]
        self._problems += (msgspec.structs.replace(problem, file=text.name) for problem in listed)
        self._unlisted += unlisted + len(problems) - len(listed)

    def finish(self) -> ConfigurationResult:
        definitions = self._sections["Configurations"]
        if self._knows_all_names:
            self._report_name_errors()
        problems = sorted(self._problems, key=lambda problem: (problem.file, problem.line, problem.column))
        if self._unlisted:
            problems.append(
                ConfigurationProblem("$", 0, 0, f"and {self._unlisted} {plural(self._unlisted, 'more problem')}")
            )
        configuration = Configuration(
            definitions={DEFAULT: BUILT_IN_DEFAULT} | definitions,
            schedules={
                job: tuple(_for_job(each, definitions.get(job)) for each in schedules)
                for job, schedules in self._sections["Schedules"].items()
            },
            services=self._sections["Dependencies"],
            default_is_built_in=DEFAULT not in definitions,
            webhooks=self._sections["Webhooks"],
            pools=self._sections["Pools"],
        )
        if problems:
            return ConfigurationResult(None, tuple(problems))
        return ConfigurationResult(configuration, advice=tuple(self._advice), outlines=self._outlines)

    def _report_name_errors(self) -> None:
        by_text: dict[ConfigurationText, list[_NameError]] = {}
        for error in _name_errors(self._sections):
            by_text.setdefault(self._origins[error.section, error.name], []).append(error)
        for text, errors in by_text.items():
            document = text.parse(self._reserve)
            document.problems.clear()  # `add` has reported them
            for error in errors[:MAX_PROBLEMS]:
                # The key is not in the text if another key implied its value. That other key gets an error of its own.
                if (location := _find(document.root, error.section, *error.path)) is not None:
                    location.error(error.text)
            self._add_problems(text, document.problems, len(errors[MAX_PROBLEMS:]))


def _sections_of(configuration: Configuration) -> Mapping[str, Mapping[str, Any]]:
    return {
        "Configurations": configuration.definitions,
        "Schedules": configuration.schedules,
        "Dependencies": configuration.services,
        "Webhooks": configuration.webhooks,
        "Pools": configuration.pools,
    }


def _has_empty_args(schedules: Mapping[str, tuple[DeclaredSchedule, ...]]) -> bool:
    return any(each.overrides.args == EMPTY_ARGS for declared in schedules.values() for each in declared)


def _for_job(schedule: DeclaredSchedule, job: Definition | None) -> DeclaredSchedule:
    return msgspec.structs.replace(schedule, overrides=without_needless_mark(schedule.overrides, job))


def _name_errors(sections: Mapping[str, Mapping[str, Any]]) -> Iterator[_NameError]:
    definitions, pools, webhooks = sections["Configurations"], sections["Pools"], sections["Webhooks"]
    if len(pools) > MAX_POOLS:
        yield _NameError("Pools", [*pools][-1], (), f"there can be at most {MAX_POOLS} pools, not {len(pools)}")
    held = {name: pool.slots for name, pool in pools.items() if pool.min_hold_seconds}
    if (total := sum(held.values())) > MAX_HOLDS:
        largest = max(held, key=held.__getitem__)
        text = f"pools with MinHoldSeconds can have at most {MAX_HOLDS} slots together, not {total}"
        yield _NameError("Pools", largest, (largest, "Slots"), f"{text}; use fewer slots and a shorter time")
    if len(webhooks) > MAX_WEBHOOKS:
        yield _NameError("Webhooks", [*webhooks][-1], (), f"at most {MAX_WEBHOOKS} webhooks are allowed")
    for job, definition in definitions.items():
        for text in unknown_webhook_errors(definition.notify, webhooks):
            yield _NameError("Configurations", job, (job, "Notify"), text)
        if error := unknown_pool_error(definition.pool, pools):
            yield _NameError("Configurations", job, (job, "Pool"), error)
    # A follow-up must be defined in this configuration. A CronJob may be deleted at any time, and a misspelt name would
    # silently run Default.
    for job, key, text in (*follow_up_errors(definitions, definitions), *group_errors(definitions)):
        yield _NameError("Configurations", job, (job, key), text)
    if receivers := receiving_jobs(webhooks):
        yield from _receiver_errors(definitions, receivers)


def _receiver_errors(definitions: Mapping[str, Definition], receivers: Mapping[str, str]) -> Iterator[_NameError]:
    for webhook, job in receivers.items():
        if error := receiver_error(job, definitions.get, receivers):
            hint = "" if job in definitions else did_you_mean(job, definitions)
            yield _NameError("Webhooks", webhook, (webhook, "Job"), error + hint)
    for job, key, text in public_sender_errors(definitions, receivers):
        yield _NameError("Configurations", job, (job, key), text)


def _find(location: JsonLocation, key: str, *rest: str) -> JsonLocation | None:
    """The first value at these keys, in any case."""
    member = next((each for name, each in location.members() if name.casefold() == key.casefold()), None)
    return _find(member, *rest) if rest and member is not None else member


def _read_job_schedules(location: JsonLocation) -> tuple[DeclaredSchedule, ...] | None:
    """Null counts as absent. It remains in YAML when a job's only schedule is commented out."""
    return None if location.value is None else read_schedules(location)


def _read_pool(location: JsonLocation) -> DeclaredPool:
    """Read a pool. An invalid one is still returned, with 0 slots, so that its jobs get no "unknown pool" error."""
    if not isinstance(location.value, JsonMembers):
        location.expected('an object such as {"Slots": 5}')
        return DeclaredPool(0)
    fields = JsonObject(location, known_keys("Slots", "MinHoldSeconds"))
    slots = fields.require("Slots", IntegerReader(1))
    return DeclaredPool(slots or 0, fields.get("MinHoldSeconds", IntegerReader(0, MAX_HOLD_SECONDS)) or 0)


def _by_name[T](reader: Reader[T], name_error: Callable[[str], str | None]) -> Reader[dict[str, T]]:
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


_SECTION_READERS: Final[Mapping[str, Reader[dict[str, Any]]]] = {
    "Configurations": _by_name(read_definition, job_name_error),
    "Schedules": _by_name(_read_job_schedules, job_name_error),
    "Dependencies": _by_name(read_service, dependency_name_error),
    "Webhooks": read_webhooks,
    "Pools": _by_name(_read_pool, pool_name_error),
}
KEYS: Final = known_keys(*_SECTION_READERS)
