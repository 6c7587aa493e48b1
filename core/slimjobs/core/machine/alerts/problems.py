"""Converts a node's problems into faults for webhooks, with the keys and texts that `problems.kinds` gives them."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Final

from msgspec.structs import replace

from slimjobs.core.attention import AttentionEntry, AttentionKind, AttentionSeverity
from slimjobs.core.machine.problems.kinds import ProblemKind
from slimjobs.core.machine.problems.problem import Problem

MAX_PROBLEMS: Final = 2000
"""Each job can have a problem, such as a full queue. The leader finds those itself, without a report."""

MAX_REPORTED_PROBLEMS: Final = 100
MAX_TEXT_LENGTH: Final = 600
"""These two limit the size of a member's report."""

REMEDY: Final = "run 'slimjobs status' as an administrator"

_MORE_PROBLEMS: Final = AttentionEntry(AttentionKind.PROBLEM, AttentionSeverity.NOTICE, "", "")
"""It begins no fault, but keeps the reported problems open, since they may be among those that were left out."""


def alert_subject(kind: ProblemKind, name: str) -> str:
    """The subject of the `sendable` entry for a problem. Its kind must be one that webhooks get."""
    assert kind.value.alert is not None
    return kind.value.alert.key_for(name)


def sendable(problems: Iterable[Problem]) -> tuple[AttentionEntry, ...]:
    """Convert problems into entries for webhooks, one for each fault.

    An entry's `job` and `subject` identify the fault, and are the same on every node. Problems of the whole service
    come first, so that a limit leaves them in.
    """
    entries: dict[tuple[str, str], AttentionEntry] = {}
    for entry in filter(None, map(_entry, problems)):
        entries.setdefault((entry.job, entry.subject), entry)
    return _at_most(MAX_PROBLEMS, tuple(sorted(entries.values(), key=lambda each: bool(each.job))))


def for_report(entries: tuple[AttentionEntry, ...]) -> tuple[AttentionEntry, ...]:
    """The `sendable` problems that a member tells the leader."""
    return _at_most(MAX_REPORTED_PROBLEMS, entries)


def _at_most(limit: int, entries: tuple[AttentionEntry, ...]) -> tuple[AttentionEntry, ...]:
    return entries if len(entries) <= limit else (*entries[:limit], _MORE_PROBLEMS)


def merged_problems(by_node: Mapping[str, Iterable[AttentionEntry]]) -> Iterator[AttentionEntry]:
    """Each of the `sendable` problems once, with the nodes that have it."""
    entries: dict[tuple[str, str], AttentionEntry] = {}
    for name in sorted(by_node):
        for problem in by_node[name]:
            first = entries.get((problem.job, problem.subject), problem)
            entries[problem.job, problem.subject] = replace(first, nodes=(*first.nodes, name))
    return iter(entries.values())


def _entry(problem: Problem) -> AttentionEntry | None:
    row = problem.kind.value
    if problem.by_stranger and row.strangers_alert is not None:
        alert = row.strangers_alert
        job = ""
    elif row.alert is not None:
        alert = row.alert
        job = problem.job if row.alert.text else ""  # a problem's own text names its job
    else:
        return None
    text = alert.text or _encodable(problem.text[:MAX_TEXT_LENGTH])
    subject = alert.key_for(_encodable(problem.name))
    return AttentionEntry(AttentionKind.PROBLEM, AttentionSeverity.FAULT, text, REMEDY, job, subject)


def _encodable(text: str) -> str:
    """A problem may quote a path that is not UTF-8, which no record could encode."""
    return text.encode(errors="replace").decode()
