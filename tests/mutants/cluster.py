"""Mutants of the machine around consensus: when it responds, what a leader may write, and how a cluster forms."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from tests.mutants.mutant import Mutant

MUTANTS: Final[Sequence[Mutant]] = (
    Mutant(
        "decisions-join-record-after-read",
        "core/machine/requests/dispatcher.py",
        "        self.responses.hold_read(request, self._journal.seal(), value)",
        "        self.responses.hold_read(request, self._journal.state.index, value)",
        ("core/machine/test_machine.py::test_read_reflects_all_writes_at_its_index",),
    ),
    Mutant(
        "shared-record-keeps-first-decision-only",
        "core/machine/journal.py",
        "record = _merge_records(decisions)",
        "record = _merge_records(decisions[:1])",
        ("core/machine/test_machine.py::test_triggers_that_only_queue_share_a_record",),
    ),
    Mutant(
        "result-is-sent-before-commit",
        "core/machine/requests/responses.py",
        "while self._results and self._results[0].index <= committed:",
        "while self._results:",
        ("core/machine/test_cluster_scenarios.py::test_incomplete_cluster_serves_only_queries",),
    ),
    Mutant(
        "read-is-sent-before-commit",
        "core/machine/requests/responses.py",
        "self._reads[0].barrier <= self._confirmed and self._reads[0].index <= committed:",
        "self._reads[0].barrier <= self._confirmed:",
        ("core/machine/test_machine.py::test_read_waits_until_durable",),
    ),
    Mutant(
        "deposed-leader-serves-reads",
        "core/machine/requests/responses.py",
        "self._reads[0].barrier <= self._confirmed and self._reads[0].index <= committed:",
        "self._reads[0].index <= committed:",
        ("core/machine/test_cluster_scenarios.py::test_leader_without_quorum_serves_no_read",),
    ),
    Mutant(
        "overwritten-entry-counts-as-committed",
        "core/machine/requests/responses.py",
        "elif term == result.term:",
        "elif term:",
        ("core/machine/test_cluster_scenarios.py::test_deposed_leader_drops_uncommitted_state",),
    ),
    Mutant(
        "unknown-outcome-is-503-instead-of-504",
        "core/machine/requests/pending.py",
        "if not request.was_forwarded or isinstance(request.message, QueryRequest):",
        "if True:",
        ("core/machine/test_machine.py::test_stalled_disk_times_out_with_unknown_outcome",),
    ),
    Mutant(
        "deletion-is-acknowledged-before-effect",
        "core/machine/requests/dispatcher.py",
        "if self._journal.is_committed(wait.index, wait.term) and self._supervisor.deletion_accepted(run):",
        "if self._journal.is_committed(wait.index, wait.term):",
        ("core/machine/test_machine.py::test_bound_run_deletion_waits_for_orchestrator",),
    ),
    Mutant(
        "deletion-is-acknowledged-before-commit",
        "core/machine/requests/dispatcher.py",
        "if self._journal.is_committed(wait.index, wait.term) and self._supervisor.deletion_accepted(run):",
        "if self._supervisor.deletion_accepted(run):",
        ("core/machine/test_machine.py::test_deletion_without_job_confirmed_when_durable",),
    ),
    Mutant(
        "duplicate-forwarded-request-is-accepted",
        "core/machine/outbox.py",
        "if origin in self._local_tokens:",
        "if False:",
        ("core/machine/test_peer_messages.py::test_duplicate_pending_request_is_ignored",),
    ),
    Mutant(
        "reordered-forwarded-request-is-accepted",
        "core/machine/requests/dispatcher.py",
        "        if not self._forwarded_order.admit(message):",
        "        if False:",
        (
            "core/machine/test_peer_messages.py"
            "::test_a_request_that_its_repetition_has_overtaken_is_not_done_after_that_was_refused",
        ),
    ),
    Mutant(
        "request-for-old-term-is-accepted",
        "core/machine/routing.py",
        "message.term in (raft.term, 0)",
        "message.term >= 0",
        ("core/machine/test_peer_messages.py::test_request_for_earlier_term_is_rejected",),
    ),
    Mutant(
        "full-disk-accepts-new-work",
        "core/machine/journal.py",
        "if not self.disk.accepts(size, len(events), new_work=new_work) or",
        "if False or",
        ("core/machine/test_machine.py::test_full_disk_refuses_only_new_work",),
    ),
    Mutant(
        "leader-ignores-full-followers",
        "core/machine/journal.py",
        "or (new_work and self.quorum_lacks_space):",
        "or False:",
        (
            "core/machine/test_cluster_scenarios.py::"
            "test_where_a_majority_of_the_disks_is_full_new_work_is_refused_whoever_leads_and_the_rest_goes_on",
        ),
    ),
    Mutant(
        "uncommitted-removal-rejects-leader",
        "core/machine/cluster/members.py",
        "if self._is_former(hello.node) and not self._has_uncommitted_naming:",
        "if self._is_former(hello.node):",
        ("core/machine/test_cluster_scenarios.py::test_uncommitted_removal_does_not_block_leader",),
    ),
    Mutant(
        "abandoned-removal-is-awaited",
        "core/machine/journal.py",
        "        self._is_loading = True\n        self.member_change_index = Index(0)\n",
        "        self._is_loading = True\n",
        (
            "core/machine/test_cluster_scenarios.py::"
            "test_a_removal_that_came_to_nothing_holds_up_no_change_of_the_membership",
        ),
    ),
    Mutant(
        "refused-snapshot-is-confused-with-download",
        "core/machine/routing.py",
        "        self._parts.checkpoints.on_snapshot_done(refused.index)",
        "            return\n        self._parts.checkpoints.on_snapshot_done(refused.index)",
        (
            "core/machine/test_cluster_disk_faults.py::"
            "test_a_snapshot_that_is_refused_while_the_same_was_to_be_fetched_is_not_the_last",
        ),
    ),
    Mutant(
        "old-single-node-copy-leads-beside-cluster",
        "core/machine/cluster/members.py",
        "return any(peer.votes_by > own for peer in self._connected.values())",
        "return False",
        (
            "core/machine/test_cluster_disk_faults.py::"
            "test_an_old_copy_of_when_a_node_was_alone_does_not_lead_beside_the_others",
        ),
    ),
    Mutant(
        "isolated-node-leads-alone",
        "core/machine/cluster/ticker.py",
        "(members.peer_has_newer_log or not members.enough_connected)",
        "members.peer_has_newer_log",
        (
            "core/machine/test_cluster_disk_faults.py::"
            "test_an_old_copy_of_when_a_node_was_alone_does_not_lead_where_it_meets_nobody",
        ),
    ),
    Mutant(
        "copied-directory-is-accepted",
        "core/machine/cluster/members.py",
        "if hello.name != owner and (owner in self._expected or self._is_present(hello.node, owner)):",
        "if False:",
        (
            "core/machine/test_cluster_scenarios.py::"
            "test_a_directory_under_another_members_name_is_refused_and_costs_nobody_the_name",
        ),
    ),
    Mutant(
        "record-time-goes-backwards",
        "core/machine/journal.py",
        "else max(self.state.at, wall_ms)",
        "else wall_ms",
        ("core/machine/test_machine.py::test_record_time_never_goes_back",),
    ),
    Mutant(
        "leader-ignores-clock-skew",
        "core/machine/leader/leader.py",
        "self._is_clock_trusted = has_quorum and not self._transfer.step_down_if_skewed()",
        "self._is_clock_trusted = has_quorum",
        ("core/machine/test_cluster_scenarios.py::test_skewed_leader_transfers_without_writing",),
    ),
    Mutant(
        "state-keeps-truncated-records",
        "core/machine/raft_driver.py",
        "        if self._journal.has_diverged:",
        "        if False:",
        ("core/machine/test_cluster_scenarios.py::test_deposed_leader_drops_uncommitted_state",),
    ),
    Mutant(
        "hash-of-a-checkpoint-is-not-compared",
        "core/machine/cluster/checkpoints.py",
        "if own == agreed.digest:",
        "if True:",
        ("core/machine/test_cluster_scenarios.py::test_diverged_node_stops",),
    ),
    Mutant(
        "hash-of-a-loaded-snapshot-is-not-compared",
        "core/machine/cluster/checkpoints.py",
        "loaded if index == agreed.index else ",
        "",
        ("core/machine/test_cluster_scenarios.py::test_diverged_snapshot_stops_every_start",),
    ),
    Mutant(
        "deposed-leader-requeues-forwarded-request",
        "core/machine/requests/dispatcher.py",
        "            if self._outbox.is_forwarded(request.token):\n                self._outbox.reject_not_leader",
        "            if False:\n                self._outbox.reject_not_leader",
        (
            "core/machine/test_cluster_scenarios.py::"
            "test_a_trigger_that_the_next_leader_refused_is_not_done_when_the_first_leads_again",
        ),
    ),
    Mutant(
        "repeated-pause-undoes-a-later-resume",
        "core/decide/schedules/management.py",
        "if command.repeated and switched_at > at - REPEATED_WITHIN_MS:",
        "if False:",
        (
            "core/machine/test_cluster_scenarios.py::"
            "test_a_pause_or_resume_that_is_passed_on_again_does_not_undo_a_later_one",
        ),
    ),
    Mutant(
        "minority-agrees-on-a-checkpoint",
        "core/machine/cluster/reports.py",
        "if count > len(voters) // 2:",
        "if count:",
        ("core/machine/test_peer_messages.py::test_checkpoint_agreement_needs_majority",),
    ),
    Mutant(
        "cluster-is-founded-although-a-peer-is-away",
        "core/machine/cluster/members.py",
        "return self.all_connected and all(peer.empty",
        "return all(peer.empty",
        ("core/machine/test_cluster_scenarios.py::test_founding_waits_for_all_peers",),
    ),
    Mutant(
        "cluster-is-founded-with-a-wrong-time",
        "core/machine/cluster/members.py",
        "if abs(hello.wall_ms - wall_ms) <= limit_seconds * 1000:",
        "if True:",
        ("core/machine/test_cluster_scenarios.py::test_founding_waits_for_clocks_to_agree",),
    ),
    Mutant(
        "interrupted-founder-founds-beside-a-cluster",
        "core/machine/leader/leader.py",
        "not self._members.all_connected or self._members.peer_has_cluster",
        "not self._members.all_connected",
        ("core/machine/test_cluster_scenarios.py::test_interrupted_founder_founds_no_second_cluster",),
    ),
    Mutant(
        "scaled-down-node-stays-a-member",
        "core/machine/cluster/members.py",
        "return self.name_of(node) not in self._expected",
        "return not self.name_of(node)",
        (
            "core/machine/test_cluster_scenarios.py::"
            "test_who_is_no_longer_expected_leaves_and_comes_back_with_what_it_has",
        ),
    ),
    Mutant(
        "leadership-goes-to-leaving-node",
        "core/machine/leader/transfer.py",
        "min(voters, key=lambda each: pod_ordinal(self._members.name_of(each)), default=NO_NODE)",
        "self.best_successor()",
        (
            "core/machine/test_cluster_scenarios.py::"
            "test_leadership_ends_with_the_one_that_stays_however_far_the_others_are",
        ),
    ),
    Mutant(
        "founder-that-wrote-only-its-term-is-not-blank",
        "eventlog/storage/store.py",
        "state.term <= 1 and",
        "state.term < 1 and",
        ("core/machine/test_cluster_disk_faults.py::test_cluster_forms_despite_torn_first_writes",),
    ),
    Mutant(
        "blank-node-founds-though-it-is-connected-to-a-cluster",
        "core/machine/cluster/members.py",
        "all(peer.empty for peer in self._connected.values())",
        "all(peer.empty for peer in self._connected_peers())",
        (
            "core/machine/test_cluster_scenarios.py::"
            "test_who_has_just_lost_its_disk_when_all_others_are_to_go_has_what_they_had",
        ),
    ),
    Mutant(
        "nothing-is-written-while-more-nodes-are-to-come",
        "core/machine/cluster/members.py",
        "self._voters_needed = min(majority(len(peers)), present)",
        "self._voters_needed = majority(len(peers))",
        ("core/machine/test_cluster_scenarios.py::test_single_node_serves_while_growing",),
    ),
    Mutant(
        "peer-of-other-cluster-is-accepted",
        "core/machine/cluster/members.py",
        "if own and hello.cluster and own != hello.cluster:",
        "if False:",
        ("core/node/test_startup.py::test_peer_of_other_cluster_is_rejected",),
    ),
    Mutant(
        "writes-begin-without-a-majority-of-those-configured",
        "core/machine/leader/leader.py",
        "        if self._has_enough_voters:\n            self._dispatcher.serve(",
        "        if True:\n            self._dispatcher.serve(",
        ("core/machine/test_cluster_scenarios.py::test_incomplete_cluster_serves_only_queries",),
    ),
    Mutant(
        "follower-reads-before-read-index",
        "core/machine/requests/forwarder.py",
        "if reads.index and self._journal.applied_index >= reads.index and not self._journal.is_ahead:",
        "if reads.index:",
        ("core/machine/test_cluster_scenarios.py::test_follower_read_waits_for_read_index",),
    ),
    Mutant(
        "watch-failure-timeout-never-grows",
        "core/machine/leader/transfer.py",
        "        self._timeout_seconds = min(2 * self._timeout_seconds, MAX_TIMEOUT_SECONDS)",
        "        pass",
        ("core/machine/test_watch_failure.py::test_transfers_back_off_when_all_watches_fail",),
    ),
    Mutant(
        "leader-without-watch-stays-leader",
        "core/machine/leader/transfer.py",
        "if self._watch_failure.should_step_down(is_synced, now):",
        "if False:",
        ("core/machine/test_watch_failure.py::test_leader_with_failed_watch_transfers",),
    ),
)
