"""The requests that make up for a period of a schedule.

Each instant is one request, and the plan follows from the history alone. So a command that was killed or met a full
queue continues when it is repeated. Another command may work on the same period meanwhile:

- The service refuses a second retry of a failure, because of `skipRetried`.
- It returns the first run of an instant while it has that instant's key or ledger row. Keys expire or run out, and a
  ledger is short, so the schedule's newest runs are also read before each new run.
"""

from __future__ import annotations

from bisect import bisect_left
from datetime import date, datetime, time, timedelta
from itertools import takewhile
from typing import Final, NamedTuple
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from slimjobs.client import Client, Conflict, RequestRefused, ServerTooOld
from slimjobs.client.schedule_arguments import schedule_path, schedules_path
from slimjobs.client.transport import with_query
from slimjobs.core.work.make_up import MakeUpPeriod, PeriodRuns, PlannedInstant
from slimjobs.deploy.cli.arguments.filters import HistoryFilter
from slimjobs.deploy.cli.client import Row, is_replayed
from slimjobs.deploy.cli.sources.remote_history import RemoteHistory
from slimjobs.deploy.exits import CommandError, ExitCode

MAX_INSTANTS: Final = 10_000
PREVIEW_COUNT: Final = 20
NEW_RUNS_PAGE: Final = 4
MINUTE_MS: Final = 60_000
REFUSALS_OF_ONE_RUN: Final = (400, 403, 404, 409)
"""These statuses can depend on the input of a run, so the next run may be accepted."""


class MakeUpOutcome(NamedTuple):
    """The outcome for an instant that needed a run. If both fields are None, another request has started the run."""

    new_run: str | None = None
    error: str | None = None


def trigger_schedule(
    client: Client, job: str, schedule: str, instant: int | None, instead_of: str | None = None
) -> tuple[Row, bool]:
    """Run a schedule now, or for a past instant. Returns the response, and whether its run is new."""
    query = {"for": instant, "insteadOf": instead_of}
    response = client.request("POST", with_query(f"{schedule_path(job, schedule)}/run", query))
    return response.body, not is_replayed(response)


def retry_run(client: Client, run: str) -> MakeUpOutcome:
    """Retry a failed run, unless it has a retry already. A refusal that other runs would get too is raised."""
    try:
        return MakeUpOutcome(client.request("POST", f"/runs/{run}/retry?skipRetried=true").body["Id"])
    except RequestRefused as refused:
        if refused.status not in REFUSALS_OF_ONE_RUN:
            raise
        return MakeUpOutcome(error=None if refused.kind == "wrong-state" else str(refused))


def preview(
    client: Client,
    expression: str,
    zone: str,
    after: int | None,
    count: int,
    *,
    not_before: str | None = None,
    not_after: str | None = None,
) -> list[int]:
    """The next instants of an expression after a time, or after the service's present time."""
    query = {"schedule": expression, "timeZone": zone, "from": after, "count": count}
    query |= {"notBefore": not_before, "notAfter": not_after}
    try:
        return list(client.request("GET", with_query("/schedule-preview", query)).body["Instants"])
    except RequestRefused as refused:
        if refused.status == 404:
            raise ServerTooOld(client.transport.url, "make up for a period") from None
        raise


class RemoteSchedule:
    """One schedule of a service. All methods raise `CommandError` or `ClientError`."""

    def __init__(self, client: Client, job: str, schedule: str) -> None:
        self._client, self._list_path = client, schedules_path(job)
        self.row: Row = client.request("GET", schedule_path(job, schedule)).body
        self.job: str = self.row["Name"]
        self.id: str = self.row["Id"]
        try:
            self.zone = ZoneInfo(self.row["TimeZone"])
        except ZoneInfoNotFoundError:
            message = f"this machine does not know the time zone {self.row['TimeZone']}; update the package tzdata"
            raise CommandError(ExitCode.FAILED, message) from None
        self.history = RemoteHistory(client)
        self._newest_run: str | None = None
        self._started_since_plan: set[int | None] = set()

    # The service finds the instants: its clock, its zone data and its event level decide which ones it accepts.
    def past_instants(self, first: date, last: date) -> list[int]:
        """The instants of these days in the schedule's zone, up to now, and between its start and its end."""
        after, end = self._start_of(first) - 1, min([self._start_of(last + timedelta(days=1)), *self._preview(None)])
        instants: list[int] = []
        while found := [each for each in self._preview(after) if each < end]:
            instants += found
            after = found[-1]
            if len(instants) > MAX_INSTANTS:
                day = datetime.fromtimestamp(instants[MAX_INSTANTS] / 1000, self.zone).date() - timedelta(days=1)
                message = f"the period has more than {MAX_INSTANTS:,} scheduled times; begin with --to {day}"
                raise CommandError(ExitCode.USAGE, message)
        return instants

    def _start_of(self, day: date) -> int:
        return int(datetime.combine(day, time(), self.zone).timestamp()) * 1000

    def _instant_after(self, moment: int) -> int | None:
        """It ignores the schedule's bounds. A run from beyond them must not count for the nearest instant within."""
        return next(iter(preview(self._client, self.row["Schedule"], self.zone.key, moment, count=1)), None)

    def _instant_before(self, instant: int) -> int | None:
        """The schedule's last instant before this one, if there is one.

        The service only tells the next instant after a time. So this bisects for the last minute whose next instant is
        still earlier than `instant`.
        """
        minutes = range(0, instant, MINUTE_MS)
        position = bisect_left(minutes, instant, key=lambda minute: self._instant_after(minute) or instant)
        return self._instant_after(minutes[position - 1]) if position else None

    def _preview(self, after: int | None) -> list[int]:
        bounds = {"not_before": self.row.get("NotBefore"), "not_after": self.row.get("NotAfter")}
        return preview(self._client, self.row["Schedule"], self.zone.key, after, PREVIEW_COUNT, **bounds)

    def plan(self, instants: list[int]) -> list[PlannedInstant]:
        """The state of each of these instants, which are in order."""
        if not instants:
            return []
        newest = self.history.rows("runs", HistoryFilter(job=self.job, schedule=self.id), 1)
        self._newest_run = next((row["Id"] for row in newest), None)
        replaced_at, aliased = self._read_changes()
        others = None
        if "Alias" not in self.row:
            others = aliased.union(row["Id"] for row in self._client.transport.pages(self._list_path)) - {self.id}
        period = MakeUpPeriod(instants, self._instant_before(instants[0]), self._instant_after(instants[-1]))
        rows = self.history.rows("runs", HistoryFilter(job=self.job, since=period.before), None)
        runs = PeriodRuns(period, rows, self.id, others, replaced_at)
        return [runs.plan(each, self.history.begins_at) for each in instants]

    def _read_changes(self) -> tuple[int, set[str]]:
        """When this schedule was last replaced, or 0, and the ids of the job's removed schedules that had an alias."""
        replaced_at, aliased = 0, set()
        for row in self.history.rows("changes", HistoryFilter(kind="Schedule", job=self.job), None):
            if row["Name"] == self.id and row["Action"] == "Changed":
                replaced_at = max(replaced_at, row["At"])
            elif row["Action"] == "Removed" and any(each["Field"] == "Alias" for each in row["Fields"]):
                aliased.add(row["Name"])
        return replaced_at, aliased

    def job_added_at(self) -> int:
        """When the job's name was last added to the service; 0 if the history does not have that."""
        changes = self.history.rows("changes", HistoryFilter(kind="Definition", job=self.job), None)
        return next((int(row["At"]) for row in changes if row["Action"] == "Added" and not row["Partial"]), 0)

    def last_restore(self) -> int:
        """When a backup was last restored; 0 if never. A node of 0.4.0 tells only administrators."""
        changes = self.history.rows("changes", HistoryFilter(kind="Cluster"), None)
        return next((int(row["At"]) for row in changes if row["Action"] == "Restored"), 0)

    def make_up(self, planned: PlannedInstant) -> MakeUpOutcome:
        """Start the run that an instant needs.

        A refusal of this one run is returned in the outcome. One that later instants would get too is raised.
        """
        return self._run_missed(planned.instant) if planned.run is None else retry_run(self._client, planned.run.id)

    def _run_missed(self, instant: int) -> MakeUpOutcome:
        self._read_new_runs()
        if instant in self._started_since_plan:
            return MakeUpOutcome()
        try:
            created, is_new = trigger_schedule(self._client, self.job, self.id, instant)
        except Conflict as refused:
            # An edited schedule inherits the time at which its predecessor last fired, and refuses that one.
            is_inherited = instant == self.row["LastExecutionTimestamp"] and self.row["Source"] != "Api"
            advice = "; for a run with today's input, repeat this after the schedule's next run" if is_inherited else ""
            return MakeUpOutcome(error=f"{refused}{advice}")
        return MakeUpOutcome(created["Id"] if is_new else None)

    def _read_new_runs(self) -> None:
        path = with_query("/runs", {"job": self.job, "schedule": self.id, "limit": NEW_RUNS_PAGE})
        known = self._newest_run
        for position, row in enumerate(takewhile(lambda row: row["Id"] != known, self._client.transport.pages(path))):
            if position == 0:
                self._newest_run = row["Id"]
            self._started_since_plan.add(row.get("ScheduledTimestamp"))
