"""Mutants of fencing: a run that is executed twice, and effects that are based on a stale view or an earlier term."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from tests.mutants.mutant import Mutant

MUTANTS: Final[Sequence[Mutant]] = (
    Mutant(
        "key-is-not-in-the-record-that-enqueues",
        "core/decide/runs/trigger.py",
        "        events.append(key_used(command.key, packed, _key_owner(resolved), limits))",
        "        pass",
        ("core/decide/runs/test_trigger.py::test_same_key_and_body_is_replayed",),
    ),
    Mutant(
        "request-forwarded-twice-is-applied-twice",
        "core/decide/runs/trigger.py",
        "if state.run_state(requested.run) is not None:",
        "if False:",
        ("core/decide/runs/test_trigger.py::test_repeated_ids_are_enqueued_once",),
    ),
    Mutant(
        "slot-is-freed-when-deletion-is-requested",
        "projections/runs/folds.py",
        "if run.uid or is_group:",
        "if is_group:",
        ("core/decide/runs/test_deletion.py::test_deleted_bound_run_holds_slot_until_gone",),
    ),
    Mutant(
        "terminating-object-is-bound",
        "core/decide/runs/observation.py",
        "if job is not None and not observed.gone and not job.ending else",
        "if job is not None and not observed.gone else",
        ("core/decide/runs/test_observation.py::test_admitted_run_binds_to_observed_object",),
    ),
    Mutant(
        "run-is-bound-twice",
        "core/decide/runs/observation.py",
        "    if not run.uid:",
        "    if not run.uid or (job is not None and job.uid != run.uid):",
        ("core/decide/runs/test_observation.py::test_bound_run_follows_only_its_own_object",),
    ),
    Mutant(
        "cap-is-counted-from-watch",
        "core/decide/runs/admission.py",
        "if queue.lanes and queue.free > 0 and",
        "if queue.cap > sum(1 for each in queue.holders if each in state.active and state.active[each].uid) and",
        ("core/decide/runs/test_trigger.py::test_batch_fills_free_slots_in_order",),
    ),
    Mutant(
        "forgotten-run-is-enqueued-again",
        "core/decide/runs/trigger.py",
        "oldest = oldest_tombstone(state) if command.repeated else None",
        "oldest = None",
        ("core/decide/runs/test_trigger.py::test_repeated_trigger_may_have_unknown_outcome",),
    ),
    Mutant(
        "run-is-released-before-its-binding-is-committed",
        "core/machine/leader/reconciler.py",
        "        if not self._follow_ups.record(all_events, causes.ORCHESTRATOR, now):\n"
        "            self._supervisor.requeue(run)",
        "        if not self._follow_ups.record(all_events, causes.ORCHESTRATOR, now):\n"
        "            self._supervisor.requeue(run)\n"
        "        else:\n"
        "            from slimjobs.eventlog.events.record import Record\n"
        "\n"
        '            self._supervisor.commit(Record(now.wall_ms, "", all_events))',
        ("core/machine/test_machine.py::test_effects_wait_for_commit",),
    ),
    Mutant(
        "orphan-is-swept-by-a-stale-read",
        "core/machine/leader/reconciler.py",
        "self._orphans[run] = self._responses.next_barrier()",
        "self._orphans[run] = 0",
        ("core/machine/test_cluster_scenarios.py::test_leader_without_quorum_deletes_no_orphan",),
    ),
    Mutant(
        "watch-interruption-is-ignored",
        "core/supervisor/job_cache.py",
        "                self._since_list_began.clear()",
        "                pass",
        ("core/supervisor/test_job_cache.py::test_unlisted_object_keeps_last_state",),
    ),
    Mutant(
        "stale-list-removes-new-object",
        "core/supervisor/job_cache.py",
        "            if run in self.unlisted:",
        "            if False:",
        ("core/supervisor/test_job_cache.py::test_object_created_during_list_is_kept",),
    ),
    Mutant(
        "event-of-earlier-object-ends-run",
        "core/supervisor/job_cache.py",
        "            self._ahead_of_watch.add(job.run)",
        "            pass",
        ("core/machine/test_machine.py::test_late_event_of_lost_creation_is_ignored",),
    ),
    Mutant(
        "response-from-old-term-is-accepted",
        "core/supervisor/supervisor.py",
        "        if effect_id < self._first_of_term:",
        "        if False:",
        ("core/supervisor/test_supervisor.py::test_outcome_of_earlier_term_is_ignored",),
    ),
    Mutant(
        "object-removed-before-list-is-not-recreated",
        "core/supervisor/supervisor.py",
        "            for run in self.cache.unlisted:",
        "            for run in ():",
        ("core/machine/test_machine.py::test_job_gone_before_list_frees_its_slot",),
    ),
    Mutant(
        "objects-of-another-cluster-are-listed-as-own",
        "core/supervisor/job_cache.py",
        "[job for job in jobs if job.cluster == cluster]",
        "list(jobs)",
        ("core/supervisor/test_job_cache.py::test_objects_of_other_clusters_are_ignored",),
    ),
    Mutant(
        "event-of-old-watch-is-accepted",
        "core/machine/routing.py",
        "if observed.watch == self._parts.leader.watch:",
        "if True:",
        ("core/machine/test_machine.py::test_events_of_earlier_watch_are_ignored",),
    ),
    Mutant(
        "two-effects-of-one-run-at-once",
        "core/supervisor/supervisor.py",
        "        if progress.in_flight is not None:",
        "        if False:",
        ("core/supervisor/test_supervisor.py::test_one_effect_in_flight_per_run",),
    ),
    Mutant(
        "leader-plans-before-first-list",
        "core/supervisor/supervisor.py",
        "        if not self.cache.listed:\n            return\n",
        "",
        ("core/supervisor/test_supervisor.py::test_new_leader_waits_for_first_list",),
    ),
    Mutant(
        "new-leader-trusts-earlier-acceptance",
        "core/supervisor/supervisor.py",
        '            progress.accepted, progress.rejected = None, ""\n',
        '            progress.rejected = ""\n',
        ("core/supervisor/test_supervisor.py::test_new_leader_repeats_accepted_effects",),
    ),
    Mutant(
        "foreign-object-is-bound-by-name",
        "core/supervisor/plan.py",
        "return bool(bound) and seen.job is not None and not seen.gone and seen.job.uid != bound",
        "return False",
        ("core/supervisor/test_plan.py::test_next_step",),
    ),
    Mutant(
        "ttl-is-set-before-run-ends",
        "projections/runs/desired.py",
        "                    self.runs[run] = DesiredRun(DesiredPhase.RELEASED, uid)",
        "                    self.runs[run] = DesiredRun(DesiredPhase.EXPIRES, uid)",
        ("core/supervisor/test_supervisor.py::test_run_lifecycle",),
    ),
    Mutant(
        "expiry-is-never-requested",
        "core/machine/leader/reconciler.py",
        "self._start(run, Step.EXPIRE, now)",
        "pass",
        ("core/machine/test_cluster_chaos.py::test_invariants_hold_under_random_faults",),
    ),
    Mutant(
        "readiness-from-old-term-admits",
        "core/machine/leader/services.py",
        "        self.observed.clear()\n        self._cache = ServiceCache()\n",
        "        self.observed.update(self._journal.state.dependencies)\n        self._cache = ServiceCache()\n",
        ("core/machine/test_machine.py::test_dependency_must_be_observed_after_restart",),
    ),
    Mutant(
        "removal-is-batched-with-successor",
        "core/node/orchestrator_tasks.py",
        "vanished.add(observation.job.run)",
        "pass",
        ("core/node/test_orchestrator_tasks.py::test_observations_that_share_a_turn",),
    ),
    Mutant(
        "job-is-deleted-while-its-pod-is-being-created",
        "core/orchestrators/kubernetes/runs/fencing.py",
        "        return await self._await_controller(name, uid) if _is_awaited(job, uid) else None",
        "        return None",
        ("core/orchestrators/kubernetes/runs/test_fencing.py::test_delete_waits_for_the_controller",),
    ),
    Mutant(
        "deletion-is-acknowledged-while-its-pod-is-starting",
        "core/supervisor/supervisor.py",
        "return is_accepted and not progress.may_still_start",
        "return is_accepted",
        ("core/supervisor/test_supervisor.py::test_deletion_counts_only_at_the_end_if_a_pod_may_still_start",),
    ),
    Mutant(
        "job-vanishes-before-its-pod-is-seen",
        "core/orchestrators/kubernetes/status/object_cache.py",
        "        if live.reported.phase not in FINAL and not live.knows_all_pods:",
        "        if False:",
        ("core/orchestrators/kubernetes/status/test_object_cache.py::test_job_deleted_before_its_pod_is_seen_relists",),
    ),
    Mutant(
        "object-expires-before-its-output-is-kept",
        "core/supervisor/supervisor.py",
        " and self.output_reads.is_pending(run):",
        " and False:",
        ("core/machine/test_kept_output.py::test_object_stays_until_output_is_committed",),
    ),
)
