"""The requests that make up for a period of all schedules of a job."""

from __future__ import annotations

import threading
import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from email.message import Message
from typing import Final

from slimjobs.client import Client, ClientError, NotFound, RequestRefused
from slimjobs.client.arguments import parameter_pairs
from slimjobs.client.schedule_arguments import schedule_path, schedules_path
from slimjobs.client.transport import INDEX_HEADER, with_query
from slimjobs.core.work.job_service import OrderResult, RunOrder
from slimjobs.deploy.cli.arguments.filters import HistoryFilter
from slimjobs.deploy.cli.client import Row, print_warning, read_json
from slimjobs.deploy.cli.jobs.schedule.make_up_requests import REFUSALS_OF_ONE_RUN, preview, retry_run, trigger_schedule
from slimjobs.deploy.cli.sources.remote_history import RemoteHistory

PARALLEL_REQUESTS: Final = 8
ROOM_POLL_SECONDS: Final = 1.0


class RemoteJob:
    """The `JobService` of a running service. All methods raise `CommandError` or `ClientError`."""

    def __init__(self, client: Client, job: str, parameters: Mapping[str, str]) -> None:
        self._client = client
        self.job = job
        self.parameters = parameters
        self.history = RemoteHistory(client)
        self._listed_at = 0
        self._has_waited = False

    # No route tells the time itself, and a simulation has a clock of its own. Instants are whole minutes.
    def now(self) -> int:
        [next_minute] = preview(self._client, "* * * * *", "UTC", after=None, count=1)
        return next_minute - 1

    def schedules(self) -> Iterator[Row]:
        path = with_query(schedules_path(self.job), {"param": parameter_pairs(self.parameters or None)})
        with read_json(self._client, path, self._read_index) as reader:
            yield from reader.values()

    def _read_index(self, headers: Message) -> None:
        self._listed_at = int(headers[INDEX_HEADER])

    def listed_at(self) -> int:
        return self._listed_at

    def changes(self, since: int, page_rows: int) -> Iterable[Row]:
        where = HistoryFilter(kind="Schedule", job=self.job, since=since)
        return self.history.rows_in_pages("changes", where, page_rows)

    def runs(self, since: int, page_rows: int) -> Iterable[Row]:
        return self.history.rows_in_pages("runs", HistoryFilter(job=self.job, since=since), page_rows)

    def complete_from(self) -> int:
        return self.history.begins_at

    def restores(self) -> list[int]:
        changes = self.history.rows("changes", HistoryFilter(kind="Cluster"), None)
        return [row["At"] for row in changes if row["Action"] == "Restored"]

    def fires(self, schedule: str) -> Sequence[Row]:
        try:
            return list(self._client.request("GET", f"{schedule_path(self.job, schedule)}/fires").body["Fires"])
        except NotFound:  # it was removed a moment ago
            return ()

    def send(self, orders: Sequence[RunOrder]) -> Iterator[tuple[RunOrder, OrderResult]]:
        """After a full queue or an error, the remaining orders are not sent. All results come before the error."""
        stopped = threading.Event()

        def send_one(order: RunOrder) -> OrderResult | ClientError | None:
            if stopped.is_set():
                return None
            try:
                return self._request(order)
            except ClientError as error:
                stopped.set()
                return error

        with ThreadPoolExecutor(PARALLEL_REQUESTS) as pool:
            try:
                results = list(pool.map(send_one, orders))
            finally:
                stopped.set()
        unsent = []
        for order, result in zip(orders, results, strict=True):
            if isinstance(result, OrderResult):
                yield order, result
            else:
                unsent.append(order)
        errors = [result for result in results if isinstance(result, ClientError)]
        for error in errors:
            if not (isinstance(error, RequestRefused) and error.kind == "queue-full"):
                raise error
            yield from ((order, OrderResult(no_room=error.detail)) for order in unsent)
            unsent = []

    def _request(self, order: RunOrder) -> OrderResult:
        if order.failed_run is not None:
            outcome = retry_run(self._client, order.failed_run)
            return OrderResult(outcome.new_run, error=outcome.error)
        try:
            created, is_new = trigger_schedule(self._client, self.job, order.schedule, order.instant, order.instead_of)
        except RequestRefused as refused:
            if order.instead_of is not None and "insteadOf" in refused.detail:  # release 0.8.0 does not know it
                return self._request(order._replace(instead_of=None))
            if refused.status not in REFUSALS_OF_ONE_RUN:
                raise
            return OrderResult(error=str(refused).partition("\n")[0])  # further lines repeat each field's error
        return OrderResult(created["Id"]) if is_new else OrderResult(earlier_run=created["Id"])

    def wait_for_room(self, reason: str) -> None:
        if not self._has_waited:
            self._has_waited = True
            print_warning(f"waiting for room; it is safe to interrupt this and repeat it later: {reason}")
        time.sleep(ROOM_POLL_SECONDS)
