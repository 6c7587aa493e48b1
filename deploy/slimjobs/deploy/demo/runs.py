"""The runs of a demonstration: triggers them, and prints each change of their status, as the REST API shows it."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable
from operator import itemgetter

import click
import trio

from slimjobs.deploy.demo.checks import FINAL_STATUSES, Row, Rows
from slimjobs.deploy.demo.configuration import JOB
from slimjobs.deploy.demo.node_client import POLL_SECONDS, read_output, request


async def list_runs(url: str) -> Rows:
    """All runs by id, the oldest first and then the queue. They are few enough for one page."""
    rows: list[Row] = (await request(url, "GET", f"/job/{JOB}")).body
    return {row["Id"]: row for row in sorted(rows, key=itemgetter("PositionInQueue", "InQueueTimestamp"))}


async def trigger(url: str, number: int) -> str:
    """Trigger a run and return its id. It is then on the disks of a majority."""
    run_id: str = (await request(url, "POST", f"/job/{JOB}", {"Args": [str(number)]})).body["Id"]
    return run_id


class RunWatcher:
    """The runs as last seen. Polls every `POLL_SECONDS` and prints what has changed."""

    def __init__(self, url: str, known: Rows) -> None:
        self._url = url
        self._rows = known
        self._printed = {run_id: row["Status"] for run_id, row in known.items() if row["Status"] in FINAL_STATUSES}
        self._updated = trio.Event()

    async def watch(self) -> None:
        """Poll and print until cancelled."""
        while True:
            rows = await list_runs(self._url)
            await self._print_changes(rows.values())
            self._rows = rows  # set after printing, since the scenario cancels this task once all runs have ended
            updated, self._updated = self._updated, trio.Event()
            updated.set()
            await trio.sleep(POLL_SECONDS)

    async def until(self, predicate: Callable[[Rows], bool]) -> Rows:
        """Wait until the predicate holds for the runs, and return them."""
        while not predicate(self._rows):
            await self._updated.wait()
        return self._rows

    def have_ended(self, run_ids: Collection[str]) -> bool:
        """Whether all of these have ended. A run that is no longer listed has ended too."""
        return all(
            self._rows[each]["Status"] in FINAL_STATUSES if each in self._rows else each in self._printed
            for each in run_ids
        )

    async def _print_changes(self, rows: Iterable[Row]) -> None:
        for row in rows:
            if self._printed.get(row["Id"]) == row["Status"]:
                continue
            self._printed[row["Id"]] = row["Status"]
            click.echo(f"  {row['Id']}  {await self._describe(row)}")

    async def _describe(self, row: Row) -> str:
        if row["Status"] == "Queued":
            return f"queued, number {row['PositionInQueue']}"
        if row["Status"] == "Succeeded":
            return "succeeded: " + await read_output(self._url, f"/job/{JOB}/{row['Id']}/logs")
        return str(row["Status"].lower()) + (f", {row['Reason']}" if row["Reason"] else "")


def with_status(rows: Rows, status: str) -> list[str]:
    """The ids of the runs with this status."""
    return [run_id for run_id, row in rows.items() if row["Status"] == status]
