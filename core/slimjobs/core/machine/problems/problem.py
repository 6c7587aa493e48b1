"""Defines a problem, and derives the released field `Problems` from a list of them."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import groupby, islice
from typing import Final

import msgspec
from msgspec.structs import replace

from slimjobs.core.attention import AttentionEntry, AttentionKind, AttentionSeverity
from slimjobs.core.machine.problems.kinds import ProblemKind
from slimjobs.eventlog.plural import plural

LISTED_PER_KIND: Final = 20
"""Callers can create thousands of schedules and names of dependencies, so each kind of problem is capped."""


class Problem(msgspec.Struct, frozen=True, gc=False):
    """Something that is wrong, as its node knows it. Callers and other nodes get an `AttentionEntry` made from it."""

    text: str
    """For administrators, with its advice. It may name paths, nodes and any job."""
    kind: ProblemKind
    name: str = ""
    """The value of `{name}` in the kind's row, such as the name of a webhook."""
    job: str = ""
    """The job whose work it stops, or empty for all jobs. A problem of several jobs is repeated for each."""
    subject: str = ""
    """Identifies a problem whose text has a changing count or time, so that it is logged once."""
    by_stranger: bool = False
    """An external caller's own schedule may be the cause, so a role gets only a notice."""
    schedules: int = 0
    """If it is about one of several schedules that do not fire, their number."""
    schedules_of_job: int = 0
    """Likewise, the number of its job's schedules that are invalid."""


def capped(entries: Iterable[Problem], singular: str, summary: str) -> Iterator[Problem]:
    """The first `LISTED_PER_KIND` problems, and one summary of the rest, such as "3 more queues are full"."""
    problems = (list(same) for _, same in groupby(entries, lambda each: each.text))
    for same in islice(problems, LISTED_PER_KIND):
        yield from same
    count, first_of_job = 0, dict[object, Problem]()
    for same in problems:
        count += 1
        for each in same:
            first_of_job.setdefault((each.kind, each.job, each.by_stranger), each)
    # Each remaining job gets the summary, so that a role still learns that its job is affected.
    # Problems without a subject share its name, so they are one fault for webhooks.
    for each in first_of_job.values():
        subject = each.subject or summary
        yield replace(each, text=f"{count} more {plural(count, singular, summary)}", name=subject, subject=subject)


def released_problems(entries: Iterable[Problem]) -> Iterator[AttentionEntry]:
    """One entry for each of the `Problems`, with its public kind. Exact repetitions stay, as in every release."""
    previous = None
    for entry in entries:
        if previous is None or entry.text != previous.text or entry == previous:
            subject = entry.subject and f"{entry.kind.name} {entry.subject}"
            kind, fault = entry.kind.value.public_kind, AttentionSeverity.FAULT
            yield AttentionEntry(kind, fault, entry.text, "", subject=subject, similar_count=entry.schedules)
        previous = entry


def fault_as_problem(fault: AttentionEntry) -> AttentionEntry:
    """A fault as the node's log shows it."""
    job = f"{fault.job}: " if fault.job else ""
    text, subject = f"{job}{fault.text}; {fault.remedy}", f"{fault.kind} {fault.job} {fault.subject}"
    return AttentionEntry(AttentionKind.PROBLEM, AttentionSeverity.FAULT, text, "", subject=subject)
