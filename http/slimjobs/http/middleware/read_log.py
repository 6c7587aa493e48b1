"""Log messages that say who has read output, an export or a backup, or deleted output. The event log lacks these."""

from __future__ import annotations

import enum
from collections.abc import Container
from typing import Final

import structlog

from slimjobs.core.rate_limit import RateLimiter
from slimjobs.eventlog.events.actors import actor_text
from slimjobs.http.middleware.caller import Caller
from slimjobs.http.responses import HttpResponse, StreamingResponse

EXTERNAL_PER_SECOND: Final = 10.0
EXTERNAL_BURST: Final = 200

_log: structlog.typing.FilteringBoundLogger = structlog.get_logger("slimjobs.http")


class LoggedRead(enum.StrEnum):
    """What a route gives its caller, or removes."""

    OUTPUT = "output"
    PROGRESS = "progress"  # a line of an output
    EVENTS = "events"  # they contain the kept end of an output
    EXPORT = "export"
    BACKUP = "backup"
    RECORDS = "records"
    OUTPUT_DELETION = "stored output"

    def is_in(self, response: HttpResponse | StreamingResponse, query: Container[str]) -> bool:
        """Whether this response counts as such a read. `query` has the names of the request's parameters.

        An export is a stream, or the first page of a list with `format`. Other pages of the same route do not count,
        since the dashboard polls them.
        """
        if isinstance(response, StreamingResponse):
            return True
        begins_export = "format" in query and "continue" not in query
        return response.status == 200 and (self is not LoggedRead.EXPORT or begins_export)


class ReadLog:
    """Writes the log messages about reads.

    Only those about external callers are rate-limited: a caller with a role must not be able to hide a read in a flood.
    """

    def __init__(self) -> None:
        self._external_rate = RateLimiter(EXTERNAL_PER_SECOND, EXTERNAL_BURST)
        self._suppressed = 0

    def write(self, what: LoggedRead, caller: Caller, path: str, request_id: str) -> None:
        """Log a read before its response is sent, since a stream may last until the node is killed."""
        fields: dict[str, object] = {
            "user": caller.user,
            "owner": caller.credential and caller.credential.owner,
            "pod": caller.identity.pod,
            "service_account": caller.identity.service_account,
        }
        if not caller.rights.has_role:
            if not self._external_rate.try_acquire():
                self._suppressed += 1
                return
            fields["suppressed"], self._suppressed = self._suppressed, 0
        _log.info(
            "deleted" if what is LoggedRead.OUTPUT_DELETION else "read",
            what=what.value,
            path=actor_text(path),
            request=request_id,
            role=str(caller.rights.role or "external"),
            address=caller.address,
            **{name: value for name, value in fields.items() if value},
        )
