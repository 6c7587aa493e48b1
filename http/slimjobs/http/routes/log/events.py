"""`GET /events`: the log up to now as NDJSON, or as server-sent events for as long as the client listens.

Both read the log page by page, and read a page only after the previous one was sent. So nothing is buffered for a
client that reads slowly; it only falls behind. One that does not read at all is dropped by its connection. If the log
no longer has the events that a client needs next, or the node lacks the memory for them, that is the last message.
A live stream that lacks memory just ends: every client resumes then, whereas a problem document stops some.
"""

from __future__ import annotations

from collections.abc import AsyncGenerator
from typing import Final

import msgspec
import trio

from slimjobs.core.decide.errors import EventsGone, Forbidden, Unavailable
from slimjobs.core.json.tree import printable
from slimjobs.core.machine.requests.queries import ListRuns
from slimjobs.core.node.event_feed import cursor as event_feed_cursor
from slimjobs.core.node.service import Reply
from slimjobs.eventlog.events.record import TYPE_NAMES
from slimjobs.eventlog.events.roles import Right
from slimjobs.eventlog.events.runs import RunId, parse_run_id
from slimjobs.eventlog.raft.types import Index
from slimjobs.http.context import ApiContext, RequestContext
from slimjobs.http.middleware.negotiation import accepts_explicitly
from slimjobs.http.middleware.read_log import LoggedRead
from slimjobs.http.problems import plain_problem, refusal_response
from slimjobs.http.responses import EVENT_STREAM, NDJSON, Header, HttpResponse, StreamingResponse
from slimjobs.http.routes import examples, parameters
from slimjobs.http.routes.declaration import NDJSON_TYPE, READ, ResponseSpec, RouteGroup
from slimjobs.http.routes.runs.history import CALLER
from slimjobs.projections.state import DEFAULT_DEFINITION
from slimjobs.projections.views import RunPage

CURSOR: Final = "^[0-9]{1,15}(\\.[0-9]{1,9})?$"


MAX_STREAMS: Final = 64
"""How many internal callers may read events at once, and as many external ones, so neither can keep out the other."""

HEARTBEAT_SECONDS: Final = 10.0
"""The longest silence in a stream. Heartbeats keep it open at proxies and reveal clients that have gone.

They also carry the cursor, which a client needs before Envoy ends the stream after 15 s.
"""

RETRY_MILLISECONDS: Final = 1000
MAX_EVENTS: Final = 1_000_000_000

_TYPES: Final = {name.lower(): name for name in sorted(TYPE_NAMES.values())}
_TYPE_PATTERN: Final = f"({'|'.join(_TYPES.values())})"


def _parse_types(text: str) -> frozenset[str] | None:
    names = {name.strip().lower() for name in text.split(",")}
    return frozenset(_TYPES[name] for name in names) if names <= _TYPES.keys() else None


FROM: Final[parameters.Parameter[event_feed_cursor.Cursor | None]] = parameters.Parameter(
    name="from",
    location="query",
    schema={"type": "string", "pattern": CURSOR},
    example="7",
    description="`Index` of the first event, or only its part before the dot. By default the oldest event; "
    "for a live stream the next new one.",
    parse=event_feed_cursor.parse_cursor,
    default=None,
    expected="an index such as 7, or that of an event such as 7.0",
)
JOB_FILTER: Final = parameters.job_filter("Only events of this job.")
TYPE_FILTER: Final[parameters.Parameter[frozenset[str] | None]] = parameters.Parameter(
    name="type",
    location="query",
    schema={"type": "string", "pattern": f"^{_TYPE_PATTERN}(,{_TYPE_PATTERN})*$"},
    example="RunFailed,OutputKept",
    description="Only events of these types, separated by commas.",
    parse=parameters.comma_list(_parse_types),
    default=None,
    expected=f"one or more of {', '.join(_TYPES.values())}, separated by commas",
)
RUN_FILTER: Final[parameters.Parameter[RunId | None]] = parameters.Parameter(
    name="run",
    location="query",
    schema={"type": "string", "pattern": parameters.ID},
    example=examples.ID,
    description="Only events of the run with this id.",
    parse=parse_run_id,
    default=None,
    expected="the id of a run: 16 characters of a-z and 2-7",
)
SINCE: Final = parameters.instant("since", "Only events from this time on. A live stream begins there.")
UNTIL: Final = parameters.instant("until", "Only events before this time. Not for a live stream.")
LIMIT: Final = parameters.integer("limit", 1, MAX_EVENTS, None, 100, "Maximum number of events.")
LAST_EVENT: Final[parameters.Parameter[str | None]] = parameters.Parameter(
    "Last-Event-ID",
    "header",
    {"type": "string", "pattern": CURSOR},
    "7.0",
    "Continue after the event with this `Index`, on any node. Overrides `from`.",
    str,
    None,
)

group: Final = RouteGroup("events", right=Right.READ)


class EventStreamer:
    """Streams the events from `cursor` on: up to the log index `index`, or without end if `live` is set.

    `first` is the page at `cursor`, if it was read already.
    """

    def __init__(
        self,
        api: ApiContext,
        context: RequestContext,
        query: event_feed_cursor.EventQuery,
        cursor: event_feed_cursor.Cursor,
        index: Index,
        limit: int,
        first: event_feed_cursor.EventPage | None,
        *,
        live: bool,
    ) -> None:
        self._first = first
        self._api, self._context, self._query = api, context, query
        self._cursor, self._remaining, self._live = cursor, limit, live
        self.index = index

    async def chunks(self) -> AsyncGenerator[bytes]:
        """All events, in chunks. If `MAX_STREAMS` was reached since the handler checked, only a refusal."""
        streams, has_role = self._api.streams, self._context.rights.has_role
        if streams[has_role] >= MAX_STREAMS:
            problem = _too_many(self._context).body
            yield b"event: refused\ndata: %b\n" % problem if self._live else problem
            return
        streams[has_role] += 1
        try:
            if self._live and self._remaining:
                yield b"retry: %d\nid: %b\n\n" % (
                    RETRY_MILLISECONDS,
                    event_feed_cursor.id_before(self._cursor).encode(),
                )
            while chunk := await (self._next_frames() if self._live else self._next_lines()):
                yield chunk
                del chunk  # it is counted only while it is sent
        finally:
            streams[has_role] -= 1

    async def _next_lines(self) -> bytes:
        """The next lines of NDJSON; empty at the end."""
        while self._remaining and self.index and self._cursor.index <= self.index:
            page = await self._next_page()
            if isinstance(page, EventsGone | Unavailable):
                return self._end(page)
            events = [event for event in self._consume(page) if event.cursor.index <= self.index]
            if events:
                return b"".join([event.json + b"\n" for event in events])
        return b""

    async def _next_frames(self) -> bytes:
        """The next server-sent events, or a heartbeat; empty at the end."""
        heartbeat_at = trio.current_time() + HEARTBEAT_SECONDS
        while self._remaining:
            page = None
            with trio.move_on_at(heartbeat_at):
                page = await self._api.unless_stopped(self._next_page)
            if self._api.is_stopping:
                return b""
            if isinstance(page, EventsGone):
                return b"event: gone\ndata: %b\n" % self._end(page)
            if isinstance(page, Unavailable):
                self._remaining = 0
            elif page is not None and (events := self._consume(page)):
                return b"".join([b"id: %b\ndata: %b\n\n" % (str(each.cursor).encode(), each.json) for each in events])
            if not self._remaining or trio.current_time() >= heartbeat_at:
                # An id without data is no event, but the client resumes from it (HTML, "server-sent events").
                return b"id: %b\n\n" % event_feed_cursor.id_before(self._cursor).encode()
        return b""

    async def _next_page(self) -> event_feed_cursor.EventPage | EventsGone | Unavailable:
        first, self._first = self._first, None
        return first or await self._api.service.events(self._cursor, self._query)

    def _consume(self, page: event_feed_cursor.EventPage) -> tuple[event_feed_cursor.RenderedEvent, ...]:
        """Advance past this page, and return its events up to the limit."""
        self._cursor = page.next
        events = page.events[: self._remaining]
        self._remaining -= len(events)
        return events

    def _end(self, refusal: EventsGone | Unavailable) -> bytes:
        """End the stream with the problem document that a new request would get now."""
        self._remaining = 0
        return refusal_response(refusal, self._context.path).body


@group.add(
    "GET /events",
    "readEvents",
    "Read or follow the events",
    ResponseSpec(
        200,
        "Each event once, in log order: the events so far as NDJSON, or with `Accept: text/event-stream` a live "
        "stream of server-sent events.",
        {
            NDJSON_TYPE: ({"type": "string"}, f"{examples.EVENT}\n"),
            EVENT_STREAM.decode(): ({"type": "string"}, f"id: 7.0\ndata: {examples.EVENT}\n\n"),
        },
        (event_feed_cursor.COMPLETE_FROM,),
    ),
    refusals=(*READ, EventsGone, 503),
    parameters=(FROM, JOB_FILTER, TYPE_FILTER, RUN_FILTER, CALLER, SINCE, UNTIL, LIMIT, LAST_EVENT, parameters.STALE),
    description="External callers see only events of public jobs, without values of variables and without actors. "
    "The filter `caller` applies to an event's `Actor`.",
    logged_as=LoggedRead.EVENTS,
)
async def read_events(
    api: ApiContext, context: RequestContext, arguments: parameters.RouteArguments
) -> HttpResponse | StreamingResponse:
    begin, job, stale = arguments[FROM], arguments[JOB_FILTER], arguments[parameters.STALE]
    limit = 0 if arguments.request.method == "HEAD" else arguments[LIMIT] or MAX_EVENTS
    live = accepts_explicitly(arguments.request.headers.get(b"accept"), EVENT_STREAM)
    if (last_id := arguments[LAST_EVENT]) is not None:
        begin = _after(last_id)
    since, until = arguments[SINCE], arguments[UNTIL]
    if since is not None and until is not None and since > until:
        raise parameters.bad_request("the parameter 'since' must not be after 'until'")
    if live and until is not None:
        raise parameters.bad_request("the parameter 'until' cannot be used with a live stream, which has no end")
    query = event_feed_cursor.EventQuery(
        job, context.rights, arguments[TYPE_FILTER], arguments[RUN_FILTER], since, until, arguments[CALLER]
    )
    if query.caller is not None and not context.rights.is_admin:
        return refusal_response(Forbidden("Only administrators may filter by caller."), context.path)
    if job is not None and context.rights.grant and (refusal := await api.forbidden(job, context)) is not None:
        return refusal
    reply = await _read_index(api, query, stale or live)
    if not isinstance(reply.value, RunPage):
        return api.refusal(reply, context)
    # Committed entries may not be on this node's disk yet, and a stale read must not wait for them.
    end = min(reply.index, api.service.settled) if stale or live else reply.index
    if api.streams[context.rights.has_role] >= MAX_STREAMS:
        return _too_many(context)
    if begin is None:
        begin = event_feed_cursor.Cursor(Index(reply.index + 1)) if live and since is None else event_feed_cursor.OLDEST
    first = None
    if max(begin.index, 1) <= end:
        # Only a read shows whether these events still exist, and the status and the headers depend on it.
        page = await api.service.events(begin, query)
        if isinstance(page, EventsGone | Unavailable):
            return msgspec.structs.replace(refusal_response(page, context.path), index=reply.index)
        first = page
    elif live and begin.index > reply.index + 1:
        await _reject_future_cursor(api, begin, query)
    headers: tuple[Header, ...] = ()
    if first is not None and first.complete_from is not None:
        headers += ((event_feed_cursor.COMPLETE_FROM.encode(), b"%d" % first.complete_from),)
    stream = EventStreamer(api, context, query, begin, end, limit, first, live=live)
    return StreamingResponse(stream.chunks(), EVENT_STREAM if live else NDJSON, headers, end)


def _too_many(context: RequestContext) -> HttpResponse:
    detail = f"{MAX_STREAMS} callers are already reading events, which is the limit. Try again."
    return plain_problem(503, detail, context.path, ((b"retry-after", b"5"),))


# A live stream needs no leader and may begin on a node that is behind: it starts with what this node has.
async def _read_index(api: ApiContext, events: event_feed_cursor.EventQuery, stale: bool) -> Reply:
    """The log's present index, or a refusal if the caller may not see the job. Uses the cheapest query there is."""
    job = None if events.viewer.has_role else events.job
    query = ListRuns(job or DEFAULT_DEFINITION, internal=job is None, limit=1)
    return api.observe(await api.service.query(query, stale))


async def _reject_future_cursor(
    api: ApiContext, begin: event_feed_cursor.Cursor, query: event_feed_cursor.EventQuery
) -> None:
    """Raises BadRequest if not even the leader's log is long enough for this cursor.

    If only this node is behind, the events will come. If not, the id is from another log, and they never would.
    """
    reply = await _read_index(api, query, stale=False)
    if isinstance(reply.value, RunPage) and begin.index > reply.index + 1:
        raise parameters.bad_request(f"The log ends at index {reply.index}, before {begin}.")


def _after(last_id: str) -> event_feed_cursor.Cursor:
    """The cursor after the event with this id. Raises BadRequest."""
    if (cursor := event_feed_cursor.cursor_after(last_id)) is None:
        raise parameters.bad_request(f"'{printable(last_id)}' is not an event id: expected INDEX.POSITION.")
    return cursor
