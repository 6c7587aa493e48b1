"""The history as commands read it: from a running service, or from a data directory, in the same JSON shapes."""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import contextmanager
from email.message import Message
from typing import Final, Literal, Protocol

from slimjobs.client import Client, RequestRefused
from slimjobs.client.transport import quote_segment, with_query
from slimjobs.deploy.cli.client import Row, connect
from slimjobs.deploy.cli.filters import HistoryFilter
from slimjobs.deploy.cli.options import ArchiveLocation, LogLocation
from slimjobs.deploy.cli.tables import local_time
from slimjobs.deploy.exits import CommandError, ExitCode

PAGE_ROWS: Final = 500

Listing = Literal["runs", "changes"]


class OutputNotFound(CommandError):
    """The output of a run is not available. The message says why."""

    def __init__(self, reason: str) -> None:
        super().__init__(ExitCode.FAILED, reason)


class HistorySource(Protocol):
    """All methods raise `CommandError` or `ClientError`. The attributes describe what was read last."""

    location: str
    """The URL or directory, for messages."""

    begins_at: int
    """The history is complete from this time on; 0 if nothing is missing."""

    gaps: list[tuple[int, int]]
    """All periods that are missing, if there are complete ones before `begins_at`; otherwise empty."""

    ends_at: int | None
    """The time of the last record of a directory; None for a service, whose history reaches the present."""

    partial: bool
    """Its oldest rows may be missing or lack details."""

    truncated: bool
    """The output is only the end of a longer one."""

    kept_attempt: int | None
    """The attempt whose kept output was read; None for live output."""

    def rows(self, listing: Listing, where: HistoryFilter, limit: int | None) -> Iterator[Row]:
        """Runs or changes, newest first."""

    def csv(self, listing: Listing, where: HistoryFilter, limit: int | None) -> Iterator[bytes]:
        """The same as CSV, with a header."""

    def run(self, run_id: str) -> Row | None:
        """A run as `GET /runs/{id}` shows it."""

    def output(self, run_id: str, attempt: int | None, tail: int | None) -> Iterator[bytes]:
        """The output of an attempt, by default of the last one that has any. Raises `OutputNotFound`."""


@contextmanager
def open_source(url: str, directory: LogLocation | None) -> Iterator[HistorySource]:
    """The history in the directory or archive if one is given, else that of the service."""
    if directory is None:
        yield RemoteHistory(connect(url))
        return
    if isinstance(directory, ArchiveLocation):
        from slimjobs.deploy.cli.archive_source import open_archived_history

        with open_archived_history(directory) as archived:
            yield archived
        return
    from slimjobs.deploy.cli.offline_history import open_offline_history

    with open_offline_history(directory) as source:
        yield source


def missing_periods(source: HistorySource) -> list[tuple[int, int]]:
    """The periods that the history lacks, including the time before it begins."""
    return source.gaps or ([(0, source.begins_at)] if source.begins_at else [])


def describe_extent(source: HistorySource) -> str:
    """Where the history begins, or what it lacks, as the rest of a sentence about it."""
    if not source.gaps:
        return f"begins at {local_time(source.begins_at, dated=True)}"
    return "lacks " + ", and ".join(
        f"the time from {local_time(first, dated=True)} to {local_time(last, dated=True)}"
        if first
        else f"the time before {local_time(last, dated=True)}"
        for first, last in source.gaps
    )


def find_run(source: HistorySource, name: str) -> Row:
    """The run `NAME/ID` or `ID`. Raises `CommandError` with 1 if the history does not have it."""
    job, _, run_id = name.rpartition("/")
    run = source.run(run_id)
    if run is not None and job.lower() in ("", run["Job"]):
        return run
    if run is not None:
        raise CommandError(ExitCode.FAILED, f"there is no run {name}; did you mean {run['Job']}/{run_id}?")
    begins = f"; it {describe_extent(source)}" if source.begins_at else ""
    raise CommandError(ExitCode.FAILED, f"the history at {source.location} has no run {name}{begins}")


def earlier_attempt_note(source: HistorySource, run: Row) -> str:
    """A warning if the output just read is not that of the run's last attempt; otherwise empty."""
    if source.kept_attempt in (None, run["Attempts"]):
        return ""
    return f"this is the output of attempt {source.kept_attempt} of {run['Attempts']}; that of the last is not kept"


class RemoteHistory:
    """The `HistorySource` of a running service."""

    def __init__(self, client: Client) -> None:
        self._client, self.location = client, client.url
        self.begins_at, self.partial, self.truncated = 0, False, False
        self.gaps: list[tuple[int, int]] = []
        self.ends_at: int | None = None
        self.kept_attempt: int | None = None

    def rows(self, listing: Listing, where: HistoryFilter, limit: int | None) -> Iterator[Row]:
        path = with_query(f"/{listing}", {**where.parameters(), "limit": min(limit or PAGE_ROWS, PAGE_ROWS)})
        with self._route():
            for count, row in enumerate(self._client.transport.pages(path, self._read_headers), 1):
                yield row
                if count == limit:
                    return

    def csv(self, listing: Listing, where: HistoryFilter, limit: int | None) -> Iterator[bytes]:
        path = with_query(f"/{listing}", {**where.parameters(), "limit": limit})
        with self._route():
            yield from self._client.stream(path, {"Accept": "text/csv"}, on_headers=self._read_headers)

    def run(self, run_id: str) -> Row | None:
        try:
            with self._route():
                run: Row = self._client.request("GET", f"/runs/{quote_segment(run_id)}").body
                return run
        except RequestRefused as refused:
            if refused.status != 404:
                raise
            self._read_headers(refused.headers)
            return None

    def output(self, run_id: str, attempt: int | None, tail: int | None) -> Iterator[bytes]:
        path = with_query(f"/runs/{quote_segment(run_id)}/logs", {"attempt": attempt, "tail": tail})
        try:
            yield from self._client.stream(path, on_headers=self._read_headers)
        except RequestRefused as refused:
            raise OutputNotFound(refused.problem.get("detail", str(refused))) from None

    def _read_headers(self, headers: Message) -> None:
        # The next page may come from another node, or after retention has dropped more.
        begins_at = int(headers.get("X-SlimFaas-History-From", 0))
        periods = re.findall(r"(\d+)-(\d+)", headers.get("X-SlimFaas-History-Gaps", ""))
        if periods or self.gaps:
            missing = [(int(first), int(last)) for first, last in periods] or [(0, begins_at)]
            self.gaps = sorted({gap for gap in (*missing_periods(self), *missing) if gap[1]})
        self.begins_at = max(self.begins_at, begins_at)
        self.partial |= headers.get("X-SlimFaas-History-Partial") == "true"
        self.truncated = headers.get("X-SlimFaas-Truncated") == "true"
        self.kept_attempt = int(headers.get("X-SlimFaas-Attempt", 0)) or None

    @contextmanager
    def _route(self) -> Iterator[None]:
        """Recognize a server without the route: the 404 for an unknown run has a problem type."""
        try:
            yield
        except RequestRefused as refused:
            if refused.status == 404 and refused.problem.get("type") == "about:blank":
                advice = "upgrade it, or read its data directory with --directory"
                message = f"the server at {self.location} is too old to have a history; {advice}"
                raise CommandError(ExitCode.FAILED, message) from None
            raise
