"""The parameter `ifVersion`, which makes a request act only on what its caller has read.

It is no `If-Match` header, because a node of release 0.11.0 would ignore that. It refuses an unknown parameter.

The version of a single value is a digest (`core.versions`). The version of a set, such as `1803967200000-3`, has the
log's time at the read and the number of members. What has joined the set since is left alone, so a busy job does not
make the request fail. The version of missing work also has the log's index, because an item may be listed after its
time (see `work.listings`).
"""

from __future__ import annotations

import re
from typing import Final

from msgspec.structs import replace

from slimjobs.core.decide.commands import Condition, Seen
from slimjobs.core.decide.errors import Changed, Refusal
from slimjobs.core.machine.stepping import Steps
from slimjobs.core.versions import CONDITIONS_LEVEL, schedule_version
from slimjobs.eventlog.events.roles import Rights
from slimjobs.http.context import ApiContext, BadRequest, RequestContext
from slimjobs.http.rendering import ScheduleJson
from slimjobs.http.routes.parameters import Parameter, RouteArguments, switch
from slimjobs.projections.state import State
from slimjobs.projections.views import ScheduleRow

_OF_VALUE: Final = "^(none|[0-9a-f]{16})$"
_OF_SET: Final = "^[0-9]{1,15}-[0-9]{1,15}(-[0-9]{1,15})?$"

IF_VERSION: Final[Parameter[str | None]] = Parameter(
    name="ifVersion",
    location="query",
    schema={"type": "string", "pattern": _OF_VALUE},
    example="none",
    description="The `Version` of the pause, limit or schedule that was read, or `none` if there was none. "
    "If the request would change another version, it gets 412.",
    parse=lambda text: text if re.fullmatch(_OF_VALUE, text) else None,
    default=None,
    expected="the Version of a pause, a limit or a schedule, or none",
)
IF_SEEN: Final[Parameter[Seen | None]] = Parameter(
    name="ifVersion",
    location="query",
    schema={"type": "string", "pattern": _OF_SET},
    example="1772330400000-3",
    description="The `Version` of the list or dry run that was read. What has joined it since is left alone. "
    "If the node cannot tell that apart, the request gets 412.",
    parse=lambda text: Seen(*map(int, text.split("-"))) if re.fullmatch(_OF_SET, text) else None,
    default=None,
    expected="the Version of GET /missing or of a dry run",
)
WITH_VERSION: Final = switch("withVersion", "Give a list or a dry run its `Version`, for `ifVersion`.")


def condition_of(context: RequestContext, arguments: RouteArguments) -> Condition | None:
    version = arguments[IF_VERSION]
    if version is None:
        return None
    return Condition(version, context.rights.grant if context.caller.commands_as_admin else None)


def with_version(api: ApiContext, rendered: ScheduleJson, row: ScheduleRow, viewer: Rights) -> ScheduleJson:
    """During an upgrade it gets no version. An older node would refuse that key if the schedule is sent back."""
    if api.service.event_level < CONDITIONS_LEVEL:
        return rendered
    return replace(rendered, version=schedule_version(row.plan, row.shown, viewer, is_paused=row.paused))


def version_text(seen: Seen) -> str:
    return f"{seen.at}-{seen.count}-{seen.index}" if seen.index else f"{seen.at}-{seen.count}"


def check_count(seen: Seen | None, count: int) -> None:
    """Raises BadRequest if the time has not excluded all that is new, for example within one millisecond."""
    if seen is not None and count > seen.count:
        raise BadRequest(Changed(f"The request would act on {count:,} instead of {seen.count:,}; nothing was done."))


async def latest_record(api: ApiContext, read_index: int | None = None) -> Seen:
    """The version of an empty set. No later record has an earlier time. Raises BadRequest."""

    def read(state: State) -> Steps[Seen]:
        yield from ()
        return Seen(state.at, 0, state.index)

    index = await api.service.read_index() if read_index is None else read_index
    seen = index if isinstance(index, Refusal) else await api.service.read_in_steps(read, index)
    if isinstance(seen, Refusal):
        raise BadRequest(seen)
    return seen
