"""Reads the progress of running attempts from their live output.

Applications poll for progress. So callers share a read, and the read log names each caller and run only once a minute.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Hashable
from contextlib import suppress
from typing import Final
from weakref import WeakValueDictionary

import trio

from slimjobs.core.node.service import NodeService
from slimjobs.core.ports import OutputMissing
from slimjobs.core.ports.output import OutputPart, OutputQuery, OutputSelection, close_output
from slimjobs.eventlog.events.runs import job_object_name
from slimjobs.http.middleware.caller import Caller
from slimjobs.http.middleware.read_log import LoggedRead, ReadLog
from slimjobs.http.progress.reports import NO_REPORT, TAIL_BYTES, TAIL_LINES, ProgressReport, last_report
from slimjobs.projections.history.rows import StoredRun

READ_SECONDS: Final = 2.0
"""How long a request waits for the output, including the wait for its turn."""

SHARED_SECONDS: Final = 1.0
LOGGED_SECONDS: Final = 60.0

MAX_CONCURRENT_READS: Final = 8
"""For callers with a role, and as many for external ones. On Kubernetes, a read takes three API requests."""

MAX_SHARED: Final = 256
MAX_LOGGED: Final = 1024
"""Beyond these, the oldest entry is forgotten early. That only causes a further read, or a further log message."""


class _Recent[T]:
    """Keeps up to `limit` values, each for `seconds`."""

    def __init__(self, seconds: float, limit: int) -> None:
        self._seconds, self._limit = seconds, limit
        self._entries = OrderedDict[Hashable, tuple[float, T]]()

    def get(self, key: Hashable) -> T | None:
        while self._entries and next(iter(self._entries.values()))[0] <= trio.current_time():
            self._entries.popitem(last=False)
        return self._entries[key][1] if key in self._entries else None

    def add(self, key: Hashable, value: T) -> None:
        """A key that is present keeps its value and its time."""
        self._entries.setdefault(key, (trio.current_time() + self._seconds, value))
        if len(self._entries) > self._limit:
            self._entries.popitem(last=False)


def running_output(run: StoredRun) -> OutputQuery | None:
    """The query for the end of the output of the attempt that runs now, if one does."""
    if run.ended_at >= 0 or not (run.in_attempt and run.uid):
        return None
    selection = OutputSelection(tail_bytes=TAIL_BYTES + 1)
    return OutputQuery(job_object_name(run.job, run.id), run.uid, run.attempts, TAIL_LINES, selection=selection)


class ProgressReader:
    """Gives callers the progress in outputs. It checks no rights: the route must do that."""

    def __init__(self, service: NodeService, read_log: ReadLog, read_seconds: float) -> None:
        self._service, self._read_log, self._read_seconds = service, read_log, read_seconds
        self._reports = _Recent[ProgressReport](SHARED_SECONDS, MAX_SHARED)
        self._logged = _Recent[bool](LOGGED_SECONDS, MAX_LOGGED)
        self._locks = WeakValueDictionary[Hashable, trio.Lock]()
        self._turns = {has_role: trio.CapacityLimiter(MAX_CONCURRENT_READS) for has_role in (True, False)}

    async def read(self, query: OutputQuery, caller: Caller, path: str, request_id: str) -> ProgressReport:
        """The progress in a `running_output`. It is `NO_REPORT` if the output cannot be read in time."""
        # Only the hash is kept, since a caller's names can be long.
        reader = hash((query.name, caller.actor(""), caller.credential and caller.credential.owner))
        if not self._logged.get(reader):
            self._logged.add(reader, True)
            self._read_log.write(LoggedRead.PROGRESS, caller, path, request_id)
        return await self._shared_report(query, caller.rights.has_role)

    # The first caller reads, and the others find its report when they get the lock. If the first is cancelled, the next
    # one reads. Callers with a role never wait behind external ones, who may have used up their turns.
    async def _shared_report(self, query: OutputQuery, has_role: bool) -> ProgressReport:
        key = query.uid, query.attempt, has_role
        deadline = trio.current_time() + self._read_seconds
        async with self._locks.setdefault(key, trio.Lock()):  # it is fair, so its holder has an earlier deadline
            if (report := self._reports.get(key)) is None:
                report = NO_REPORT
                with trio.move_on_at(deadline), suppress(OutputMissing):
                    async with self._turns[has_role]:
                        report = last_report(await self._read_tail(query))
                self._reports.add(key, report)
            return report

    async def _read_tail(self, query: OutputQuery) -> bytes:
        tail, items = b"", self._service.job_output.read_output(query)
        try:
            async for item in items:
                if isinstance(item, OutputPart):
                    tail = (tail + item.content)[-TAIL_BYTES - 1 :]
        finally:
            await close_output(items)
        return tail
