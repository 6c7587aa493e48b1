"""The routes that an archiver uses: it reads committed records and snapshots, and reports its progress.

They need a right of their own, since records contain the values of variables and the kept output of all jobs.
"""

from __future__ import annotations

from typing import Final

import msgspec
import trio

from slimjobs.core.configuration.readers import Field, IntegerReader
from slimjobs.core.decide.commands import ArchiveUpdated, UpdateArchive
from slimjobs.core.decide.errors import NotPossible, Unavailable, UnavailableKind
from slimjobs.core.machine.requests.queries import ListRuns
from slimjobs.core.node.backups.api import BackupUnavailable, SnapshotPage
from slimjobs.core.node.event_feed.records import RecordPage
from slimjobs.core.node.memory.reservations import current_reservation
from slimjobs.core.node.service import Reply
from slimjobs.eventlog.events.archives import ARCHIVE_ID, ArchiveAdvanced, ArchiveForgotten, is_archive_id
from slimjobs.eventlog.events.roles import Right
from slimjobs.eventlog.raft.types import Index
from slimjobs.http.context import SHORT_OF_MEMORY, ApiContext, RequestContext
from slimjobs.http.middleware.read_log import LoggedRead
from slimjobs.http.responses import HttpResponse, json_response, schema_name
from slimjobs.http.routes.bodies import Body
from slimjobs.http.routes.declaration import READ, WRITE, RouteGroup, json_spec
from slimjobs.http.routes.parameters import RouteArguments, bad_request, in_path, integer, switch
from slimjobs.projections.views import RunPage

MAX_INDEX: Final = 10**15 - 1
READ_TIMEOUT_SECONDS: Final = 5.0

ARCHIVE: Final = in_path("id", f"^{ARCHIVE_ID}$", "9f86d081884c7d65", "The id of an archive.")
FROM: Final = integer("from", 1, MAX_INDEX, 1, 1, "The index of the first entry.")
OFFSET: Final = integer("offset", 0, MAX_INDEX, 0, 0, "The position of the first byte in the file.")
ACCEPT_GAP: Final = switch("acceptGap", "Skip what this node has dropped, even if another node may still have it.")

THROUGH: Final = Field("Through", IntegerReader(0, MAX_INDEX), required=True)
GAP_FIRST: Final = Field("GapFirst", IntegerReader(0, MAX_INDEX))
GAP_LAST: Final = Field("GapLast", IntegerReader(0, MAX_INDEX))
REPORT_BODY: Final = Body(
    "ArchiveReport",
    "The last index that the archive covers, and the entries of a recent gap in it.",
    THROUGH,
    GAP_FIRST,
    GAP_LAST,
    example={"Through": 1},
)


@schema_name("Archive")
class ArchiveJson(msgspec.Struct, frozen=True, rename="pascal"):
    """An archive, and the highest index that was reported for it; -1 if it was unknown."""

    id: str
    through: int


group: Final = RouteGroup("archives", right=Right.BACKUP, external_error="Only internal callers may archive the log.")


@group.add(
    "GET /log/records",
    "readRecords",
    "Read committed records as they are stored",
    json_spec(200, "About 256 KiB of records, or none.", RecordPage("5d41402abc4b2a76", 2, 6, 7, 7, [])),
    refusals=READ,
    parameters=(FROM, ACCEPT_GAP),
    description="For `slimjobs archive`. `First` is greater than `from` if entries were dropped. As long as another "
    "node may have them, the response is 503 instead.",
    logged_as=LoggedRead.RECORDS,
)
async def read_records(api: ApiContext, context: RequestContext, arguments: RouteArguments) -> HttpResponse:
    reply = api.observe(await api.service.query(ListRuns("", True, limit=1)))  # only for its read index
    if not isinstance(reply.value, RunPage):
        return api.refusal(reply, context)
    if not await current_reservation().reserve_for_read():
        return api.refusal(Reply(reply.index, SHORT_OF_MEMORY), context)
    page: RecordPage | Unavailable = Unavailable(
        "this node is behind, or its disk is slow", kind=UnavailableKind.NOT_READY
    )
    with trio.move_on_after(READ_TIMEOUT_SECONDS):
        page = await api.service.records(Index(arguments[FROM]), reply.index, accept_gap=arguments[ACCEPT_GAP])
    if isinstance(page, Unavailable):
        return api.refusal(Reply(reply.index, page), context)
    return json_response(200, page, page.committed)


@group.add(
    "GET /log/snapshot",
    "readSnapshot",
    "Read the oldest snapshot from an index on, as it is stored",
    json_spec(200, "Up to 256 KiB of its file, or nothing.", SnapshotPage("5d41402abc4b2a76", 4, 0, 0, b"")),
    refusals=READ,
    parameters=(FROM, OFFSET),
    description="For `slimjobs archive`, after a gap. For further pages, pass the `Index` of the first as `from`.",
    logged_as=LoggedRead.RECORDS,
)
async def read_snapshot(api: ApiContext, context: RequestContext, arguments: RouteArguments) -> HttpResponse:
    reply = api.observe(await api.service.query(ListRuns("", True, limit=1)))  # refused while the node has no cluster
    if not isinstance(reply.value, RunPage):
        return api.refusal(reply, context)
    if not await current_reservation().reserve_for_read():
        return api.refusal(Reply(reply.index, SHORT_OF_MEMORY), context)
    try:
        return json_response(200, await api.backups.snapshot(arguments[FROM], arguments[OFFSET]), reply.index)
    except BackupUnavailable as error:
        return api.refusal(Reply(reply.index, Unavailable(str(error), kind=UnavailableKind.NOT_STORED)), context)


@group.add(
    "PUT /archives/{id}",
    "reportArchive",
    "Report how far an archive is",
    json_spec(200, "Retention keeps the log after this index.", ArchiveJson("9f86d081884c7d65", 1)),
    refusals=(*WRITE, NotPossible),
    parameters=(ARCHIVE,),
    body=REPORT_BODY,
    description="For `slimjobs archive`. An index below one that was reported before changes nothing.",
)
async def report_archive(api: ApiContext, context: RequestContext, arguments: RouteArguments) -> HttpResponse:
    body = REPORT_BODY.read(arguments.request.body)
    change = ArchiveAdvanced(arguments[ARCHIVE], Index(body[THROUGH] or 0), body[GAP_FIRST] or 0, body[GAP_LAST] or 0)
    return await _update(api, context, change)


@group.add(
    "DELETE /archives/{id}",
    "forgetArchive",
    "Stop keeping the log for an archive",
    json_spec(200, "The archive is unknown, until its archiver reports again.", ArchiveJson("9f86d081884c7d65", 1)),
    right=Right.ADMIN,
    refusals=(*WRITE, NotPossible),
    parameters=(ARCHIVE,),
)
async def forget_archive(api: ApiContext, context: RequestContext, arguments: RouteArguments) -> HttpResponse:
    return await _update(api, context, ArchiveForgotten(arguments[ARCHIVE]))


async def _update(api: ApiContext, context: RequestContext, change: ArchiveAdvanced | ArchiveForgotten) -> HttpResponse:
    if not is_archive_id(change.archive):
        raise bad_request("the id of an archive has 16 characters of 0-9 and a-f")
    reply = await api.command(UpdateArchive(change), context)
    if isinstance(reply.value, ArchiveUpdated):
        return json_response(200, ArchiveJson(change.archive, reply.value.through), reply.index)
    return api.refusal(reply, context)
