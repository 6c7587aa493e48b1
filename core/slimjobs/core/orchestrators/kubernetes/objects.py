"""The parts of Jobs and pods that are read. Decoding skips everything else in an object.

Field names are those of Kubernetes (batch/v1 Job, v1 Pod). Fields that the API omits have its defaults.
"""

from __future__ import annotations

from datetime import datetime
from typing import Final
from urllib.parse import quote

import msgspec

from slimjobs.core.configuration.fields.job_template import KUEUE_QUEUE
from slimjobs.core.orchestrators.kubernetes.api_server.server_messages import WithMessage

JOB_NAME: Final = "slimfaas-job-name"
RUN: Final = "slimfaas-job-element-id"
CLUSTER: Final = "slimfaas-cluster"
"""Labels of a Job and its pods: the job's name, the run's id as text, and the cluster that they belong to."""

INSTALLATION: Final = "slimfaas-installation"
"""Names the installation, which unlike the cluster stays the same after a lost log. Release 0.1.0 did not set it."""

OWNER_UID: Final = "batch.kubernetes.io/controller-uid"
OWNER_NAME: Final = "batch.kubernetes.io/job-name"
"""Labels that the Job controller gives to pods. They stay if a Job is deleted without its pods."""

GATE: Final = "slimjobs/chosen-pod"
"""The scheduling gate that keeps a pod from starting until the leader has chosen it."""

TRACKING_FINALIZER: Final = "batch.kubernetes.io/job-tracking"
"""The Job controller removes it from a pod once it has acted on the pod's end, or before it deletes a duplicate."""


def jobs_path(namespace: str, name: str = "") -> str:
    """The path of a namespace's Jobs, or of the one with this name."""
    return object_path(f"/apis/batch/v1/namespaces/{quote(namespace, '')}/jobs", name)


def pods_path(namespace: str, name: str = "") -> str:
    """The path of a namespace's pods, or of the one with this name."""
    return object_path(f"/api/v1/namespaces/{quote(namespace, '')}/pods", name)


def events_path(namespace: str) -> str:
    """The path of a namespace's events, where Kubernetes reports what it does, and what fails."""
    return f"/api/v1/namespaces/{quote(namespace, '')}/events"


def object_path(collection: str, name: str) -> str:
    """The path of an object in a collection, or without a name, of the collection."""
    return f"{collection}/{quote(name, '')}" if name else collection


class Labels(
    msgspec.Struct,
    frozen=True,
    gc=False,
    rename={
        "cluster": CLUSTER,
        "run": RUN,
        "owner_uid": OWNER_UID,
        "owner_name": OWNER_NAME,
        "installation": INSTALLATION,
        "kueue_queue": KUEUE_QUEUE,
    },
):
    """The labels that are read. Each is empty if the object lacks it."""

    cluster: str = ""
    run: str = ""
    owner_uid: str = ""
    owner_name: str = ""
    installation: str = ""
    kueue_queue: str = ""


TRUST: Final = "SlimFaas/DefaultTrust"
"""The annotation that says whether a pod counts as internal: "Trusted", which is the default, or "Untrusted"."""

ROLE: Final = "SlimFaas/Role"
"""With the value "backup", this annotation gives a pod that role. It has no effect on the pods of runs."""

OWN_CONTAINER: Final = "kubectl.kubernetes.io/default-container"
"""The annotation that names the job's main container in a pod. `kubectl logs` uses it too."""


RELEASED: Final = "SlimFaas/Released"
"""The annotation that a Job gets at its release. A suspended Job that has it was suspended by another client."""


STOP_SIDECARS: Final = "SlimFaas/StopSidecars"
SIDECARS_STOPPED: Final = "SlimFaas/SidecarsStopped"
"""Annotations of a pod.

The first says that the pod must end with its main container. The second says that it has been given the deadline that
ends it.
"""

KEEP_RESULT: Final = "SlimFaas/KeepResult"
"""The annotation of a pod whose main container leaves the run's result as its termination message."""

FINISHES_ON_STOP: Final = "SlimFaas/FinishesOnStop"
"""The annotation of a pod whose exit code 0 is a success even after the pod was stopped."""

SUCCEEDED: Final = "SlimFaas/Succeeded"
"""The annotation of a Job whose main container has succeeded. The deadline that stops its sidecars still fails it."""


class Annotations(
    msgspec.Struct,
    frozen=True,
    gc=False,
    rename={
        "own_container": OWN_CONTAINER,
        "released": RELEASED,
        "stop_sidecars": STOP_SIDECARS,
        "sidecars_stopped": SIDECARS_STOPPED,
        "succeeded": SUCCEEDED,
        "keep_result": KEEP_RESULT,
        "finishes_on_stop": FINISHES_ON_STOP,
    },
):
    """The annotations that are read."""

    own_container: str = ""
    released: str = ""
    stop_sidecars: str = ""
    sidecars_stopped: str = ""
    succeeded: str = ""
    keep_result: str = ""
    finishes_on_stop: str = ""


class OwnerReference(msgspec.Struct, frozen=True, gc=False):
    """A reference to an object's owner."""

    uid: str


class ObjectMeta(msgspec.Struct, frozen=True, rename="camel"):
    """An object's identity, and whether its deletion was accepted."""

    name: str
    uid: str
    creation_timestamp: datetime
    resource_version: str = ""
    labels: Labels = Labels()
    annotations: Annotations = Annotations()
    owner_references: tuple[OwnerReference, ...] = ()
    deletion_timestamp: datetime | None = None
    deletion_grace_period_seconds: int | None = None
    finalizers: tuple[str, ...] = ()


class StatusCondition(WithMessage, frozen=True, rename="camel"):
    """A condition of a Job or a pod."""

    type: str
    status: str
    reason: str = ""
    last_transition_time: datetime | None = None


class UncountedPods(msgspec.Struct, frozen=True):
    """Uids of pods that have ended, but are not in their Job's counters yet."""

    succeeded: tuple[str, ...] = ()
    failed: tuple[str, ...] = ()


class JobStatus(msgspec.Struct, frozen=True, rename="camel"):
    """The state of a Job. The counters are numbers of pods."""

    start_time: datetime | None = None
    active: int = 0
    terminating: int = 0
    succeeded: int = 0
    failed: int = 0
    uncounted_terminated_pods: UncountedPods = UncountedPods()
    conditions: tuple[StatusCondition, ...] = ()


class TemplateMeta(msgspec.Struct, frozen=True):
    """The metadata that a Job gives to its pods."""

    labels: Labels = Labels()
    annotations: Annotations = Annotations()


class SchedulingGate(msgspec.Struct, frozen=True, gc=False):
    """A pod is not scheduled while it has any of these."""

    name: str


class TemplateSpec(msgspec.Struct, frozen=True, rename="camel"):
    """The specification that a Job gives to its pods."""

    scheduling_gates: tuple[SchedulingGate, ...] = ()
    restart_policy: str = "Never"


class PodTemplate(msgspec.Struct, frozen=True):
    """The template of a Job's pods. It cannot change once a pod was created."""

    metadata: TemplateMeta = TemplateMeta()
    spec: TemplateSpec = TemplateSpec()


MAX_TTL_SECONDS: Final = (1 << 31) - 1
"""The largest value of Kubernetes' field. A Job has it until its outcome is in the log, because policies of many
clusters give a shorter TTL to Jobs without one.
"""

JOB_CONTROLLER: Final = "kubernetes.io/job-controller"

REPLACE_FAILED: Final = "Failed"
REPLACE_TERMINATING: Final = "TerminatingOrFailed"
"""The values of `podReplacementPolicy`. With the second, a pod counts as failed as soon as it is being deleted, however
it exits later. Its replacement is created while it may still run.
"""


class FailureRule(msgspec.Struct, frozen=True):
    """A rule of a `podFailurePolicy`."""

    action: str = ""


class FailurePolicy(msgspec.Struct, frozen=True):
    """A Job's `podFailurePolicy`."""

    rules: tuple[FailureRule, ...] = ()


class JobSpec(msgspec.Struct, frozen=True, rename="camel"):
    """The desired state of a Job."""

    suspend: bool = False
    parallelism: int = 1
    backoff_limit: int = 6
    active_deadline_seconds: int | None = None
    managed_by: str = JOB_CONTROLLER
    ttl_seconds_after_finished: int = MAX_TTL_SECONDS
    template: PodTemplate = PodTemplate()
    pod_failure_policy: FailurePolicy | None = None
    pod_replacement_policy: str = REPLACE_FAILED


class JobObject(msgspec.Struct, frozen=True):
    """A Job."""

    metadata: ObjectMeta
    spec: JobSpec = JobSpec()
    status: JobStatus = JobStatus()


class ContainerWaiting(WithMessage, frozen=True):
    """Why a container does not run, either yet or again."""

    reason: str = ""


class ContainerRunning(msgspec.Struct, frozen=True, rename="camel"):
    """Since when a container has been running."""

    started_at: datetime | None = None


class ContainerTerminated(msgspec.Struct, frozen=True, rename="camel"):
    """How a container ended. `message` stays whole, since it may be a result. Nothing else keeps it."""

    exit_code: int
    reason: str = ""
    started_at: datetime | None = None
    finished_at: datetime | None = None
    message: str = ""


class ContainerState(msgspec.Struct, frozen=True):
    """One of the three, or none if nothing is known."""

    waiting: ContainerWaiting | None = None
    running: ContainerRunning | None = None
    terminated: ContainerTerminated | None = None


class ContainerStatus(msgspec.Struct, frozen=True, rename="camel"):
    """A container: its state, the end of its previous attempt, and the number of restarts."""

    name: str
    restart_count: int = 0
    state: ContainerState = ContainerState()
    last_state: ContainerState = ContainerState()
    image_id: str = msgspec.field(default="", name="imageID")
    started: bool = False  # it runs, and has passed its startup probe


class PodStatus(WithMessage, frozen=True, rename="camel"):
    """The state of a pod."""

    phase: str = "Pending"
    reason: str = ""
    start_time: datetime | None = None
    conditions: tuple[StatusCondition, ...] = ()
    container_statuses: tuple[ContainerStatus, ...] = ()
    init_container_statuses: tuple[ContainerStatus, ...] = ()

    @property
    def disruptions(self) -> list[StatusCondition]:
        """The conditions that say why the pod is being stopped, such as for an eviction."""
        return [each for each in self.conditions if each.type == "DisruptionTarget" and each.status == "True"]


class Container(msgspec.Struct, frozen=True, rename="camel"):
    """A container in a pod's specification. An init container with restart policy `Always` is a sidecar."""

    name: str
    restart_policy: str = ""


DEFAULT_SCHEDULER: Final = "default-scheduler"


class PodSpec(msgspec.Struct, frozen=True, rename="camel"):
    """The specification of a pod. Its status may list the containers in another order."""

    containers: tuple[Container, ...] = ()
    init_containers: tuple[Container, ...] = ()
    restart_policy: str = "Never"
    node_name: str = ""
    scheduler_name: str = DEFAULT_SCHEDULER
    scheduling_gates: tuple[SchedulingGate, ...] = ()

    @property
    def sidecars(self) -> set[str]:
        """The names of the init containers that go on running beside the others."""
        return {each.name for each in self.init_containers if each.restart_policy == "Always"}


class PodObject(msgspec.Struct, frozen=True):
    """A pod."""

    metadata: ObjectMeta
    spec: PodSpec = PodSpec()
    status: PodStatus = PodStatus()


class PodList(msgspec.Struct, frozen=True):
    """A list of pods."""

    items: tuple[PodObject, ...]


class InvolvedObject(msgspec.Struct, frozen=True, rename="camel"):
    """The object that an event is about."""

    uid: str = ""
    name: str = ""
    field_path: str = ""  # such as `spec.containers{main}`


class EventMeta(msgspec.Struct, frozen=True, gc=False):
    """The name of an event stays the same when it is repeated."""

    name: str = ""


class WarningEvent(WithMessage, frozen=True, rename="camel"):
    """An event that says why a pod was not created, does not start, or was stopped. It may have been repeated."""

    involved_object: InvolvedObject
    reason: str = ""
    last_timestamp: datetime | None = None
    first_timestamp: datetime | None = None
    count: int = 1
    metadata: EventMeta = EventMeta()


FAILED_CREATE_EVENTS: Final = "involvedObject.kind=Job,reason=FailedCreate"
"""Selects events of Jobs (kubernetes, pkg/controller, FailedCreatePodReason)."""

_FREQUENT_REASONS: Final = "Scheduled", "Pulled", "Created", "Started", "Unhealthy", "BackOff"

POD_EVENTS: Final = ",".join(
    ["involvedObject.kind=Pod", f"source!={DEFAULT_SCHEDULER}", *(f"reason!={each}" for each in _FREQUENT_REASONS)]
)
"""Selects the events of pods. A selector cannot list the wanted reasons, so it excludes frequent unwanted ones.

The default scheduler writes all that it says into the pod's status too.
"""
