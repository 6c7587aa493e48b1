"""Sends a list from the history: one page as JSON, or all of it as a stream of CSV or NDJSON.

An export reads a page only after the previous one was sent, each in a transaction of its own. So it takes constant
memory, and a slow client keeps no transaction open. The cursor is a position in the log, so no row comes twice.
A page is encoded at once: only its bytes wait for the client.
"""

from __future__ import annotations

import re
from collections.abc import AsyncGenerator, Callable, Sequence
from typing import Final, NamedTuple

import msgspec

from slimjobs.core.node.history.api import HistoryError, HistoryQueries, HistoryUnavailable
from slimjobs.core.node.history.csv_export import csv_rows
from slimjobs.core.node.history.rendering import HISTORY_FROM, HISTORY_GAPS, HISTORY_LOST, HISTORY_PARTIAL
from slimjobs.core.ports import OutputUnavailable
from slimjobs.http.context import ApiContext, RequestContext
from slimjobs.http.middleware.negotiation import preferred
from slimjobs.http.problems import plain_problem
from slimjobs.http.responses import NDJSON, Header, HttpResponse, StreamingResponse, json_response
from slimjobs.http.routes.declaration import JSON_TYPE, NDJSON_TYPE
from slimjobs.http.routes.parameters import CONTINUE, STALE, Parameter, RouteArguments, bad_request, integer, one_of
from slimjobs.http.routes.runs.runs import MAX_ROWS, NO_SNIFFING, next_link
from slimjobs.projections.history.gaps import gaps_of, has_lost_rows
from slimjobs.projections.history.views import HistoryResult, HistoryStart, Period

DEFAULT_ROWS: Final = 100
MAX_EXPORTED: Final = 1_000_000_000
EXPORT_PAGE_ROWS: Final = 250
MAX_CONCURRENT_EXPORTS: Final = 4
"""How many internal callers may export at once, and as many external ones. Each export holds a page in memory."""

CSV_TYPE: Final = "text/csv"
_FORMATS: Final = {JSON_TYPE: "json", CSV_TYPE: "csv", NDJSON_TYPE: "ndjson"}

FORMAT: Final = one_of(
    "format",
    list(_FORMATS.values()),
    "csv",
    "Overrides `Accept`, for links in a web page. The node logs it as an export.",
)
LIMIT: Final = integer(
    "limit",
    1,
    MAX_EXPORTED,
    None,
    DEFAULT_ROWS,
    f"Maximum number of items. A page of JSON has {DEFAULT_ROWS} by default and at most {MAX_ROWS}, and fewer if they "
    "are large; `Link` has the next page.",
)
LIST_PARAMETERS: Final[tuple[Parameter[object], ...]] = (LIMIT, CONTINUE, FORMAT, STALE)


def start_headers(start: HistoryStart, lost: tuple[Period, ...] = ()) -> tuple[Header, ...]:
    """The headers that say where the history begins, and what it lacks."""
    values = {HISTORY_FROM: b"%d" % start.at}
    if start.gaps:
        values[HISTORY_GAPS] = b",".join(b"%d-%d" % (gap.from_ms, gap.to_ms) for gap in gaps_of(start))
    if lost:
        values[HISTORY_LOST] = b",".join(b"%d-%d" % period for period in lost)
    if start.partial:
        values[HISTORY_PARTIAL] = b"true"
    return tuple((name.lower().encode(), value) for name, value in values.items())


def requested_format(arguments: RouteArguments) -> str:
    """One of the values of `FORMAT`."""
    return arguments[FORMAT] or _FORMATS[preferred(arguments.request.headers.get(b"accept"), list(_FORMATS))]


class _EncodedPage(NamedTuple):
    """A page of an export."""

    content: bytes
    rows: int


class HistoryList[Item](msgspec.Struct, frozen=True):
    """A filtered list at the path `/name`. Its filter excludes everything that ended before `from_ms`.

    `query` runs in a thread. `add_state` runs in the event loop, and adds what only the node's state knows.
    """

    name: str
    query: Callable[[HistoryQueries, int, int | None], HistoryResult[list[Item]]]
    to_csv: Callable[[Sequence[Item], bool], bytes]
    from_ms: int
    add_state: Callable[[Item], Item] = lambda item: item

    async def respond(
        self, api: ApiContext, context: RequestContext, arguments: RouteArguments
    ) -> HttpResponse | StreamingResponse:
        """The list in the requested format. Raises BadRequest and HistoryError."""
        cursor, limit, stale = arguments[CONTINUE], arguments[LIMIT], arguments[STALE]
        if not re.fullmatch(r"[0-9]{0,18}", cursor):
            raise bad_request("'continue' must be taken unchanged from the Link header of the previous page.")
        before = int(cursor) if cursor else None
        form = requested_format(arguments)
        headers: tuple[Header, ...] = ((b"vary", b"Accept"),)
        if form == "json":
            if limit is not None and limit > MAX_ROWS:
                raise bad_request(
                    f"the parameter 'limit' must be from 1 to {MAX_ROWS} for JSON; CSV and NDJSON take more"
                )
            page = await self._page(api, context, limit or DEFAULT_ROWS, before, stale)
            link = next_link(f"/{self.name}", arguments, None if page.next is None else str(page.next))
            items = list(map(self.add_state, page.value))
            return json_response(200, items, page.index, (*headers, *start_headers(page.start, page.lost), *link))
        # The first page decides the status and the headers.
        limit = 1 if arguments.request.method == "HEAD" else limit or MAX_EXPORTED
        as_csv, rows = form == "csv", min(limit, EXPORT_PAGE_ROWS)
        first = self._encode(await self._page(api, context, rows, before, stale), as_csv=as_csv, is_first=True)
        if api.exports[context.rights.has_role] >= MAX_CONCURRENT_EXPORTS:
            raise HistoryUnavailable(
                f"{MAX_CONCURRENT_EXPORTS} exports are already running, which is the limit. Try again."
            )
        headers += (*start_headers(first.start, first.lost), NO_SNIFFING)
        if as_csv:
            headers += ((b"content-disposition", b'attachment; filename="%b.csv"' % self.name.encode()),)
        chunks = self._export(api, context, first, limit, as_csv=as_csv)
        return StreamingResponse(chunks, b"text/csv; charset=utf-8" if as_csv else NDJSON, headers, first.index)

    async def _page(
        self, api: ApiContext, context: RequestContext, limit: int, before: int | None, stale: bool
    ) -> HistoryResult[list[Item]]:
        return await api.read_history_alone(context, lambda history: self.query(history, limit, before), stale=stale)

    def _encode(self, page: HistoryResult[list[Item]], *, as_csv: bool, is_first: bool) -> HistoryResult[_EncodedPage]:
        items = list(map(self.add_state, page.value))
        content = self.to_csv(items, is_first) if as_csv else msgspec.json.Encoder().encode_lines(items)
        return HistoryResult(_EncodedPage(content, len(items)), page.start, page.index, page.next, lost=page.lost)

    async def _export(
        self,
        api: ApiContext,
        context: RequestContext,
        page: HistoryResult[_EncodedPage],
        remaining: int,
        *,
        as_csv: bool,
    ) -> AsyncGenerator[bytes]:
        """This page and all further ones, with at most `remaining` rows together."""
        first_start = page.start
        api.exports[context.rights.has_role] += 1  # counted here: a generator that never starts has no `finally`
        try:
            while True:
                yield page.value.content
                remaining -= page.value.rows
                if page.next is None and has_lost_rows(first_start, page.start, self.from_ms):
                    raise HistoryUnavailable("Its oldest part was dropped meanwhile. Repeat it with a later 'from'.")
                if page.next is None or not remaining:
                    return
                # A stale read suffices, since all further rows are older than the first page.
                following = self._page(api, context, min(remaining, EXPORT_PAGE_ROWS), page.next, stale=True)
                page = self._encode(await following, as_csv=as_csv, is_first=False)
        except HistoryError as error:
            # The last line marks a saved file as incomplete. The exception makes the server omit the last chunk.
            detail = f"This export is incomplete. {error}"
            yield csv_rows([[f"ERROR: {detail}"]]) if as_csv else plain_problem(503, detail, context.path).body
            raise OutputUnavailable(detail) from None
        finally:
            api.exports[context.rights.has_role] -= 1
