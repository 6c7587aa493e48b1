"""The errors that `checks.check` finds: one type per rule, with the requested and the allowed values.

`pointer` is a JSON pointer into the request body, and `detail` is the message.
"""

from __future__ import annotations

import enum
from typing import Final

import msgspec

from slimjobs.eventlog.events.definitions import MIN_PRIORITY

MAX_LISTED: Final = 10
MAX_QUOTED_CHARACTERS: Final = 100  # limits how much of the caller's input a message repeats


class ImageNotAllowed(msgspec.Struct, frozen=True):
    """The image is neither the definition's nor matched by its whitelist."""

    pointer: str
    requested: str
    allowed: tuple[str, ...]

    @property
    def detail(self) -> str:
        return f"image {_quoted(self.requested)} is not allowed; allowed: {_listed(self.allowed)}"


class NoImage(msgspec.Struct, frozen=True):
    """Neither the definition nor the trigger names an image, and there is no command to run without one.

    `command_suffices`: the jobs run as processes, which need no image.
    """

    pointer: str
    allowed: tuple[str, ...]
    command_suffices: bool = False

    @property
    def detail(self) -> str:
        if self.command_suffices:
            return "the job's definition has no Command; add one"
        if self.allowed:
            return f"the job's definition has no Image, so a trigger must give one; allowed: {_listed(self.allowed)}"
        return "the job's definition has no Image and allows none; give it an Image or an ImagesWhitelist"


class UnknownResource(msgspec.Struct, frozen=True):
    """The definition does not mention this resource."""

    pointer: str
    requested: str
    known: tuple[str, ...]

    @property
    def detail(self) -> str:
        return f"resource {_quoted(self.requested)} is not in the job's definition; it has: {_listed(self.known)}"


class ResourceAboveCeiling(msgspec.Struct, frozen=True):
    """The trigger asks for more than the definition allows."""

    pointer: str
    requested: str
    ceiling: str

    @property
    def detail(self) -> str:
        return f"{self.requested} is above the job's ceiling of {self.ceiling}"


class UnboundedLimit(msgspec.Struct, frozen=True):
    """A limit of zero, which Kubernetes treats as no limit."""

    pointer: str
    ceiling: str

    @property
    def detail(self) -> str:
        return (
            "Kubernetes treats a limit of 0 as no limit; use a value above 0, up to the job's ceiling of "
            f"{self.ceiling}"
        )


class RequestAboveLimit(msgspec.Struct, frozen=True):
    """Once merged with the definition, the run's request would be above its limit."""

    pointer: str
    request: str
    limit: str

    @property
    def detail(self) -> str:
        return f"the run's request of {self.request} is above its ceiling, the run's limit of {self.limit}"


class NumberOutOfRange(msgspec.Struct, frozen=True):
    """A number outside the bounds of its field."""

    pointer: str
    requested: int
    maximum: int
    minimum: int = 0

    @property
    def detail(self) -> str:
        return f"must be a whole number from {self.minimum} to {self.maximum}, not {self.requested}"


class ReferenceNotAllowed(msgspec.Struct, frozen=True):
    """A reference to a Secret or ConfigMap that the definition does not have.

    The message names only the variable. An external caller may get it for a schedule of another author.
    """

    pointer: str
    variable: str

    @property
    def detail(self) -> str:
        return (
            f"the reference of variable {_quoted(self.variable)} is not in the job's definition; a trigger may add "
            'references only if the definition has "AllowReferenceOverrides": true'
        )


class OverrideNotListed(msgspec.Struct, frozen=True):
    """An external caller overrides something that the definition's `AllowedOverrides` does not list."""

    pointer: str
    requested: str
    allowed: tuple[str, ...]

    @property
    def detail(self) -> str:
        return (
            f"external callers may not override {_quoted(self.requested)}; the job's AllowedOverrides are: "
            f"{_listed(self.allowed)}"
        )


class PriorityNotAllowed(msgspec.Struct, frozen=True):
    """An external caller asks for a priority above the definition's `MaxPriority`."""

    pointer: str
    requested: int
    maximum: int

    @property
    def detail(self) -> str:
        return (
            f"external callers may use a Priority from {MIN_PRIORITY} to {self.maximum} (the job's MaxPriority), "
            f"not {self.requested}"
        )


class DelayNotAllowed(msgspec.Struct, frozen=True):
    """An external caller asks for a `NotBefore` that is further ahead than the definition's `MaxDelaySeconds`."""

    pointer: str
    seconds: int
    maximum: int

    @property
    def detail(self) -> str:
        return (
            f"external callers may use a NotBefore at most {self.maximum} s ahead (the job's MaxDelaySeconds), "
            f"not {self.seconds} s"
        )


class DelayTooLong(msgspec.Struct, frozen=True):
    """A `NotBefore` that is further ahead than any caller may ask for."""

    pointer: str
    maximum_days: int

    @property
    def detail(self) -> str:
        return f"must be at most {self.maximum_days} days ahead"


class VariableRule(enum.Enum):
    """Why an external caller may not set a variable. Each value is the end of the message."""

    REPLACES_REFERENCE = "the job's definition takes it from a reference"
    ADDS_REFERENCE = "they may repeat the references of the job's definition, but only under their own names"
    HIDES_IMPORT = "it could replace one from the job's envFrom, and the job's AllowedOverrides does not list it"
    UNSAFE = "it can make a program load code or redirect its traffic, and the job's AllowedOverrides does not name it"
    CONTEXT = "the service sets it to describe the run, and the job's AllowedOverrides does not name it"


class VariableNotAllowed(msgspec.Struct, frozen=True):
    """An external caller sets a variable that could expose a Secret or run other code."""

    pointer: str
    variable: str
    rule: VariableRule

    @property
    def detail(self) -> str:
        return f"external callers may not set variable {_quoted(self.variable)}: {self.rule.value}"


class RestartNotAllowed(msgspec.Struct, frozen=True):
    """Kubernetes rejects a Job that has both a pod failure policy and restarts within its pod."""

    pointer: str

    @property
    def detail(self) -> str:
        return "must be Never, because the job's definition has a PodFailurePolicy"


Violation = (
    ImageNotAllowed
    | NoImage
    | UnknownResource
    | ResourceAboveCeiling
    | UnboundedLimit
    | RequestAboveLimit
    | NumberOutOfRange
    | ReferenceNotAllowed
    | OverrideNotListed
    | VariableNotAllowed
    | PriorityNotAllowed
    | DelayNotAllowed
    | DelayTooLong
    | RestartNotAllowed
)


def _quoted(text: str) -> str:
    return f"'{text}'" if len(text) <= MAX_QUOTED_CHARACTERS else f"'{text[:MAX_QUOTED_CHARACTERS]}...'"


def _listed(words: tuple[str, ...]) -> str:
    named = ", ".join(_quoted(word) for word in words[:MAX_LISTED])
    more = len(words) - MAX_LISTED
    return f"{named} and {more} more" if more > 0 else named or "none"
