"""Mutants of schedules that are set by their alias. The model of an application's customers finds most of them."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from tests.mutants.mutant import Mutant

MODEL: Final = tuple(
    f"simulation/test_customers.py::test_model_agrees_with_log_audit_and_what_if[{seed}]" for seed in (269, 259, 119)
)
INCIDENTS: Final = ("simulation/test_incidents.py::test_each_due_time_is_done_once_after_the_incidents",)
REPAIRS: Final = ("simulation/repairs/test_repairs.py::test_each_due_day_is_done_once_with_its_date",)
ADDITION: Final = "core/decide/schedules/addition.py"

MUTANTS: Final[Sequence[Mutant]] = (
    Mutant(
        "set-skips-the-due-time",
        "core/machine/requests/executor.py",
        "        self._scheduler.fire_one(command.schedule, now)\n",
        "",
        MODEL,
    ),
    Mutant(
        "unchanged-set-writes-an-event",
        ADDITION,
        "is_edited = _settings(new) != _settings(known)",
        "is_edited = True",
        MODEL,
    ),
    Mutant(
        "set-resumes-a-paused-schedule",
        ADDITION,
        "is_switched = command.paused is not None and command.paused != known.is_paused",
        "is_switched = bool(command.paused) != known.is_paused",
        MODEL,
    ),
    Mutant(
        "repeated-set-undoes-a-removal",
        ADDITION,
        "limits, calendar, at)\n    if _may_undo_removal(state, command, at):",
        "limits, calendar, at)\n    if False:",
        MODEL,
    ),
    Mutant(
        "repeated-set-undoes-a-change",
        ADDITION,
        "    if command.repeated and may_undo_change(state, known, at):",
        "    if False:",
        MODEL,
    ),
    Mutant(
        "repeated-removal-takes-the-next-schedule",
        "core/decide/schedules/management.py",
        "    if command.repeated and found.alias and may_undo_change(state, found, at):",
        "    if False:",
        MODEL,
    ),
    Mutant(
        "alias-ignores-letter-case",
        "eventlog/events/aliases.py",
        '{alias}".encode()',
        '{alias}".lower().encode()',
        MODEL,
    ),
    Mutant(
        "new-policy-ignores-earlier-runs",
        "projections/schedules/folds.py",
        "    if former.plan.concurrency is allow and event.plan.concurrency is not allow:",
        "    if False:",
        ("core/machine/test_set_schedule.py::test_forbid_counts_the_run_from_before_a_replacement",),
    ),
    Mutant(
        "what-if-keeps-the-times-of-a-replaced-pause",
        "core/audit/what_if/simulation.py",
        "state.schedules.by_id[event.schedule] if event.replaces else None",
        "None",
        MODEL,
    ),
    Mutant(
        "times-of-a-pause-are-made-up",
        "core/work/job_plan.py",
        "if span.is_paused and span.doubt is None and",
        "if False and",
        INCIDENTS,
    ),
    Mutant(
        "plan-ignores-the-present-bounds",
        "core/work/days.py",
        "return timetable.first_ms <= self.instant <= timetable.last_ms",
        "return timetable.first_ms <= self.instant",
        INCIDENTS,
    ),
    Mutant(
        "make-up-has-the-date-of-the-present-zone",
        "core/decide/schedules/make_up.py",
        "timetable.date_of(instant)",
        "calendar(schedule.plan).date_of(instant)",
        ("core/machine/test_make_up.py::test_former_time_must_fit_the_former_plan_and_gets_its_date",),
    ),
    Mutant(
        "moved-day-is-made-up-twice",
        "core/work/days.py",
        "key = instant if period_days(timetable.expression) is None else",
        "key = instant if True else",
        REPAIRS,
    ),
    Mutant(
        "day-whose-new-time-is-to-come-is-made-up",
        "core/work/job_plan.py",
        "        if is_to_come:",
        "        if False:",
        REPAIRS,
    ),
    Mutant(
        "times-that-forbid-skipped-are-made-up",
        "core/work/job_plan.py",
        '!= "Overlap"',
        '!= ""',
        REPAIRS,
    ),
    Mutant(
        "edit-during-the-command-loses-its-times",
        "core/work/job_make_up.py",
        "        if not outdated:",
        "        if True:",
        ("deploy/cli/jobs/test_make_up_after_move.py::test_time_that_replaces_a_planned_one_meanwhile_is_made_up",),
    ),
    Mutant(
        "second-person-gets-a-second-run",
        "core/decide/schedules/make_up.py",
        "        decision = _earlier_run(state, schedule, instant, remembered)\n",
        "        pass\n",
        INCIDENTS,
    ),
    Mutant(
        "waiting-misses-a-mended-deployment",
        "core/machine/leader/waiting_times.py",
        "state.clock.resets, state.next_version, ",
        "state.clock.resets, ",
        INCIDENTS,
    ),
    Mutant(
        "last-outcome-ignores-a-retry",
        "projections/work/last_outcomes.py",
        '"""Notes a retry or a make-up."""\n    if awaits_success(state, schedule, instant):',
        '"""Notes a retry or a make-up."""\n    if False:',
        INCIDENTS,
    ),
    Mutant(
        "resume-restarts-the-waiting",
        "projections/work/refusals.py",
        "owed.last_pause[1] >= schedule.missed_at",
        "False",
        ("core/machine/test_refused_times.py::test_waiting_ends_with",),
    ),
    Mutant(
        "refused-time-is-notified-at-once",
        "projections/notifications/skip_folds.py",
        "state.level >= DEFERRED_SKIP_LEVEL",
        "False",
        ("core/machine/test_given_up_times.py::test_nothing_is_sent_after",),
    ),
    Mutant(
        "leader-sleeps-past-a-refused-times-deadline",
        "core/machine/leader/waiting_times.py",
        "(self._retry_ms(state), self._next_expiry, self._next_search)",
        "(self._retry_ms(state), self._next_search)",
        ("core/machine/test_given_up_times.py::test_idle_leader_wakes_for_the_deadline",),
    ),
    Mutant(
        "new-leader-forgets-the-missing-times",
        "core/machine/leader/scheduler.py",
        "self._waiting.search_again_at(configured_by)",
        "pass",
        ("core/machine/test_catch_up.py::test_oldest_times_come_first_after_a_new_leaders_wait",),
    ),
    Mutant(
        "edit-after-an-outage-loses-a-refused-time",
        "core/decide/schedules/edits.py",
        " or skips_next_time",
        "",
        ("core/machine/test_given_up_times.py::test_refusal_is_notified_if_the_next_time_passes_in_an_outage",),
    ),
    Mutant(
        "make-ups-fill-the-queue",
        "core/decide/schedules/room.py",
        "2 * used >= limit",
        "used >= limit",
        ("core/machine/test_refused_times.py::test_make_ups_stop_at_half_of_a_limit_until_all_are_done",),
    ),
    Mutant(
        "policy-ignores-a-refused-time",
        "projections/schedules/folds.py",
        "(event.was_refused and tracks_runs)",
        "False",
        ("core/machine/test_refused_times.py::test_forbid_waits_for_the_earlier_run_and_counts_the_make_up",),
    ),
    Mutant(
        "new-policy-ignores-a-refused-time",
        "projections/schedules/folds.py",
        "Claim.REFUSED if event.was_refused else Claim.REPEAT",
        "Claim.REPEAT",
        ("core/machine/test_refused_times.py::test_replace_deletes_a_make_up_from_its_time_with_allow",),
    ),
    Mutant(
        "set-schedule-is-refused-after-it-took-effect",
        ADDITION,
        "if may_have_taken_effect(state, command, known, at) else",
        "if False else",
        ("core/machine/test_set_schedule.py::test_second_delivery_is_not_refused_for_the_hidden_values_of_the_first",),
    ),
)
