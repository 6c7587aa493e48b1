"""Request bodies. One declaration gives a body its reader, its error messages and its OpenAPI schema.

    UNTIL = Field("Until", read_instant)
    PAUSE = Body("QueuePauseRequest", "When the pause ends.", UNTIL, example={})

The route is declared with `body=PAUSE`, and its handler gets `PAUSE.read(arguments.request.body)[UNTIL]`.

Only shape and types are checked here; rules that depend on the state belong to the decision. All errors of a body are
reported together, each with a JSON pointer.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final, cast

import msgspec

from slimjobs.core.configuration.readers import Field, JsonObject, known_keys
from slimjobs.core.decide.errors import FieldError, Invalid
from slimjobs.core.json.strict import BodyDocument, JsonSyntaxError, parse_body, type_name, utf8_body
from slimjobs.core.json.tree import JsonLocation, JsonMembers, JsonValue, printable
from slimjobs.eventlog.plural import plural
from slimjobs.http.context import BadRequest

WHITESPACE: Final = b" \t\r\n"


class BadBody(BadRequest):
    """An invalid body.

    `partial` has the items that could be read, by position: the service may find more errors in them. For NDJSON,
    `lines` has the line number of each item.
    """

    def __init__(
        self, problems: tuple[FieldError, ...], lines: tuple[int, ...] | None = None, partial: Sequence[object] = ()
    ) -> None:
        super().__init__(Invalid(problems))
        self.problems = problems
        self.lines = lines
        self.partial = partial


class BodyValues(msgspec.Struct, frozen=True):
    """The values of a body's fields in one request, as in `body[UNTIL]`."""

    by_key: Mapping[str, object]

    def __getitem__[T](self, field: Field[T]) -> T | None:
        return cast("T | None", self.by_key[field.key])


class Body:
    """A JSON object in a request. `name` is the public name of its schema.

    `inherited` are fields that it shares with another body. They come first in the schema, but their errors are
    reported last.
    """

    def __init__(
        self,
        name: str,
        description: str,
        *fields: Field[object],
        inherited: Sequence[Field[object]] = (),
        example: Mapping[str, object],
    ) -> None:
        self.name = name
        self.description = description
        self.example = example
        self.fields = (*fields, *inherited)
        self.schema_fields = (*inherited, *fields)
        self.keys = known_keys(*(field.key for field in self.fields))

    def read(self, body: bytes) -> BodyValues:
        """Read all fields. Raises BadBody, which becomes a 400 unless the handler catches it."""
        document = BodyDocument()
        source = JsonObject(root_object(document, body), self.keys)
        values = BodyValues({field.key: field.value_in(source) for field in self.fields})
        raise_errors(document)
        return values


def problems_of_unexpected_body(body: bytes) -> tuple[FieldError, ...]:
    """The errors of a body on a route that takes none: only an empty one, `{}` and `null` are accepted."""
    document = BodyDocument()
    try:
        for key, member in root_object(document, body).members():
            member.error(f"unknown key '{printable(key)}': no keys are allowed here")
    except BadBody as error:
        return error.problems
    return tuple(FieldError(*error) for error in document.errors)


def root_object(document: BodyDocument, body: bytes) -> JsonLocation:
    """Parse a JSON object; an empty body and `null` count as an empty one. Raises BadBody."""
    value = parse(body) if as_utf8(body).strip(WHITESPACE) else None
    if value is None:
        value = JsonMembers()
    if not isinstance(value, JsonMembers):
        raise BadBody((FieldError("", f"the body must be an object, not {type_name(value)}"),))
    return JsonLocation(document, value)


def as_utf8(body: bytes) -> bytes:
    """The body in UTF-8, without a byte order mark. Raises BadBody."""
    try:
        return utf8_body(body)
    except JsonSyntaxError as error:
        raise BadBody((FieldError("", str(error)),)) from None


def parse(body: bytes) -> JsonValue:
    """Parse any JSON value. Raises BadBody."""
    try:
        return parse_body(body)
    except JsonSyntaxError as error:
        raise BadBody((FieldError("", str(error)),)) from None


def raise_errors(document: BodyDocument, partial: Sequence[object] = (), lines: tuple[int, ...] | None = None) -> None:
    """Raise BadBody if the readers have recorded errors in the document."""
    if document.errors:
        more = document.unlisted
        unlisted = [("", f"{more} further {plural(more, 'problem is', 'problems are')} not listed")] if more else []
        raise BadBody(tuple(FieldError(*error) for error in document.errors + unlisted), lines, partial)
