"""Reads the definition of a job from an annotated CronJob.

The table of job fields says where a CronJob has each field. The values are collected into a definition as the
configuration would contain it, and read by the same reader. Errors are then mapped back to paths in the CronJob.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Any, Final, get_origin
from urllib.parse import quote

import msgspec

from slimjobs.core.configuration.definitions import read_definition
from slimjobs.core.configuration.job_fields import ANNOTATION_PREFIX, DEFINITION_FIELDS, JOB_SPEC, JobField
from slimjobs.core.configuration.names import job_name_error
from slimjobs.core.configuration.relaxed_json import RelaxedDocument
from slimjobs.core.configuration.schedules import DeclaredSchedule, read_schedules
from slimjobs.core.orchestrators.kubernetes.annotations import parse_integer
from slimjobs.core.orchestrators.ports import FoundDefinition
from slimjobs.eventlog.events.definitions import Definition

DECLARES: Final = "SlimFaas/Job"
SCHEDULES: Final = "SlimFaas/Schedules"

_FIELDS: Final = {field.key: field for field in DEFINITION_FIELDS if field.cron_job}


def cron_jobs_path(namespace: str) -> str:
    """The path of a namespace's CronJobs."""
    return f"/apis/batch/v1/namespaces/{quote(namespace, '')}/cronjobs"


class CronJobMeta(msgspec.Struct, frozen=True):
    name: str
    annotations: Mapping[str, str] = {}


class CronJob(msgspec.Struct, frozen=True):
    """A CronJob. Its `spec` is decoded only if it declares a job."""

    metadata: CronJobMeta
    spec: msgspec.Raw = msgspec.Raw(b"{}")

    @property
    def declares(self) -> bool:
        """Whether it declares a job."""
        return self.metadata.annotations.get(DECLARES, "").lower() == "true"


class _PodSpec(msgspec.Struct, rename="camel"):
    containers: list[dict[str, Any]] = []


class _Pod(msgspec.Struct):
    spec: _PodSpec = msgspec.field(default_factory=_PodSpec)


class _JobSpec(msgspec.Struct, rename="camel"):
    template: msgspec.Raw = msgspec.Raw(b"{}")
    completions: int = 1
    parallelism: int = 1
    completion_mode: object = None
    success_policy: object = None
    managed_by: object = None


class _JobTemplate(msgspec.Struct):
    spec: _JobSpec = msgspec.field(default_factory=_JobSpec)


class _CronJobSpec(msgspec.Struct, rename="camel"):
    suspend: bool = False
    job_template: _JobTemplate = msgspec.field(default_factory=_JobTemplate)


def found_definition(cron_job: CronJob) -> FoundDefinition:
    """The definition in a CronJob that declares a job, or all its errors."""
    name, annotations = cron_job.metadata.name, cron_job.metadata.annotations
    problems: list[str] = []
    if name_error := job_name_error(name):
        problems.append(f"metadata.name: {name_error}")
    definition, schedules = None, _read_schedules(annotations.get(SCHEDULES, ""), problems)
    try:
        spec = msgspec.json.decode(cron_job.spec, type=_CronJobSpec)
        msgspec.json.decode(spec.job_template.spec.template, type=_Pod)  # only checks its shape
        manifest = {"spec": msgspec.json.decode(cron_job.spec)}
    except msgspec.MsgspecError as error:
        problems.append(f"spec: {error}")
    else:
        if not spec.suspend:
            problems.append("spec.suspend: expected true, otherwise Kubernetes starts Jobs from it as well")
        problems += (f"{JOB_SPEC}.{field}: {reason}" for field, reason in _unsupported(spec.job_template.spec))
        definition = _read_definition(annotations, manifest, problems)
    if problems:
        return FoundDefinition(name, None, problems=tuple(problems))
    return FoundDefinition(name, definition, schedules)


def _unsupported(job: _JobSpec) -> Iterator[tuple[str, str]]:
    """Fields that a run would ignore, each with its error. Ignoring them could repeat work that must run once."""
    for field, count in (("completions", job.completions), ("parallelism", job.parallelism)):
        if count != 1:
            yield field, "expected 1, because a run has one pod at a time"
    if job.success_policy is not None:
        yield "successPolicy", "not supported; a run succeeds when its pod does"
    if job.completion_mode not in (None, "NonIndexed"):
        yield "completionMode", "expected NonIndexed, because a run has one pod at a time"
    if job.managed_by not in (None, "kubernetes.io/job-controller"):
        yield "managedBy", "not supported; Kubernetes' own controller creates the pods of a run"


def _read_definition(annotations: Mapping[str, str], manifest: object, problems: list[str]) -> Definition:
    values = {
        key: _from_annotation(field, annotations) if _is_annotation(field) else _at_path(manifest, field.cron_job)
        for key, field in _FIELDS.items()
    }
    values["JobMetadata"] = None
    values["PodTemplate"] = values["PodTemplate"] or {}
    if isinstance(resources := values["Resources"], dict):
        values["Resources"] = {key: resources.get(key) for key in ("requests", "limits")}  # without `claims`
    document = RelaxedDocument(msgspec.json.encode(values))
    definition = read_definition(document.root)
    problems += (f"{_cron_job_path(problem.path)}: {problem.text}" for problem in document.problems)
    return definition


def _is_annotation(field: JobField) -> bool:
    return field.cron_job.startswith(ANNOTATION_PREFIX)


def _from_annotation(field: JobField, annotations: Mapping[str, str]) -> object:
    """The annotation as a value of the field's type. An invalid one stays text, so that the reader reports it."""
    text = annotations.get(field.cron_job)
    if text is not None and get_origin(field.type) is tuple:
        return [word.strip() for word in text.split(",") if word.strip()]
    if text is not None and field.type is int and (number := parse_integer(text)) is not None:
        return number
    if text is not None and field.type is bool:
        return {"true": True, "false": False}.get(text.lower(), text)
    return text


def _at_path(value: Any, path: str) -> object:
    """The value at a path such as `spec.containers[0].image`; None if it is absent."""
    try:
        for step in re.findall(r"\w+", path):
            value = value[int(step) if step.isdigit() else step]
    except (LookupError, TypeError):
        return None
    return value


def _cron_job_path(json_path: str) -> str:
    """Translate a path in the definition, such as `$.Args[1]`, to the CronJob."""
    match = re.match(r"\$\.(\w+)", json_path)
    if match is None:
        return json_path
    field = _FIELDS[match[1]]
    return ("the annotation " if _is_annotation(field) else "") + field.cron_job + json_path[match.end() :]


def _read_schedules(text: str, problems: list[str]) -> tuple[DeclaredSchedule, ...]:
    if not text.strip():
        return ()
    document = RelaxedDocument(text)
    schedules = read_schedules(document.root)
    for problem in document.problems:
        problems.append(f"the annotation {SCHEDULES}, line {problem.line}, column {problem.column}: {problem.text}")
    return schedules or ()
