"""Finds the runs or schedules that somebody may have meant by the name of their job.

Each command has its own `Wanted`, which selects what that command can act on. For `retry dump`, these are the failed
runs of `dump` that have no retry yet. If there is none, they are its last successes.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import islice
from typing import Final, Literal, NamedTuple

from slimjobs.client import Client, RequestRefused
from slimjobs.client.schedule_arguments import schedules_path
from slimjobs.client.transport import quote_segment, with_query
from slimjobs.deploy.cli.arguments.filters import HistoryFilter
from slimjobs.deploy.cli.client import Row, read_json
from slimjobs.deploy.cli.sources.history_source import PAGE_ROWS, HistorySource
from slimjobs.deploy.exits import CommandError
lazy from slimjobs.deploy.cli.sources.remote_history import RemoteHistory

MAX_SEARCHED_RUNS: Final = PAGE_ROWS
"""A search ends after so many runs. The error names the command that lists all."""

PATIENCE_SECONDS: Final = 5
"""How long a node may stay silent. The command has failed already, so its user should not have to wait long."""

_UNFINISHED: Final = ("Running", "Pending", "ImagePullBackOff", "Queued")
_ENDED: Final = ("Failed", "Succeeded")

Search = Callable[[HistorySource, str], Iterable[Row]]


class Wanted(NamedTuple):
    """What a command can act on."""

    listing: Literal["history", "list", "schedule list"]
    """The command that lists all of them."""
    noun: str
    """Completes "it has no ...", such as "run to retry"."""
    search: Search
    introduction: str = "you may mean"
    otherwise: Wanted | None = None
    """What to offer if `search` finds nothing."""

    def find(self, source: HistorySource, job: str, limit: int) -> Found:
        """Raises `ClientError` or `CommandError`."""
        rows = list(islice(self.search(source, job), limit))
        if not rows and self.otherwise is not None:
            return self.otherwise.find(source, job, limit)
        return Found(self.introduction, rows)


class Found(NamedTuple):
    """The candidates, and the words that come before them."""

    introduction: str
    rows: list[Row]


def limit_waiting(client: Client) -> None:
    """Make a client give up soon if a node is silent, and at once if a gateway limits its rate."""
    client.transport.timeout = PATIENCE_SECONDS
    client.transport.retry_seconds = 0


def schedules_of(client: Client, job: str) -> Iterator[Row]:
    """A job may have 10,000 schedules, so they are parsed only as far as they are used."""
    with read_json(client, schedules_path(job)) as reader:
        yield from reader.values()


def _current_runs(source: HistorySource, job: str, statuses: Sequence[str]) -> Iterator[Row]:
    """The runs that have not expired, in the order of `statuses`."""
    assert isinstance(source, RemoteHistory), "only a service has current runs"
    for status in statuses:
        yield from source.client.transport.pages(with_query(f"/job/{quote_segment(job)}", {"status": status}))


def _past_runs(source: HistorySource, job: str, statuses: tuple[str, ...] = ()) -> Iterator[Row]:
    """The newest runs. If a service has no history, or does not let the caller read it, these are its current ones."""
    try:
        yield from source.rows("runs", HistoryFilter(job=job, statuses=statuses), MAX_SEARCHED_RUNS)
    except RequestRefused, CommandError:
        if not isinstance(source, RemoteHistory):
            raise
        current = islice(_current_runs(source, job, statuses or (*_UNFINISHED, *_ENDED)), MAX_SEARCHED_RUNS)
        found = sorted(current, key=lambda run: -run["InQueueTimestamp"])
        if not found:
            raise
        yield from found


def _failed_without_retry(source: HistorySource, job: str) -> Iterator[Row]:
    for run in _past_runs(source, job, ("Failed",)):
        if not (run.get("Retried") or run.get("RequeuedAs") or run.get("ReplacedBy")):
            yield run


def _succeeded(source: HistorySource, job: str) -> Iterator[Row]:
    return _past_runs(source, job, ("Succeeded",))


def _unfinished(source: HistorySource, job: str) -> Iterator[Row]:
    return _current_runs(source, job, _UNFINISHED)


def _not_expired(source: HistorySource, job: str) -> Iterator[Row]:
    return _current_runs(source, job, (*_UNFINISHED, *_ENDED))


def _delayed(source: HistorySource, job: str) -> Iterator[Row]:
    now_ms = time.time() * 1000
    return (run for run in _current_runs(source, job, ("Queued",)) if run.get("NotBeforeTimestamp", -1) > now_ms)


def _expired(source: HistorySource, job: str) -> Iterator[Row]:
    current = {run["Id"] for run in _current_runs(source, job, _ENDED)}
    return (run for run in _past_runs(source, job, _ENDED) if run["Id"] not in current)


def _groups(source: HistorySource, job: str) -> Iterator[Row]:
    return (run for run in _past_runs(source, job) if run.get("Progress"))


def _schedules(source: HistorySource, job: str) -> Iterator[Row]:
    """A directory or an archive knows a schedule from its runs, and only by its id."""
    if isinstance(source, RemoteHistory):
        return schedules_of(source.client, job)
    ids = dict.fromkeys(run["Schedule"] for run in _past_runs(source, job) if run["Schedule"])
    return ({"Id": schedule_id} for schedule_id in ids)


def _active_schedules(source: HistorySource, job: str) -> Iterator[Row]:
    return (schedule for schedule in _schedules(source, job) if not (schedule["Paused"] or schedule.get("Ended")))


def _paused_schedules(source: HistorySource, job: str) -> Iterator[Row]:
    return (schedule for schedule in _schedules(source, job) if schedule["Paused"])


def _added_schedules(source: HistorySource, job: str) -> Iterator[Row]:
    return (schedule for schedule in _schedules(source, job) if schedule["Source"] == "Api")


ANY_RUN: Final = Wanted("history", "run", _past_runs)
_SUCCESS_TO_REPEAT: Final = Wanted(
    "history", "successful run", _succeeded, "the job has no failure to retry, but you can repeat a success"
)
RUN_TO_RETRY: Final = Wanted("history", "run to retry", _failed_without_retry, otherwise=_SUCCESS_TO_REPEAT)
RUN_TO_WAIT_FOR: Final = Wanted("history", "run", _unfinished, otherwise=ANY_RUN)
UNFINISHED_RUN: Final = Wanted("list", "queued or running run", _unfinished)
DELAYED_RUN: Final = Wanted("list", "delayed run", _delayed)
CURRENT_RUN: Final = Wanted("list", "run that has not expired", _not_expired)
EXPIRED_RUN: Final = Wanted("history", "expired run", _expired)
GROUP: Final = Wanted("history", "group", _groups)
ANY_SCHEDULE: Final = Wanted("schedule list", "schedule", _schedules)
SCHEDULE_TO_PAUSE: Final = Wanted("schedule list", "schedule", _active_schedules, otherwise=ANY_SCHEDULE)
SCHEDULE_TO_RESUME: Final = Wanted("schedule list", "schedule", _paused_schedules, otherwise=ANY_SCHEDULE)
SCHEDULE_TO_REMOVE: Final = Wanted("schedule list", "schedule outside the configuration", _added_schedules)
SCHEDULE_TO_REPLACE: Final = SCHEDULE_TO_REMOVE._replace(introduction="to change one of the job's schedules")
