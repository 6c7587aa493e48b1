"""Parameters of routes. One declaration gives a parameter its parser, its error message and its OpenAPI schema."""

from __future__ import annotations

import codecs
import re
from collections.abc import Callable, Mapping, Sequence
from typing import Annotated, Any, Final, Literal
from urllib.parse import parse_qs, quote

import msgspec

from slimjobs.core.configuration.nearest import did_you_mean
from slimjobs.core.decide.errors import FieldError, Invalid
from slimjobs.core.json.tree import printable
from slimjobs.core.node.history.filters import DAY_FORM, TIME_FORMS, parse_day, parse_time
from slimjobs.eventlog.events.names import BASIC_NAME_RULE, MAX_JOB_NAME, job_name
from slimjobs.http.context import BadRequest, parse_job_name
from slimjobs.http.middleware.read_log import LoggedRead
from slimjobs.http.routes import examples

MAX_UNKNOWN: Final = 10  # each one reported is compared with every known one
MAX_CURSOR_CHARACTERS: Final = 1000

JOB_NAME: Final = "^[A-Za-z0-9][A-Za-z0-9-]{1,28}[A-Za-z0-9]$|^[A-Za-z0-9]([A-Za-z0-9._-]{0,50}[A-Za-z0-9])?$"
"""The pattern of a job's name: either a name that may fall back to Default, or the name of a declared job."""
ID: Final = "^[a-z2-7]{16}$"

Id = Annotated[str, msgspec.Meta(pattern=ID)]
Schema = dict[str, Any]  # a JSON Schema 2020-12, which Python's types cannot describe

_SWITCH: Final = {"true": True, "1": True, "": True, "false": False, "0": False}
_INTEGER: Final = re.compile(r"[0-9]{1,15}")

_KEEP_ENCODED: Final = "slimjobs.keep_encoded"


class Repeated[T](msgspec.Struct, frozen=True):
    """The parser of a query parameter that may be given many times, as `name` or as `name[]`.

    `parse` gets all its texts in order, at least one. Declare such a parameter with the schema of an array.
    """

    parse: Callable[[Sequence[str]], T | None]


def comma_list[T](parse: Callable[[str], T | None]) -> Repeated[T]:
    """The parser of a list with commas, for which `id=A&id=B` means `id=A,B`. Its schema is that of the one text."""
    return Repeated(lambda texts: parse(",".join(texts)))


class Parameter[T](msgspec.Struct, frozen=True, eq=False):
    """A parameter in the path, the query or the headers.

    `parse` returns None for a text that is not what is `expected`. An absent parameter has the value `default`;
    the handler refuses that if the parameter is `required`. With `logged_as`, a successful request that has the
    parameter gets a log message. A query parameter may be given only once, unless its parser is `Repeated`.
    """

    name: str
    location: Literal["path", "query", "header"]
    schema: Schema
    example: object
    description: str
    parse: Callable[[str], T | None] | Repeated[T]
    default: T
    expected: str = ""
    required: bool = False
    logged_as: LoggedRead | None = None

    @property
    def spellings(self) -> tuple[str, ...]:
        """The names under which a query may have it. Axios and jQuery add `[]` to the name of a list."""
        if isinstance(self.parse, Repeated):
            return self.name, f"{self.name}[]"
        return (self.name,)

    def texts_in(self, request: RawRequest) -> Sequence[str]:
        """Its texts in the request; none if it is absent. All texts of the spelling that comes first are first."""
        if self.location == "query":
            if not request.query:
                return ()
            spellings = self.spellings
            return [text for name, texts in request.query.items() if name in spellings for text in texts]
        if self.location == "path":
            text = request.path_values.get(self.name)
            return () if text is None else (text,)
        value = request.headers.get(self.name.lower().encode())
        return () if value is None else (value.decode("latin-1"),)


class RawRequest(msgspec.Struct, frozen=True):
    """A request that matched a route, not parsed yet. Header names are lower case; repeated headers are joined."""

    method: str
    path_values: Mapping[str, str]
    query: Mapping[str, Sequence[str]]
    headers: Mapping[bytes, bytes]
    body: bytes


def parse_query(query_string: bytes) -> dict[str, list[str]]:
    """The texts of each parameter, in their order. Bytes that are not UTF-8 stay percent-encoded."""
    if not query_string:
        return {}
    return parse_qs(query_string.decode("latin-1"), keep_blank_values=True, errors=_KEEP_ENCODED)


def _keep_encoded(error: UnicodeError) -> tuple[str, int]:
    assert isinstance(error, UnicodeDecodeError)
    return quote(error.object[error.start : error.end], safe=""), error.end


codecs.register_error(_KEEP_ENCODED, _keep_encoded)


class RouteArguments:
    """The values of a route's parameters in one request, as in `arguments[LIMIT]`."""

    def __init__(self, parameters: Sequence[Parameter[object]], request: RawRequest, ignores_query: bool) -> None:
        """Parse the parameters. Raises BadRequest with all invalid, unknown and repeated ones."""
        self.request = request
        self._values: dict[Parameter[object], Any] = {}
        problems = []
        for parameter in parameters:
            if not (texts := parameter.texts_in(request)):
                self._values[parameter] = parameter.default
            elif (value := _parse(parameter, texts)) is not None:
                self._values[parameter] = value
            else:
                problems.append(_invalid(parameter, texts))
        if request.query and not ignores_query:
            problems += _wrong_names([each for each in parameters if each.location == "query"], request.query)
        elif request.query and request.method == "POST":
            problems += _unsupported_dry_run(request.query)
        if problems:
            raise bad_request(*problems)

    def __getitem__[T](self, parameter: Parameter[T]) -> T:
        value: T = self._values[parameter]
        return value


def _parse[T](parameter: Parameter[T], texts: Sequence[str]) -> T | None:
    if isinstance(parameter.parse, Repeated):
        return parameter.parse.parse(texts)
    return parameter.parse(texts[0])


def _invalid(parameter: Parameter[object], texts: Sequence[str]) -> str:
    """The error for texts that do not parse. It quotes the first one that is wrong by itself."""
    rule = f"the parameter '{parameter.name}' must be {parameter.expected}"
    for text in texts:
        if _parse(parameter, (text,)) is None:
            return f"{rule}, not '{printable(text)}'"
    return f"{rule}; its {len(texts)} occurrences have too many values together"


def _wrong_names(declared: Sequence[Parameter[object]], query: Mapping[str, Sequence[str]]) -> list[str]:
    """The errors for unknown parameters, and for repeated ones that take a single text."""
    known = {name for each in declared for name in each.spellings}
    problems = []
    for name in [name for name in query if name not in known][:MAX_UNKNOWN]:
        problems.append(f"unknown parameter '{printable(name)}'{did_you_mean(name, [each.name for each in declared])}")
    for each in declared:
        if len(query.get(each.name, ())) > 1 and not isinstance(each.parse, Repeated):
            problems.append(f"the parameter '{each.name}' is given twice")
    return problems


def _unsupported_dry_run(query: Mapping[str, Sequence[str]]) -> list[str]:
    """The error for `dryRun` in any spelling, unless it is false. If a route ignored it, the job would really run."""
    for name, texts in query.items():
        is_dry_run = name.lower().replace("-", "").replace("_", "") == "dryrun"
        if is_dry_run and any(_parse_switch(text) is not False for text in texts):
            return [
                f"this route has no parameter '{printable(name)}', so nothing was done; to check a trigger without "
                "running it, POST /dry-run/NAME without that parameter"
            ]
    return []


def bad_request(*details: str) -> BadRequest:
    """The exception for a 400 with these errors."""
    return BadRequest(Invalid(tuple(FieldError("", detail) for detail in details)))


def in_path(name: str, pattern: str, example: str, description: str, **schema: object) -> Parameter[str]:
    """A segment of the path. The handler checks it, since the error depends on what the caller may see."""
    return Parameter(name, "path", {"type": "string", "pattern": pattern, **schema}, example, description, str, "")


def integer[Default: int | None](
    name: str, minimum: int, maximum: int, default: Default, example: int, description: str
) -> Parameter[int | Default]:
    """A whole number within bounds."""

    def parse(text: str) -> int | None:
        return int(text) if _INTEGER.fullmatch(text) and minimum <= int(text) <= maximum else None

    schema = {"type": "integer", "minimum": minimum, "maximum": maximum} | (
        {} if default is None else {"default": default}
    )
    return Parameter(
        name=name,
        location="query",
        schema=schema,
        example=example,
        description=description,
        parse=parse,
        default=default,
        expected=f"a whole number from {minimum} to {maximum}",
    )


def one_of[T](name: str, values: Sequence[T], example: str, description: str) -> Parameter[T | None]:
    """One of some values, in upper or lower case."""
    texts = [str(value) for value in values]
    by_text = {text.lower(): value for text, value in zip(texts, values, strict=True)}
    schema, expected = {"type": "string", "enum": texts}, f"one of {', '.join(texts)}"
    return Parameter(
        name=name,
        location="query",
        schema=schema,
        example=example,
        description=description,
        parse=lambda text: by_text.get(text.lower()),
        default=None,
        expected=expected,
    )


def switch(name: str, description: str, *, default: bool = False) -> Parameter[bool]:
    """On or off; the bare name means on."""
    schema = {"type": "boolean", "default": default}
    return Parameter(
        name=name,
        location="query",
        schema=schema,
        example=default,
        description=description,
        parse=_parse_switch,
        default=default,
        expected="true or false",
    )


def boolean_filter(name: str, description: str) -> Parameter[bool | None]:
    """A filter with three states: true, false, or None if it is absent and so excludes nothing."""
    return Parameter(
        name=name,
        location="query",
        schema={"type": "boolean"},
        example=True,
        description=description,
        parse=_parse_switch,
        default=None,
        expected="true or false",
    )


def _parse_switch(text: str) -> bool | None:
    return _SWITCH.get(text.lower())


def instant(name: str, description: str) -> Parameter[int | None]:
    """A time in ISO 8601 or Unix ms, as Unix ms."""
    schema, description = {"type": "string", "format": "instant"}, f"{description} ISO 8601 or Unix ms."
    return Parameter(
        name=name,
        location="query",
        schema=schema,
        example="2026-03-01T02:00Z",
        description=description,
        parse=parse_time,
        default=None,
        expected=TIME_FORMS,
    )


def job_filter(description: str) -> Parameter[str | None]:
    """The query parameter `job`."""
    schema = {"type": "string", "pattern": JOB_NAME}
    expected = f"the name of a job: 1 to {MAX_JOB_NAME} characters of a-z, 0-9, '-', '_' and '.'"
    return Parameter(
        name="job",
        location="query",
        schema=schema,
        example="fibonacci",
        description=description,
        parse=job_name,
        default=None,
        expected=expected,
    )


JOB: Final = msgspec.structs.replace(
    in_path(
        "name",
        JOB_NAME,
        "fibonacci",
        f"A job's name; upper case is converted to lower case. One without a definition has {BASIC_NAME_RULE}.",
    ),
    parse=parse_job_name,
)
RUN: Final = in_path("id", ID, examples.ID, "The id of a run.")
KEY: Final[Parameter[bytes | None]] = Parameter(
    "Idempotency-Key",
    "header",
    {"type": "string", "pattern": "^[\\x21-\\x7e]{1,255}$"},
    "order-7",
    "If a request is repeated with the same key and body within 24 hours, it has no further effect and gets the first "
    "response again. A key that begins with `slimjobs-retry-` lives 10 minutes.",
    lambda text: text.encode("latin-1"),  # checked with the body, so that all errors are reported together
    None,
)
LEAVE_ROOM: Final = switch(
    "leaveRoom",
    "Refuse with 429 as soon as a limit of the queue is half used, or earlier if memory is tight. "
    "A paused job may use its whole `MaxQueuedJobs`.",
)
STALE: Final[Parameter[bool]] = Parameter(
    name="consistency",
    location="query",
    schema={"type": "string", "enum": ["linearizable", "stale"], "default": "linearizable"},
    example="stale",
    description="`stale` reads from this node's own state, without asking the leader.",
    parse=lambda text: {"linearizable": False, "stale": True}.get(text.lower()),
    default=False,
    expected="linearizable or stale",
)
IF_NONE_MATCH: Final[Parameter[bytes]] = Parameter(
    "If-None-Match",
    "header",
    {"type": "string"},
    '"9f86d081884c7d659a2feaa0c55ad015"',
    "The `ETag` of a cached copy.",
    lambda text: text.encode("latin-1"),
    b"",
)
CONTINUE: Final[Parameter[str]] = Parameter(
    "continue",
    "query",
    {"type": "string", "format": "cursor", "maxLength": MAX_CURSOR_CHARACTERS},
    "",
    "An opaque cursor from the `Link` of the previous page.",
    lambda text: text[:MAX_CURSOR_CHARACTERS],
    "",
)
DAY: Final[Parameter[str | None]] = Parameter(
    name="day",
    location="query",
    schema={"type": "string", "format": "date"},
    example="2026-03-01",
    description="Only runs with this `ScheduledDate`: the day that a scheduled run is for, in its schedule's zone. "
    "Its tries, retries, follow-ups and items have the same day.",
    parse=parse_day,
    default=None,
    expected=DAY_FORM,
)
