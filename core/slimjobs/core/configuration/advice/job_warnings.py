"""Warnings about jobs and schedules that are accepted, but will not do what their author probably expects.

`slimjobs check`, a node that reads its configuration, and the responses to triggers and new schedules all use these.
Each warning begins with the job's name.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from functools import lru_cache, partial
from typing import Final, NamedTuple

import msgspec

from slimjobs.core.configuration.advice.combinations import combination_warnings, key_warnings
from slimjobs.core.configuration.cron import CronExpression
from slimjobs.core.configuration.cron.mistakes import likely_mistakes
from slimjobs.core.configuration.document.definitions import has_built_in_resources
from slimjobs.core.configuration.document.jobs import Configuration
from slimjobs.core.configuration.fields.job_fields import JOB_FIELDS
from slimjobs.core.configuration.names import DEFAULT
from slimjobs.core.configuration.quantities import QuantityError, parse_quantity
from slimjobs.core.configuration.settings.settings import OrchestratorKind
from slimjobs.core.configuration.severity import InputWarning, Severity, strict_warning
from slimjobs.core.json.relaxed import shortened
from slimjobs.core.visible_text import visible
from slimjobs.eventlog.events.definitions import Definition, RestartPolicy
from slimjobs.eventlog.events.roles import ADMINISTRATOR, Rights
from slimjobs.projections.runs.effective import effective


class Limitation(NamedTuple):
    """A key that an orchestrator cannot honour.

    `applies` tells whether a definition is affected. `effect` is the text of the warning after the key.
    """

    key: str
    applies: Callable[[Definition], object]
    effect: str
    severity: Severity = Severity.ADVICE


_strict: Final = partial(Limitation, severity=Severity.STRICT)
"""Makes a `Limitation` that fails `check --strict`. It is only for the rows that release 0.3.0 had."""

_SIZE_RESOURCES: Final = ("memory", "ephemeral-storage")
_MIN_PLAUSIBLE_BYTES: Final = 100_000

_UNSET: Final = Definition()
_NO_CONTAINERS: Final = "is ignored: the Process orchestrator runs programs on its host, not in containers"
_NO_PODS: Final = "is ignored: the Process orchestrator creates no Kubernetes objects"
_ONLY_CONTAINERS: Final = "is ignored: the Docker orchestrator creates containers, not Kubernetes objects"

LIMITATIONS: Final = {
    OrchestratorKind.PROCESS: (
        _strict("Command", lambda job: not job.command, "is missing: the Process orchestrator cannot start the job"),
        _strict(
            "Environments",
            lambda job: any(each.value_from for each in job.environments),
            "has a reference (valueFrom): the Process orchestrator cannot start the job",
        ),
        _strict("Image", lambda job: job.image, _NO_CONTAINERS),
        _strict("ImagesWhitelist", lambda job: job.images_whitelist, _NO_CONTAINERS),
        _strict(
            "ImagePullDeadlineSeconds",
            lambda job: job.image_pull_deadline_seconds != _UNSET.image_pull_deadline_seconds,
            _NO_CONTAINERS,
        ),
        _strict("Resources", lambda job: job.resources.requests or job.resources.limits, _NO_CONTAINERS),
        _strict("Container", lambda job: job.container, _NO_CONTAINERS),
        _strict("StopSidecars", lambda job: job.stop_sidecars, _NO_CONTAINERS),
        Limitation("FinishesOnStop", lambda job: job.finishes_on_stop, _NO_CONTAINERS),
        _strict("PodTemplate", lambda job: job.pod_template, _NO_PODS),
        _strict("JobMetadata", lambda job: job.job_metadata, _NO_PODS),
        _strict("PodFailurePolicy", lambda job: job.pod_failure_policy, _NO_PODS),
        _strict(
            "AllowReferenceOverrides",
            lambda job: job.allow_reference_overrides,
            "is of no use: the Process orchestrator cannot start a run with a reference (valueFrom)",
        ),
    ),
    OrchestratorKind.KUBERNETES: (
        _strict(
            "Environments",
            lambda job: any(each.file for each in job.environments),
            "has a variable from a file: the Kubernetes orchestrator cannot start the job; use secretKeyRef",
        ),
        _strict(
            "Image",
            lambda job: not job.image and not job.images_whitelist,
            "is missing: the Kubernetes orchestrator cannot start the job",
        ),
        _strict(
            "RestartPolicy",
            lambda job: job.stop_sidecars and job.restart_policy is not RestartPolicy.NEVER,
            "is ignored: with StopSidecars, the Kubernetes orchestrator always uses Never",
        ),
        _strict("Container", lambda job: job.container, "is ignored: on Kubernetes, use PodTemplate"),
        Limitation(
            "StoreOutputDays",
            lambda job: job.store_output_days,
            "is ignored: on Kubernetes, output stays with the pod until its TTL",
        ),
    ),
    OrchestratorKind.DOCKER: (
        _strict(
            "Image",
            lambda job: not job.image and not job.images_whitelist,
            "is missing: the Docker orchestrator cannot start the job",
        ),
        _strict(
            "Environments",
            lambda job: any(each.value_from for each in job.environments),
            "refers to a Kubernetes object (valueFrom): the Docker orchestrator cannot start the job",
        ),
        _strict(
            "Resources",
            lambda job: job.resources.limits.keys() - {"cpu", "memory"},
            "has a limit that is ignored: the Docker orchestrator enforces only cpu and memory",
        ),
        _strict("StopSidecars", lambda job: job.stop_sidecars, _ONLY_CONTAINERS),
        _strict("PodTemplate", lambda job: job.pod_template, _ONLY_CONTAINERS),
        _strict("JobMetadata", lambda job: job.job_metadata, _ONLY_CONTAINERS),
        _strict("PodFailurePolicy", lambda job: job.pod_failure_policy, _ONLY_CONTAINERS),
        _strict("AllowReferenceOverrides", lambda job: job.allow_reference_overrides, _ONLY_CONTAINERS),
    ),
}

_WITH_ENFORCED_RESOURCES: Final = (
    *(each for each in LIMITATIONS[OrchestratorKind.PROCESS] if each.key != "Resources"),
    Limitation(
        "Resources",
        lambda job: (
            {*job.resources.requests, *job.resources.limits} - (job.resources.limits.keys() & {"cpu", "memory"})
        ),
        "has an amount that is ignored: the Process orchestrator enforces only the Limits for cpu and memory",
    ),
)

_REFUSED: Final = (
    "makes its runs fail, since no orchestrator was chosen: set SlimFaas__Orchestrator to Docker or Kubernetes, or to "
    "Process to run its Command on the host"
)
_REFUSED_KEYS: Final = frozenset({"Image", "Container", "PodTemplate"})

_CONFIDENTIAL_KEYS: Final = frozenset(field.key for field in JOB_FIELDS if field.redact is not None)


def configuration_warnings(
    configuration: Configuration,
    orchestrator: OrchestratorKind | None,
    *,
    enforces_resources: bool = False,
    refuses_container_jobs: bool = False,
) -> Iterator[InputWarning]:
    """The warnings about all jobs and schedules. Without an orchestrator, only those that hold for any."""
    about = partial(
        job_warnings,
        orchestrator=orchestrator,
        viewer=ADMINISTRATOR,
        enforces_resources=enforces_resources,
        refuses_container_jobs=refuses_container_jobs,
    )
    seen: set[InputWarning] = set()
    for warning in _of_jobs_and_schedules(configuration, about):
        if warning not in seen:
            seen.add(warning)
            yield warning
    yield from combination_warnings(configuration)
    if orchestrator is OrchestratorKind.KUBERNETES:
        for name in configuration.services:
            yield strict_warning(
                f"{name}: its entry in Dependencies is ignored: on Kubernetes, use a Deployment or StatefulSet"
            )
    elif orchestrator is OrchestratorKind.DOCKER:
        for name in configuration.services:
            yield strict_warning(
                f"{name}: its entry in Dependencies is ignored: with Docker, use a service of the Compose project"
            )


def _of_jobs_and_schedules(
    configuration: Configuration, about: Callable[[str, Definition], Iterator[InputWarning]]
) -> Iterator[InputWarning]:
    """A job's warnings are repeated for each of its schedules."""
    for name, definition in configuration.definitions.items():
        # A Default without a program is usual: it makes triggers of unknown names fail.
        if name != DEFAULT or definition.image or definition.images_whitelist or definition.command:
            yield from about(name, definition)
        if (definition.number_parallel_per_key or 0) >= (cap := definition.number_parallel_job):
            text = f"{name}: NumberParallelPerKey has no effect, since NumberParallelJob is only {cap}"
            yield strict_warning(text)
    for job, schedules in configuration.schedules.items():
        for schedule in schedules:
            yield from expression_warnings(job, schedule.expression)
            if (defined := configuration.definitions.get(job)) is not None:
                yield from about(job, effective(defined, schedule.overrides))
                yield from key_warnings(job, defined, schedule.overrides)


def job_warnings(
    name: str,
    definition: Definition,
    orchestrator: OrchestratorKind | None,
    *,
    viewer: Rights,
    enforces_resources: bool = False,
    refuses_container_jobs: bool = False,
) -> Iterator[InputWarning]:
    """The warnings about the definition `name`, which may include a run's overrides.

    An external caller gets none about the keys that are hidden from it.
    """
    if definition.group_of:  # no orchestrator runs it
        return
    if has_built_in_resources(name, definition):
        definition = msgspec.structs.replace(definition, resources=_UNSET.resources)
    limitations = () if orchestrator is None else LIMITATIONS[orchestrator]
    if enforces_resources and orchestrator is OrchestratorKind.PROCESS:
        limitations = _WITH_ENFORCED_RESOURCES
    for key, applies, effect, severity in limitations:
        if applies(definition) and (viewer.is_admin or key not in _CONFIDENTIAL_KEYS):
            is_refused = refuses_container_jobs and key in _REFUSED_KEYS
            yield InputWarning(f"{name}: {key} {_REFUSED if is_refused else effect}", severity)
    template = definition.pod_template if viewer.is_admin else None
    images, amounts = ((), ()) if template is None else _images_and_amounts(template)
    resources = definition.resources
    yield from size_warnings(name, (*resources.requests.items(), *resources.limits.items(), *amounts))
    for image in (definition.image, *definition.images_whitelist, *images):
        if not image.isascii():
            shown = visible(shortened(image, 200))
            yield strict_warning(
                f"{name}: the image '{shown}' cannot be pulled: names of images have only ASCII characters"
            )


def size_warnings(name: str, amounts: Iterable[tuple[str, str]]) -> Iterator[InputWarning]:
    """Warn of requests and limits, given as resource and amount, that probably have the wrong unit."""
    for resource, amount in amounts:
        if resource in _SIZE_RESOURCES and (advice := _unit_advice(amount)):
            yield InputWarning(f"{name}: its {resource} {advice}")


@lru_cache(maxsize=4)  # each run of a batch may ask
def _images_and_amounts(template: bytes) -> tuple[list[str], list[tuple[str, str]]]:
    """The images in a pod template, and its requests and limits. Its structure has not been validated."""
    images, amounts = list[str](), list[tuple[str, str]]()
    with suppress(msgspec.DecodeError, AttributeError, TypeError):
        spec = msgspec.json.decode(template).get("spec")
        containers = (*spec.get("initContainers", ()), *spec.get("containers", ()))
        images = [str(each.get("image")) for each in containers]
        for container in containers:
            for kind in ("requests", "limits"):
                given = (container.get("resources") or {}).get(kind) or {}
                amounts += ((resource, str(amount)) for resource, amount in given.items())
    return images, amounts


@lru_cache(maxsize=64)  # every trigger asks
def _unit_advice(amount: str) -> str:
    """Advice for a size that is far too small, such as Docker's `512m`; empty if the size is plausible.

    `amount` is in canonical form, so `2000m` arrives as `2`.
    """
    try:
        size = parse_quantity(amount).amount
    except QuantityError:
        return ""
    if not 0 < size < _MIN_PLAUSIBLE_BYTES:
        return ""
    meant = round(size if size.denominator == 1 and size >= 32 else size * 1000)
    return f"is only {float(size):g} bytes: the unit is the byte, and m means a thousandth; did you mean {meant}Mi?"


def expression_warnings(job: str, expression: CronExpression) -> Iterator[InputWarning]:
    """Warn of a cron expression that is due at other times than its author probably expects."""
    yield from _step_warnings(job, expression)
    for mistake in likely_mistakes(expression):
        yield InputWarning(f"{job}: the schedule '{visible(expression.text)}' {mistake}")


def _step_warnings(job: str, expression: CronExpression) -> Iterator[InputWarning]:
    """Warn of steps that match only one value: `*/90` for minutes is hourly. `*/60` is taken as intended."""
    for field, item in expression.items():
        numbers = item.numbers
        if len(numbers) == 1 and numbers.step not in (1, field.last - field.first + 1):
            meaning = f"{item.text} means only {field.name} {numbers[0]}, since its range ends at {numbers.stop - 1}"
            yield strict_warning(f"{job}: in the schedule '{visible(expression.text)}', {meaning}")
