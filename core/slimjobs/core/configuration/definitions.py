"""Reads the definition of a job, and defines the built-in `Default`."""

from __future__ import annotations

from typing import Annotated, Final

import msgspec

from slimjobs.core.configuration.allowed_overrides import read_allowed_overrides
from slimjobs.core.configuration.environments import read_environments
from slimjobs.core.configuration.names import DEFAULT, DEPENDENCY_NAME
from slimjobs.core.configuration.reading import (
    Fields,
    Reader,
    Spot,
    all_of,
    known_keys,
    one_of,
    text_like,
    texts,
    truth,
    whole,
)
from slimjobs.core.configuration.relaxed_json import Object, is_readable, plain
from slimjobs.core.configuration.resources import read_resources
from slimjobs.eventlog.events.definitions import Definition, Resources, RestartPolicy, Visibility

KEYS: Final = known_keys(
    "Image",
    "ImagesWhitelist",
    "Resources",
    "DependsOn",
    "Environments",
    "BackoffLimit",
    "Visibility",
    "NumberParallelJob",
    "TtlSecondsAfterFinished",
    "RestartPolicy",
    "Args",
    "Command",
    "PodTemplate",
    "MaxQueuedJobs",
    "ActiveDeadlineSeconds",
    "ImagePullDeadlineSeconds",
    "AllowReferenceOverrides",
    "AllowedOverrides",
    "KeepFailedOutputBytes",
)

MAX_KEPT_OUTPUT_BYTES: Final = 64 << 10

_Arguments = tuple[Annotated[str, msgspec.Meta(pattern=r"^[^\0]*$")], ...]  # no argument can contain a NUL character

_CONSERVATIVE: Final = {"cpu": "100m", "memory": "100Mi"}

BUILT_IN_DEFAULT: Final = Definition(resources=Resources(requests=_CONSERVATIVE, limits=_CONSERVATIVE))
"""For names without a definition, if the configuration has no `Default` either."""

read_image: Final[Reader[str]] = text_like(r"[^\s\0-\x1f\x7f]{0,1024}", "an image without spaces")
read_dependencies: Final = all_of(text_like(DEPENDENCY_NAME, "the name of a Deployment or StatefulSet"))
_whitelisted: Final = text_like(r"[^\s\0-\x1f\x7f]{1,1024}", "an image without spaces; '*' matches any characters")


def base_of(name: str) -> Definition:
    """The defaults for the keys that a definition omits. `Default` takes them from the built-in one."""
    return BUILT_IN_DEFAULT if name == DEFAULT else Definition()


def read_definition(spot: Spot) -> Definition:
    """The complete definition at this spot."""
    fields = Fields(spot, KEYS)
    base = base_of(str(spot.path[-1]).lower()) if spot.path else Definition()
    pod_template, args = _without_args(fields.take("PodTemplate", _pod_template))
    return Definition(
        image=fields.take_or("Image", read_image, base.image),
        images_whitelist=fields.take_or("ImagesWhitelist", all_of(_whitelisted), base.images_whitelist),
        resources=fields.take_or("Resources", read_resources, base.resources),
        depends_on=fields.take_or("DependsOn", read_dependencies, base.depends_on),
        environments=fields.take_or("Environments", read_environments, base.environments),
        backoff_limit=fields.take_or("BackoffLimit", whole(0), base.backoff_limit),
        visibility=fields.take_or("Visibility", one_of(Visibility), base.visibility),
        number_parallel_job=fields.take_or("NumberParallelJob", whole(1), base.number_parallel_job),
        ttl_seconds_after_finished=fields.take_or("TtlSecondsAfterFinished", whole(0), base.ttl_seconds_after_finished),
        restart_policy=fields.take_or("RestartPolicy", one_of(RestartPolicy), base.restart_policy),
        args=fields.take_or("Args", texts, args or base.args),
        command=fields.take_or("Command", read_command, base.command),
        pod_template=pod_template,
        max_queued_jobs=fields.take("MaxQueuedJobs", whole(1)),
        active_deadline_seconds=fields.take("ActiveDeadlineSeconds", whole(1)),
        image_pull_deadline_seconds=fields.take_or(
            "ImagePullDeadlineSeconds", whole(1), base.image_pull_deadline_seconds
        ),
        allow_reference_overrides=fields.take_or("AllowReferenceOverrides", truth, base.allow_reference_overrides),
        allowed_overrides=fields.take("AllowedOverrides", read_allowed_overrides),
        keep_failed_output_bytes=fields.take_or(
            "KeepFailedOutputBytes", whole(0, MAX_KEPT_OUTPUT_BYTES), base.keep_failed_output_bytes
        ),
    )


def read_command(spot: Spot) -> tuple[str, ...] | None:
    """The program and its first arguments, as one list."""
    command = texts(spot)
    if command and not command[0]:
        spot.problem("the first item of a command is the program and must not be empty")
        return None
    return command


def _pod_template(spot: Spot) -> bytes | None:
    """A PodTemplateSpec with Kubernetes' own keys, kept as it is. The API server validates its content."""
    if not isinstance(spot.node.value, Object):
        spot.expected("an object, a Kubernetes PodTemplateSpec")
        return None
    return msgspec.json.encode(plain(spot.node), order="sorted") if is_readable(spot.node) else None


# A trigger can remove only arguments that are in the definition, so those of the template are moved there.
def _without_args(template: bytes | None) -> tuple[bytes | None, tuple[str, ...]]:
    """The template without the arguments of its first container, and these arguments."""
    if template is None:
        return None, ()
    document = msgspec.json.decode(template)
    try:
        container = document["spec"]["containers"][0]
        args = msgspec.convert(container.pop("args"), _Arguments)
    except (LookupError, TypeError, AttributeError, msgspec.ValidationError):
        return template, ()
    return msgspec.json.encode(document, order="sorted"), args
