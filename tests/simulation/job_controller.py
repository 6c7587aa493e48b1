"""A Job controller that creates two pods for one attempt, and later deletes either without counting it.

Pods are also evicted. By its `podReplacementPolicy`, a Job then creates a replacement while the pod still terminates.
Only Jobs with a scheduling gate have single pods here. In the others, a duplicate shows as the Job's warning.
"""

from __future__ import annotations

import enum
from random import Random

import msgspec
from msgspec.structs import replace

from slimjobs.core import ports
from slimjobs.core.orchestrators.kubernetes.runs.manifest import manifest
from slimjobs.eventlog.events import runs
from slimjobs.eventlog.events.record import Record
from tests.simulation.checkers.invariants import Invariant
from tests.simulation.engine.orchestrator import has_exited
from tests.simulation.server import FaultyOrchestrator, is_active


class Pod(enum.Enum):
    GATED = enum.auto()
    LIFTED = enum.auto()
    RUNNING = enum.auto()
    EVICTED = enum.auto()


KILL_AT_MS = 1 << 50  # no simulated pod outlasts its grace period
LATE_WARNING = "the kubelet stopped it"
LATEST_EVENTS_KEPT = 56  # a warning that is older is recorded again
ATTEMPT_EVENTS = runs.PodChosen | runs.AttemptStarted | runs.AttemptEnded | runs.ImageNotPulled | runs.ImageWaitEnded


class GatedJob(msgspec.Struct):
    """`unused`: pods that were seen to be deleted before they were scheduled."""

    max_starts: int
    replaces_terminating: bool
    starts: int = 0
    failed: int = 0
    pods: dict[str, Pod] = {}
    unused: list[str] = []

    @property
    def wanted_pods(self) -> int:
        """How many pods the controller lets exist, including an evicted one."""
        is_replaced = self.replaces_terminating and Pod.EVICTED in self.pods.values() and self.failed < self.max_starts
        return 1 + is_replaced

    def observed(self) -> ports.ObservedGates | None:
        states = dict.fromkeys(self.unused, ports.PodState.UNUSED)
        for uid, pod in self.pods.items():
            states[uid] = ports.PodState.GATED if pod is Pod.GATED else ports.PodState.ACTIVE
        pods = tuple(ports.ObservedPod(uid, state, uid) for uid, state in states.items())
        return ports.ObservedGates(pods, self.max_starts) if Pod.GATED in self.pods.values() else None


class JobController(FaultyOrchestrator):
    """`duplicates` and `evictions`: the shares of steps in which a Job gets a second pod, or its pod is stopped."""

    def __init__(self, caps: dict[str, int], random: Random) -> None:
        super().__init__(caps, random)
        self.duplicates = self.evictions = 0.0
        self._gated: dict[str, GatedJob] = {}
        self._chosen: set[str] = set()
        self._stopping: set[runs.RunId] = set()
        self._lacking_warning: set[runs.RunId] = set()
        self._events_since_warning: dict[runs.RunId, int] = {}
        self._reported_late: set[runs.RunId] = set()
        self._finished: set[runs.RunId] = set()

    def read(self, record: Record) -> None:
        """Check a committed record."""
        for event in record.events:
            if isinstance(event, ATTEMPT_EVENTS) and event.run in self._events_since_warning:
                self._events_since_warning[event.run] += 1
            match event:
                case runs.RunStopping(run) | runs.ImageGivenUp(run):
                    self._stopping.add(run)
                case runs.PodChosen(run, uid):
                    self.checked.count(Invariant.ONE_POD)
                    assert run not in self._stopping, "a pod is chosen for a run that is being stopped"
                    self._chosen.add(uid)
                case runs.RunWarned(run, detail) if detail == LATE_WARNING:
                    self.checked.count(Invariant.STOPPED_POD)
                    assert run in self._reported_late, "a run is warned twice, or without a cause"
                    self._reported_late.remove(run)
                case runs.RunWarned(run):
                    self.checked.count(Invariant.ONE_POD)
                    is_dropped = self._events_since_warning.get(run, 0) >= LATEST_EVENTS_KEPT
                    assert run in self._lacking_warning or is_dropped, "a run is warned twice, or without a cause"
                    self._lacking_warning.discard(run)
                    self._events_since_warning[run] = 0
                case runs.RunSucceeded(run) if run in self._lacking_warning:
                    self.checked.count(Invariant.ONE_POD)
                    raise AssertionError("a run with two pods succeeds without a warning")

    def end_faults(self) -> None:
        super().end_faults()
        self.duplicates = self.evictions = 0.0

    def perform(self, effect: ports.Effect) -> ports.Outcome:
        if isinstance(effect, ports.LiftGate):
            self._lift(effect)
            return ports.Accepted()
        if isinstance(effect, ports.Stop) and effect.uid in self._gated:
            self.delete_by_hand(effect.name)
            return ports.Accepted()
        outcome = super().perform(effect)
        if isinstance(outcome, ports.Created) and effect.job.gates_pods:
            spec = manifest(effect.job)["spec"]
            replaces_terminating = spec["podReplacementPolicy"] == "TerminatingOrFailed"
            self._gated[outcome.job.uid] = GatedJob(spec["backoffLimit"] + 1, replaces_terminating)
        return outcome

    def _lift(self, effect: ports.LiftGate) -> None:
        self.checked.count(Invariant.ONE_POD)
        assert effect.pod_uid in self._chosen, "a gate is lifted before the choice of its pod is committed"
        gated = self._gated.get(effect.uid)
        if gated is not None and gated.pods.get(effect.pod_uid) is Pod.GATED:
            assert set(gated.pods.values()) == {Pod.GATED}, "two pods of one run may run side by side"
            assert effect.run not in self._finished, "a replacement repeats work that was done"
            gated.pods[effect.pod_uid] = Pod.LIFTED
            self._change(self.objects[effect.name])

    def moving(self) -> list[str]:
        def only_waits(job: ports.ObservedJob) -> bool:
            return job.gates is not None and len(self._gated[job.uid].pods) == 1 and not self.duplicates

        return [name for name in super().moving() if not only_waits(self.objects[name])]

    def move(self, name: str, *, succeeds: bool = True) -> None:
        job = self.objects[name]
        is_duplicated = self._happens(self.duplicates)
        if is_active(job) and has_exited(job):
            super().move(name, succeeds=succeeds)
        elif job.uid in self._gated and is_active(job) and not job.ending:
            self._move_pods(job, self._gated[job.uid], is_duplicated=is_duplicated, succeeds=succeeds)
        elif is_duplicated and job.phase is ports.Phase.RUNNING and not (job.ending or job.warning):
            self._lacking_warning.add(job.run)
            self._change(replace(job, warning="two pods ran"))
        elif job.phase is ports.Phase.SUCCEEDED and not (job.ending or job.warning) and self._happens(self.evictions):
            self._reported_late.add(job.run)
            self._change(replace(job, warning=LATE_WARNING))
        else:
            super().move(name, succeeds=succeeds)

    def _happens(self, share: float) -> bool:
        return share > 0 and self._random.random() < share

    def _move_pods(self, job: ports.ObservedJob, gated: GatedJob, *, is_duplicated: bool, succeeds: bool) -> None:
        if len(gated.pods) < gated.wanted_pods + is_duplicated:
            gated.pods[self._new_uid()] = Pod.GATED
            self._change(job)
            return
        uid, pod = self._random.choice(list(gated.pods.items()))
        if pod is Pod.EVICTED:
            self._end_evicted(job, gated, uid)
        elif len(gated.pods) > gated.wanted_pods and self._random.random() < 0.6:
            self._delete_pod(job, gated, uid)
        elif pod is Pod.RUNNING and self._happens(self.evictions):
            gated.pods[uid] = Pod.EVICTED
            gated.failed += 1
            self._change(replace(job, kill_at_ms=KILL_AT_MS))
        elif pod is not Pod.GATED:
            super().move(job.name, succeeds=succeeds)
            if pod is Pod.LIFTED and self.objects[job.name].phase is ports.Phase.RUNNING:
                gated.pods[uid] = Pod.RUNNING
                gated.starts += 1
                self.checked.count(Invariant.ONE_POD)
                assert gated.starts <= gated.max_starts, "more pods start than BackoffLimit allows"

    def _end_evicted(self, job: ports.ObservedJob, gated: GatedJob, uid: str) -> None:
        """Its program has exited with 0 before the stop, or exits now with 0 or 143."""
        self.checked.count(Invariant.STOPPED_POD)
        del gated.pods[uid]
        code, reason = self._random.choice([(0, "Completed"), (0, runs.INTERRUPTED), (143, "Error")])
        ended = replace(job.attempts[-1], ended_at_ms=2, exit_code=code, reason=reason)
        job = replace(job, attempts=(*job.attempts[:-1], ended), kill_at_ms=None)
        if reason == "Completed":
            self._finished.add(job.run)
            self._change(replace(job, phase=ports.Phase.SUCCEEDED))
        elif gated.failed < gated.max_starts and (code or gated.replaces_terminating):
            self._change(replace(job, phase=ports.Phase.PENDING))
        else:
            assert gated.failed == gated.max_starts, "an eviction fails a gated run that has attempts left"
            self._change(replace(job, phase=ports.Phase.FAILED, reason="BackoffLimitExceeded" if code else reason))

    def _delete_pod(self, job: ports.ObservedJob, gated: GatedJob, uid: str) -> None:
        pod = gated.pods.pop(uid)
        if pod is Pod.RUNNING:
            stopped = replace(job.attempts[-1], ended_at_ms=2, exit_code=143, reason="Error")
            job = replace(job, attempts=(*job.attempts[:-1], stopped))
        elif self._random.random() < 0.8:
            gated.unused.append(uid)
        self._change(job if pod is Pod.GATED else replace(job, phase=ports.Phase.PENDING))

    def vanish(self, name: str) -> None:
        self._gated.pop(self.objects[name].uid, None)
        super().vanish(name)

    def _change(self, job: ports.ObservedJob) -> None:
        if (gated := self._gated.get(job.uid)) is not None:
            wants_pod = is_active(job) and not (job.ending or has_exited(job))
            job = replace(job, gates=gated.observed() if wants_pod else None)
        super()._change(job)
