"""The parameter `jobs`, which narrows the caller's rights for one request.

With `jobs=billing-*`, an administrator gets the entries, rows and counts that a token for `billing-*` would get, with
the details that only administrators see. So the filter applies before every limit, wherever rights do.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from itertools import chain
from typing import Final

from msgspec.structs import replace

from slimjobs.core.decide import access
from slimjobs.core.decide.errors import Refusal
from slimjobs.core.machine.stepping import StepBudget, Steps
from slimjobs.eventlog.events.definitions import Source
from slimjobs.eventlog.events.names import JOB_PATTERN, job_pattern
from slimjobs.eventlog.events.roles import Right, Rights
from slimjobs.http.context import ApiContext, BadRequest, RequestContext
from slimjobs.http.routes.parameters import STALE, Parameter, RouteArguments, bad_request, comma_list
from slimjobs.projections.history.views import RunFilter
from slimjobs.projections.runs.listing import existing_definitions
from slimjobs.projections.state import DEFAULT_DEFINITION, State

MAX_PATTERNS: Final = 20
"""Each one costs a pass over all jobs, and external callers may send them too."""

_PATTERN: Final = JOB_PATTERN.replace("a-z", "A-Za-z")


def _parse(text: str) -> tuple[str, ...] | None:
    parts = text.split(",")
    patterns = tuple(filter(None, map(job_pattern, parts[:MAX_PATTERNS])))
    return patterns if len(patterns) == len(parts) else None


JOBS: Final[Parameter[tuple[str, ...]]] = Parameter(
    name="jobs",
    location="query",
    schema={"type": "string", "pattern": f"^{_PATTERN}(,{_PATTERN}){{0,{MAX_PATTERNS - 1}}}$"},
    example="fib*",
    description="Only what concerns the jobs that match one of these patterns, in which `*` stands for any characters. "
    "A pattern that matches no job is refused.",
    parse=comma_list(_parse),
    default=(),
    expected=f"1 to {MAX_PATTERNS} patterns with commas, each a job's name with '*' for any characters",
)


async def narrowed(
    api: ApiContext, context: RequestContext, arguments: RouteArguments, *, with_former_jobs: bool = False
) -> RequestContext:
    """The request with the rights that `JOBS` leaves. Raises BadRequest, since a typo must not pass for an all-clear.

    `with_former_jobs`: a pattern may also match a job of which only the history still has runs.
    """
    patterns = arguments[JOBS]
    if not patterns:
        return context
    rights = replace(context.rights, within=patterns)
    if not all(rights.asks_about(job.lower()) for job in arguments.request.query.get("job", ())):
        raise bad_request("the parameter 'job' matches none of the patterns in 'jobs'")
    index = api.service.settled if arguments[STALE] else context.read_index or await api.service.read_index()
    if isinstance(index, Refusal):
        raise BadRequest(index)
    unmatched = await api.service.read_in_steps(partial(_unmatched, context.rights, patterns), index)
    if isinstance(unmatched, Refusal):
        raise BadRequest(unmatched)
    asks_history = with_former_jobs or _runs_undefined_names(api)
    for pattern in unmatched:
        viewer = replace(context.rights, within=(pattern,))
        if not (asks_history and await _has_run(api, viewer, index)):
            scope = "" if context.rights.sees_all_jobs else " that this caller may see"
            raise bad_request(f"the pattern '{pattern}' matches no job{scope}")
    return context.with_rights(rights)


async def _has_run(api: ApiContext, viewer: Rights, index: int) -> bool:
    found = await api.service.history.read(
        lambda history: history.runs(RunFilter(), 1), viewer=viewer, read_index=index
    )
    return bool(found.value)


def _unmatched(caller: Rights, patterns: tuple[str, ...], state: State) -> Steps[list[str]]:
    budget = StepBudget()
    unmatched = []
    names = list(_known_names(state))
    for pattern in patterns:
        if not any(access.usable_jobs(state, replace(caller, within=(pattern,)), Right.SEE, names)):
            unmatched.append(pattern)
        yield from budget.spend(len(names))
    return unmatched


def _known_names(state: State) -> Iterator[str]:
    """The jobs that are declared or still have unfinished runs, and the other names with a schedule or missing work."""
    declared = (name for name, each in existing_definitions(state).items() if each.source is not Source.BUILT_IN)
    return chain(declared, state.schedules.by_job, state.failed_runs, state.failed_names, state.removed_times)


def _runs_undefined_names(api: ApiContext) -> bool:
    """Any name that has had a run is then a job, although only the history may know it."""
    default = api.service.definition_for(DEFAULT_DEFINITION)
    return default is not None and any(
        (default.definition.command, default.definition.image, default.definition.images_whitelist)
    )
