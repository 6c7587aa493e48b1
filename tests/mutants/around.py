"""Mutants of the surroundings: CronJobs, images that cannot be pulled, and a leader that cannot observe anything."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from tests.mutants.mutant import Mutant

SERVICES: Final = "core/machine/test_services.py"
DISCOVERING: Final = "core/decide/test_discovering.py"

MUTANTS: Final[Sequence[Mutant]] = (
    Mutant(
        "end-that-the-kubelet-makes-up-is-an-attempt",
        "core/orchestrators/kubernetes/attempts.py",
        "    if _is_not_found(state):",
        "    if False:",
        (
            "core/orchestrators/kubernetes/test_phases.py::"
            "test_an_end_that_the_kubelet_makes_up_is_no_attempt_of_its_own",
        ),
    ),
    Mutant(
        "configuration-removes-what-was-found",
        "core/decide/configuring.py",
        "    return state.versions[state.current[name]].source is Source.ANNOTATION",
        "    return False",
        (f"{DISCOVERING}::test_a_proposal_of_the_configuration_leaves_alone_what_was_found",),
    ),
    Mutant(
        "broken-cron-job-loses-its-definition",
        "core/decide/discovering.py",
        "        if name not in found and name != DEFAULT_DEFINITION:",
        "        if name not in wanted and name != DEFAULT_DEFINITION:",
        (f"{DISCOVERING}::test_a_broken_one_keeps_what_was_good_and_says_so_until_it_is_mended",),
    ),
    Mutant(
        "found-definition-wins-over-the-configuration",
        "core/decide/discovering.py",
        "if _source(state, each.name) is not Source.CONFIGURATION}",
        "}",
        (f"{DISCOVERING}::test_the_configuration_wins_and_gives_way_again",),
    ),
    Mutant(
        "image-that-came-is-given-up-all-the-same",
        "projections/fold.py",
        "    run.without_image_since = -1\n    state.without_image.pop(event.run, None)",
        "    run.without_image_since = -1",
        (f"{SERVICES}::test_an_image_that_comes_in_time_saves_the_run",),
    ),
    Mutant(
        "image-that-came-for-a-pod-that-prepares-is-still-waited-for",
        "core/decide/observing.py",
        "    if run.without_image_since >= 0 and not (waits or run.given_up):",
        "    if False:",
        (f"{SERVICES}::test_who_has_its_image_and_waits_for_something_else_is_not_given_up",),
    ),
    Mutant(
        "image-is-given-up-unseen",
        "core/machine/leading.py",
        "            if self._supervising.sees:",
        "            if True:",
        (f"{SERVICES}::test_who_cannot_be_seen_is_not_given_up_before_it_is_seen_again",),
    ),
    Mutant(
        "run-starts-on-what-is-put-to-sleep",
        "core/machine/services.py",
        "        if ready and self._waking.is_put_to_sleep(name, self._picture.services[name].version):",
        "        if False:",
        (f"{SERVICES}::test_nothing_starts_on_what_is_being_put_to_sleep",),
    ),
    Mutant(
        "job-is-deleted-while-its-pod-is-being-created",
        "core/orchestrators/kubernetes/fencing.py",
        "        return await self._await_controller(name, uid) if _is_awaited(job, uid) else None",
        "        return None",
        (
            "core/orchestrators/kubernetes/test_fencing.py"
            "::test_a_job_is_not_deleted_before_its_controller_has_confirmed",
        ),
    ),
    Mutant(
        "job-is-gone-though-its-pod-was-not-heard-of",
        "core/orchestrators/kubernetes/view.py",
        "        if live.told.phase not in FINAL and not live.knows_all_pods:",
        "        if False:",
        (
            "core/orchestrators/kubernetes/test_view.py"
            "::test_a_job_that_is_gone_before_its_pod_was_heard_of_is_listed_anew",
        ),
    ),
    Mutant(
        "blind-leaders-hand-over-for-ever",
        "core/machine/blindness.py",
        "        self._patience_seconds = min(2 * self._patience_seconds, LONGEST_PATIENCE_SECONDS)",
        "        pass",
        ("core/machine/test_blindness.py::test_where_nobody_sees_leadership_does_not_go_round_for_ever",),
    ),
    Mutant(
        "blind-leader-leads-on",
        "core/machine/leading.py",
        "if self._blindness.is_over(self._supervising.sees, now):",
        "if False:",
        ("core/machine/test_blindness.py::test_a_leader_that_sees_nothing_for_long_lets_another_lead",),
    ),
)
