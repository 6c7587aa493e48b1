"""Answers one request of a search through outputs.

The history lists the next attempts, and the orchestrator searches as many of their outputs as fit into a step. Where
it has none, the kept end is searched. The cursor has all that the next request needs, so any node can answer that.
"""

from __future__ import annotations

import enum
import re
from collections import Counter
from collections.abc import Sequence
from typing import Final, NamedTuple

import trio

from slimjobs.core.decide.errors import Unavailable, UnavailableKind
from slimjobs.core.line_search import LineSearch
from slimjobs.core.node.history.api import HistoryQueries, PastAttempt
from slimjobs.core.orchestrators.output_search import FOUND_BYTES, memory_of, search_by_reading
from slimjobs.core.ports.output import OutputPosition
from slimjobs.core.ports.output_search import Findings, OutputSearch, OutputSearcher, SearchOutcome, SearchTarget
from slimjobs.core.redaction import redacted
from slimjobs.eventlog.events.roles import Rights
from slimjobs.eventlog.events.runs import job_object_name, run_id_text
from slimjobs.http.context import QUEUE_TIMEOUT_SECONDS, ApiContext, RequestContext, acquire_slot
from slimjobs.http.problems import refusal_response
from slimjobs.http.responses import HttpResponse, json_response
from slimjobs.http.routes.parameters import bad_request
from slimjobs.http.routes.runs.history_lists import start_headers
from slimjobs.http.routes.runs.output import may_have_stored
from slimjobs.http.routes.runs.output_search_forms import CoverageJson, FoundLinesJson, OutputSearchJson
from slimjobs.projections.history.views import HistoryResult, RunFilter
from slimjobs.projections.runs.visibility import may_touch

STEP_ATTEMPTS: Final = 500

STALL_SECONDS: Final = 30.0
"""How long a step waits for the orchestrator, whose disk may hang."""

_BUSY: Final = Unavailable("too many searches of output are running", kind=UnavailableKind.BUSY)
_STALLED: Final = Findings(SearchOutcome.UNAVAILABLE, error=f"its search has taken more than {STALL_SECONDS:g} s")
_GAP_MARKER: Final = re.compile(
    rb"\n\[\.\.\. (?:\d+ bytes left out|the rest of the output could not be read) \.\.\.\]\n"
)
_CURSOR: Final = re.compile(r"([0-9]{1,19})(?:-([0-9]{1,9})-([0-6])(?:-([0-9]{1,18})-([0-9]{1,19}))?)?")


class Coverage(enum.IntEnum):
    """The fields of `CoverageJson`. A run has the highest value among its attempts."""

    WHOLE = 0
    LEFT_OUT = 1
    KEPT_END = 2
    GONE = 3
    WITHHELD = 4
    UNREACHABLE = 5
    GROUPS = 6


class Cursor(NamedTuple):
    """Where a step begins: at the run with this `seq`, or the next older one."""

    seq: int
    attempt: int | None = None
    """Set if the search of that run has begun."""
    coverage: Coverage = Coverage.WHOLE
    """That of the run so far."""
    position: OutputPosition | None = None
    """Set if the search of that attempt has begun."""

    @property
    def text(self) -> str:
        numbers = [self.seq] if self.attempt is None else [self.seq, self.attempt, self.coverage.value]
        if self.position is not None:
            numbers += (self.position.offset, self.position.since_ns)
        return "-".join(map(str, numbers))


def _parse_cursor(text: str) -> Cursor | None:
    if not text:
        return None
    found = _CURSOR.fullmatch(text)
    if found is None:
        raise bad_request("'continue' must be taken unchanged from the Next of the previous step.")
    seq, attempt, coverage, offset, since_ns = found.groups()
    if attempt is None:
        return Cursor(int(seq))
    position = None if offset is None else OutputPosition(int(offset), int(since_ns))
    return Cursor(int(seq), int(attempt), Coverage(int(coverage)), position)


async def search_step(
    api: ApiContext,
    context: RequestContext,
    where: RunFilter,
    text: str,
    cursor: str,
    *,
    ignore_case: bool,
    stale: bool,
) -> HttpResponse:
    """The response of `GET /logs`. Raises BadRequest and HistoryError."""
    start = _parse_cursor(cursor)

    def read(history: HistoryQueries) -> tuple[HistoryResult[list[PastAttempt]], tuple[SearchTarget, ...]]:
        if where.parameters:
            history.check_parameters(where)
        page = history.attempts(where, STEP_ATTEMPTS, start and start.seq, start and start.attempt)
        return page, tuple(_target_of(each, start, context.rights) for each in page.value)

    async with acquire_slot(api.output_searches[context.rights.has_role], QUEUE_TIMEOUT_SECONDS) as acquired:
        if not acquired:
            return refusal_response(_BUSY, context.path)
        page, targets = await api.read_history(context, read, stale=stale)
        search = OutputSearch(text, ignore_case, targets)
        findings = await _ask_orchestrator(api, search)
        body = await _step_json(page, search, findings, start, context.rights)
    return json_response(200, body, page.index, start_headers(page.start, page.lost))


def _target_of(past: PastAttempt, start: Cursor | None, viewer: Rights) -> SearchTarget:
    run = past.run
    uid = run.uid
    may_read = may_touch(viewer, run.external) and not run.is_group
    is_resumed = start is not None and (start.seq, start.attempt) == (run.seq, past.attempt)
    return SearchTarget(
        job_object_name(run.job, run.id),
        uid,
        past.attempt,
        is_live=may_read and run.listed and bool(uid),
        is_stored=may_read and may_have_stored(run, past.attempt, viewer),
        position=start.position if start is not None and is_resumed else None,
    )


async def _ask_orchestrator(api: ApiContext, search: OutputSearch) -> Sequence[Findings]:
    port = api.service.job_output
    if not search.targets:
        return ()
    with trio.move_on_after(STALL_SECONDS):
        if isinstance(port, OutputSearcher):
            return await port.search_outputs(search)
        return await search_by_reading(port, search)
    return (_STALLED,)


async def _step_json(
    page: HistoryResult[list[PastAttempt]],
    search: OutputSearch,
    findings: Sequence[Findings],
    start: Cursor | None,
    viewer: Rights,
) -> OutputSearchJson:
    found: list[FoundLinesJson] = []
    counts = Counter[str]()
    error = None
    cursor = start
    found_bytes = 0
    handled = 0
    for past, finding in zip(page.value, findings, strict=False):
        run = past.run
        lines, coverage = await _judge(past, finding, search, viewer)
        if lines:
            found.append(FoundLinesJson(run.job, run_id_text(run.id), past.attempt, max(run.attempts, 1), lines))
        if coverage is Coverage.UNREACHABLE:
            error = error or redacted(finding.error, viewer)
        if cursor is not None and cursor.seq == run.seq:
            coverage = max(coverage, cursor.coverage)
        if finding.resume_at is not None:
            cursor = Cursor(run.seq, past.attempt, coverage, finding.resume_at)
        elif past.attempt > 1:
            cursor = Cursor(run.seq, past.attempt - 1, coverage)
        else:
            cursor = Cursor(run.seq - 1)
            counts[coverage.name.lower()] += 1
        handled += 1
        found_bytes += memory_of(lines)
        if found_bytes >= FOUND_BYTES:
            break
    is_within_run = handled and cursor is not None and cursor.attempt is not None
    if handled == len(page.value) and not is_within_run:
        cursor = None if page.next is None else Cursor(page.next - 1)
    return OutputSearchJson(found, CoverageJson(**counts), error, cursor and cursor.text)


async def _judge(
    past: PastAttempt, finding: Findings, search: OutputSearch, viewer: Rights
) -> tuple[Sequence[str], Coverage]:
    """The matching lines of an attempt, and how much of it was searched."""
    if past.run.is_group:
        return (), Coverage.GROUPS
    if not may_touch(viewer, past.run.external):
        return (), Coverage.WITHHELD
    if finding.outcome is SearchOutcome.WHOLE:
        return finding.lines, Coverage.WHOLE
    if finding.outcome is SearchOutcome.HAS_GAP:
        return finding.lines, Coverage.LEFT_OUT
    is_unreachable = finding.outcome is SearchOutcome.UNAVAILABLE
    kept = past.kept
    if kept is None or kept.error:
        return finding.lines, Coverage.UNREACHABLE if is_unreachable else Coverage.GONE
    await trio.lowlevel.checkpoint()
    text, gaps = _GAP_MARKER.subn(b"\n", kept.output)
    in_kept = LineSearch(search.text, ignore_case=search.ignore_case).feed(text + b"\n")
    # The output of a stopped attempt is kept before the stop, so what it printed while it cleaned up may be missing.
    may_lack_end = past.run.was_told_to_stop and past.attempt == past.run.attempts
    if not (kept.truncated or gaps or may_lack_end):
        return in_kept, Coverage.WHOLE
    known = set(finding.lines)  # from a read that broke off
    lines = [*finding.lines, *(line for line in in_kept if line not in known)]
    return lines, Coverage.UNREACHABLE if is_unreachable else Coverage.KEPT_END
