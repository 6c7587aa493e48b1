"""The archive form of every field in a node's snapshot. A table or field without one cannot leave the node's state.

Events and their parts have the forms that they declare for lines. So a converted snapshot equals the state that the
archived lines would have given. Only a `SentValue` may differ, since lines tell neither its length nor its canonical
spelling. For other values, the words are:

    name            readable; structs within it have their own forms
    name:secret     a text that is replaced by its digest; with `secret_or_empty`, an empty one stays empty
    name:omitted    left out, since a guessed secret could be tested against it
    name:KIND       bytes that hold a packed struct (`_PACKED`)
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from typing import Any, Final

import msgspec

from slimjobs.core.audit.archive.lines import digest_text, with_digests
from slimjobs.eventlog.events.declaration import has_archive_form
from slimjobs.eventlog.events.levels import encode
from slimjobs.projections import state
from slimjobs.projections.notifications.deferred_failures import unpack_failures
from slimjobs.projections.notifications.tables import unpack_notification
from slimjobs.projections.snapshot import convert_rows, restore

TABLE_FORMS: Final[Mapping[int, str | None]] = {
    0: "header",
    1: "version",
    2: "dependency",
    3: "queue",
    4: "run entry:queued",
    5: "run",
    6: "run:finished",
    7: "run",
    8: "run entry:tombstone",
    9: None,
    10: "cron_job problems",
    11: "resource condition",
    12: "job counters",
    20: "schedule",
    21: "schedule last_outcome",
    50: "band",
    60: "restrictions",
    61: "target dropped",
    65: None,
    66: "clock",
    67: "webhook",
    68: "webhook id entry:notification",
    69: None,
    70: "run failures:failures",
    75: "cluster",
    76: "job slots",
    87: "dependency",
    88: "dependency woken_at",
    90: "member index",
    93: "archive report",
    106: "pools",
    107: "job pool slots_per_key",
    108: "pool",
    109: "job removed_at",
    110: "cluster",
    111: "pool holds",
    116: "group items succeeded is_open is_stopped",
    119: "job marks",
    122: "job health",
    124: "job work",
    125: "schedule owed",
    126: "faults",
}
"""The archive form of each snapshot table, by its number.

A form has one word for the row, or one for each member if the row is a tuple. The tables of idempotency keys and of
undone work have None, and are left out.
"""

STRUCT_FORMS: Final[Mapping[str, str]] = {
    "_Header": "index at chain:omitted cluster configured next_version next_admission level members former_members "
    "expected restored balance checks_peer_addresses",
    "_VersionRow": "number name source definition current",
    "_DependencyRow": "name dependency",
    "_QueueRow": "name cap max_queued first_ordinal next_ordinal is_public",
    "_BandRow": "queue band first_ordinal next_ordinal",
    "ClockState": "resets backup_at",
    "Condition": "detail since",
    "DefinitionCounters": "accepted waited ran outcomes instants requeued requeues_dropped replaced",
    "DeletedRun": "run job queue uid holds_slot group concurrency_key:secret started_at",
    "Dependency": "ready reason since",
    "DroppedFollowUps": "count at parent detail",
    "Histogram": "bounds counts total",
    "JobFailures": "last unreported parameters unreported_since schedule triggered",
    "JobHealth": "last_success failing expected_seconds expected_since overdue_since recovering_from",
    "JobOutcomes": "ended_last started_last due_last durations private_until last_pause dismissed_at pause_lost_at "
    "failures_in_a_row successes measured_since earlier_pauses recent",
    "Lag": "longest_ms shortest_ms shrank_at",
    "LoggedEvent": "index at event",
    "Notification": "job outcome reason at details index pending_since output_lines requeues first_try parameters "
    "aliases",
    "Outcome": "run job at admission due_at is_scheduled has_failed warning requeued_as",
    "Owed": "packed_pending packed_unmet by_hand last_pause lag",
    "PoolHolds": "seconds releases",
    "Pools": "slots pauses changed_at",
    "QueuedRun": "job overrides path retry_of scheduled_at due declared requeues debounce_until owner group "
    "place_index place_due_at scheduled_date first_try tried_ms previous_failure",
    "ReportedFaults": "webhooks uninformed by_key others failures written_at reminded_at noticed",
    "Restriction": "slots since until note",
    "Restrictions": "pauses limits changed_at",
    "Run": "run job definition overrides path enqueued_at ordinal admission admitted_at status uid attempt "
    "attempt_ended ended_at reason detail events without_image_since given_up stop awaits_start_since retried "
    "newer_run chosen_pod first_try tried_ms has_result has_newer_success",
    "RunEnding": "run enqueued_at admitted_at attempts attempt_reason exit_code",
    "RunFailure": "run parameters schedule scheduled_at",
    "Schedule": "schedule job source plan added_at next_due last_fired paused_since ledger unfinished private author "
    "needs_retiming owner administrator missed_at was_run_by_hand successes alias:secret_or_empty",
    "SentAlias": "schedule alias:secret",
    "SentValue": "name value:secret",
    "SkippedInstants": "schedule first last count",
    "Tombstone": "job at deleted index private",
    "WebhookQueue": "name pending windows held delivered given_up last_given_up error failing_since",
}
"""The archive form of each struct in a snapshot, by the name of its class."""

_PACKED: Final[Mapping[str, Callable[[bytes], object]]] = {
    "finished": state.decode_run,
    "tombstone": state.unpack_tombstone,
    "notification": unpack_notification,
    "failures": unpack_failures,
}


def digested_state(frames: Iterable[bytes], key: bytes | None) -> state.State:
    """The state of a node's snapshot as an archive may have it. Without a key, values are kept.

    Raises `UnreadableSnapshot`, also for a field without a form.
    """

    def convert(table: int, row: object) -> object | None:
        if (form := TABLE_FORMS[table]) is None:
            return None
        return _fields(form, row, key) if isinstance(row, tuple) else _fields(form, (row,), key)[0]

    return restore(convert_rows(frames, convert))


def _fields(form: str, values: Iterable[object], key: bytes | None) -> list[object]:
    return [_field(word.partition(":")[2], value, key) for word, value in zip(form.split(), values, strict=True)]


def _field(kind: str, value: Any, key: bytes | None) -> object:
    match kind:
        case "":
            return _readable(value, key)
        case "secret":
            return None if value is None else digest_text(value, key)
        case "secret_or_empty":
            return value and digest_text(value, key)
        case "omitted":
            return type(value)()
        case "queued":
            numbers, run = state.queued_numbers(value), _readable(state.unpack_queued(value), key)
            return state.pack_queued(numbers.ordinal, numbers.at, numbers.index, numbers.definition, run)
    return encode(_readable(_PACKED[kind](value), key))


def _readable(value: Any, key: bytes | None) -> Any:
    kind = type(value)
    if has_archive_form(kind):
        return with_digests(value, key)
    if isinstance(value, msgspec.Struct):
        return kind(*_fields(STRUCT_FORMS[kind.__name__], msgspec.structs.astuple(value), key))
    if isinstance(value, dict):
        return {name: _readable(each, key) for name, each in value.items()}
    return kind(_readable(each, key) for each in value) if isinstance(value, list | tuple) else value
