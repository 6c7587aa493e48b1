"""Job definitions as the log stores them, and the overrides that a trigger may contain.

These structs are validated and normalised before they are proposed: quantities are canonical text, names are lower
case, and defaults are filled in. The fold and the audits read them without knowing the rules.

Structs are encoded as arrays. A new field is appended with a default and declared with `levels.added`.
"""

from __future__ import annotations

import enum
from collections.abc import Mapping
from typing import Final

import msgspec

from slimjobs.eventlog.events.declaration import event_part
from slimjobs.eventlog.events.levels import added

MIN_PRIORITY: Final = -9
MAX_PRIORITY: Final = 9
MAX_CONCURRENCY_KEY_BYTES: Final = 128
_DECODED_STRING_BYTES: Final = 72
_DECODED_PAIR_BYTES: Final = 176


class Visibility(enum.StrEnum):
    """Who may use a job: anyone, or only internal callers."""

    PUBLIC = "Public"
    PRIVATE = "Private"


class RestartPolicy(enum.StrEnum):
    """The restart policy of Kubernetes pods, as far as Jobs support it."""

    NEVER = "Never"
    ON_FAILURE = "OnFailure"


class Source(enum.StrEnum):
    """The source of a definition or schedule. The configuration wins over an annotated CronJob of the same name.

    Only schedules come through the API, only definitions are built in.
    """

    BUILT_IN = "BuiltIn"
    CONFIGURATION = "Configuration"
    ANNOTATION = "Annotation"
    API = "Api"


@event_part(archive="name value:secret value_from:json file")
@added(3, "file", name="a variable from a file")
class EnvironmentVariable(msgspec.Struct, frozen=True, array_like=True):
    """One variable of a container: a literal value, or a reference (Kubernetes' `valueFrom`) as canonical JSON.

    Or it has only `file`: the path of a secret, which the runner reads for each attempt.
    """

    name: str
    value: str | None = None
    value_from: bytes | None = None
    file: str = ""


class ParameterType(enum.StrEnum):
    """The values that a parameter takes."""

    STRING = "string"
    INTEGER = "integer"
    BOOLEAN = "boolean"


@event_part(archive="name type required default:secret enum minimum maximum description shown")
@added(7, "shown")
class Parameter(msgspec.Struct, frozen=True, array_like=True):
    """A checked input of a job. `default` and `choices` (its `Enum`) are the texts that the job would get."""

    name: str
    type: ParameterType = ParameterType.STRING
    required: bool = False
    default: str | None = None
    choices: tuple[str, ...] = ()
    minimum: int | None = None
    maximum: int | None = None
    description: str = ""
    shown: bool = False
    """The value is no secret: every role that sees a run sees it."""


@event_part(archive="name value:secret")
class ParameterValue(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """The value that a trigger gives for a parameter, as text.

    `value` is None if it was redacted or is invalid. Such a value is never stored.
    """

    name: str
    value: str | None = None


@event_part(archive="requests limits")
class Resources(msgspec.Struct, frozen=True, array_like=True):
    """Requests and limits by resource name, as canonical Kubernetes quantities."""

    requests: Mapping[str, str] = {}
    limits: Mapping[str, str] = {}


@event_part(archive="times delay_seconds except_exit_codes")
class Requeue(msgspec.Struct, frozen=True, array_like=True):
    """How often a failed run is enqueued again, the first delay, and the exit codes that make a failure final."""

    times: int
    delay_seconds: int
    except_exit_codes: tuple[int, ...] = ()


@added(7, "CANCELLED", name="On: Cancelled")
@added(6, "FAULTS")
@added(3, "FIRST_FAILURE", "OVERDUE", "RECOVERED")
class NotifyOutcome(enum.StrEnum):
    """What a webhook can be notified of."""

    FAILED = "Failed"
    SUCCEEDED = "Succeeded"
    SCHEDULE_SKIPPED = "ScheduleSkipped"
    FIRST_FAILURE = "FirstFailure"
    OVERDUE = "Overdue"
    RECOVERED = "Recovered"
    FAULTS = "Faults"  # a message about the whole service, which no `Notify` can ask for
    CANCELLED = "Cancelled"


JOB_OUTCOMES: Final = tuple(each for each in NotifyOutcome if each is not NotifyOutcome.FAULTS)


@event_part(archive="webhook on output_lines")
@added(3, "output_lines")
class Subscription(msgspec.Struct, frozen=True, array_like=True):
    """An entry of `Notify`: the name of a webhook, the outcomes that it wants, and how many lines of output."""

    webhook: str
    on: tuple[NotifyOutcome, ...]
    output_lines: int | None = None


class HookSignature(enum.StrEnum):
    """The scheme with which a sender signs its requests to a hook."""

    GITHUB = "GitHub"
    STRIPE = "Stripe"
    STANDARD = "Standard"


@event_part(archive="pointer value:secret")
class HookCondition(msgspec.Struct, frozen=True, array_like=True):
    """An entry of `When`: a JSON Pointer, and the text of the value that a body must have there."""

    pointer: str
    value: str


@event_part(archive="signature secret_file secret_variable when parameters when_headers")
@added(5, "when_headers", name="a header in When")
class Hook(msgspec.Struct, frozen=True, array_like=True):
    """How another service's webhook starts a job. A signed one names a file or a variable, never the secret itself."""

    signature: HookSignature | None = None
    secret_file: str | None = None
    secret_variable: str | None = None
    when: tuple[HookCondition, ...] = ()
    parameters: Mapping[str, str] = {}
    """The JSON Pointer to each parameter's value, by its name."""
    when_headers: tuple[HookCondition, ...] = ()
    """The entries of `When` that have a header's name in place of a pointer."""


@event_part(
    archive=(
        "image images_whitelist resources depends_on environments backoff_limit visibility number_parallel_job "
        "ttl_seconds_after_finished restart_policy args command pod_template:json max_queued_jobs "
        "active_deadline_seconds image_pull_deadline_seconds allow_reference_overrides allowed_overrides "
        "keep_failed_output_bytes on_success on_failure allow_public_parents notify start_deadline_seconds "
        "stop_sidecars max_priority max_delay_seconds job_metadata:json pod_failure_policy:json requeue "
        "replace_queued expect_success_seconds working_directory container:json group_of keep_result "
        "keep_succeeded_output_bytes parameters "
        "pool number_parallel_per_key store_output_days description hook finishes_on_stop catch_up_seconds "
        "any_success_counts done_by"
    )
)
@added(2, "allowed_overrides", "keep_failed_output_bytes")
@added(2, "on_success", "on_failure", "allow_public_parents")
@added(2, "notify")
@added(2, "start_deadline_seconds", "stop_sidecars")
@added(2, "max_priority", "max_delay_seconds")
@added(2, "job_metadata", "pod_failure_policy")
@added(3, "requeue", "replace_queued")
@added(3, "expect_success_seconds")
@added(3, "working_directory", "container")
@added(3, "group_of")
@added(3, "keep_result", "keep_succeeded_output_bytes")
@added(3, "parameters")
@added(3, "pool", "number_parallel_per_key")
@added(4, "store_output_days", optional=True)
@added(4, "description")
@added(4, "hook")
@added(5, "finishes_on_stop")
@added(10, "catch_up_seconds")
@added(11, "any_success_counts")
@added(12, "done_by")
class Definition(msgspec.Struct, frozen=True, array_like=True):
    """Everything about a job that may be run. It is complete: no default is defined elsewhere.

    `allowed_overrides` lists all that external callers may override. None means that the definition has no such list.
    """

    image: str = ""
    images_whitelist: tuple[str, ...] = ()
    resources: Resources = Resources()
    depends_on: tuple[str, ...] = ()
    environments: tuple[EnvironmentVariable, ...] = ()
    backoff_limit: int = 1
    visibility: Visibility = Visibility.PRIVATE
    number_parallel_job: int = 1
    ttl_seconds_after_finished: int = 60
    restart_policy: RestartPolicy = RestartPolicy.NEVER
    args: tuple[str, ...] = ()
    command: tuple[str, ...] = ()
    pod_template: bytes | None = None
    max_queued_jobs: int | None = None
    active_deadline_seconds: int | None = None
    image_pull_deadline_seconds: int = 300
    allow_reference_overrides: bool = False
    allowed_overrides: tuple[str, ...] | None = None
    keep_failed_output_bytes: int = 4096
    on_success: tuple[str, ...] = ()
    on_failure: tuple[str, ...] = ()
    allow_public_parents: bool = False
    notify: tuple[Subscription, ...] = ()
    start_deadline_seconds: int | None = None
    stop_sidecars: bool = False
    max_priority: int = 0
    max_delay_seconds: int = 0
    job_metadata: bytes | None = None
    pod_failure_policy: bytes | None = None
    requeue: Requeue | None = None
    replace_queued: bool = False
    expect_success_seconds: int | None = None
    working_directory: str | None = None
    container: bytes | None = None
    group_of: tuple[str, ...] = ()
    keep_result: bool = False
    keep_succeeded_output_bytes: int = 0
    parameters: tuple[Parameter, ...] = ()
    pool: str | None = None
    number_parallel_per_key: int | None = None
    store_output_days: int | None = None
    """None for the default, which depends on other fields. Lower event levels store no output, so they may omit it."""
    description: str | None = None
    hook: Hook | None = None
    finishes_on_stop: bool = False
    catch_up_seconds: int | None = None
    any_success_counts: bool = False
    done_by: str | None = None
    """A time of day such as `06:00`, or a duration such as `15m`."""


@event_part(
    archive=(
        "args image resources environments depends_on backoff_limit ttl_seconds_after_finished restart_policy "
        "priority not_before "
        "concurrency_key:secret parameters showable work:digest own_time first_id>RunIsFirst is_newest"
    )
)
@added(2, "priority", "not_before")
@added(3, "concurrency_key")
@added(3, "parameters")
@added(7, "showable", optional=True)
@added(12, "work", "own_time", "first_id", "is_newest", optional=True)
class Overrides(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """What one trigger overrides of its definition; `None` keeps the definition's value.

    `priority`, `not_before` (Unix ms) and `concurrency_key` have no value in a definition: they decide when the run
    leaves its queue.
    """

    args: tuple[str, ...] | None = None
    image: str | None = None
    resources: Resources | None = None
    environments: tuple[EnvironmentVariable, ...] | None = None
    depends_on: tuple[str, ...] | None = None
    backoff_limit: int | None = None
    ttl_seconds_after_finished: int | None = None
    restart_policy: RestartPolicy | None = None
    priority: int | None = None
    not_before: int | None = None
    concurrency_key: str | None = None
    parameters: tuple[ParameterValue, ...] | None = None
    showable: tuple[str, ...] | None = None
    """If set, `Shown` applies only to these of `parameters`. The others were taken from a run that hid them.

    The service sets this for retries, follow-ups and items. It is not a key of a trigger.
    """
    work: bytes = b""
    """Identifies the run's work where its input does not: a digest of the caller's own idempotency key with the input.

    Tries and retries keep it. The leader also sets it for the retry of a listed item's earlier failure.
    """
    own_time: bool = False
    """The run's scheduled time is separate work: a person has requested it by name, or its group's times are.

    Tries and retries keep this.
    """
    first_id: str = ""
    """For the retry of a failure: the id of the run with which its work began. The job gets it as its first id.

    To save memory, an item leaves it out if it equals `retry_of`. Read it with `RunEnqueued.inherited_first_id`.
    """
    is_newest: bool = False
    """For the retry of a run whose age no list has, such as a cancelled one: the check has found no newer input."""

    @property
    def decoded_bytes(self) -> int:
        """The memory that the decoded overrides take in addition to their text.

        It can be twenty times their encoded size.
        """
        strings = len(self.args or ()) + len(self.depends_on or ()) + len(self.showable or ())
        pairs = len(self.environments or ()) + len(self.parameters or ())
        if self.resources is not None:
            pairs += 2 + len(self.resources.requests) + len(self.resources.limits)
        return _DECODED_STRING_BYTES * strings + _DECODED_PAIR_BYTES * pairs
