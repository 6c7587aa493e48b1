"""Builds the entries of problems, and derives `Problems` from them.

A problem is an `AttentionEntry` that only its node reads. `attention.service` builds each viewer's entry from it.

    text       the released text, with its advice. It may name paths, nodes and any job
    kind       a `ProblemKind`, or else an `AttentionKind`. A role sees only the kinds that stop work
    job        the job whose work it stops, or empty for all jobs. A problem of several jobs has an entry for each
    severity   how a role sees it. For an administrator, every problem is a fault
    subject    identifies a problem whose text has a changing count or time, so that it is logged once
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from enum import StrEnum, auto
from itertools import groupby, islice
from typing import Final

from msgspec.structs import replace

from slimjobs.core.attention import AttentionEntry, AttentionKind, AttentionSeverity

LISTED_PER_KIND: Final = 20
"""Callers can create thousands of schedules and names of dependencies, so each kind of problem is capped."""


class ProblemKind(StrEnum):
    """The problems that get another text for a role or in an alert. Callers get them all as the kind `Problem`."""

    NO_QUORUM = auto()
    CONFIGURATION = auto()
    DISK_FULL = auto()
    MEMORY_SHORT = auto()
    LOG_AHEAD = auto()
    RESTORE_PENDING = auto()
    QUEUES_FULL = auto()
    JOBS_UNREADABLE = auto()
    CRON_JOBS_UNREADABLE = auto()
    DEPENDENCIES_UNREADABLE = auto()
    WRITES_FAILING = auto()
    QUEUE_FULL = auto()
    DEPENDENCY = auto()
    SCHEDULE_INVALID = auto()
    TIME_ZONE = auto()
    FOLLOW_UP_DROPPED = auto()
    GROUPS_DEADLOCKED = auto()
    CRON_JOB = auto()
    RECEIVER_UNUSABLE = auto()
    ACCESS_TOKENS = auto()
    BACKUPS = auto()
    UNKNOWN_AUTHOR = auto()
    SCHEDULE_REFUSED = auto()


def problem(
    text: str, kind: str = AttentionKind.PROBLEM, *, job: str = "", subject: str = "", by_stranger: bool = False
) -> AttentionEntry:
    """The entry of a problem.

    With `by_stranger`, an external caller's own schedule may be the cause, so a role gets only a notice.
    """
    severity = AttentionSeverity.NOTICE if by_stranger else AttentionSeverity.FAULT
    return AttentionEntry(kind, severity, text, "", job, subject)


def problem_of_jobs(text: str, kind: ProblemKind, jobs: Mapping[str, bool], subject: str = "") -> list[AttentionEntry]:
    """One entry of a problem for each job whose work it stops. Without any job, only administrators see it.

    `jobs` maps each name to its `by_stranger` (see `problem`).
    """
    entries = [problem(text, kind, job=job, subject=subject, by_stranger=jobs[job]) for job in jobs]
    return entries or [problem(text, subject=subject)]


def capped(entries: Iterable[AttentionEntry], summary: str) -> Iterator[AttentionEntry]:
    """The first `LISTED_PER_KIND` problems, and one summary of the rest, such as "3 more queues are full"."""
    problems = (list(same) for _, same in groupby(entries, lambda each: each.text))
    for same in islice(problems, LISTED_PER_KIND):
        yield from same
    count, first_of_job = 0, dict[object, AttentionEntry]()
    for same in problems:
        count += 1
        for each in same:
            first_of_job.setdefault((each.kind, each.job, each.severity), each)
    # Each remaining job gets the summary, so that a role still learns that its job is affected.
    for each in first_of_job.values():
        yield replace(each, text=f"{count} more {summary}", subject=each.subject or summary)


def released_problems(entries: Iterable[AttentionEntry]) -> Iterator[AttentionEntry]:
    """One entry for each of the `Problems`, with its public kind. Exact repetitions stay, as in every release."""
    previous = None
    for entry in entries:
        if previous is None or entry.text != previous.text or entry == previous:
            kind = AttentionKind.PROBLEM if isinstance(entry.kind, ProblemKind) else entry.kind
            yield problem(entry.text, kind, subject=entry.subject and f"{entry.kind} {entry.subject}")
        previous = entry


def fault_as_problem(fault: AttentionEntry) -> AttentionEntry:
    """A fault as the node's log shows it."""
    job = f"{fault.job}: " if fault.job else ""
    return problem(f"{job}{fault.text}; {fault.remedy}", subject=f"{fault.kind} {fault.job} {fault.subject}")
