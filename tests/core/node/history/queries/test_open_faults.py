"""Whether a dismissal counts for a failure from below event level 11, when the log had no list of missing work.

Each case is a frozen log. The answer is about its first failure. `failures_in` also asks an archive.
"""

import pytest

from slimjobs.core.node.history.queries.conditions import Scope
from slimjobs.eventlog.events.roles import Grant, Rights, Role
from tests.core.node.history.support.after_failure import failures_in, frozen_records, history_of

pytestmark = pytest.mark.slow

WAS_OPEN = {
    # Another customer's success has ended the fault. A dismissal of the job still counts for a day.
    "10-closed-failure-dismissed-at-once": True,
    "10-closed-failure-dismissed-within-a-day": True,
    "10-closed-failure-dismissed-after-a-day": False,
    "10-two-names-under-default": False,
    # A retry or a success of the schedule resolves the failure only if it precedes the dismissal.
    "10-dismissal-then-retry": True,
    "10-retry-then-dismissal": False,
    "10-dismissal-then-scheduled-success": True,
    "10-scheduled-success-then-dismissal": False,
    "10-success-just-after-the-dismissal": True,
    # With `ReplaceQueued`, the failure is resolved while a newer run of its key is under way.
    "10-dismissal-then-failure-of-newer-run": False,
    "10-failure-of-newer-run-then-dismissal": True,
    # The retry of its item resolves a group.
    "10-group-with-failed-item": True,
    "10-group-with-retried-item": False,
    "10-success-that-began-before-the-failure": True,
}


def oldest_first(log, folder):
    return list(failures_in(frozen_records(log), folder).values())[::-1]


@pytest.mark.parametrize("log", WAS_OPEN)
def test_dismissal_counts_only_for_an_open_failure(tmp_path, log):
    assert oldest_first(log, tmp_path)[0].dismissed_while_open is WAS_OPEN[log]


def test_success_of_an_edited_schedule_had_resolved_a_try_of_its_former_form(tmp_path):
    _, last_try = oldest_first("10-success-of-edited-schedule", tmp_path)
    assert last_try.dismissed_while_open is False


def test_dismissal_of_the_run_takes_the_place_of_one_that_came_too_late(tmp_path):
    """The failures are two days apart. The job was dismissed with the reason `job`, and then each run with `run`."""
    old, recent = oldest_first("10-dismissal-of-job-then-of-runs", tmp_path)
    assert old.dismissed_while_open is True
    assert old.dismissal.reason == "run"
    assert recent.dismissal.reason == "job"


def test_dismissal_of_the_schedule_counts_for_its_unresolved_failures_of_any_age(tmp_path):
    """A scheduled success has followed the first failure, and only a run by hand the second. Then three days passed."""
    resolved, unresolved = oldest_first("10-dismissal-of-schedule", tmp_path)
    assert unresolved.dismissed_while_open is True
    assert resolved.dismissed_while_open is False


def test_role_that_sees_only_some_names_under_default_cannot_tell_whether_the_fault_was_open(tmp_path):
    """`north` has failed, `south` has succeeded, and a day later `default` was dismissed."""
    records = frozen_records("10-two-names-under-default")
    [failed] = failures_in(records, tmp_path)
    viewer = Rights(False, Grant(Role.READ, "nora", ("default", "north")))
    with history_of(records, tmp_path, Scope(viewer)) as history:
        seen = history.run(failed).value
    assert seen.dismissal is not None
    assert seen.dismissed_while_open is None
