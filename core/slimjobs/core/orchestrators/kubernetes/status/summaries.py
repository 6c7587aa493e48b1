"""The parts of a Job and of a pod that matter. `phases.py` reduces objects to these."""

from __future__ import annotations

from typing import Final

import msgspec

from slimjobs.core.orchestrators.kubernetes.status import attempts as kubernetes_attempts
from slimjobs.core.orchestrators.kubernetes.status.interruptions import NO_ENDING, Ending, Verdict
from slimjobs.core.ports import (
    SIDECARS_TO_STOP,
    ObservedResult,
    Obstacle,
    Phase,
    PodState,
)
from slimjobs.eventlog.events.runs import RunId


class PhaseStatus(msgspec.Struct, frozen=True, gc=False):
    """A phase, and the reason for it."""

    phase: Phase
    reason: str = ""
    detail: str = ""
    next_attempt_at_ms: int | None = None
    obstacle: Obstacle | None = None


class Owner(msgspec.Struct, frozen=True, gc=False):
    """The Job that an object belongs to, or is."""

    name: str
    uid: str
    cluster: str
    run: RunId
    installation: str = ""


class JobSummary(msgspec.Struct, frozen=True):
    """The parts of a Job that matter.

    `end` is the result in the Job's conditions. `blocked_reason` says why the Job may not create a pod. `retries` is
    how many failed pods it replaces. `ttl_seconds` is None until a TTL is set.

    `has_succeeded` means that the main container has succeeded and no other pod follows, although the Job will say
    `Failed` (see `sidecars.py`). With `has_failure_policy`, some failed pods may not count against `retries`.
    `wants_result` means that the job keeps results, and the run's end is not known to be in the log.
    """

    owner: Owner
    ending: bool
    suspended: bool
    end: PhaseStatus | None
    pods: kubernetes_attempts.PodCounts
    retries: int
    blocked_reason: PhaseStatus | None = None
    ttl_seconds: int | None = None
    ended_at_ms: int | None = None
    has_succeeded: bool = False
    has_failure_policy: bool = False
    wants_result: bool = False
    finishes_on_stop: bool = False
    has_gate: bool = False
    max_starts: int | None = None
    """As in `ObservedGates`; 0 if it wants no pod now."""
    counts_stops: bool = False
    """Whether the Job counts a pod as failed as soon as the pod is being deleted."""
    failed_pods: int = 0
    """How many pods it has counted as failed, if it `counts_stops`. Otherwise 0."""
    stops_its_pods: bool = False
    """Whether the Job fails because of its deadline or a container's restarts, and not because too many pods failed."""
    restart_limit: int | None = None
    """Its `backoffLimit` if it has `restartPolicy: OnFailure`, since restarts of containers then count against it."""


class PodSummary(msgspec.Struct, frozen=True):
    """The parts of a pod that matter. `terminated`: nothing of it runs, or ever will."""

    owner: Owner
    uid: str
    terminated: bool
    status: PhaseStatus
    attempts: kubernetes_attempts.PodAttempts
    result: ObservedResult | None = None
    ending: Ending = NO_ENDING
    kill_at_ms: int | None = None
    gated_name: str = ""
    """Its name, while it has our scheduling gate."""
    state: PodState | None = None
    """The pod's state for gating. None if the pod has ended, and the Job controller has processed that."""
    is_complete: bool = False
    """Kubernetes calls it `Succeeded`."""
    others: Ending = NO_ENDING
    """Like `ending`, for its other containers."""
    warning: str = ""
    """A warning from the pod's status, such as an eviction, to be shown if the run succeeds."""
    running: tuple[str, str] | None = None
    """The names of the pod and of its main container, while that runs."""
    has_exited_first: bool | None = False
    """Its attempt has succeeded before a stop or a deadline reached it. Its phase may still be `Running`.

    None if the pod was only seen while it was being deleted.
    """
    restarts: int = 0
    """How often its containers were restarted, including init containers and sidecars."""
    is_set_up: bool = False
    """It is known to have its volumes and its sandbox."""
    awaits_other_scheduler: bool = False
    """It has no machine yet, and names a scheduler that may not exist. Nothing would report that."""
    waits_unexplained: bool = False
    """It waits for a machine, and no scheduler has said why in its status."""

    @property
    def has_finished(self) -> bool:
        """Whether it has ended with the job's work done, as far as is known."""
        is_interrupted = self.ending.verdict is Verdict.INTERRUPTED
        return (self.is_complete and not is_interrupted) or self.status is ONLY_SIDECARS_FAILED


PENDING: Final = PhaseStatus(Phase.PENDING)

ONLY_SIDECARS_FAILED: Final = PhaseStatus(Phase.PENDING, SIDECARS_TO_STOP, "its own container has succeeded")
"""The status of a pod whose main container has succeeded. Its Job counts it as failed, but must not replace it."""
