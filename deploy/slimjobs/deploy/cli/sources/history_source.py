"""The history as commands read it. A service, a data directory and an archive all yield the same JSON shapes."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Iterable, Iterator, Sequence
from typing import Final, Literal

from slimjobs.deploy.cli.client import Row, print_warning
from slimjobs.deploy.exits import CommandError, ExitCode
lazy from slimjobs.core.node.history.restarts import Restart
lazy from slimjobs.deploy.cli.arguments.filters import HistoryFilter
lazy from slimjobs.deploy.cli.printing.tables import local_time

PAGE_ROWS: Final = 500

Listing = Literal["runs", "changes"]


class OutputNotFound(CommandError):
    """The output of a run is not available. The message says why."""

    def __init__(self, reason: str) -> None:
        super().__init__(ExitCode.FAILED, reason)


class SchedulesUnknown(Exception):
    """The source cannot tell which schedules there are. The message says why."""


class HistorySource(ABC):
    """All methods raise `CommandError` or `ClientError`. The attributes describe what was read last."""

    kind: str
    """One of "service", "data directory" or "archive", for messages."""

    signatures: str = "none"
    """Whether the source's signatures are checked, for messages."""

    location: str
    """The URL or directory, for messages."""

    begins_at: int = 0
    """The history is complete from this time on; 0 if nothing is missing."""

    gaps: Sequence[tuple[int, int]] = ()
    """All missing periods, if the history also has rows before `begins_at`; otherwise empty."""

    ends_at: int | None = None
    """The time of the last record of a directory; None for a service, whose history reaches the present."""

    partial: bool = False
    """Whether the history's oldest rows may be missing or lack details."""

    truncated: bool = False
    """The output is only the end of a longer one."""

    kept_attempt: int | None = None
    """The attempt whose kept output was read; None for live output."""

    @abstractmethod
    def rows(self, listing: Listing, where: HistoryFilter, limit: int | None) -> Iterator[Row]:
        """Runs or changes, newest first."""

    @abstractmethod
    def csv(self, listing: Listing, where: HistoryFilter, limit: int | None, *, all_columns: bool) -> Iterator[bytes]:
        """The same as CSV, with a header. Only runs have more than the default columns."""

    @abstractmethod
    def run(self, run_id: str) -> Row | None:
        """A run as `GET /runs/{id}` shows it."""

    @abstractmethod
    def output(self, run_id: str, attempt: int | None, tail: int | None) -> Iterator[bytes]:
        """The output of an attempt, by default of the last one that has any. Raises `OutputNotFound`."""

    @abstractmethod
    def check_search(self, where: HistoryFilter) -> list[str]:
        """Warn about the fields that a search for runs could not look at. Returns errors for those that it needed."""

    @abstractmethod
    def viewer(self) -> Row | None:
        """The caller as `GET /whoami` shows it; None if that is unknown."""

    @abstractmethod
    def first_due(self, from_ms: int, to_ms: int, now_ms: int) -> int | None:
        """The first past time in this period at which a schedule was due, but which the source has not reached."""

    @abstractmethod
    def has_job(self, job: str) -> bool | None:
        """Whether this name has a definition or a schedule, now or at the source's end. None if that is unknown."""

    @abstractmethod
    def has_schedule(self, job: str | None, schedule_id: str) -> bool | None:
        """Whether this job, or any, has the schedule now or at the source's end. None if that is unknown."""

    @abstractmethod
    def active_schedules(self, job: str | None, at: int) -> Iterator[Row]:
        """The schedules of this job, or of all, that existed then and were not paused. Also raises `SchedulesUnknown`.

        Each has at least its id, job and times, under the keys of `GET /job-schedules/NAME`.
        """

    @abstractmethod
    def starters(self, job: str) -> Iterable[str]:
        """The jobs that start this one as a follow-up or in a group, as far as the caller may know.

        Also raises `SchedulesUnknown`.
        """

    def exported_rows(self, listing: Listing, where: HistoryFilter, limit: int | None) -> Iterator[Row]:
        """Like `rows`, but a service logs who has read them."""
        return self.rows(listing, where, limit)

    def restarts(self, since: int) -> list[Restart]:
        """The foundings and restores, oldest first. Only administrators see the former."""
        restarts = []
        for change in self.rows("changes", HistoryFilter(kind="Cluster", since=since or None), None):
            if change["Action"] in ("Founded", "Restored"):
                fields = {each["Field"]: each["To"] for each in change["Fields"]}
                is_founding = change["Action"] == "Founded"
                restarts.append(Restart(change["At"], is_founding, fields.get("Cluster"), bool(fields.get("IsFull"))))
        return restarts[::-1]

    def last_event_before(self, at: int) -> int:
        """The last time before this one at which the caller sees a change or a run's step; 0 if there is none.

        The history has no row for some events, such as a skipped time. So a source also asks its log, if it can.
        """
        times = [change["At"] for change in self.rows("changes", HistoryFilter(until=at), 1)]
        times += (run["InQueueTimestamp"] for run in self.rows("runs", HistoryFilter(until=at), 1))
        if not times:
            return 0
        for run in self.rows("runs", HistoryFilter(since=max(times), until=at), PAGE_ROWS):
            times += (run["StartTimestamp"], run["FinishTimestamp"])
        return int(max(each for each in times if each < at))

    def warn_if_restricted(self) -> None:  # noqa: B027
        """After a search that found nothing, say if it could not see all runs. A directory hides none."""

    def run_without_waits(self, run_id: str) -> Row | None:
        """Like `run`, but `Waits` is not valid. This saves an archive from reading the whole period of each wait."""
        return self.run(run_id)

    def runs_with_results(self, run_ids: Sequence[str]) -> Iterator[Row]:
        """Up to 100 runs as `GET /runs?results` lists them, newest first. An archive yields none."""
        return iter(())

    def runs_with_failures(self, run_ids: Sequence[str], tail: int) -> Iterator[Row]:
        """Up to 100 runs as `GET /runs?tail` lists them. This saves requests, so only a node yields any."""
        return iter(())

    def comparison(self, run_id: str) -> Row | None:
        """The response of `GET /runs/{id}/comparison`. An archive has none."""
        return None

    def missing_periods(self) -> Sequence[tuple[int, int]]:
        """The periods that the history lacks, including the time before it begins."""
        return self.gaps or ([(0, self.begins_at)] if self.begins_at else [])

    def gaps_touching(self, first: int, last: int) -> list[tuple[int, int]]:
        """The missing periods that overlap this period, or that precede it with no snapshot between.

        A node continues from a snapshot after each gap. If it is `partial`, it may lack runs that outlasted a gap.
        """
        return [(start, end) for start, end in self.missing_periods() if start < last and (first < end or self.partial)]

    def limit_gap_warnings(self, first: int, last: int) -> None:  # noqa: B027
        """Say that the command's result concerns only this period. Only an archive warns of gaps by itself."""

    def describe_extent(self, gaps: Sequence[tuple[int, int]] = ()) -> str:
        """Words that complete "the history ...", such as "begins at TIME". They name these gaps, by default all."""
        if not self.gaps:
            return f"begins at {local_time(self.begins_at, dated=True)}"
        return "lacks " + ", and ".join(
            f"the time from {local_time(first, dated=True)} to {local_time(last, dated=True)}"
            if first
            else f"the time before {local_time(last, dated=True)}"
            for first, last in gaps or self.gaps
        )

    def describe_end(self) -> str:
        """Where an archive or a data directory ends."""
        if not self.ends_at:
            return f"the {self.kind} has no events"
        return f"the {self.kind} ends at {local_time(self.ends_at, dated=True)}"

    def find_run(self, name: str) -> Row:
        """The run `NAME/ID` or `ID`. Raises `CommandError` with 1 if the history does not have it."""
        job, _, run_id = name.rpartition("/")
        run = self.run(run_id)
        if run is not None and job.lower() in ("", run["Job"]):
            return run
        if run is not None:
            raise CommandError(ExitCode.FAILED, f"there is no run {name}; did you mean {run['Job']}/{run_id}?")
        self.warn_if_restricted()
        begins = f"; it {self.describe_extent()}" if self.begins_at else ""
        ends = "" if self.ends_at is None else f"; {self.describe_end()}"
        raise CommandError(ExitCode.FAILED, f"the history at {self.location} has no run {name}{begins}{ends}")

    def warn_if_unfinished(self, run: Row) -> None:
        """Warn if a run's status is only the last one that an archive or a data directory has."""
        if self.ends_at and run["FinishTimestamp"] < 0:
            print_warning(f"this run may have gone on: {self.describe_end()}")

    def earlier_attempt_note(self, run: Row) -> str:
        """A warning if the output just read is not that of the run's last attempt; otherwise empty."""
        if self.kept_attempt in (None, run["Attempts"]):
            return ""
        return f"this is the output of attempt {self.kept_attempt} of {run['Attempts']}; that of the last is not kept"
