"""Mutants of the machine around consensus: when it responds, what a leader may write, and how a cluster forms."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from tests.mutants.mutant import Mutant

MUTANTS: Final[Sequence[Mutant]] = (
    Mutant(
        "later-decisions-join-a-record-that-was-read",
        "core/machine/requests/dispatcher.py",
        "        self.responses.hold_read(request, self._journal.seal(), value)",
        "        self.responses.hold_read(request, self._journal.state.index, value)",
        ("core/machine/test_machine.py::test_a_read_at_an_index_knows_all_that_was_answered_with_it",),
    ),
    Mutant(
        "a-shared-record-keeps-its-first-decision-only",
        "core/machine/journal.py",
        "record = _merged(decisions)",
        "record = _merged(decisions[:1])",
        ("core/machine/test_machine.py::test_triggers_that_only_queue_share_a_record",),
    ),
    Mutant(
        "result-is-told-before-it-is-committed",
        "core/machine/requests/responses.py",
        "while self._promises and self._promises[0].index <= committed:",
        "while self._promises:",
        (
            "core/machine/test_cluster_scenarios.py::test_a_leader_of_an_incomplete_cluster_answers_questions_and_takes_no_work",
        ),
    ),
    Mutant(
        "read-is-told-before-it-is-committed",
        "core/machine/requests/responses.py",
        "self._reads[0].barrier <= self._confirmed and self._reads[0].index <= committed:",
        "self._reads[0].barrier <= self._confirmed:",
        ("core/machine/test_machine.py::test_a_read_shows_what_is_not_durable_yet_only_when_it_is",),
    ),
    Mutant(
        "leader-that-was-deposed-answers-reads",
        "core/machine/requests/responses.py",
        "self._reads[0].barrier <= self._confirmed and self._reads[0].index <= committed:",
        "self._reads[0].index <= committed:",
        ("core/machine/test_cluster_scenarios.py::test_a_leader_without_a_majority_answers_no_read",),
    ),
    Mutant(
        "what-another-leader-wrote-in-its-place-counts-as-done",
        "core/machine/requests/responses.py",
        "elif term == promise.term:",
        "elif term:",
        (
            "core/machine/test_cluster_scenarios.py::test_a_deposed_leader_forgets_what_it_had_applied_and_nobody_committed",
        ),
    ),
    Mutant(
        "what-may-be-done-is-said-not-to-be-503-for-504",
        "core/machine/requests/pending.py",
        "if not request.was_forwarded or isinstance(request.message, QueryRequest):",
        "if True:",
        (
            "core/machine/test_machine.py::test_on_a_stalled_disk_nobody_waits_longer_and_a_trigger_is_told_that_its_outcome_is_unknown",
        ),
    ),
    Mutant(
        "deletion-is-promised-before-the-orchestrator-has-it",
        "core/machine/requests/dispatcher.py",
        "if self._journal.is_committed(wait.index, wait.term) and self._supervisor.deletion_accepted(run):",
        "if self._journal.is_committed(wait.index, wait.term):",
        (
            "core/machine/test_machine.py::test_the_deletion_of_a_bound_run_is_promised_when_the_orchestrator_has_taken_it_on",
        ),
    ),
    Mutant(
        "deletion-is-promised-before-it-is-committed",
        "core/machine/requests/dispatcher.py",
        "if self._journal.is_committed(wait.index, wait.term) and self._supervisor.deletion_accepted(run):",
        "if self._supervisor.deletion_accepted(run):",
        (
            "core/machine/test_machine.py::test_the_deletion_of_a_run_whose_object_is_gone_is_promised_when_it_is_durable",
        ),
    ),
    Mutant(
        "same-guest-is-taken-twice",
        "core/machine/outbox.py",
        "if guest in self._guest_tokens:",
        "if False:",
        ("core/machine/test_peer_messages.py::test_the_same_request_is_welcome_once_as_long_as_it_waits",),
    ),
    Mutant(
        "overtaken-request-is-taken",
        "core/machine/requests/dispatcher.py",
        "        if not self._arrivals.admit(message):",
        "        if False:",
        (
            "core/machine/test_peer_messages.py"
            "::test_a_request_that_its_repetition_has_overtaken_is_not_done_after_that_was_refused",
        ),
    ),
    Mutant(
        "request-to-a-reign-that-is-over-is-taken",
        "core/machine/machine.py",
        "message.term in (self._raft.term, 0)",
        "message.term >= 0",
        (
            "core/machine/test_peer_messages.py::test_a_request_that_was_meant_for_an_earlier_reign_is_sent_back_and_not_done",
        ),
    ),
    Mutant(
        "node-without-room-writes-new-work",
        "core/machine/journal.py",
        "if not self.disk.accepts(size, len(events), new_work=new_work) or",
        "if False or",
        ("core/machine/test_machine.py::test_a_full_disk_refuses_new_work_and_everything_else_goes_on",),
    ),
    Mutant(
        "leader-with-room-fills-the-disks-of-the-others",
        "core/machine/journal.py",
        "or (new_work and self.others_are_full):",
        "or False:",
        (
            "core/machine/test_cluster_scenarios.py::"
            "test_where_a_majority_of_the_disks_is_full_new_work_is_refused_whoever_leads_and_the_rest_goes_on",
        ),
    ),
    Mutant(
        "removal-that-nobody-committed-shuts-out-who-leads",
        "core/machine/cluster/members.py",
        "if self._is_former(greeting.node) and not self._is_naming:",
        "if self._is_former(greeting.node):",
        ("core/machine/test_cluster_scenarios.py::test_who_was_to_be_removed_is_listened_to_when_it_leads_instead",),
    ),
    Mutant(
        "removal-that-came-to-nothing-is-waited-for",
        "core/machine/journal.py",
        "        self._state_is_away = True\n        self.named_at = Index(0)\n",
        "        self._state_is_away = True\n",
        (
            "core/machine/test_cluster_scenarios.py::"
            "test_a_removal_that_came_to_nothing_holds_up_no_change_of_the_membership",
        ),
    ),
    Mutant(
        "refused-snapshot-is-taken-for-the-one-to-be-fetched",
        "core/machine/machine.py",
        "        self._checkpoints.on_snapshot_done(refused.index)",
        "            return\n        self._checkpoints.on_snapshot_done(refused.index)",
        (
            "core/machine/test_cluster_disk_faults.py::"
            "test_a_snapshot_that_is_refused_while_the_same_was_to_be_fetched_is_not_the_last",
        ),
    ),
    Mutant(
        "who-is-alone-by-an-old-copy-leads-beside-the-others",
        "core/machine/cluster/members.py",
        "return any(met.votes_by > own for met in self._met.values())",
        "return False",
        (
            "core/machine/test_cluster_disk_faults.py::"
            "test_an_old_copy_of_when_a_node_was_alone_does_not_lead_beside_the_others",
        ),
    ),
    Mutant(
        "node-that-seems-alone-leads-where-it-meets-nobody",
        "core/machine/cluster/ticker.py",
        "(members.peer_has_newer_log or not members.enough_connected)",
        "members.peer_has_newer_log",
        (
            "core/machine/test_cluster_disk_faults.py::"
            "test_an_old_copy_of_when_a_node_was_alone_does_not_lead_where_it_meets_nobody",
        ),
    ),
    Mutant(
        "copied-directory-is-let-in",
        "core/machine/cluster/members.py",
        "if greeting.name != owner and (owner in self._expected or self._is_here(greeting.node, owner)):",
        "if False:",
        (
            "core/machine/test_cluster_scenarios.py::"
            "test_a_directory_under_another_members_name_is_refused_and_costs_nobody_the_name",
        ),
    ),
    Mutant(
        "clock-that-goes-back-is-stamped",
        "core/machine/journal.py",
        "else max(self.state.at, wall_ms)",
        "else wall_ms",
        ("core/machine/test_machine.py::test_a_clock_that_goes_back_stamps_nothing_before_what_was_stamped",),
    ),
    Mutant(
        "leader-stamps-whatever-its-clock-says",
        "core/machine/leader/leader.py",
        "self._may_stamp = enough and not self._hands_over(now)",
        "self._may_stamp = enough",
        (
            "core/machine/test_cluster_scenarios.py::test_a_leader_whose_clock_is_wrong_hands_over_and_none_of_its_times_gets_into_the_log",
        ),
    ),
    Mutant(
        "state-keeps-records-that-were-cut-from-the-log",
        "core/machine/machine.py",
        "        if self._journal.has_diverged:",
        "        if False:",
        (
            "core/machine/test_cluster_scenarios.py::test_a_deposed_leader_forgets_what_it_had_applied_and_nobody_committed",
        ),
    ),
    Mutant(
        "hash-of-a-checkpoint-is-not-compared",
        "core/machine/cluster/checkpoints.py",
        "if own == agreed.digest:",
        "if True:",
        ("core/machine/test_cluster_scenarios.py::test_a_node_in_another_state_than_the_majority_stops",),
    ),
    Mutant(
        "hash-of-a-loaded-snapshot-is-not-compared",
        "core/machine/cluster/checkpoints.py",
        "loaded if index == agreed.index else ",
        "",
        (
            "core/machine/test_cluster_scenarios.py::test_a_node_whose_snapshot_is_of_another_state_stops_at_every_start",
        ),
    ),
    Mutant(
        "deposed-leader-decides-a-guests-request-again",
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
        ("core/machine/test_peer_messages.py::test_a_checkpoint_is_agreed_on_when_a_majority_was_in_the_same_state",),
    ),
    Mutant(
        "cluster-is-founded-although-a-peer-is-away",
        "core/machine/cluster/members.py",
        "return self.all_connected and all(met.empty",
        "return all(met.empty",
        ("core/machine/test_cluster_scenarios.py::test_a_cluster_is_founded_only_when_all_peers_are_met",),
    ),
    Mutant(
        "cluster-is-founded-with-a-wrong-time",
        "core/machine/cluster/members.py",
        "if abs(greeting.wall_ms - wall_ms) <= limit_seconds * 1000:",
        "if True:",
        ("core/machine/test_cluster_scenarios.py::test_no_cluster_is_founded_until_all_clocks_agree",),
    ),
    Mutant(
        "interrupted-founder-founds-beside-a-cluster",
        "core/machine/leader/leader.py",
        "not self._members.all_connected or self._members.peer_has_cluster",
        "not self._members.all_connected",
        (
            "core/machine/test_cluster_scenarios.py::test_a_founder_that_was_interrupted_founds_nothing_beside_a_cluster",
        ),
    ),
    Mutant(
        "who-is-scaled-away-is-counted-for-ever",
        "core/machine/cluster/members.py",
        "return self.name_of(node) not in self._expected",
        "return not self.name_of(node)",
        (
            "core/machine/test_cluster_scenarios.py::"
            "test_who_is_no_longer_expected_leaves_and_comes_back_with_what_it_has",
        ),
    ),
    Mutant(
        "who-leaves-lets-another-lead-that-leaves",
        "core/machine/leader/leader.py",
        "self._members.successor = self._members.last_to_leave()",
        "self._members.successor = self._members.best_successor()",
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
        ("core/machine/test_cluster_disk_faults.py::test_a_cluster_forms_whichever_of_its_first_writes_is_cut_short",),
    ),
    Mutant(
        "blank-node-founds-though-it-is-connected-to-a-cluster",
        "core/machine/cluster/members.py",
        "all(met.empty for met in self._met.values())",
        "all(met.empty for met in self._others_met())",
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
        ("core/machine/test_cluster_scenarios.py::test_a_lone_node_becomes_three_and_serves_all_the_time",),
    ),
    Mutant(
        "two-clusters-talk-to-each-other",
        "core/machine/cluster/members.py",
        "if own and greeting.cluster and own != greeting.cluster:",
        "if False:",
        ("core/node/test_startup.py::test_a_node_with_another_clusters_directory_is_not_talked_to",),
    ),
    Mutant(
        "writes-begin-without-a-majority-of-those-configured",
        "core/machine/leader/leader.py",
        "        if self._has_enough_voters:\n            self._callers.serve(",
        "        if True:\n            self._callers.serve(",
        (
            "core/machine/test_cluster_scenarios.py::test_a_leader_of_an_incomplete_cluster_answers_questions_and_takes_no_work",
        ),
    ),
    Mutant(
        "follower-answers-before-it-has-what-it-answers-from",
        "core/machine/requests/forwarder.py",
        "if reading.index and self._journal.applied_index >= reading.index and not self._journal.is_ahead:",
        "if reading.index:",
        ("core/machine/test_cluster_scenarios.py::test_a_follower_answers_when_it_holds_what_the_answer_has_to_show",),
    ),
    Mutant(
        "blind-leaders-hand-over-for-ever",
        "core/machine/leader/watch_failure.py",
        "        self._patience_seconds = min(2 * self._patience_seconds, MAX_TIMEOUT_SECONDS)",
        "        pass",
        ("core/machine/test_watch_failure.py::test_where_nobody_sees_leadership_does_not_go_round_for_ever",),
    ),
    Mutant(
        "blind-leader-leads-on",
        "core/machine/leader/leader.py",
        "if self._blindness.should_step_down(self._supervising.is_synced, now):",
        "if False:",
        ("core/machine/test_watch_failure.py::test_a_leader_that_sees_nothing_for_long_lets_another_lead",),
    ),
)
