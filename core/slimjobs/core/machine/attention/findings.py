"""Collects *findings*: the entries that are not in the log, because only one node or the leader can know them.

Each member reports its findings to the leader. Take a runner with a full disk, which node-1 and node-2 both use:

    each of the two nodes  gets the fault from the runner        `on_report`
    each follower          puts it in its report to the leader   `to_report`
    the leader             lists it once, and names both nodes   `of_cluster`

A node's *problems*, such as a refused configuration, are findings too. Their texts can quote users' input, which must
not reach a webhook. So a report also has a second form of each problem, without that input, for the alerts.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping
from functools import partial
from typing import Final

from msgspec.structs import replace

from slimjobs.core.attention import AttentionEntry, AttentionKind, AttentionSeverity
from slimjobs.core.machine.attention.blocked_runs import BlockedRuns
from slimjobs.core.machine.attention.hooks import HookRefusals
from slimjobs.core.machine.attention.stuck_runs import StuckRuns
from slimjobs.core.machine.attention.unreachable_members import UnreachableMembers
from slimjobs.core.machine.cluster.members import Members
from slimjobs.core.machine.cluster.reports import MemberReports, ReceivedReport
from slimjobs.core.machine.inputs import AttentionReported, ConfigurationAccepted, Now
from slimjobs.core.machine.journal import Journal
from slimjobs.core.machine.problems.kinds import ProblemKind
from slimjobs.core.machine.problems.known import KnownProblems
from slimjobs.eventlog.plural import plural
from slimjobs.eventlog.raft import Raft, Role
lazy from slimjobs.core.machine.alerts.problems import alert_subject, for_report, merged_problems, sendable

MAX_PER_KIND: Final = 20
MAX_TEXT_LENGTH: Final = 1000
"""`MAX_PER_KIND` and this limit the size of a member's report."""

MAX_STUCK_JOBS: Final = 200
"""The most jobs whose stuck or blocked runs a list names. The alerts get all, so that no team's are left out."""

PROBLEMS_INTERVAL_NS: Final = 5_000_000_000
"""How long a node reuses its list of problems for the alerts, since making that list reads every schedule."""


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
        blocked_runs: BlockedRuns,
        hooks: HookRefusals,
    ) -> None:
        self.stuck_runs = stuck_runs
        self.hooks = hooks
        self.unreachable_members = UnreachableMembers(members)
        self._blocked_runs = blocked_runs
        self._name = name
        self._raft = raft
        self._journal = journal
        self._members = members
        self._reports = reports
        self._problems = problems
        self._by_source: dict[str, tuple[AttentionEntry, ...]] = {}
        self._configuration = ConfigurationAccepted(frozenset(), 0)
        self._alert_problems: tuple[AttentionEntry, ...] = ()
        self._alert_problems_expire_ns = 0

    def on_report(self, report: AttentionReported, _: Now) -> None:
        """Store or clear the entries that one part of this node has found, such as its link to the runner."""
        self._by_source[report.source] = report.entries

    def on_configuration(self, accepted: ConfigurationAccepted, _: Now) -> None:
        """Store which jobs this node's configuration has."""
        self._configuration = accepted

    def of_node(self, now: Now) -> tuple[AttentionEntry, ...]:
        """What only this node knows."""
        return tuple(_bounded(self._own_entries(now), MAX_PER_KIND))

    def to_report(self, now: Now) -> tuple[tuple[AttentionEntry, ...], tuple[AttentionEntry, ...]]:
        """What this node reports to the leader: its findings, and its problems in the form for the alerts."""
        problems = self._problems_for_alerts(now)
        return self.of_node(now), for_report(problems) if problems else ()

    def _problems_for_alerts(self, now: Now) -> tuple[AttentionEntry, ...]:
        state = self._journal.state
        loaded = self._problems.webhooks
        has_alerts = state.faults.webhooks or (loaded and loaded.faults)  # the leader's webhooks, or this node's
        if has_alerts and now.monotonic_ns >= self._alert_problems_expire_ns:
            self._alert_problems = sendable(self._problems.describe(state))
            self._alert_problems_expire_ns = now.monotonic_ns + PROBLEMS_INTERVAL_NS
        return self._alert_problems

    def for_alerts(self, now: Now) -> list[AttentionEntry]:
        """The faults of all nodes that this leader hears from.

        A missing dependency or member becomes a fault only after a while, and a restart resets that timer. The
        alerts would then report its end, although it is still missing. To prevent that, the list has a notice without
        text for each missing one. A notice keeps a reported fault open, but begins none.
        """
        by_node = {name: each.problems for name, each in self._member_reports(now).items()}
        by_node[self._name] = self._problems_for_alerts(now)
        notice = partial(AttentionEntry, severity=AttentionSeverity.NOTICE, text="", remedy="")
        awaited = (alert_subject(ProblemKind.DEPENDENCY, name) for name in self._problems.awaited_dependencies)
        unreachable = sorted(self._members.unreachable(now))
        return [
            *(notice(AttentionKind.PROBLEM, subject=subject) for subject in awaited),
            *(notice(AttentionKind.MEMBER_UNREACHABLE, subject=name) for name in unreachable),
            *merged_problems(by_node),
            *(each for each in self._of_nodes(now) if each.is_fault and each.kind != AttentionKind.PROBLEM),
            *self.stuck_runs.entries(self._journal.state, now.wall_ms),
            *self._blocked_runs.for_alerts(self._journal.state, now.wall_ms),
        ]

    def has_heard_from(self, nodes: Collection[str], now: Now) -> bool:
        """Whether the leader can tell that a fault of these nodes is gone. It cannot while all are unreachable.

        A node that has been removed from the cluster does not count as unreachable.
        """
        if not nodes:
            return True
        are_all_unreachable = self._members.unreachable(now).issuperset(nodes)
        return not are_all_unreachable

    def _member_reports(self, now: Now) -> dict[str, ReceivedReport]:
        """The recent reports of the connected members, by their names."""
        by_name = {}
        for node, report in self._reports.recent(now).items():
            if self._members.is_connected(node) and (name := self._members.name_of(node)):
                by_name[name] = report
        return by_name

    def of_cluster(self, now: Now) -> tuple[AttentionEntry, ...]:
        """All findings that this node knows. Only the leader knows more than its own."""
        if self._raft.role is not Role.LEADER:
            return tuple(_merged({self._name: self.of_node(now)}))
        stuck = _bounded(self.stuck_runs.entries(self._journal.state, now.wall_ms), MAX_STUCK_JOBS)
        blocked = _bounded(self._blocked_runs.entries(self._journal.state, now.wall_ms), MAX_STUCK_JOBS)
        return self._of_nodes(now, of_runs=(*stuck, *blocked))

    def _of_nodes(self, now: Now, of_runs: Iterable[AttentionEntry] = ()) -> tuple[AttentionEntry, ...]:
        """What the leader knows of all nodes, in the order of the list."""
        by_node = {self._name: self.of_node(now)}
        runners = {self._name: self._reports.runner}
        for name, received in self._member_reports(now).items():
            by_node[name] = received.findings
            runners[name] = received.report.runner
        return *_separate_runners(runners), *self.unreachable_members.entries(now), *of_runs, *_merged(by_node)

    def faults(self, now: Now) -> list[AttentionEntry]:
        """The faults among `of_cluster`, except `Problems`, which have their own metric and log messages."""
        return [each for each in self.of_cluster(now) if each.is_fault and each.kind != AttentionKind.PROBLEM]

    def _own_entries(self, now: Now) -> Iterator[AttentionEntry]:
        state = self._journal.state
        for text in self._problems.of_node(state):
            yield AttentionEntry(AttentionKind.PROBLEM, AttentionSeverity.FAULT, text, "")
        for entries in self._by_source.values():
            yield from entries
        yield from self.hooks.entries(state, now.wall_ms)
        # Until this node has applied its own configuration, that configuration's new jobs would look removed.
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
    """A fault if the nodes do not share one runner. `runners` has the id of each node's runner, or "" if unknown."""
    nodes_by_runner: dict[str, list[str]] = defaultdict(list)
    for name, runner in sorted(runners.items()):
        if runner:
            nodes_by_runner[runner].append(name)
    if len(nodes_by_runner) > 1:
        groups = ", ".join(f"one for {' and '.join(names)}" for names in nodes_by_runner.values())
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
            more = count - limit
            verb = plural(more, "is", "are")
            text = f"{more} more {plural(more, 'entry', 'entries')} of the kind {kind} {verb} not listed"
            yield AttentionEntry(kind, severity, text, "resolve the listed ones first")
