"""The Job object that is created for a run, suspended: the definition, applied to its pod template.

The manifest may contain secrets, so it is never logged.

The pod template is the operator's. The definition's own fields are applied to its first container, and everything else
stays as it is. That includes privileges: escalation is forbidden only if the template says nothing about it.
"""

from __future__ import annotations

from typing import Final

import msgspec

from slimjobs.core.configuration.fields.job_template import KUEUE_QUEUE, TRACKING_LABELS
from slimjobs.core.job_context import RESULT_VARIABLE
from slimjobs.core.orchestrators.expansion import escape, without_references
from slimjobs.core.orchestrators.kubernetes import objects
from slimjobs.core.orchestrators.kubernetes.annotations import is_true
from slimjobs.core.orchestrators.kubernetes.status.results import DEFAULT_RESULT_PATH
from slimjobs.core.ports import Job
from slimjobs.eventlog.events.definitions import Definition, EnvironmentVariable, RestartPolicy, Visibility
from slimjobs.eventlog.events.names import object_prefix
from slimjobs.eventlog.events.runs import run_id_text

JsonObject = dict[str, object]

_MANAGED_BY: Final = "slimjobs"


class TemplateUnusable(ValueError):
    """The pod template has a wrong structure, so that nothing can be applied to it. The message says where."""


def manifest(job: Job, installation: str = "", *, may_lose_gate: bool = False) -> JsonObject:
    """The Job to create. With `may_lose_gate`, it does not rely on its gate. Raises `TemplateUnusable`."""
    definition = job.definition
    template, labels, annotations, has_gate = _pod_template(job, installation)
    spec: JsonObject = {
        "suspend": True,
        "parallelism": 1,
        "completions": 1,
        "backoffLimit": definition.backoff_limit,
        "podReplacementPolicy": _replacement_policy(definition, annotations, has_gate=has_gate and not may_lose_gate),
        "ttlSecondsAfterFinished": objects.MAX_TTL_SECONDS,
        "template": template,
    }
    if definition.active_deadline_seconds is not None:
        spec["activeDeadlineSeconds"] = definition.active_deadline_seconds
    if definition.pod_failure_policy is not None:
        spec["podFailurePolicy"] = msgspec.Raw(definition.pod_failure_policy)
    # Admission policies often require labels on every workload, so the Job gets the labels of its pods.
    own = msgspec.json.decode(definition.job_metadata or b"{}", type=dict[str, JsonObject])
    inherited = {key: value for key, value in labels.items() if key not in TRACKING_LABELS}
    labels = {**inherited, **_recommended_labels(job), **own.get("labels", {})}
    labels = {key: value for key, value in labels.items() if key not in (KUEUE_QUEUE, objects.INSTALLATION)}
    metadata = {"name": job.name, **own, "labels": {**labels, **_identity_labels(job, installation)}}
    return {"apiVersion": "batch/v1", "kind": "Job", "metadata": metadata, "spec": spec}


# A terminating pod still runs, so its replacement must wait. With `TerminatingOrFailed` it waits behind our gate. With
# `Failed` it is not created yet, but Kubernetes then does not retry a stopped pod that exits with 0. `Failed` is still
# right if that exit means success, and makes no difference without retries. It is also the only policy that the API
# allows together with a `podFailurePolicy`.
def _replacement_policy(definition: Definition, pod_annotations: JsonObject, *, has_gate: bool) -> str:
    is_retried = definition.backoff_limit > 0 and definition.pod_failure_policy is None
    exit_decides = "true" in (pod_annotations.get(objects.FINISHES_ON_STOP), pod_annotations.get(objects.STOP_SIDECARS))
    return objects.REPLACE_TERMINATING if has_gate and is_retried and not exit_decides else objects.REPLACE_FAILED


# The names of jobs and of objects are valid label values as they are.
def _identity_labels(job: Job, installation: str) -> dict[str, str]:
    """The labels by which we find the Job and its pods."""
    labels = {objects.JOB_NAME: job.job, objects.RUN: run_id_text(job.run), objects.CLUSTER: job.cluster}
    return {**labels, objects.INSTALLATION: installation} if installation else labels


def _recommended_labels(job: Job) -> dict[str, str]:
    """The recommended labels. Policies and services may select pods by them, so those of the template win."""
    return {
        "app.kubernetes.io/name": job.job,
        "app.kubernetes.io/instance": job.name,
        "app.kubernetes.io/component": "job",
        "app.kubernetes.io/managed-by": _MANAGED_BY,
    }


def _pod_template(job: Job, installation: str) -> tuple[JsonObject, JsonObject, JsonObject, bool]:
    """The final pod template, its labels, its annotations, and whether it has our gate."""
    template = _template(job.definition)
    spec = _child(template, "spec", "PodTemplate")
    main, *others = _expected(spec.get("containers"), list[dict[str, object]], "PodTemplate.spec.containers") or [{}]
    main = _container(job, main)
    if _child(spec, "os", "PodTemplate.spec").get("name") != "windows":  # where the API rejects the setting
        main["securityContext"] = _security_context(_child(main, "securityContext", "PodTemplate.spec.containers[0]"))
    spec["restartPolicy"] = job.definition.restart_policy.value
    spec["containers"] = [main, *others]
    has_gate = job.gates_pods and not spec.get("nodeName")  # the API server rejects a pod that has both
    if has_gate:
        spec["schedulingGates"] = _scheduling_gates(spec)
    metadata = _child(template, "metadata", "PodTemplate")
    labels, annotations = (_child(metadata, kind, "PodTemplate.metadata") for kind in ("labels", "annotations"))
    labels.pop(objects.INSTALLATION, None)  # a template that was copied from another installation's Job has its label
    metadata["labels"] = labels = {**_recommended_labels(job), **labels, **_identity_labels(job, installation)}
    if job.definition.keep_result:
        annotations[objects.KEEP_RESULT] = "true"
    if job.definition.finishes_on_stop or is_true(str(annotations.get(objects.FINISHES_ON_STOP, ""))):
        annotations[objects.FINISHES_ON_STOP] = "true"
    if job.definition.stop_sidecars:  # restarts within a pod would count against the limit that `sidecars.py` lowers
        spec["restartPolicy"], annotations[objects.STOP_SIDECARS] = RestartPolicy.NEVER.value, "true"
    metadata["annotations"] = {**_trust_annotation(job.definition), **annotations, objects.OWN_CONTAINER: main["name"]}
    return {**template, "metadata": metadata, "spec": spec}, labels, annotations, has_gate


def _scheduling_gates(spec: JsonObject) -> list[JsonObject]:
    """The template's gates, and ours."""
    gates = _expected(spec.get("schedulingGates"), list[dict[str, object]], "PodTemplate.spec.schedulingGates")
    return [*(gate for gate in gates if gate.get("name") != objects.GATE), {"name": objects.GATE}]


# If external callers can start a job, its pods do not count as internal, unless the template says so.
def _trust_annotation(definition: Definition) -> JsonObject:
    return {objects.TRUST: "Untrusted"} if definition.visibility is Visibility.PUBLIC else {}


def _template(definition: Definition) -> JsonObject:
    if definition.pod_template is None:
        return {}
    return _expected(msgspec.json.decode(definition.pod_template), dict[str, object], "PodTemplate")


def _container(job: Job, container: JsonObject) -> JsonObject:
    definition, where = job.definition, "PodTemplate.spec.containers[0]"
    container = {"name": object_prefix(job.job), **container}
    if definition.image:
        container["image"] = definition.image
    if definition.command:
        container["command"] = definition.command
    if definition.working_directory:
        container["workingDir"] = definition.working_directory
    if definition.args:
        container["args"] = definition.args if job.chosen.args is None else [*map(escape, definition.args)]
    if resources := _resources(definition, _child(container, "resources", where), where):
        container["resources"] = resources
    result_path = ""
    if definition.keep_result:
        result_path = str(container.get("terminationMessagePath") or DEFAULT_RESULT_PATH)
        container["terminationMessagePolicy"] = "File"  # otherwise a failure's output would pass for its result
    container["env"] = _environment(
        job, result_path, _expected(container.get("env"), list[dict[str, object]], f"{where}.env")
    )
    return _without_unset_parameters(definition, container, where) if definition.parameters else container


def _resources(definition: Definition, resources: JsonObject, where: str) -> JsonObject:
    """The template's resources, merged by kind and key with those of the definition, which win."""
    configured = {"requests": definition.resources.requests, "limits": definition.resources.limits}
    for kind, amounts in configured.items():
        if amounts:
            resources[kind] = {**_child(resources, kind, f"{where}.resources"), **amounts}
    return resources


def _environment(job: Job, result_path: str, template: list[JsonObject]) -> list[JsonObject]:
    """The container's variables: the run's identity, context and parameters, then the template's and the job's.

    A job's variable replaces the template's of the same name. Order matters: Kubernetes expands `$(NAME)` only from
    variables that precede the value. Nothing can override the run's identity, as with processes.
    """
    identity: dict[object, JsonObject] = {
        "SLIMFAAS_JOB_ID": {"name": "SLIMFAAS_JOB_ID", "value": run_id_text(job.run)},
        "SLIMFAAS_JOB_PATH": {"name": "SLIMFAAS_JOB_PATH", "value": escape(job.path)},
    }
    if result_path:
        identity[RESULT_VARIABLE] = {"name": RESULT_VARIABLE, "value": escape(result_path)}
    named = {variable.get("name"): variable for variable in template}
    overridden = {variable.name for variable in job.chosen.environments or ()}
    named.update((each.name, _variable(each, each.name in overridden)) for each in job.definition.environments)
    context: dict[object, JsonObject] = {
        name: {"name": name, "value": escape(value)} for name, value in job.context if name not in named
    }
    parameters: dict[object, JsonObject] = {
        each.name: named[each.name] for each in job.definition.parameters if each.name in overridden
    }
    return list({**identity, **context, **parameters, **named, **identity}.values())


def _variable(variable: EnvironmentVariable, is_literal: bool) -> JsonObject:
    if variable.value_from is not None:
        return {"name": variable.name, "valueFrom": msgspec.Raw(variable.value_from)}
    value = variable.value or ""
    return {"name": variable.name, "value": escape(value) if is_literal else value}


def _without_unset_parameters(definition: Definition, container: JsonObject, where: str) -> JsonObject:
    """The container without references to parameters that have no value. One that `envFrom` may set is kept."""
    variables = _expected(container["env"], list[dict[str, object]], f"{where}.env")
    sources = _expected(container.get("envFrom"), list[dict[str, object]], f"{where}.envFrom")
    prefixes, named = tuple(str(each.get("prefix") or "") for each in sources), [each.get("name") for each in variables]
    unset = {each.name for each in definition.parameters if not (each.name in named or each.name.startswith(prefixes))}
    for variable in variables:
        if isinstance(value := variable.get("value"), str):
            variable["value"] = without_references(value, unset)
    words: JsonObject = {
        key: [without_references(word, unset) for word in _expected(container[key], list[str], f"{where}.{key}")]
        for key in ("command", "args")
        if key in container
    }
    return {**container, **words, "env": variables}


def _security_context(context: JsonObject) -> JsonObject:
    """Forbid privilege escalation, unless the template allows it.

    Some other settings imply that: the API rejects a privileged container that may not escalate.
    """
    where = "PodTemplate.spec.containers[0].securityContext"
    added = _expected(_child(context, "capabilities", where).get("add"), list[str], f"{where}.capabilities.add")
    implied = context.get("privileged") is True or not {"SYS_ADMIN", "CAP_SYS_ADMIN"}.isdisjoint(added)
    return context if implied else {"allowPrivilegeEscalation": False, **context}


def _child(parent: JsonObject, key: str, where: str) -> JsonObject:
    """A copy of the object under this key. Empty if there is none."""
    return dict(_expected(parent.get(key), dict[str, object], f"{where}.{key}"))


def _expected[T](value: object, kind: type[T], where: str) -> T:
    """The value, if it has this JSON type. Null becomes an empty one, as in the API."""
    try:
        return kind() if value is None else msgspec.convert(value, kind)
    except msgspec.ValidationError as error:
        raise TemplateUnusable(f"{where}: {error}") from None
