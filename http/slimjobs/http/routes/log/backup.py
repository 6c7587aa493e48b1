"""The route of a full backup. It needs a right of its own, since a backup has the values of variables."""

from __future__ import annotations

from typing import Final

from slimjobs.core.machine.requests.queries import ListRuns
from slimjobs.core.node.backups.api import BackupUnavailable
from slimjobs.eventlog.events.roles import Right
from slimjobs.http.context import ApiContext, RequestContext
from slimjobs.http.middleware.read_log import LoggedRead
from slimjobs.http.problems import plain_problem
from slimjobs.http.responses import HttpResponse, StreamingResponse
from slimjobs.http.routes.declaration import READ, ResponseSpec, RouteGroup
from slimjobs.http.routes.parameters import RouteArguments
from slimjobs.projections.views import RunPage

MEDIA_TYPE: Final = "application/octet-stream"

group: Final = RouteGroup(
    "cluster", right=Right.BACKUP, external_error="Only internal callers may back up the cluster."
)


@group.add(
    "GET /cluster/backup",
    "backUpCluster",
    "Download a backup of the state and the history",
    ResponseSpec(200, "The backup.", {MEDIA_TYPE: ({"type": "string", "format": "binary"}, "slimjobs-backup 1\n")}),
    refusals=(*READ, 503),
    description="For `slimjobs cluster backup`, which also verifies that the backup is complete. The response is 503 "
    "while this node sends another backup, or still copies history from its peers.",
    logged_as=LoggedRead.BACKUP,
)
async def back_up(api: ApiContext, context: RequestContext, _: RouteArguments) -> HttpResponse | StreamingResponse:
    reply = api.observe(await api.service.query(ListRuns("", True, limit=1)))  # only for its read index
    if not isinstance(reply.value, RunPage):
        return api.refusal(reply, context)
    try:
        blocks = await api.backups.open(reply.index)
    except BackupUnavailable as error:
        return plain_problem(503, str(error), context.path, ((b"retry-after", b"5"),))
    return StreamingResponse(blocks, MEDIA_TYPE.encode(), (), reply.index)
