"""Names jobs that share a program after what differs between them, such as `manage-invoices`.

Names appear in alerts and metrics. So they take only what reads as a word, and nothing that is marked as a credential.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterator, Sequence
from typing import Final

from slimjobs.core.configuration.cron.grammar import parse_cron
from slimjobs.core.configuration.shell.script import Command, parse_script
from slimjobs.deploy.cli.operations.import_crontab.job import ImportedJob
from slimjobs.deploy.cli.operations.import_crontab.names import free_name, program_name
from slimjobs.deploy.cli.sources.adapted_lines import without_adaptations

_MAX_CHARACTERS: Final = 46  # leaves room for a number
_MAX_ADDITIONS: Final = 3
_CREDENTIAL: Final = re.compile(r"(?i:pass|pwd|token|secret|key|auth|user|header|cookie)|^-[puaHP]$")
_WORD: Final = re.compile(r"(?:[A-Z]?[a-z]{2,16}|[A-Z]{2,8})(?:[A-Z][a-z]{2,16})*[0-9]{0,2}")
_FILLERS: Final = frozenset(
    {"bin", "sbin", "usr", "var", "www", "srv", "opt", "home", "dev", "null", "http", "https", "com", "org", "net"}
    | {"cd", "sh", "bash", "py", "php", "js", "pl", "rb", "env", "nice", "sudo", "flock", "lock", "log", "sleep"}
)


def with_distinct_names(jobs: Sequence[ImportedJob]) -> dict[str, ImportedJob]:
    """The jobs by their new names, in order. A name ends in a number only if no word tells its job from another."""
    programs = [program_name(without_adaptations(job.script)) for job in jobs]
    names = list(programs)
    terms = [
        [*_terms(without_adaptations(job.script), program), _frequency(job)]
        for job, program in zip(jobs, programs, strict=True)
    ]
    for _ in range(_MAX_ADDITIONS):
        namesakes = defaultdict[str, list[int]](list)
        for index, name in enumerate(names):
            namesakes[name].append(index)
        for name, indexes in namesakes.items():
            shared = set.intersection(*(set(terms[index]) for index in indexes))
            for index in indexes:
                longer = (f"{name}-{term}" for term in terms[index] if term and term not in shared)
                names[index] = next((each for each in longer if len(each) <= _MAX_CHARACTERS), name)
    named: dict[str, ImportedJob] = {}
    for job, program, name in zip(jobs, programs, names, strict=True):
        change = [f"named after what differs from the other lines that run {program}"] if name != program else []
        named[free_name(name, named)] = job._replace(changes=(*job.changes, *change))
    return named


def _terms(script: str, program: str) -> Iterator[str]:
    """Parts for a name, the best first: operands of the program, its options, and then the rest of the line."""
    commands = [command for each in parse_script(script).with_inner_scripts() for command in each.commands]
    arguments, others = list[str](), list[str]()
    for command in commands:
        is_argument = False
        for word in _public_words(command):
            (arguments if is_argument else others).append(word)
            is_argument = is_argument or program_name(word) == program
    for word in (*sorted(arguments, key=lambda word: word.startswith("-")), *others):
        for segment in reversed(word.split("/")):  # the end of a path says the most
            parts = [each for each in re.split(r"[-_.:=,]", segment) if each.lower() not in _FILLERS]
            if all(len(each) <= 2 or _WORD.fullmatch(each) for each in parts):  # otherwise it may be a random key
                yield "-".join(each.lower() for each in parts if _WORD.fullmatch(each))


def _public_words(command: Command) -> Iterator[str]:
    """The words without free text, variables, and the likely places of passwords."""
    for previous, word in zip(["", *command.words], command.words, strict=False):
        is_credential = re.fullmatch(r"--[\w-]+|-[a-z]+|-[A-Z]", previous) and _CREDENTIAL.search(previous)
        if not (is_credential or " " in word or re.match(r"-[^-]|[A-Z0-9_]+=", word)):
            pairs = re.split("[?&]", re.sub(r"\$\{?\w+", "", word.rpartition("@")[2]))
            yield "/".join(each for each in pairs if not ("=" in each and _CREDENTIAL.search(each.partition("=")[0])))


def _frequency(job: ImportedJob) -> str:
    schedule = parse_cron(job.schedule)
    if schedule.months.restricted:
        return "yearly" if len(schedule.months.values) == 1 else "seasonal"
    if schedule.days.restricted or schedule.calendar_day:
        return "monthly"
    if schedule.weekdays.restricted:
        days = schedule.weekdays.values
        return {(1, 2, 3, 4, 5): "weekdays", (0, 6): "weekends"}.get(days, "weekly")
    if len(schedule.minutes.values) > 1:
        return "frequent"
    return "daily" if len(schedule.hours.values) < 24 else "hourly"
