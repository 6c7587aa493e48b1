"""The table of a job's fields.

It drives the configuration, request bodies, CronJobs, `AllowedOverrides`, backups, responses and the OpenAPI document.
A row belongs to definitions if `Definition` has its attribute, and to triggers and schedules if `Overrides` has it.
These structs also supply its type and its default.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable
from types import NoneType, UnionType
from typing import Any, Final, get_args

import msgspec

from slimjobs.core.configuration import readers
from slimjobs.core.configuration.fields.environments import read_environments
from slimjobs.core.configuration.fields.follow_ups import read_follow_ups, read_group_of
from slimjobs.core.configuration.fields.job_template import read_job_metadata, read_pod_failure_policy
from slimjobs.core.configuration.fields.parameters import read_parameter_values, read_parameters
from slimjobs.core.configuration.fields.resources import read_resources
from slimjobs.core.configuration.fields.webhooks import read_notify
from slimjobs.core.configuration.names import DEPENDENCY_NAME, DEPENDENCY_NAME_RULE, pool_name_error
from slimjobs.core.configuration.nearest import did_you_mean
from slimjobs.core.json.tree import JsonLocation, JsonMembers, printable
from slimjobs.eventlog.events.definitions import (
    MAX_CONCURRENCY_KEY_BYTES,
    MAX_PRIORITY,
    MIN_PRIORITY,
    Definition,
    EnvironmentVariable,
    Hook,
    Overrides,
    ParameterValue,
    Requeue,
    RestartPolicy,
    Visibility,
)
from slimjobs.eventlog.events.names import lower_case
lazy from slimjobs.core.configuration.fields.container_options import read_container
lazy from slimjobs.core.configuration.fields.done_by import read_done_by
lazy from slimjobs.core.configuration.fields.hooks import read_hook

MAX_IMAGE_CHARACTERS: Final = 1024
MAX_DESCRIPTION_CHARACTERS: Final = 1000
MAX_KEPT_OUTPUT_BYTES: Final = 64 << 10
MAX_STORE_OUTPUT_DAYS: Final = 3650
MAX_DELAY_SECONDS: Final = 366 * 24 * 3600
MAX_REQUEUES: Final = 1000
DEFAULT_REQUEUE_DELAY_SECONDS: Final = 10
ALL_VARIABLES: Final = "Environments"
VARIABLE_PREFIX: Final = f"{ALL_VARIABLES}/"

ANNOTATION_PREFIX: Final = "SlimFaas/"
JOB_METADATA: Final = "spec.jobTemplate.metadata"
JOB_SPEC: Final = "spec.jobTemplate.spec"
_POD: Final = f"{JOB_SPEC}.template"
_CONTAINER: Final = f"{_POD}.spec.containers[0]"

_TYPES: Final = {
    struct: {each.name: each.type for each in msgspec.structs.fields(struct)} for struct in (Definition, Overrides)
}


class JobField:
    """One field of a job.

    `key` is its name in JSON, and `name` the same in snake case: its attribute in the structs. `cron_job` is where a
    CronJob has it: a path, or an annotation. `redact` returns the part of a value that external callers may see.
    A key with different types in the two structs has a row for each, which names its struct as `only`.
    """

    def __init__(
        self,
        key: str,
        read: readers.Reader[object],
        cron_job: str = "",
        redact: Callable[[Any], object] | None = None,
        only: type | None = None,
    ) -> None:
        self.key = key
        self.name = re.sub("(?<!^)(?=[A-Z])", "_", key).lower()
        self.read = read
        self.cron_job = cron_job
        self.redact = redact
        self.structs = [struct for struct, types in _TYPES.items() if self.name in types and only in (None, struct)]
        annotation = _TYPES[self.structs[0]][self.name]
        self.is_nullable = isinstance(annotation, UnionType) and NoneType in get_args(annotation)
        self.type: Any = get_args(annotation)[0] if self.is_nullable else annotation


_IMAGE_CHARACTER: Final = r"[^\s\0-\x1f\x7f]"
_read_image_name: Final = readers.matching_string(
    f"{_IMAGE_CHARACTER}{{0,{MAX_IMAGE_CHARACTERS}}}",
    "an image without spaces",
    f"an image must have no spaces and at most {MAX_IMAGE_CHARACTERS} characters",
)
_read_image_pattern: Final = readers.matching_string(
    f"{_IMAGE_CHARACTER}{{1,{MAX_IMAGE_CHARACTERS}}}", "an image without spaces; '*' matches any characters"
)
read_dependencies: Final = readers.array_of(
    readers.matching_string(DEPENDENCY_NAME, "the name of a Deployment or StatefulSet", "'{}': " + DEPENDENCY_NAME_RULE)
)


def read_image(location: JsonLocation) -> str | None:
    """An image. An empty one counts as absent."""
    return _read_image_name(location) or None


def read_command(location: JsonLocation) -> tuple[str, ...] | None:
    """The program and its first arguments."""
    command = readers.read_arguments(location, is_command=True)
    if command and not command[0]:
        location.error("the first item of a command is the program and must not be empty")
        return None
    return command


def _read_pod_template(location: JsonLocation) -> bytes | None:
    """A PodTemplateSpec as canonical JSON. The API server validates its content."""
    template = readers.read_kubernetes_object(location, "PodTemplateSpec")
    return None if template is None else msgspec.json.encode(template, order="sorted")


# The table of fields names these wrappers. Naming the readers themselves would import their modules.
def _read_container(location: JsonLocation) -> bytes | None:
    return read_container(location)


def _read_done_by(location: JsonLocation) -> str | None:
    return read_done_by(location)


def _read_hook(location: JsonLocation) -> Hook:
    return read_hook(location)


def _read_allowed_override(location: JsonLocation) -> str | None:
    """An entry of `AllowedOverrides` in canonical form. Keys are case-insensitive; the names of variables are not."""
    entry = readers.read_string(location)
    if entry is None:
        return None
    written, slash, pattern = entry.partition("/")
    key = OVERRIDE_KEYS.get(written.casefold())
    if key is None:
        hint = (
            did_you_mean(written, OVERRIDE_KEYS.values())
            or f"; expected {readers.alternatives(OVERRIDE_KEYS.values())}"
        )
        location.error(f"'{printable(written)}' is not a key that a trigger can override{hint}")
    elif not slash:
        return key
    elif key != ALL_VARIABLES:
        location.error(f"'{key}' can only be allowed as a whole")
    elif not pattern or "=" in pattern:
        location.expected(f"a variable's name after '{VARIABLE_PREFIX}'; '*' matches any characters")
    else:
        return VARIABLE_PREFIX + pattern if pattern.strip("*") else ALL_VARIABLES
    return None


def concurrency_key_error(key: str) -> str | None:
    """Why a text cannot be a `ConcurrencyKey`; None if it can."""
    size = len(key.encode())
    is_valid = 1 <= size <= MAX_CONCURRENCY_KEY_BYTES
    return None if is_valid else f"a concurrency key must have 1 to {MAX_CONCURRENCY_KEY_BYTES} bytes, not {size}"


def read_concurrency_key(location: JsonLocation) -> str | None:
    """A concurrency key. A number, such as a customer's id, counts as it was written."""
    key = readers.read_text(location)
    if key is not None and (error := concurrency_key_error(key)):
        location.error(error)
        return None
    return key


def _read_description(location: JsonLocation) -> str | None:
    """Plain text, without the white space around it: YAML ends a block of text with a line break."""
    text = (readers.read_string(location) or "").strip()
    if len(text) > MAX_DESCRIPTION_CHARACTERS:
        location.error(f"a description has at most {MAX_DESCRIPTION_CHARACTERS} characters, not {len(text)}")
    return text or None


def _read_pool(location: JsonLocation) -> str | None:
    name = readers.checked_string(lambda text: pool_name_error(lower_case(text)))(location)
    return None if name is None else lower_case(name)


def _read_requeue(location: JsonLocation) -> Requeue | None:
    if not isinstance(location.value, JsonMembers):
        location.expected('an object such as {"Times": 5, "DelaySeconds": 30}')
        return None
    source = readers.JsonObject(location, readers.known_keys("Times", "DelaySeconds", "ExceptExitCodes"))
    times = source.require("Times", readers.IntegerReader(1, MAX_REQUEUES))
    delay = source.get_or("DelaySeconds", readers.IntegerReader(1, MAX_DELAY_SECONDS), DEFAULT_REQUEUE_DELAY_SECONDS)
    codes = source.get("ExceptExitCodes", readers.array_of(readers.IntegerReader(1, 255))) or ()
    return None if times is None else Requeue(times, delay, tuple(sorted(set(codes))))


def _only_names(variables: tuple[EnvironmentVariable, ...]) -> tuple[EnvironmentVariable, ...]:
    """Keep only the variables' names. Values may be confidential, and a reference reveals a Secret and its key."""
    return tuple(EnvironmentVariable(variable.name) for variable in variables)


def _without_values(parameters: tuple[ParameterValue, ...]) -> tuple[ParameterValue, ...]:
    return tuple(ParameterValue(each.name) for each in parameters)


JOB_FIELDS: Final = (
    JobField("Image", read_image, f"{_CONTAINER}.image"),
    JobField("ImagesWhitelist", readers.array_of(_read_image_pattern), "SlimFaas/JobImagesWhitelist"),
    JobField("Command", read_command, f"{_CONTAINER}.command"),
    JobField("Args", readers.read_arguments, f"{_CONTAINER}.args"),
    JobField("Resources", read_resources, f"{_CONTAINER}.resources"),
    JobField("DependsOn", read_dependencies, "SlimFaas/DependsOn"),
    JobField("Environments", read_environments, f"{_CONTAINER}.env", redact=_only_names),
    JobField("BackoffLimit", readers.IntegerReader(0), f"{JOB_SPEC}.backoffLimit"),
    JobField("Visibility", readers.one_of(Visibility), "SlimFaas/DefaultVisibility"),
    JobField("NumberParallelJob", readers.IntegerReader(1), "SlimFaas/NumberParallelJob"),
    JobField("TtlSecondsAfterFinished", readers.IntegerReader(0), f"{JOB_SPEC}.ttlSecondsAfterFinished"),
    JobField("RestartPolicy", readers.one_of(RestartPolicy), f"{_POD}.spec.restartPolicy"),
    JobField("MaxQueuedJobs", readers.IntegerReader(1)),
    JobField("ActiveDeadlineSeconds", readers.IntegerReader(1), f"{JOB_SPEC}.activeDeadlineSeconds"),
    JobField("ImagePullDeadlineSeconds", readers.IntegerReader(1)),
    JobField("AllowReferenceOverrides", readers.read_boolean),
    JobField("PodTemplate", _read_pod_template, _POD, redact=lambda _: None),
    JobField("AllowedOverrides", readers.array_of(_read_allowed_override), "SlimFaas/AllowedOverrides"),
    JobField("KeepFailedOutputBytes", readers.IntegerReader(0, MAX_KEPT_OUTPUT_BYTES)),
    JobField(
        "KeepSucceededOutputBytes", readers.IntegerReader(0, MAX_KEPT_OUTPUT_BYTES), "SlimFaas/KeepSucceededOutputBytes"
    ),
    JobField("StoreOutputDays", readers.IntegerReader(0, MAX_STORE_OUTPUT_DAYS)),
    JobField("KeepResult", readers.read_boolean, "SlimFaas/KeepResult"),
    JobField("OnSuccess", read_follow_ups, "SlimFaas/OnSuccess", redact=lambda _: ()),  # they may name private jobs
    JobField("OnFailure", read_follow_ups, "SlimFaas/OnFailure", redact=lambda _: ()),
    JobField("AllowPublicParents", readers.read_boolean, "SlimFaas/AllowPublicParents"),
    JobField("Notify", read_notify, "SlimFaas/Notify"),
    JobField("StartDeadlineSeconds", readers.IntegerReader(1), "SlimFaas/StartDeadlineSeconds"),
    JobField("StopSidecars", readers.read_boolean, "SlimFaas/StopSidecars"),
    JobField("MaxPriority", readers.IntegerReader(0, MAX_PRIORITY), "SlimFaas/MaxPriority"),
    JobField("MaxDelaySeconds", readers.IntegerReader(0, MAX_DELAY_SECONDS), "SlimFaas/MaxDelaySeconds"),
    JobField("JobMetadata", read_job_metadata, JOB_METADATA, redact=lambda _: None),
    JobField("PodFailurePolicy", read_pod_failure_policy, f"{JOB_SPEC}.podFailurePolicy", redact=lambda _: None),
    JobField("Pool", _read_pool, "SlimFaas/Pool"),
    JobField("NumberParallelPerKey", readers.IntegerReader(1), "SlimFaas/NumberParallelPerKey"),
    JobField("Requeue", _read_requeue, "SlimFaas/Requeue"),
    JobField("ReplaceQueued", readers.read_boolean, "SlimFaas/ReplaceQueued"),
    JobField("ExpectSuccessSeconds", readers.IntegerReader(1), "SlimFaas/ExpectSuccessSeconds"),
    JobField("DoneBy", _read_done_by, "SlimFaas/DoneBy"),
    JobField("CatchUpSeconds", readers.IntegerReader(1), "SlimFaas/CatchUpSeconds"),
    JobField("AnySuccessCounts", readers.read_boolean, "SlimFaas/AnySuccessCounts"),
    JobField("WorkingDirectory", readers.matching_string("/.*", "an absolute path"), redact=lambda _: None),
    JobField("Container", _read_container, redact=lambda _: None),
    JobField("GroupOf", read_group_of, redact=lambda jobs: jobs and ("(hidden)",)),  # no job can have this name
    JobField("Parameters", read_parameters, "SlimFaas/Parameters", only=Definition),
    JobField("Parameters", read_parameter_values, redact=_without_values, only=Overrides),
    JobField("Description", _read_description),
    JobField("Hook", _read_hook, redact=lambda _: None),  # no annotation: a CronJob must not make nodes read files
    JobField("FinishesOnStop", readers.read_boolean, "SlimFaas/FinishesOnStop"),
    JobField("Priority", readers.IntegerReader(MIN_PRIORITY, MAX_PRIORITY)),
    JobField("NotBefore", readers.read_instant),
    JobField("ConcurrencyKey", read_concurrency_key, redact=lambda _: None),
)
"""In the order in which responses show a definition."""

DEFINITION_FIELDS: Final = tuple(field for field in JOB_FIELDS if Definition in field.structs)
OVERRIDE_FIELDS: Final = tuple(
    each
    for name in Overrides.__struct_fields__
    for each in JOB_FIELDS
    if each.name == name and Overrides in each.structs
)
RECURRING_FIELDS: Final = tuple(field for field in OVERRIDE_FIELDS if field.key != "NotBefore")
"""The overrides that a schedule may have. A schedule's own `NotBefore` is its start, and delays no run."""

DEFINITION_KEYS: Final = readers.known_keys(*(field.key for field in DEFINITION_FIELDS))
OVERRIDE_KEYS: Final = readers.known_keys(*(field.key for field in OVERRIDE_FIELDS))


def read_fields(source: readers.JsonObject, fields: Iterable[JobField]) -> dict[str, Any]:
    """The values of those fields that are present and valid, by attribute name."""
    return {
        field.name: value
        for field in fields
        if field.key in source.members and (value := source.get(field.key, field.read)) is not None
    }


def read_overrides(source: readers.JsonObject) -> Overrides:
    """The overrides of a trigger or schedule. Invalid ones are reported and left out."""
    return Overrides(**read_fields(source, OVERRIDE_FIELDS))
