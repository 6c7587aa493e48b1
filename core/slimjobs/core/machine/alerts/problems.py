"""Gives a node's problems stable keys, and texts that may leave the service."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from typing import Final

from msgspec.structs import replace

from slimjobs.core.attention import AttentionEntry, AttentionKind, AttentionSeverity
from slimjobs.core.machine.problems.problem import ProblemKind
from slimjobs.core.machine.problems.stalled_work import MORE_OVERDUE

MAX_PROBLEMS: Final = 100
MAX_TEXT_LENGTH: Final = 600
"""`MAX_PROBLEMS` and this limit the size of a member's report. Problems of the whole service are kept first."""

REMEDY: Final = "run 'slimjobs status' as an administrator"

_FIXED_TEXTS: Final[dict[str, str]] = {
    ProblemKind.CONFIGURATION: "The latest configuration was refused, so the previous one stays active",
    ProblemKind.WRITES_FAILING: "Writes to the orchestrator are failing, so runs may not start or end",
    ProblemKind.SCHEDULE_INVALID: "one of its schedules cannot fire",
    ProblemKind.SCHEDULE_REFUSED: "Schedules were refused when they were last due",
    ProblemKind.FOLLOW_UP_DROPPED: "a follow-up run of it could not be enqueued",
    ProblemKind.CRON_JOB: "its CronJob has an error or a warning, so it may not run as declared",
    ProblemKind.ACCESS_TOKENS: "The file of access tokens has errors, so some callers are refused",
    ProblemKind.BACKUPS: "The backup of the schedules cannot be written or restored in full",
    ProblemKind.UNKNOWN_AUTHOR: "Schedules without a recorded author fire with overrides that may be unsafe",
}
"""Replacements for the texts of problems that can quote a file, an argument or a variable."""

_NAMED_BY_CALLERS: Final = ProblemKind.SCHEDULE_INVALID, ProblemKind.DEPENDENCY
_OF_STRANGERS: Final = "Schedules that external callers have added cannot fire, or wait for a dependency"

_WEBHOOK: Final = re.compile(r"Webhook '([^']*)'")
_NUMBER: Final = re.compile(r"(?<![\w'-])\d[\d:.TZ+-]*")


def delivery_subject(webhook: str) -> str:
    """The subject of all problems with a webhook's deliveries.

    A webhook that fails also falls behind and misses messages, so the three count as one fault.
    """
    return f"delivery {webhook}"


def setup_subject(webhook: str) -> str:
    """The subject of the problems that a node has with a webhook's configuration, such as a missing file."""
    return f"webhook {webhook}"


def dependency_subject(name: str) -> str:
    return f"{ProblemKind.DEPENDENCY} {name}"


def sendable(problems: Iterable[AttentionEntry]) -> tuple[AttentionEntry, ...]:
    """Convert problems into entries for webhooks, one for each fault.

    An entry's `job` and `subject` identify the fault, and are the same on every node.
    """
    entries: dict[tuple[str, str], AttentionEntry] = {}
    for problem in problems:
        is_overdue = problem.kind == AttentionKind.JOB_OVERDUE or problem.subject == MORE_OVERDUE
        if not is_overdue and problem.kind != AttentionKind.HARMLESS_PROBLEM:  # an overdue job is a fault of its own
            job, subject, text = _identify(problem)
            entry = AttentionEntry(AttentionKind.PROBLEM, AttentionSeverity.FAULT, text, REMEDY, job, subject)
            entries.setdefault((job, subject), entry)
    return tuple(sorted(entries.values(), key=lambda each: bool(each.job))[:MAX_PROBLEMS])


def merged_problems(by_node: Mapping[str, Iterable[AttentionEntry]]) -> Iterator[AttentionEntry]:
    """Each of the `sendable` problems once, with the nodes that have it."""
    entries: dict[tuple[str, str], AttentionEntry] = {}
    for name in sorted(by_node):
        for each in by_node[name]:
            first = entries.get((each.job, each.subject), each)
            entries[each.job, each.subject] = replace(first, nodes=(*first.nodes, name))
    return iter(entries.values())


def _identify(problem: AttentionEntry) -> tuple[str, str, str]:
    """The job, the subject and the text to send."""
    # These share one subject. Otherwise each name that an external caller invents would cause a message.
    if problem.kind in _NAMED_BY_CALLERS and not problem.is_fault:
        return "", "external schedules", _OF_STRANGERS
    if (fixed := _FIXED_TEXTS.get(problem.kind)) is not None:
        return problem.job, problem.kind, fixed
    # A text may quote a path that is not UTF-8, which no record could encode. It names its job itself.
    text = problem.text[:MAX_TEXT_LENGTH].encode(errors="replace").decode()
    if webhook := _WEBHOOK.match(text):
        return "", (delivery_subject if problem.subject else setup_subject)(webhook[1]), text
    if isinstance(problem.kind, ProblemKind):
        return "", " ".join(filter(None, (problem.kind, problem.subject or problem.job))), text
    # Any other problem is identified by its text up to the first colon, without the numbers, which may change.
    return "", problem.subject or _NUMBER.sub("N", text.partition(": ")[0])[:120], text
