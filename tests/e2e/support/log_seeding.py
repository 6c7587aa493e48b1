"""Appends runs, schedules, ledgers and idempotency keys to the log of a stopped leader, which is fast."""

import secrets
import time
from itertools import islice

from slimjobs.eventlog.events.definitions import Overrides, Source
from slimjobs.eventlog.events.record import Record, decode_record, encode_record
from slimjobs.eventlog.events.runs import (
    RUN_ID_BYTES,
    KeyUsed,
    RunAdmitted,
    RunDeleted,
    RunEnqueued,
    RunFailed,
    RunsExpired,
)
from slimjobs.eventlog.events.schedules import Author, Plan, ScheduleAdded, ScheduleFired, ScheduleSkipped, SkipReason
from slimjobs.eventlog.raft.types import Entry, EntryKind
from slimjobs.eventlog.storage.files import DirectoryOnDisk
from slimjobs.eventlog.storage.store import Storage
from slimjobs.eventlog.utc import DAY_MS
from slimjobs.projections.fold import apply
from slimjobs.projections.schedules.ledger import ROWS_KEPT
from slimjobs.projections.snapshot import restore

EVENTS_PER_RECORD = 64
YEAR_MS = 365 * DAY_MS


def append_events(directory, make_events):
    """Append what `make_events(state)` yields, in the term of the last entry."""
    storage = Storage.open(DirectoryOnDisk(directory), secrets.token_hex(16))
    try:
        state = restore(storage.snapshot_frames())
        for entry in storage.entries(max(storage.first_index, state.index + 1)):
            if entry.kind is EntryKind.RECORD:
                apply(state, entry.index, entry.payload, decode_record(entry.payload))
        events, term = make_events(state), storage.hard_state.term
        while some := tuple(islice(events, EVENTS_PER_RECORD)):
            payload = encode_record(Record(state.at, "internal", some))
            storage.append(None, [Entry(storage.last_index + 1, term, EntryKind.RECORD, payload)])
        storage.sync()
    finally:
        storage.close()


def queued_run(state, job, arguments):
    run = secrets.token_bytes(RUN_ID_BYTES)
    return RunEnqueued(run, job, state.current[job], Overrides(args=tuple(arguments))), _key(run, job)


def deleted_run(state, job):
    enqueued, key = queued_run(state, job, ())
    return enqueued, key, RunDeleted(enqueued.run)


def schedule(job, expression, arguments):
    made, plan = secrets.token_bytes(RUN_ID_BYTES), Plan(expression, "UTC", Overrides(args=tuple(arguments)))
    next_due = time.time_ns() // 1_000_000 + YEAR_MS
    return ScheduleAdded(made, job, Source.API, plan, next_due, author=Author.INTERNAL)


def replacement(schedule):
    """It moves the schedule's next time."""
    fields = schedule.schedule, schedule.job, Source.API, schedule.plan, schedule.next_due + 60_000
    return ScheduleAdded(*fields, author=schedule.author, alias=schedule.alias, replaces=True)


def full_ledgers(schedules):
    """Skipped instants, whose rows have the size of fired ones.

    The ledgers fill side by side, as in real use. Filling one after another would hide how they fragment the heap.
    """
    for minute in range(1, ROWS_KEPT + 1):
        instant = minute * 60_000
        for schedule in schedules:
            yield ScheduleSkipped(schedule.schedule, instant, instant, 1, SkipReason.DEADLINE, schedule.next_due)


def listed_skip(state, schedule, days_ago):
    """With `CatchUpSeconds`, it leaves an entry of the same size as a failure does, and takes a tenth of the time."""
    instant = state.at - days_ago * DAY_MS
    fields = schedule.schedule, instant, instant, 1, SkipReason.DEADLINE, schedule.next_due
    return ScheduleSkipped(*fields, job=schedule.job, instants=(instant,))


def failed_firing(state, schedule):
    """A run of the schedule that has failed just now, and has then left the lists."""
    run, job = secrets.token_bytes(RUN_ID_BYTES), schedule.job
    yield RunEnqueued(run, job, state.current[job], schedule.plan.overrides, scheduled_at=state.at)
    yield ScheduleFired(schedule.schedule, state.at, run, schedule.next_due)
    yield RunAdmitted(run)
    yield RunFailed(run, "DeadlineExceeded")
    yield RunsExpired((run,))


def _key(made, job):
    return KeyUsed(secrets.token_bytes(16), secrets.token_bytes(16), made, job)
