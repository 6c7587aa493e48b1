"""Checks from the records alone that each follow-up is enqueued once or dropped, in the record of its parent's end."""

from collections import Counter

from slimjobs.eventlog.events.definitions import EnvironmentVariable, Overrides
from slimjobs.eventlog.events.runs import (
    CANCELLED,
    FollowUpDropped,
    FollowUpEnqueued,
    RunEnqueued,
    RunFailed,
    RunSucceeded,
    run_id_text,
)


def check_follow_ups(record, definition_of):
    """Check a record. `definition_of` gives the definition that accepted a run. Returns the number of follow-ups."""
    owed, decided, announced = Counter(), Counter(), set()
    for event in record.events:
        match event:
            case RunSucceeded(run):
                owed.update((run, target) for target in definition_of(run).on_success)
            case RunFailed(run, reason) if reason != CANCELLED:
                owed.update((run, target) for target in definition_of(run).on_failure)
            case FollowUpEnqueued(run, target, follow_up):
                decided[run, target] += 1
                overrides = Overrides(environments=(EnvironmentVariable("SLIMFAAS_PARENT_JOB_ID", run_id_text(run)),))
                announced.add((follow_up, target, overrides))
            case FollowUpDropped(run, target, detail):
                decided[run, target] += 1
                assert detail, "a follow-up is dropped without a reason"
    assert decided == owed, f"follow-ups {list(decided)} are decided instead of {list(owed)}"
    if decided:
        enqueued = {(each.run, each.job, each.overrides) for each in record.events if isinstance(each, RunEnqueued)}
        assert enqueued == announced, f"{enqueued} are enqueued, but {announced} are the follow-ups"
    return len(decided)
