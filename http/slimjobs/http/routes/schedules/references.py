"""The segment of a path that names a schedule by its id or alias, and the errors if it names none."""

from __future__ import annotations

import re
from typing import Final
from urllib.parse import unquote

from msgspec.structs import replace

from slimjobs.core.decide.errors import UnknownSchedule
from slimjobs.core.json.tree import printable
from slimjobs.core.node.service import Reply
from slimjobs.eventlog.events.aliases import ALIAS_PATTERN, ALIAS_RULE, is_alias, parse_schedule
from slimjobs.http.context import ApiContext, RequestContext
from slimjobs.http.problems import PROBLEM_TYPES, problem
from slimjobs.http.responses import HttpResponse
from slimjobs.http.routes import examples
from slimjobs.http.routes.parameters import ID, in_path

SCHEDULE: Final = in_path("id", f"{ID}|{ALIAS_PATTERN}", examples.ID, "The id of a schedule, or its alias.")

_FORMS: Final = f"an id has 16 characters of a-z and 2-7, and {ALIAS_RULE}"
_ROOT: Final = "/job-schedules/"
_SLASH: Final = re.compile(rb"/|%2[Ff]")


def with_whole_alias(path: str, raw_path: bytes) -> str:
    """The decoded path of a request, except that an encoded slash in a schedule's alias stays `%2F`.

    Otherwise a DELETE for the invalid alias `a/` would remove the schedule `a`, and `a/pause` would name an action.
    """
    if not path.startswith(_ROOT) or raw_path.count(b"/") == path.count("/"):
        return path
    *start, rest = _SLASH.split(raw_path, maxsplit=3)
    segments = (*start, *rest.split(b"/"))
    return "/".join(unquote(segment).replace("/", "%2F") for segment in segments) if len(start) == 3 else path


def alias_hint(path: str) -> str:
    """A sentence to append to the error for a path without a route, if an invalid alias may be the cause."""
    if not path.startswith(_ROOT):
        return ""
    job, slash, rest = path.removeprefix(_ROOT).partition("/")
    if not slash or parse_schedule(job, rest.removesuffix("/")) is not None:
        return ""
    return f" If '{printable(rest)}' is meant to name a schedule: {_FORMS}."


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
