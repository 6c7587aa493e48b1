"""The segment of a path that names a schedule by its id or alias, and the errors if it names none."""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from slimjobs.core.decide.errors import UnknownSchedule
from slimjobs.core.json.tree import printable
from slimjobs.core.node.service import Reply
from slimjobs.eventlog.events.aliases import ALIAS_PATTERN, ALIAS_RULE, is_alias
from slimjobs.http.context import ApiContext, RequestContext
from slimjobs.http.problems import PROBLEM_TYPES, problem
from slimjobs.http.responses import HttpResponse
from slimjobs.http.routes import examples
from slimjobs.http.routes.parameters import ID, in_path

SCHEDULE: Final = in_path("id", f"{ID}|{ALIAS_PATTERN}", examples.ID, "The id of a schedule, or its alias.")

_FORMS: Final = f"an id has 16 characters of a-z and 2-7, and {ALIAS_RULE}"


async def invalid_reference(api: ApiContext, context: RequestContext, job: str, text: str) -> HttpResponse:
    """The response for a text that is neither an id nor an alias."""
    detail = f"No schedule '{printable(text)}' of job '{job}' exists: {_FORMS}."
    return await api.forbidden(job, context) or not_found(context, detail)


def schedule_refusal(api: ApiContext, context: RequestContext, reply: Reply, text: str) -> HttpResponse:
    """The response to a refusal. If the caller has given an unknown alias, it names that instead of its hash."""
    if not (isinstance(reply.value, UnknownSchedule) and is_alias(text)):
        return api.refusal(reply, context)
    detail = f"No schedule '{text}' of job '{reply.value.job}' exists: it is no id, and no schedule has this alias."
    return replace(not_found(context, detail), index=reply.index)


def not_found(context: RequestContext, detail: str) -> HttpResponse:
    return problem(PROBLEM_TYPES[UnknownSchedule], detail, context.path, {})
