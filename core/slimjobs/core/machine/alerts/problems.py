"""Gives a node's problems stable keys, and texts that may leave the service."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from typing import Final

from msgspec.structs import replace

from slimjobs.core.attention import AttentionEntry, AttentionKind, AttentionSeverity
from slimjobs.core.machine.problems.problem import ProblemKind

MAX_PER_KIND: Final = 20
MAX_TEXT_LENGTH: Final = 600
"""These two bound a member's report."""

REMEDY: Final = "run 'slimjobs status' as an administrator"

_FIXED_TEXTS: Final[dict[str, str]] = {
    ProblemKind.CONFIGURATION: "The latest configuration was refused, so the previous one stays active",
    ProblemKind.WRITES_FAILING: "Writes to the orchestrator are failing, so runs may not start or end",
    ProblemKind.SCHEDULE_INVALID: "one of its schedules cannot fire",
    ProblemKind.FOLLOW_UP_DROPPED: "a follow-up run of it could not be enqueued",
    ProblemKind.CRON_JOB: "its CronJob has an error or a warning, so it may not run as declared",
    ProblemKind.ACCESS_TOKENS: "The file of access tokens has errors, so some callers are refused",
    ProblemKind.BACKUPS: "The backup of the schedules cannot be written or restored in full",
    ProblemKind.UNKNOWN_AUTHOR: "Schedules without a recorded author fire with overrides that may be unsafe",
}
"""The texts of these problems can quote a file, an argument or a variable."""

_WEBHOOK: Final = re.compile(r"Webhook '([^']*)'")
_NUMBER: Final = re.compile(r"(?<![\w'-])\d[\d:.TZ+-]*")


def webhook_subject(name: str) -> str:
    """The subject that all problems of one webhook share. They follow each other, but are one fault to a reader."""
    return f"webhook {name}"


def dependency_subject(name: str) -> str:
    return f"{ProblemKind.DEPENDENCY} {name}"


def sendable(problems: Iterable[AttentionEntry]) -> tuple[AttentionEntry, ...]:
    """One entry for each fault among these. Its `job` and `subject` identify it, also on another node."""
    entries: dict[tuple[str, str], AttentionEntry] = {}
    for problem in _first_of_each_kind(problems):
        fixed = _FIXED_TEXTS.get(problem.kind)
        job = problem.job if fixed else ""  # the other texts name their jobs themselves
        # A text may quote a path that is not UTF-8, which no record could encode.
        text = fixed or problem.text[:MAX_TEXT_LENGTH].encode(errors="replace").decode()
        subject = problem.kind if fixed else _subject(problem, text)
        entry = AttentionEntry(AttentionKind.PROBLEM, AttentionSeverity.FAULT, text, REMEDY, job, subject)
        entries.setdefault((job, subject), entry)
    return tuple(entries.values())


def merged_problems(by_node: Mapping[str, Iterable[AttentionEntry]]) -> Iterator[AttentionEntry]:
    """Each of the `sendable` problems once, with the nodes that have it."""
    entries: dict[tuple[str, str], AttentionEntry] = {}
    for name in sorted(by_node):
        for each in by_node[name]:
            first = entries.get((each.job, each.subject), each)
            entries[each.job, each.subject] = replace(first, nodes=(*first.nodes, name))
    return iter(entries.values())


def _first_of_each_kind(problems: Iterable[AttentionEntry]) -> Iterator[AttentionEntry]:
    """Most problems have no kind of their own, so the first words of their texts stand in for it."""
    counts, previous = Counter[object](), None
    for each in problems:
        is_repeated = previous is not None and each.text == previous.text and each.kind not in _FIXED_TEXTS
        previous = each
        if not is_repeated and each.kind not in (AttentionKind.HARMLESS_PROBLEM, AttentionKind.JOB_OVERDUE):
            counts[kind := (each.kind, each.text.partition(" ")[0] if each.kind == AttentionKind.PROBLEM else "")] += 1
            if counts[kind] <= MAX_PER_KIND + 1:  # the one that counts the others comes last
                yield each


def _subject(problem: AttentionEntry, text: str) -> str:
    if webhook := _WEBHOOK.match(text):
        return webhook_subject(webhook[1])
    if isinstance(problem.kind, ProblemKind):
        return " ".join(filter(None, (problem.kind, problem.subject or problem.job)))
    # Any other problem says what it is about before its first colon, and only the numbers in that change.
    return problem.subject or _NUMBER.sub("N", text.partition(": ")[0])[:120]
