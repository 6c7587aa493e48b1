"""Checks from the records alone that each follow-up is enqueued once or dropped, in the record of its parent's end."""

from collections import Counter

from slimjobs.eventlog.events import runs
from slimjobs.eventlog.events.definitions import EnvironmentVariable, Overrides


def check_follow_ups(record, definition_of):
    """Check a record. `definition_of` gives the definition that accepted a run. Returns the number of follow-ups."""
    owed, decided, announced = Counter(), Counter(), set()
    for event in record.events:
        match event:
            case runs.RunSucceeded(run):
                owed.update((run, target) for target in definition_of(run).on_success)
            case runs.RunFailed(run, reason, requeued_as=None) if reason != runs.CANCELLED:
                owed.update((run, target) for target in definition_of(run).on_failure)
            case runs.FollowUpEnqueued(run, target, follow_up):
                decided[run, target] += 1
                overrides = Overrides(
                    environments=(EnvironmentVariable("SLIMFAAS_PARENT_JOB_ID", runs.run_id_text(run)),)
                )
                announced.add((follow_up, target, overrides))
            case runs.FollowUpDropped(run, target, detail):
                decided[run, target] += 1
                assert detail, "a follow-up is dropped without a reason"
    assert decided == owed, f"follow-ups {list(decided)} are decided instead of {list(owed)}"
    if decided:
        enqueued = {
            (each.run, each.job, each.overrides)
            for each in record.events
            if isinstance(each, runs.RunEnqueued) and not each.group
        }
        assert enqueued == announced, f"{enqueued} are enqueued, but {announced} are the follow-ups"
    return len(decided)
