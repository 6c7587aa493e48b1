"""The fields that a copy of a run does not carry over, each with the reason. All others must arrive unchanged.

A field of `Overrides` is written `overrides.NAME`.
"""

from unittest.mock import ANY

from slimjobs.eventlog.events.definitions import ParameterValue
from tests.core.support.run_forms import RETRY
from tests.core.support.run_story import GROUP_VALUES
from tests.core.support.sample_run import REGION, SAMPLE, TOKEN

# New runs that are made from the sample: the value that a field has in the new run, and why. A test of its own checks
# the fields that have `ANY`.

NEXT_TRY = {
    "run": (ANY, "each try is a run of its own"),
    "retry_of": (SAMPLE, "it names the try before"),
    "requeues": (2, "it counts the tries before"),
    "overrides.not_before": (ANY, "`Requeue` chooses the delay"),
}

_AS_NEW_WORK = {
    "requeues": (0, "its tries are counted from 0 again"),
    "debounce_until": (None, "only a caller's new run replaces others"),
    "overrides.not_before": (None, "the delay was that of the original"),
    "overrides.is_newest": (False, "that was true when the original was checked"),
}

_BY_ADMINISTRATOR = {"external": (None, "it depends on who asks for the new run, here an administrator")}

_FROM_THE_JOURNAL = {"due_time": (None, "the journal adds that of its parent or group to the decided event")}

RETRY_BY_ID = _AS_NEW_WORK | {
    **_BY_ADMINISTRATOR,
    "run": (RETRY, "a retry is a run of its own"),
    "retry_of": (SAMPLE, "it names the run that is repeated"),
    "group": (None, "the group has counted its item already"),
}

ITEM_OF_A_RETRIED_GROUP = _AS_NEW_WORK | {
    **_FROM_THE_JOURNAL,
    **_BY_ADMINISTRATOR,
    "run": (ANY, "it is a run of its own"),
    "retry_of": (ANY, "it names the item's last try"),
    "group": (RETRY, "it belongs to the retry of the group"),
    "path": ("", "a caller cannot give an item a path"),
    "overrides.parameters": ((REGION, ParameterValue("SIZE", "6"), TOKEN), "the group adds the values that it lacks"),
}

_AS_OTHER_JOB = {
    **_FROM_THE_JOURNAL,
    "run": (ANY, "it is a run of its own"),
    "retry_of": (None, "it repeats no run"),
    "path": ("", "the parent's path is meant for another program"),
    "overrides.work": (b"", "it is other work"),
    "overrides.first_id": ("", "it is other work"),
    "overrides.own_time": (False, "its work is derived from that of its parent"),
    **_AS_NEW_WORK,
    **dict.fromkeys(
        (
            "overrides.args",
            "overrides.image",
            "overrides.resources",
            "overrides.environments",
            "overrides.depends_on",
            "overrides.backoff_limit",
            "overrides.ttl_seconds_after_finished",
            "overrides.restart_policy",
            "overrides.priority",
            "overrides.concurrency_key",
        ),
        (None, "the parent's overrides were checked against another definition"),
    ),
}

FOLLOW_UP = _AS_OTHER_JOB | {
    "job": ("mend", "it is the job in `OnFailure`"),
    "definition": (3, "it is that job's definition"),
    "group": (None, "a group waits only for its own items"),
    "declared": (False, "`$(VAR)` must not expand in inherited values"),
    "owner": ("", "no caller chose the values of a declared schedule"),
    "overrides.environments": (ANY, "it gets only the id of its parent"),
    "overrides.parameters": ((REGION, ParameterValue("SIZE", "5"), TOKEN), "the parent's defaults count as its values"),
}

NEW_ITEM = _AS_OTHER_JOB | {
    **_BY_ADMINISTRATOR,
    "group": (RETRY, "it names the new group"),
    "overrides.parameters": (GROUP_VALUES, "these are the group's values"),
    "overrides.showable": (("TOKEN",), "what the group hides stays hidden"),
}

# The fields of each form that no run of `run_story` sets.

_ADDED_BY_ROUTE = "the route adds it to the response, and no form of the run has it"
_ONLY_FOR_ALERTS = "only the folds for alerts below event level 11 read it"
_FROM_THE_DEADLINE = "it is computed from the deadline and the end for each request"
NEVER_SET = {
    "QueuedRun": {"is_requested": _ONLY_FOR_ALERTS},
    "Run": {
        "is_requested": _ONLY_FOR_ALERTS,
        "has_result": "only a finishing run has it, and no other form copies it",
        "has_newer_success": "only an active run has it, and no other form copies it",
    },
    "RetrySource": {"merged_into": "only an item's earlier failure has it, and no other form copies it"},
    "StoredRun": {"instead_of": "only a scheduled run after a move has it, and no other form copies it"},
    "RunJson": {
        "estimated_start_timestamp": "it is computed for each request",
        "succeeded_late": _FROM_THE_DEADLINE,
        **dict.fromkeys(("logs_url", "result", "result_truncated", "result_masked"), _ADDED_BY_ROUTE),
    },
    "HistoryRunDetailJson": {
        "result_masked": "it is inferred from the result for each request",
        "result_withheld": "only external callers get it",
        "succeeded_late": _FROM_THE_DEADLINE,
        **dict.fromkeys(("logs_url", "estimated_start_timestamp"), _ADDED_BY_ROUTE),
    },
}

# The fields of each form that a restore may change.

_FAILS = "a recovery fails the active runs"
CHANGED_IF_ACTIVE = {
    "Run": dict.fromkeys(
        ("status", "reason", "detail", "ended_at", "events", "chosen_pod", "awaits_start_since"), _FAILS
    ),
    "RunJson": dict.fromkeys(("status", "reason", "finish_timestamp", "events", "follow_ups", "stopping"), _FAILS),
    "StoredRun": dict.fromkeys(("status", "reason", "ended_at", "events", "holds_slot"), _FAILS),
    "RetrySource": dict.fromkeys(("status", "reason"), _FAILS),
    "HistoryRunDetailJson": dict.fromkeys(
        (
            *("status", "reason", "finish_timestamp", "events", "log_events", "follow_ups", "stopping"),
            *("succeeded_retry", "made_up_by", "dismissal", "dismissed_while_open", "settled_by"),
        ),
        _FAILS,
    ),
}

_PAUSES, _FAILS_ITEMS = "a restore pauses the queues", "a recovery fails the active items"
CHANGED_BY_RESTORE = {
    "Run": {"uid": "the object belongs to the former cluster"},
    "RunJson": {"why": _PAUSES, "progress": _FAILS_ITEMS},
    "StoredRun": {"overtaken": "in a queued run it is the queue's count of admissions, which begins again"},
    "RetrySource": {"group_state": _FAILS_ITEMS},
    "HistoryRunDetailJson": {
        "waits": _PAUSES,
        "progress": _FAILS_ITEMS,
        "not_checked": "what followed a failure may have been lost",
    },
}

_NO_CALLER = "a snapshot has no callers and causes"
_NO_POSITION = "a snapshot lacks the position of an event in its record"
_MARKED = "it tells that details are missing"
LOST_WITH_THE_HISTORY = {
    "StoredRun": {
        "seq": _NO_POSITION,
        "partial": _MARKED,
        **dict.fromkeys(("cause", "actor", "schedule", "trusted", "events"), _NO_CALLER),
        **dict.fromkeys(("ahead", "taken"), "a snapshot lacks the queue as it was then"),
    },
    "StoredTrigger": {"seq": _NO_POSITION},
    "RetrySource": dict.fromkeys(("trusted", "external"), _NO_CALLER),
    "HistoryRunDetailJson": {
        "partial": _MARKED,
        **dict.fromkeys(("caller", "schedule", "events", "log_events"), _NO_CALLER),
        **dict.fromkeys(("result", "result_truncated", "attempt_list"), "only the history keeps results and output"),
    },
}
