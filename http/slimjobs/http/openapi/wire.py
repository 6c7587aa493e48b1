"""Bodies that have no struct elsewhere: those of requests, which are parsed key by key, and small responses.

The overrides come from the table of job fields. Tests compare the other keys with those that `schemas.requests` reads.
Every key may be null, which means the same as its absence.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Annotated, Any, Final

import msgspec
from msgspec import Meta

from slimjobs.core.configuration.environments import REFERENCES, read_environments
from slimjobs.core.configuration.job_fields import (
    MAX_IMAGE_CHARACTERS,
    OVERRIDE_FIELDS,
    RECURRING_FIELDS,
    JobField,
    read_dependencies,
    read_image,
)
from slimjobs.core.configuration.names import DEPENDENCY_NAME
from slimjobs.core.configuration.readers import (
    MAX_BODY_ITEMS,
    MAX_INSTANT_MS,
    MAX_INTEGER,
    MAX_TEXT_BYTES,
    MIN_INSTANT_MS,
    IntegerReader,
    read_arguments,
    read_instant,
    read_string,
)
from slimjobs.core.configuration.resources import read_resources
from slimjobs.core.configuration.schedules import STARTING_DEADLINE_SECONDS
from slimjobs.core.configuration.setting_types import NODE_NAME
from slimjobs.eventlog.events.queues import MAX_NOTE_CHARACTERS
from slimjobs.eventlog.events.schedules import ConcurrencyPolicy
from slimjobs.http.schemas.responses import DefinitionJson, QueueLimitJson, QueuePauseJson, with_fields
from slimjobs.projections.history.views import HistoryStatus
from slimjobs.projections.views import Fire

JOB_NAME: Final = "^[A-Za-z0-9][A-Za-z0-9-]{1,28}[A-Za-z0-9]$|^[A-Za-z0-9]([A-Za-z0-9._-]{0,50}[A-Za-z0-9])?$"
"""Two alternatives: a name that may fall back to Default, and that of a declared job."""
ID: Final = "^[a-z2-7]{16}$"
CURSOR: Final = "^[0-9]{1,15}(\\.[0-9]{1,9})?$"
WITHOUT_NUL: Final = "^[^\\u0000]*$"
WITHOUT_CONTROLS: Final = "^[^\\u0000-\\u001f\\u007f-\\u009f]*$"

Id = Annotated[str, Meta(pattern=ID)]
JobName = Annotated[str, Meta(pattern=JOB_NAME)]
NodeName = Annotated[str, Meta(pattern=f"^{NODE_NAME}$")]
Text = Annotated[str, Meta(pattern=WITHOUT_NUL, max_length=MAX_TEXT_BYTES)]
Count = Annotated[int, Meta(ge=0, le=MAX_INTEGER)]
Image = Annotated[str, Meta(pattern="^[^\\s\\u0000-\\u001f\\u007f]*$", max_length=MAX_IMAGE_CHARACTERS)]
Dependency = Annotated[str, Meta(pattern=f"^{DEPENDENCY_NAME}$")]
VariableName = Annotated[str, Meta(pattern="^[^=\\u0000]+$", max_length=MAX_TEXT_BYTES)]
Texts = Annotated[Sequence[Text], Meta(max_length=MAX_BODY_ITEMS)]

# These have more rules than a pattern can express. The name of the format says which.
Cron = Annotated[
    str,
    Meta(
        description="A cron expression with five fields, or a macro such as `@hourly`.",
        extra_json_schema={"format": "cron"},
    ),
]
TimeZone = Annotated[
    str, Meta(description="An IANA time zone, such as Europe/Paris.", extra_json_schema={"format": "time-zone"})
]
Quantity = Annotated[
    str, Meta(description="A Kubernetes quantity, such as `400m`.", extra_json_schema={"format": "quantity"})
]
ResourceName = Annotated[str, Meta(extra_json_schema={"format": "resource-name"})]
Instant = (
    Annotated[int, Meta(description="Unix milliseconds.", ge=MIN_INSTANT_MS, le=MAX_INSTANT_MS)]
    | Annotated[str, Meta(description="ISO 8601 with an offset.", extra_json_schema={"format": "date-time"})]
)


class RequestBody(msgspec.Struct, frozen=True, rename="pascal", forbid_unknown_fields=True):
    """Common to all request bodies. The schemas give the canonical types; the readers also take 42 for "42"."""


def _object_of(properties: Mapping[str, object], required: Sequence[str]) -> Mapping[str, object]:
    return {"type": "object", "properties": properties, "required": required, "additionalProperties": False}


_TEXT: Final = {"type": ["string", "null"], "pattern": WITHOUT_NUL}
_OTHER_THAN_TEXT: Final = {
    "optional": {"type": ["boolean", "null"]},
    "divisor": {"type": ["string", "null"], "format": "quantity"},
}
REFERENCE: Final = {
    "description": "The source of the value, in Kubernetes' format.",
    "oneOf": [
        _object_of(
            {
                kind: _object_of(
                    {key: {**_TEXT, "type": "string"} for key in required}
                    | {key: _OTHER_THAN_TEXT.get(key, _TEXT) for key in optional},
                    required,
                )
            },
            [kind],
        )
        for kind, (required, optional) in REFERENCES.items()
    ],
}
NOT_BOTH: Final = {
    "not": {
        "properties": {"value": {"type": "string"}, "valueFrom": {"type": "object"}},
        "required": ["value", "valueFrom"],
    }
}


class VariableRequest(msgspec.Struct, frozen=True, rename="camel", forbid_unknown_fields=True):
    """A variable with either a value (empty by default) or a reference.
    SlimFaas' `SecretRef`, `ConfigMapRef`, `FieldRef` and `ResourceFieldRef` are accepted instead of `valueFrom`.
    """

    name: VariableName
    value: Text | None = None
    value_from: Annotated[msgspec.Raw, Meta(extra_json_schema=REFERENCE)] | None = None


Variable = Annotated[VariableRequest, Meta(extra_json_schema=NOT_BOTH)]
Variables = Annotated[
    Sequence[Variable],
    Meta(
        description="Each name may be set only once.",
        max_length=MAX_BODY_ITEMS,
        extra_json_schema={"uniqueItems": True},
    ),
]


class ResourcesRequest(RequestBody, frozen=True):
    """Quantities by resource name. None may exceed the job's definition."""

    requests: Mapping[ResourceName, Quantity] | None = None
    limits: Mapping[ResourceName, Quantity] | None = None


_REQUEST_TYPES: Final[Mapping[object, object]] = {
    read_string: Text,
    read_arguments: Texts,
    read_image: Image,
    read_instant: Instant,
    read_resources: ResourcesRequest,
    read_environments: Variables,
    read_dependencies: Annotated[Sequence[Dependency], Meta(max_length=MAX_BODY_ITEMS)],
}
"""The values that a reader accepts, where it is stricter than the type of its field."""


def _request_type(field: JobField) -> Any:
    if isinstance(field.read, IntegerReader):
        return Annotated[int, Meta(ge=field.read.minimum, le=field.read.maximum)]
    return _REQUEST_TYPES.get(field.read, field.type)


@with_fields((field.name, _request_type(field) | None, None) for field in OVERRIDE_FIELDS)
class TriggerRequest(RequestBody, frozen=True):
    """Overrides of the job's definition for one run."""


class BatchItemRequest(TriggerRequest, frozen=True, kw_only=True):
    """One trigger of a batch."""

    name: JobName


@with_fields((field.name, _request_type(field) | None, None) for field in RECURRING_FIELDS)
class ScheduleRequest(RequestBody, frozen=True, kw_only=True):
    """When to trigger the job, and overrides of its definition for these runs.
    The other keys of a listed schedule, such as `Id`, are ignored.
    """

    schedule: Cron
    time_zone: TimeZone | None = None
    concurrency_policy: ConcurrencyPolicy | None = ConcurrencyPolicy.ALLOW
    starting_deadline_seconds: Count | None = STARTING_DEADLINE_SECONDS
    paused: bool | None = False


class TransferRequest(RequestBody, frozen=True):
    """The node that shall lead. By default, the one with the most up-to-date log."""

    to: NodeName | None = None


class QueuePauseRequest(RequestBody, frozen=True):
    """When the pause ends by itself, within 366 days, and a reason for other operators."""

    until: Instant | None = None
    reason: Annotated[str, Meta(pattern=WITHOUT_CONTROLS, max_length=MAX_NOTE_CHARACTERS)] | None = None


class QueueLimitRequest(QueuePauseRequest, frozen=True, kw_only=True):
    """How many runs may hold a slot, below `NumberParallelJob`. The other keys are as for a pause."""

    limit: Annotated[int, Meta(ge=1, le=MAX_INTEGER)]


class QueueJson(msgspec.Struct, frozen=True, rename="pascal"):
    """The pause and the limit of a queue; null if it has none."""

    name: str
    pause: QueuePauseJson | None
    limit: QueueLimitJson | None


class DryRunJson(msgspec.Struct, frozen=True, rename="pascal", omit_defaults=True):
    """The run that a trigger would create. `Queue` names the definition that applies: the job's, or `default`."""

    job: str
    queue: str
    path: str
    starts_at_once: bool
    definition: DefinitionJson
    warnings: tuple[str, ...] | None = None


class CreatedJson(msgspec.Struct, frozen=True, rename="pascal", omit_defaults=True):
    """The id of the created or affected resource. Only a trigger with `wait` gets its run's `Status` and `Reason`.

    `Warnings` names what was accepted but will not have its effect, such as an unknown query parameter, or a key that
    the orchestrator cannot honour.
    """

    id: Id
    status: HistoryStatus | None = None
    reason: str | None = None
    warnings: tuple[str, ...] | None = None


class CountJson(msgspec.Struct, frozen=True, rename="pascal"):
    """The number of runs that an action was applied to, or in a dry run would be.

    A retry also counts the matching runs that it left out, unless its response is replayed.
    """

    count: int
    skipped_retried: int | msgspec.UnsetType = msgspec.UNSET
    skipped_cancelled: int | msgspec.UnsetType = msgspec.UNSET


class BatchItemJson(msgspec.Struct, frozen=True, rename="pascal", omit_defaults=True):
    """The run created by one trigger of a batch. The first one has the `Warnings` about the whole batch."""

    id: Id
    name: str
    warnings: tuple[str, ...] | None = None


class PausedJson(msgspec.Struct, frozen=True, rename="pascal"):
    """A schedule, and whether it is now paused."""

    id: Id
    paused: bool


class FiresJson(msgspec.Struct, frozen=True, rename="pascal"):
    """Outcomes, latest first. Those before `KeptFrom` are only in the log; -1 if none are missing."""

    fires: Sequence[Fire]
    kept_from: int


class HealthJson(msgspec.Struct, frozen=True, rename="pascal"):
    """The status of the node."""

    status: str


class TransferJson(msgspec.Struct, frozen=True, rename="pascal"):
    """The node that was asked to take over as leader."""

    to: str


class MemberRemovedJson(msgspec.Struct, frozen=True, rename="pascal"):
    """The node that was removed from the cluster."""

    name: str


class ClockResetJson(msgspec.Struct, frozen=True, rename={"reset": "Reset", "from_ms": "From", "to_ms": "To"}):
    """Whether the log was ahead and has been reset, and its time before and after (Unix ms)."""

    reset: bool
    from_ms: int
    to_ms: int


class RestoredJson(msgspec.Struct, frozen=True, rename="pascal", omit_defaults=True):
    """How many schedules were restored, and how many already existed.

    For a backup of SlimFaas, `Errors` names invalid entries, and `Warnings` those that now fire at other times.
    """

    restored: int
    known: int
    errors: Sequence[str] | None = None
    warnings: Sequence[str] | None = None
