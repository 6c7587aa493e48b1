"""Mutants of effects: objects that are created, released, deleted or ended at the wrong time, or belong to others."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from tests.mutants.mutant import Mutant

MUTANTS: Final[Sequence[Mutant]] = (
    Mutant(
        "run-is-released-before-its-binding-is-committed",
        "core/machine/supervising.py",
        '        if not self._journal.record(everything, "orchestrator", now.wall_ms):\n'
        "            self._supervisor.look_later(run)",
        '        if not self._journal.record(everything, "orchestrator", now.wall_ms):\n'
        "            self._supervisor.look_later(run)\n"
        "        else:\n"
        "            from slimjobs.eventlog.events.record import Record\n\n"
        '            self._supervisor.commit(Record(now.wall_ms, "", everything))',
        ("core/machine/test_machine.py::test_nothing_is_done_to_the_world_before_the_log_has_it",),
    ),
    Mutant(
        "orphan-is-swept-by-a-stale-read",
        "core/machine/supervising.py",
        "self._orphans[run] = self._answers.next_barrier()",
        "self._orphans[run] = 0",
        ("core/machine/test_cluster_stories.py::test_a_leader_without_a_majority_sweeps_nothing",),
    ),
    Mutant(
        "interruption-of-the-watch-is-passed-over",
        "core/supervisor/mirror.py",
        "                self._since_list_began.clear()",
        "                pass",
        ("core/supervisor/test_mirror.py::test_what_was_known_of_it_stays_known",),
    ),
    Mutant(
        "list-that-began-before-an-object-was-there-takes-it-away",
        "core/supervisor/mirror.py",
        "            if run in self.unlisted:",
        "            if False:",
        ("core/supervisor/test_mirror.py::test_a_list_begun_before_an_object_was_created_does_not_make_it_vanish",),
    ),
    Mutant(
        "news-of-an-object-that-was-there-before-the-bound-one-end-its-run",
        "core/supervisor/mirror.py",
        "            self._ahead_of_watch.add(job.run)",
        "            pass",
        (
            "core/machine/test_machine.py"
            "::test_what_the_watch_tells_late_of_a_lost_creation_ends_no_run_and_frees_no_slot",
        ),
    ),
    Mutant(
        "answer-of-an-earlier-reign-is-believed",
        "core/supervisor/supervisor.py",
        "        if effect_id < self._first_of_reign:",
        "        if False:",
        (
            "core/supervisor/test_supervisor.py"
            "::test_what_an_earlier_reign_is_answered_says_nothing_of_what_was_seen_since",
        ),
    ),
    Mutant(
        "what-came-and-went-before-the-list-is-never-asked-for-again",
        "core/supervisor/supervisor.py",
        "            for run in self.mirror.unlisted:",
        "            for run in ():",
        (
            "core/machine/test_machine.py"
            "::test_an_object_that_came_and_went_before_the_list_was_made_holds_no_slot_for_ever",
        ),
    ),
    Mutant(
        "objects-of-another-cluster-are-listed-as-own",
        "core/supervisor/mirror.py",
        "[job for job in jobs if job.cluster == cluster]",
        "list(jobs)",
        ("core/supervisor/test_mirror.py::test_another_clusters_objects_are_not_seen",),
    ),
    Mutant(
        "what-an-earlier-watch-saw-is-believed",
        "core/machine/machine.py",
        "if observed.watch == self._leading.watch:",
        "if True:",
        ("core/machine/test_machine.py::test_what_was_seen_by_an_earlier_watch_is_passed_over",),
    ),
    Mutant(
        "two-effects-of-one-run-at-once",
        "core/supervisor/supervisor.py",
        "        if progress.under_way is not None:",
        "        if False:",
        ("core/supervisor/test_supervisor.py::test_only_one_effect_of_a_run_is_under_way",),
    ),
    Mutant(
        "orchestrator-is-asked-for-everything-at-once",
        "core/supervisor/supervisor.py",
        "return len(self._effects) < EFFECTS_AT_ONCE",
        "return True",
        ("core/supervisor/test_supervisor.py::test_at_most_32_effects_are_under_way_and_whoever_waits_has_its_turn",),
    ),
    Mutant(
        "leader-plans-before-it-has-seen-what-there-is",
        "core/supervisor/supervisor.py",
        "        if not self.mirror.listed:\n            return\n",
        "",
        ("core/supervisor/test_supervisor.py::test_a_new_leader_does_nothing_before_it_has_seen_what_there_is",),
    ),
    Mutant(
        "new-leader-takes-an-earlier-acceptance-for-granted",
        "core/supervisor/supervisor.py",
        '            progress.accepted, progress.rejected = None, ""\n',
        '            progress.rejected = ""\n',
        ("core/supervisor/test_supervisor.py::test_a_new_leader_takes_no_earlier_acceptance_for_granted",),
    ),
    Mutant(
        "refused-creation-is-tried-for-ever",
        "core/supervisor/supervisor.py",
        "                progress.rejected = detail",
        "                pass",
        ("core/supervisor/test_supervisor.py::test_a_creation_refused_for_good_is_not_tried_again",),
    ),
    Mutant(
        "stranger-under-the-name-of-a-run-is-taken-for-its-object",
        "core/supervisor/plan.py",
        "return bool(bound) and seen.job is not None and not seen.gone and seen.job.uid != bound",
        "return False",
        ("core/supervisor/test_plan.py::test_the_next_step",),
    ),
    Mutant(
        "object-without-a-wish-is-left-for-ever",
        "core/supervisor/plan.py",
        "return Step.CHECK_ORPHAN if there and not ending and accepted is not Step.DELETE else Step.NOTHING",
        "return Step.NOTHING",
        ("core/supervisor/test_plan.py::test_the_next_step",),
    ),
    Mutant(
        "time-to-live-is-set-before-the-end",
        "projections/desired.py",
        "                    self.runs[run] = DesiredRun(Wanted.RELEASED, uid)",
        "                    self.runs[run] = DesiredRun(Wanted.EXPIRES, uid)",
        ("core/supervisor/test_supervisor.py::test_a_run_is_created_released_expired_and_forgotten",),
    ),
    Mutant(
        "expiries-hold-up-runs",
        "core/supervisor/supervisor.py",
        "return self.has_room and under_way < EXPIRIES_AT_ONCE",
        "return self.has_room",
        ("core/supervisor/test_supervisor.py::test_a_run_does_not_wait_for_the_expiries_of_thousands",),
    ),
    Mutant(
        "new-leader-repeats-expiries",
        "core/supervisor/supervisor.py",
        "if job is not None and job.ttl_seconds == ttl:",
        "if False:",
        ("core/supervisor/test_supervisor.py::test_a_new_leader_does_not_repeat_expiries",),
    ),
    Mutant(
        "expiry-waits-for-ever-where-it-is-never-quiet",
        "core/supervisor/expiries.py",
        "return min(self._quiet_at_ns, self._by_deadline[0][0]) if self._by_deadline else None",
        "return self._quiet_at_ns if self._by_deadline else None",
        (
            "core/supervisor/test_expiries.py::"
            "test_where_it_is_never_quiet_they_wait_a_minute_or_half_of_the_time_to_live",
        ),
    ),
    Mutant(
        "expiry-is-never-requested",
        "core/machine/supervising.py",
        "self._start(run, Step.EXPIRE, now)",
        "pass",
        ("core/machine/test_cluster_chaos.py::test_promises_are_kept_whatever_happens",),
    ),
    Mutant(
        "object-that-does-not-expire-is-waited-for-for-ever",
        "core/supervisor/supervisor.py",
        "self._expiring.pop(run, None) != job.uid",
        "self._expiring.get(run) != job.uid",
        (
            "core/supervisor/test_supervisor.py"
            "::test_an_object_whose_run_has_left_is_deleted_only_if_it_does_not_expire_soon",
        ),
    ),
    Mutant(
        "refused-effects-come-back-together",
        "core/supervisor/supervisor.py",
        "least * (1 + jitter)",
        "least",
        (
            "core/supervisor/test_supervisor.py"
            "::test_effects_that_are_refused_together_come_back_apart_and_no_sooner_than_asked",
        ),
    ),
    Mutant(
        "service-is-asked-to-wake-twice-at-once",
        "core/supervisor/waking.py",
        "return progress.under_way is None and progress.retry_ns <= now_ns and",
        "return progress.retry_ns <= now_ns and",
        ("core/supervisor/test_waking.py::test_what_is_needed_and_sleeps_is_woken_once",),
    ),
    Mutant(
        "service-that-is-awake-is-woken",
        "core/supervisor/waking.py",
        "if service.replicas == 0 else None",
        "if not service.ready else None",
        ("core/supervisor/test_waking.py::test_nothing_else_is_woken",),
    ),
    Mutant(
        "service-sleeps-by-the-time-of-an-earlier-reign",
        "core/supervisor/waking.py",
        "        self._progress.clear()\n",
        "",
        ("core/supervisor/test_waking.py::test_a_new_leader_begins_to_count_anew",),
    ),
    Mutant(
        "who-scaled-a-service-meanwhile-is-not-heeded",
        "core/supervisor/waking.py",
        'progress.done_with, progress.failures, progress.trouble = version, 0, ""',
        'progress.failures, progress.trouble = 0, ""',
        ("core/supervisor/test_waking.py::test_who_scaled_it_meanwhile_wins",),
    ),
    Mutant(
        "what-cannot-be-seen-is-taken-for-gone",
        "core/supervisor/picture.py",
        "                self.trouble = detail",
        "                self.trouble, self.services = detail, {}",
        ("core/supervisor/test_waking.py::test_what_was_seen_stays_so_while_nothing_can_be_seen",),
    ),
    Mutant(
        "readiness-that-nobody-followed-is-believed",
        "core/machine/services.py",
        "        self.observed.intersection_update(names)\n",
        "",
        ("core/machine/test_services.py::test_readiness_that_nobody_followed_is_not_believed",),
    ),
    Mutant(
        "readiness-seen-in-an-earlier-reign-admits",
        "core/machine/services.py",
        "        self.observed.clear()\n        self._picture = Picture()\n",
        "        self.observed.update(self._journal.state.dependencies)\n        self._picture = Picture()\n",
        (
            "core/machine/test_machine.py::test_a_run_starts_when_what_it_depends_on_is_ready_and_after_a_restart_only_when_seen_anew",
        ),
    ),
    Mutant(
        "run-under-way-needs-nothing-any-more",
        "projections/run_tables.py",
        "    count_names(state.needed, state.depends_on(run.definition, run.overrides), 1)\n",
        "",
        ("projections/test_needs.py::test_a_run_needs_what_it_depends_on_from_its_trigger_to_its_end",),
    ),
    Mutant(
        "end-of-an-object-shares-a-turn-with-its-successor",
        "core/node/world_tasks.py",
        "if not isinstance(observation, Changed):",
        'if type(observation).__name__ not in ("Changed", "Vanished"):',
        ("core/node/test_world_tasks.py::test_changes_share_a_turn_and_anything_else_ends_it",),
    ),
    Mutant(
        "change-is-handed-to-a-closed-pump",
        "core/orchestrators/kubernetes/pumping.py",
        "await trio.lowlevel.checkpoint_if_cancelled()",
        "pass",
        (
            "core/orchestrators/kubernetes/test_pumping.py::test_an_item_that_comes_just_after_the_close_ends_the_source_quietly",
        ),
    ),
    Mutant(
        "watch-that-is-behind-lets-changes-gather",
        "core/orchestrators/kubernetes/watching.py",
        "len(piece) < GATHERED_BYTES and ",
        "",
        ("core/orchestrators/kubernetes/test_watching.py::test_changes_gather_only_after_the_watch_has_caught_up",),
    ),
)
