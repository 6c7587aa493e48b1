"""Requests about numbered runs, and the records that they leave in the log."""

from __future__ import annotations

from collections.abc import Iterable

from slimjobs.core.decide.commands import DeleteRun, RunRequest, Trigger
from slimjobs.core.machine.requests.queries import ShowRun
from slimjobs.eventlog.events.definitions import Overrides
from slimjobs.eventlog.events.record import Record, decode_record
from slimjobs.eventlog.raft import Entry, EntryKind
from tests.core.decide.support.log_builder import run_of

BIG = Overrides(args=("x" * 20_000,))


def trigger(*runs: int, job: str = "fib", overrides: Overrides | None = None) -> Trigger:
    return Trigger(tuple(RunRequest(run_of(run), job, overrides or Overrides()) for run in runs), internal=True)


def show(run: int, job: str = "fib", wait_seconds: float = 0.0) -> ShowRun:
    return ShowRun(job, run_of(run), True, wait_seconds)


def delete(run: int, job: str = "fib") -> DeleteRun:
    return DeleteRun(job, run_of(run), True)


def records_of(entries: Iterable[Entry]) -> list[Record]:
    return [decode_record(entry.payload) for entry in entries if entry.kind is EntryKind.RECORD]
