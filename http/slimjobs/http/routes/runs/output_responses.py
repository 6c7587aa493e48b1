"""How output is requested and sent: as the job's own bytes, or as lines of JSON with positions and gaps."""

from __future__ import annotations

import math
import re
from collections.abc import AsyncGenerator, AsyncIterator, Callable
from typing import Final

import msgspec
import trio

from slimjobs.core.node.history import rendering
from slimjobs.core.node.memory.reservations import current_reservation
from slimjobs.core.ports.output import (
    OutputGap,
    OutputItem,
    OutputPart,
    OutputPosition,
    OutputQuery,
    OutputSelection,
    OutputSummary,
    close_output,
)
from slimjobs.http.context import ApiContext
from slimjobs.http.middleware.negotiation import preferred
from slimjobs.http.responses import Header, HttpResponse, StreamingResponse, json_body
from slimjobs.http.routes import parameters
from slimjobs.http.routes.declaration import NDJSON_TYPE, TEXT, Media
from slimjobs.http.routes.runs.runs import NO_SNIFFING
from slimjobs.projections.history.views import HistoryOutput

IDLE_SECONDS: Final = 1.0
"""How long to wait for the first followed output before sending the head anyway, since proxies time out."""

KEEP_ALIVE_SECONDS: Final = 15.0

PLAIN_TEXT: Final = b"text/plain; charset=utf-8"
LEFT_OUT: Final = "X-SlimFaas-Left-Out"
LEFT_OUT_BY: Final = "X-SlimFaas-Left-Out-By"
HAS_TIMES: Final = "X-SlimFaas-Timestamps"
HEADERS: Final = (
    rendering.OUTPUT_SOURCE,
    rendering.OUTPUT_ATTEMPT,
    rendering.OUTPUT_TRUNCATED,
    LEFT_OUT,
    LEFT_OUT_BY,
    HAS_TIMES,
)

_POSITION: Final = "[0-9]{1,18}(-[0-9]{1,19})?"

FOLLOW: Final = parameters.switch("follow", "Stream new output until the attempt ends.")
TAIL: Final = parameters.integer("tail", 0, 1_000_000, None, 100, "Only this many of the last lines.")
ATTEMPT: Final = parameters.integer("attempt", 1, 1_000_000, None, 1, "Number of the attempt; the latest by default.")
TIMESTAMPS: Final = parameters.switch("timestamps", "Start each line with its time (RFC 3339) and a space.")
POSITION: Final[parameters.Parameter[OutputPosition | None]] = parameters.Parameter(
    name="position",
    location="query",
    schema={"type": "string", "pattern": f"^{_POSITION}$"},
    example="0",
    description="Resume at this `Position` of an earlier NDJSON response for the same attempt. It overrides `tail`.",
    parse=lambda text: OutputPosition(*map(int, text.split("-"))) if re.fullmatch(_POSITION, text) else None,
    default=None,
    expected="the Position of an earlier response, unchanged",
)
PARAMETERS: Final = (FOLLOW, TAIL, ATTEMPT, parameters.STALE, TIMESTAMPS, POSITION)

MEDIA: Final[Media] = {
    TEXT: ({"type": "string", "description": "The output of the run, byte for byte."}, "one\n"),
    NDJSON_TYPE: (
        {
            "type": "string",
            "description": "Objects with `Content` in base64 and its end's `Position`, at a gap also `LeftOutBy` and "
            "`LeftOut`. Empty ones keep the connection alive, and the last has `End`. Kept output is always text.",
        },
        '{"Content":"b25lCg==","Position":"4"}\n{"End":true}\n',
    ),
}


class _PartJson(msgspec.Struct, frozen=True, rename="pascal", omit_defaults=True):
    content: bytes = b""
    position: str | None = None
    left_out: int | None = None
    left_out_by: str | None = None
    end: bool = False


async def output_response(
    api: ApiContext, arguments: parameters.RouteArguments, name: str, uid: str, stored_attempt: int | None = None
) -> StreamingResponse:
    """The live output of an object, or the stored one of an attempt. Its index is 0. Raises OutputMissing."""
    follow, position = arguments[FOLLOW] and arguments.request.method != "HEAD", arguments[POSITION]
    selection = OutputSelection(position, arguments[TIMESTAMPS], stored=stored_attempt is not None)
    attempt, tail = stored_attempt or arguments[ATTEMPT], arguments[TAIL] if position is None else None
    current_reservation().release()  # the orchestrator may take long
    items = api.service.job_output.read_output(OutputQuery(name, uid, attempt, tail, follow, selection))
    first: OutputItem | None = OutputSummary()
    with trio.move_on_after(IDLE_SECONDS if follow and not selection.stored else math.inf):
        first = await anext(items, None)
    summary = first if isinstance(first, OutputSummary) else OutputSummary()
    headers = _headers(arguments, "stored" if selection.stored else "live", stored_attempt, summary)
    if preferred(arguments.request.headers.get(b"accept"), list(MEDIA)) == NDJSON_TYPE:
        return StreamingResponse(_chunks(first, items, _as_json, KEEP_ALIVE_SECONDS), NDJSON_TYPE.encode(), headers, 0)
    return StreamingResponse(_chunks(first, items, _as_text, math.inf), PLAIN_TEXT, headers, 0)


def kept_response(arguments: parameters.RouteArguments, kept: HistoryOutput, key: str) -> HttpResponse:
    """The kept end of an output, whose size the job's `key` limits. Its index is 0."""
    summary = OutputSummary(OutputGap(None, key) if kept.truncated else None, has_times=False)
    headers = _headers(arguments, "kept", kept.attempt, summary)
    if kept.truncated:
        headers += ((rendering.OUTPUT_TRUNCATED.encode(), b"true"),)
    return HttpResponse(200, rendering.last_lines(kept.output, arguments[TAIL]), PLAIN_TEXT, headers, 0)


def _headers(
    arguments: parameters.RouteArguments, source: str, attempt: int | None, summary: OutputSummary
) -> tuple[Header, ...]:
    values: dict[str, object] = {"vary": "Accept", rendering.OUTPUT_SOURCE: source}
    if attempt is not None:
        values[rendering.OUTPUT_ATTEMPT] = attempt
    if summary.gap is not None:
        values |= {LEFT_OUT: summary.gap.size or "unknown", LEFT_OUT_BY: summary.gap.cause}
    if arguments[TIMESTAMPS]:
        values[HAS_TIMES] = str(summary.has_times).lower()
    return NO_SNIFFING, *((name.encode(), str(value).encode()) for name, value in values.items())


def _as_text(part: OutputPart | None) -> bytes:
    return b"" if part is None else part.content


def _as_json(part: OutputPart | None) -> bytes:
    if part is None:
        return json_body(_PartJson(end=True))  # a proxy may end a broken response as if it were complete
    position = None if part.position is None else _position_text(part.position)
    size, cause = (None, None) if part.gap is None else (part.gap.size, part.gap.cause)
    return json_body(_PartJson(part.content, position, size, cause))


# The server counts a chunk against its memory budget only while it sends it. So no part or chunk may stay in a variable
# here during a wait.
async def _chunks(
    item: OutputItem | None,
    rest: AsyncIterator[OutputItem],
    encode: Callable[[OutputPart | None], bytes],
    idle_seconds: float,
) -> AsyncGenerator[bytes]:
    """Yield the encoded parts of an output, beginning with `item`, and close the source at the end.

    An empty part is encoded after each silence of `idle_seconds`, and None as the end of the output.
    """
    empty = OutputPart(b"", None)
    try:
        while item is not None:
            chunk, item = encode(item if isinstance(item, OutputPart) else empty), empty
            yield chunk
            del chunk
            with trio.move_on_after(idle_seconds):
                item = await anext(rest, None)
    finally:
        await close_output(rest)
    yield encode(None)


def _position_text(position: OutputPosition) -> str:
    return f"{position.offset}-{position.since_ns}" if position.since_ns else str(position.offset)
