"""Checks the safety properties of figure 3 of the Raft paper from outside, over everything that was ever seen."""

from __future__ import annotations

from slimjobs.eventlog.raft import Entry, Index, NodeId, Role, Term
from tests.eventlog.raft.support.cluster import Cluster
from tests.eventlog.raft.support.simulated import Node


class SafetyChecker:
    """Checks a node after each step. It remembers all leaders, entries and commits for ever, across crashes."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._leaders: dict[Term, NodeId] = {}
        self._entries: dict[tuple[Index, Term], tuple[Entry, Term | None]] = {}
        self._chosen: dict[Index, tuple[Entry, Term]] = {}
        self._seen: dict[NodeId, tuple[Term, Index]] = {}
        self._leader_logs: dict[NodeId, tuple[Term, list[Entry]]] = {}

    def check_all(self) -> None:
        for node in self._cluster.live():
            self.check_node(node)

    def check_node(self, node: Node) -> None:
        log = node.log()
        self._check_monotonic(node)
        self._log_matching(log)
        if node.raft.role is Role.LEADER:
            self._election_safety(node)
            self._leader_append_only(node, log)
        self._state_machine_safety(node, log)
        self._leader_completeness()

    def has_restarted(self, node: Node) -> None:
        """The term survives a crash, the commit index need not."""
        self._seen[node.id] = (node.raft.term, node.raft.commit)
        self._leader_logs.pop(node.id, None)

    def _check_monotonic(self, node: Node) -> None:
        term, commit = self._seen.get(node.id, (Term(0), Index(0)))
        assert node.raft.term >= term, f"the term of {node.id} went back"
        assert node.raft.commit >= commit, f"the commit of {node.id} went back"
        assert node.applied_index <= node.raft.commit <= node.raft.last_index
        self._seen[node.id] = (node.raft.term, node.raft.commit)

    def _election_safety(self, node: Node) -> None:
        leader = self._leaders.setdefault(node.raft.term, node.id)
        assert leader == node.id, f"{leader} and {node.id} lead term {node.raft.term}"

    def _log_matching(self, log: list[Entry]) -> None:
        """Index and term identify an entry and the term before it, and so, step by step, the whole log before it."""
        before: Term | None = None
        for entry in log:
            known, known_before = self._entries.setdefault((entry.index, entry.term), (entry, before))
            assert known == entry, f"{known} and {entry}"
            assert None in (known_before, before) or known_before == before, f"different logs before {entry}"
            if known_before is None:
                self._entries[entry.index, entry.term] = (entry, before)
            before = entry.term

    def _leader_append_only(self, node: Node, log: list[Entry]) -> None:
        term, previous_log = self._leader_logs.get(node.id, (Term(0), []))
        if term == node.raft.term and previous_log and log:
            skipped = log[0].index - previous_log[0].index
            assert log[: len(previous_log) - skipped] == previous_log[skipped:], f"the leader {node.id} changed its log"
        self._leader_logs[node.id] = (node.raft.term, log)

    def _state_machine_safety(self, node: Node, log: list[Entry]) -> None:
        for entry in log:
            if entry.index <= node.raft.commit:
                chosen, _ = self._chosen.setdefault(entry.index, (entry, node.raft.term))
                assert chosen == entry, f"{node.id} has committed {entry}, elsewhere it was {chosen}"

    def _leader_completeness(self) -> None:
        for node in self._cluster.live():
            log = node.raft.log
            if node.raft.role is Role.LEADER:
                for index, (entry, term) in self._chosen.items():
                    if term < node.raft.term and index >= log.first_index:
                        assert log.matches(index, entry.term), f"the leader {node.id} lacks the committed {entry}"
