"""Collects the entries that do not follow from the state: this node's, and on the leader those of all members."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping
from functools import partial
from typing import Final

from msgspec.structs import replace

from slimjobs.core.attention import AttentionEntry, AttentionKind, AttentionSeverity
from slimjobs.core.machine.attention.hooks import HookRefusals
from slimjobs.core.machine.attention.schedules import count_missed
from slimjobs.core.machine.attention.stuck_runs import StuckRuns
from slimjobs.core.machine.attention.unreachable_members import UnreachableMembers
from slimjobs.core.machine.cluster.members import Members
from slimjobs.core.machine.cluster.reports import MemberReports, ReceivedReport
from slimjobs.core.machine.inputs import AttentionReported, ConfigurationAccepted, Now
from slimjobs.core.machine.journal import Journal
from slimjobs.core.machine.problems.kinds import ProblemKind
from slimjobs.core.machine.problems.known import KnownProblems
from slimjobs.core.machine.state_cache import StateCache
from slimjobs.eventlog.raft import Raft, Role

MAX_PER_KIND: Final = 20
MAX_TEXT_LENGTH: Final = 1000
"""`MAX_PER_KIND` and this limit the size of a member's report."""

MAX_STUCK_JOBS: Final = 200

PROBLEMS_INTERVAL_NS: Final = 5_000_000_000
"""How often a node lists all its problems for alerts. That reads every schedule."""


class Findings:
    """The findings of one node."""

    def __init__(
        self,
        *,
        name: str,
        raft: Raft,
        journal: Journal,
        members: Members,
        reports: MemberReports,
        problems: KnownProblems,
        stuck_runs: StuckRuns,
        hooks: HookRefusals,
    ) -> None:
        self.stuck_runs = stuck_runs
        self.hooks = hooks
        self.unreachable_members = UnreachableMembers(members)
        self._name = name
        self._raft = raft
        self._journal = journal
        self._members = members
        self._reports = reports
        self._problems = problems
        self._reported: dict[str, tuple[AttentionEntry, ...]] = {}
        self._configuration = ConfigurationAccepted(frozenset(), 0)
        self._missed_schedules = StateCache(count_missed)
        self._sendable: tuple[AttentionEntry, ...] = ()
        self._sendable_until_ns = 0

    def on_report(self, report: AttentionReported, _: Now) -> None:
        """Store or clear the entries of one source."""
        self._reported[report.source] = report.entries

    def on_configuration(self, accepted: ConfigurationAccepted, _: Now) -> None:
        """Store which jobs this node's configuration has."""
        self._configuration = accepted

    def of_node(self, now: Now) -> tuple[AttentionEntry, ...]:
        """What only this node knows."""
        return tuple(_bounded(self._own_entries(now), MAX_PER_KIND))

    def to_report(self, now: Now) -> tuple[tuple[AttentionEntry, ...], tuple[AttentionEntry, ...]]:
        """The findings and the problems for a report to the leader."""
        return self.of_node(now), self._sendable_problems(now)

    def _sendable_problems(self, now: Now) -> tuple[AttentionEntry, ...]:
        state, loaded = self._journal.state, self._problems.webhooks
        if now.monotonic_ns >= self._sendable_until_ns and (state.faults.webhooks or (loaded and loaded.faults)):
            from slimjobs.core.machine.alerts.problems import sendable  # most nodes never need it

            self._sendable = sendable(self._problems.describe(state))
            self._sendable_until_ns = now.monotonic_ns + PROBLEMS_INTERVAL_NS
        return self._sendable

    def for_alerts(self, now: Now) -> list[AttentionEntry]:
        """The faults of all nodes that this leader hears from.

        A restart forgets how long a dependency or a member has been missing. So each missing one also gets a notice,
        which keeps its reported fault from ending.
        """
        from slimjobs.core.machine.alerts.problems import alert_subject, merged_problems

        by_node = {name: each.problems for name, each in self._received(now).items()}
        by_node[self._name] = self._sendable_problems(now)
        notice = partial(AttentionEntry, severity=AttentionSeverity.NOTICE, text="", remedy="")
        awaited = (alert_subject(ProblemKind.DEPENDENCY, name) for name in self._problems.awaited_dependencies)
        unreachable = sorted(self._members.unreachable(now))
        return [
            *(notice(AttentionKind.PROBLEM, subject=subject) for subject in awaited),
            *(notice(AttentionKind.MEMBER_UNREACHABLE, subject=name) for name in unreachable),
            *merged_problems(by_node),
            *self.faults(now),
        ]

    def has_heard_from(self, nodes: Collection[str], now: Now) -> bool:
        """Whether the leader reaches one of the nodes that reported a fault, and so can tell that it is gone.

        Also True if `nodes` is empty, or if one of them is no longer expected.
        """
        return not nodes or not self._members.unreachable(now).issuperset(nodes)

    def _received(self, now: Now) -> dict[str, ReceivedReport]:
        members, recent = self._members, self._reports.recent(now).items()
        return {name: each for node, each in recent if members.is_connected(node) and (name := members.name_of(node))}

    def of_cluster(self, now: Now) -> tuple[AttentionEntry, ...]:
        """All findings that this node knows. Only the leader knows more than its own."""
        by_node, runners = {self._name: self.of_node(now)}, {self._name: self._reports.runner}
        if self._raft.role is not Role.LEADER:
            return tuple(_merged(by_node))
        for name, received in self._received(now).items():
            by_node[name], runners[name] = received.findings, received.report.runner
        stuck = _bounded(self.stuck_runs.entries(self._journal.state, now.wall_ms), MAX_STUCK_JOBS)
        return *_separate_runners(runners), *self.unreachable_members.entries(now), *stuck, *_merged(by_node)

    def faults(self, now: Now) -> list[AttentionEntry]:
        """The faults among `of_cluster`, except `Problems`, which have their own metric and log messages."""
        return [each for each in self.of_cluster(now) if each.is_fault and each.kind != AttentionKind.PROBLEM]

    def count_faults(self, now: Now) -> int:
        """The value of the metric."""
        return len(self.faults(now)) + self._missed_schedules(self._journal.state)

    def _own_entries(self, now: Now) -> Iterator[AttentionEntry]:
        state = self._journal.state
        for text in self._problems.of_node(state):
            yield AttentionEntry(AttentionKind.PROBLEM, AttentionSeverity.FAULT, text, "")
        for entries in self._reported.values():
            yield from entries
        yield from self.hooks.entries(state, now.wall_ms)
        if state.index >= self._configuration.index:
            yield from map(_removed_job, sorted(self._configuration.jobs.difference(state.current)))


def _removed_job(job: str) -> AttentionEntry:
    return AttentionEntry(
        AttentionKind.JOB_REMOVED,
        AttentionSeverity.NOTICE,
        "one node's configuration has removed this job, but another's still has it",
        "give all nodes the same configuration",
        job=job,
    )


def _separate_runners(runners: Mapping[str, str]) -> Iterator[AttentionEntry]:
    """`runners`: the id of each node's runner, which is empty if it is unknown."""
    users: dict[str, list[str]] = defaultdict(list)
    for name in sorted(filter(runners.get, runners)):
        users[runners[name]].append(name)
    if len(users) > 1:
        groups = ", ".join(f"one for {' and '.join(names)}" for names in users.values())
        yield AttentionEntry(
            AttentionKind.SEPARATE_RUNNERS,
            AttentionSeverity.FAULT,
            f"The nodes use different runners ({groups}). After a change of leader, running jobs count as failed while "
            "they go on, and their slots are given out again",
            "run all nodes on one machine with the same SlimFaas__Runner, or use Kubernetes",
        )


def _merged(by_node: Mapping[str, Iterable[AttentionEntry]]) -> Iterator[AttentionEntry]:
    """Each distinct entry once, with the nodes that have it."""
    nodes: dict[AttentionEntry, list[str]] = defaultdict(list)
    for name in sorted(by_node):
        for entry in dict.fromkeys(by_node[name]):
            nodes[entry].append(name)
    return (replace(entry, nodes=tuple(names)) for entry, names in nodes.items())


def _bounded(entries: Iterable[AttentionEntry], limit: int) -> Iterator[AttentionEntry]:
    """The first entries of each kind, and the number of the others."""
    counts = Counter[tuple[str, AttentionSeverity]]()
    for entry in entries:
        counts[entry.kind, entry.severity] += 1
        if counts[entry.kind, entry.severity] <= limit:
            # A text may quote a path that is not UTF-8, which a report could not encode.
            yield replace(entry, text=entry.text[:MAX_TEXT_LENGTH].encode(errors="replace").decode())
    for (kind, severity), count in counts.items():
        if count > limit:
            text = f"{count - limit} more entries of the kind {kind} are not listed"
            yield AttentionEntry(kind, severity, text, "resolve the listed ones first")
