"""How an event declares the names by which it is known outside the log.

    @event("QueuePaused", archive="job until reason")
    class QueuePaused(msgspec.Struct, frozen=True, array_like=True, tag=60): ...

The log stores only the numeric tag and the values. The *public name* is the `Type` in `/events` and in the command
line's output, and the `type` of a line in an archive. The *archive form* has one word for each field, in their order:

    name            the field's name in a line
    name:json       a JSON document, as text; the values of variables and annotations in it are secret
    name:secret     text or bytes that are replaced by a digest, unless the archive keeps values
    name:digest     a plain digest of anything that contains a secret; a keyed one of the same length replaces it
    name>Type       ids of runs other than the line's own; each gets a line of this type instead

Clients match on these names and archives are signed with them, so a released name never changes, even if its class or
field is renamed. A field that has its default is left out of the line, so adding one changes no existing line.
"""

from __future__ import annotations

from collections.abc import Callable


def event[Class: type](name: str, *, archive: str) -> Callable[[Class], Class]:
    """Declares the public name and the archive form of an event. The class must also be in its module's union."""
    return _with_attributes(_public_name=name, _archive_form=archive)


def event_part[Class: type](*, archive: str) -> Callable[[Class], Class]:
    """Declares the archive form of a struct that events or records contain."""
    return _with_attributes(_archive_form=archive)


def public_name(kind: type) -> str:
    """The declared name of an event type. Raises `TypeError` if it has none."""
    return _declared(kind, "_public_name", "@event")


def archive_form(kind: type) -> list[str]:
    """The declared word for each field of a struct. Raises `TypeError` if it has no declaration."""
    return _declared(kind, "_archive_form", "@event or @event_part").split()


def has_archive_form(kind: type) -> bool:
    return "_archive_form" in vars(kind)


def _with_attributes[Class: type](**attributes: str) -> Callable[[Class], Class]:
    def declare(kind: Class) -> Class:
        for name, value in attributes.items():
            setattr(kind, name, value)
        return kind

    return declare


def _declared(kind: type, attribute: str, decorator: str) -> str:
    if attribute not in vars(kind):
        raise TypeError(f"{kind.__name__} must be declared with {decorator}")
    return str(vars(kind)[attribute])
