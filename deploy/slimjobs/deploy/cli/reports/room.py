"""Waits until a job's queue has room for more runs, unless only an operator can make room."""

from __future__ import annotations

import time
from typing import Final

from slimjobs.client import Client
from slimjobs.client.transport import with_query
from slimjobs.deploy.cli.client import print_warning
from slimjobs.deploy.exits import CommandError, ExitCode
from slimjobs.eventlog.events.names import is_job_name

ROOM_POLL_SECONDS: Final = 1.0


class RoomWait:
    def __init__(self, client: Client, job: str) -> None:
        self._client = client
        self._job = job.lower()
        self._has_waited = False

    def wait(self, reason: str) -> None:
        """Sleep until the next try. Raises `CommandError` if the job is paused without an end."""
        if not self._has_waited:
            self._has_waited = True
            print_warning(f"waiting for room; it is safe to interrupt this and repeat it later: {reason}")
        elif (paused := self._paused_without_end(self._job)) is not None:
            raise CommandError(ExitCode.FAILED, f"{paused} is paused, and there is no room for more runs; resume it")
        time.sleep(ROOM_POLL_SECONDS)

    def _paused_without_end(self, job: str) -> str | None:
        """The queue or pool of the job, or of its items, that only an operator will resume."""
        status = self._client.request("GET", with_query("/jobs/status", {"job": job, "rows": 0})).body
        for queue in status["Definitions"]:
            pools = (each for each in status["Pools"] if queue["Name"] in each["Jobs"])
            for noun, row in (("queue", queue), *(("pool", each) for each in pools)):
                if row["Pause"] is not None and row["Pause"]["Until"] < 0:
                    return f"the {noun} '{row['Name']}'"
            if job == self._job:
                item_jobs = filter(is_job_name, queue["Definition"].get("GroupOf") or ())  # only admin sees their names
                return next(filter(None, map(self._paused_without_end, item_jobs)), None)
        return None
