"""The orchestrator of the simulation, with the faults of a real one.

It keeps the rules of `SharedOrchestrator`. But other clusters take names, pods fail, hang and are lost, and a watch may
skip versions of an object.
"""

from __future__ import annotations

from collections.abc import Callable
from random import Random

import msgspec

from slimjobs.core import ports
from slimjobs.eventlog.events.definitions import Definition
from slimjobs.eventlog.events.runs import INTERRUPTED, RunId
from tests.simulation.checkers.invariants import Invariant
from tests.simulation.engine.orchestrator import FINAL, has_exited
from tests.simulation.engine.shared_orchestrator import SharedOrchestrator

ANOTHER_CLUSTER = "another-cluster"
INSTALLATION = "simulated"
LONG_AGO_MS = 1_600_000_000_000
LAGGING_SHARE = 0.7
"""How many successes show in the container before they do in the pod's phase. A watch may see both at once."""


def is_active(job: ports.ObservedJob) -> bool:
    return job.phase is not ports.Phase.SUSPENDED and job.phase not in FINAL


def stuck_seconds(run: RunId, definition: Definition) -> int:
    """How long a run holds its slot without starting. One in eight awaits its start deadline, even after the faults."""
    return (definition.start_deadline_seconds or 0) if sum(run) % 8 == 0 else 0


class FaultyOrchestrator(SharedOrchestrator):
    """`hanging` objects make no progress. `retries`, `lost_pods` and `image_failures` are shares of all steps.

    `holds_slot` and `queue_of` give what the log says of a run. `left_behind`: the job name of each object that
    was there before this cluster was founded. `interrupted`: the runs whose exit with 0 was no success after all.
    """

    def __init__(self, caps: dict[str, int], random: Random) -> None:
        super().__init__(caps)
        self.hanging: set[str] = set()
        self._unstartable: set[RunId] = set()
        self.retries = 0.0
        self.lost_pods = 0.0
        self.image_failures = 0.0
        self.holds_slot: Callable[[RunId], bool] = lambda run: True
        self.queue_of: Callable[[RunId], str] = lambda run: ""
        self.left_behind: dict[str, str] = {}
        self.interrupted: set[RunId] = set()
        self.on_exit: Callable[[RunId], None] = lambda run: None
        self._random = random

    # Objects from before a lost log -----------------------------------------------------------------------------------

    def perform(self, effect: ports.Effect) -> ports.Outcome:
        """Of these objects, only a long-finished one of the predecessor may be changed, and only its TTL."""
        if not isinstance(effect, ports.Expire) or effect.name not in self.left_behind:
            return super().perform(effect)
        if (job := self.objects.get(effect.name)) is None:
            return ports.Missing()
        self.checked.count(Invariant.PREDECESSOR)
        assert (job.installation, job.ended_at_ms) == (INSTALLATION, LONG_AGO_MS), f"{job} gets a TTL"
        self._change(msgspec.structs.replace(job, ttl_seconds=effect.ttl_seconds))
        return ports.Accepted()

    def _release(self, job: ports.ObservedJob) -> None:
        super()._release(job)
        if job.ending or job.phase is not ports.Phase.SUSPENDED:
            return
        queue, active = self._jobs[job.name], list(filter(is_active, self.objects.values()))
        old = sum(each.installation == INSTALLATION and self.left_behind[each.name] == queue for each in active)
        if old:
            self.checked.count(Invariant.PREDECESSOR)
            own = sum(self._jobs[each.name] == queue and not has_exited(each) for each in active)
            assert own + old <= self._caps[queue], f"{job.name} starts above the cap, beside {old} of the predecessor"

    def finish_foreign(self, name: str, at_ms: int) -> None:
        """Let an object of another cluster succeed."""
        self._change(msgspec.structs.replace(self.objects[name], phase=ports.Phase.SUCCEEDED, ended_at_ms=at_ms))

    # Progress of objects ----------------------------------------------------------------------------------------------

    def moving(self) -> list[str]:
        """The names of the objects that will change by themselves."""
        names = (name for name in super().moving() if name not in self.hanging and not self._is_foreign(name))
        return [name for name in names if self.objects[name].ending or self.objects[name].run not in self._unstartable]

    def _create(self, requested: ports.Job) -> ports.Outcome:
        if stuck_seconds(requested.run, requested.definition):
            self._unstartable.add(requested.run)
        return super()._create(requested)

    def move(self, name: str, *, succeeds: bool = True) -> None:
        """Let an object take its next step, or only its pods."""
        job = self.objects[name]
        if job.ending or job.phase in FINAL:
            super().move(name, succeeds=succeeds)
        elif has_exited(job):
            self._end_pod(job)
        elif job.phase is ports.Phase.PENDING and self._random.random() < self.image_failures:
            self._change(msgspec.structs.replace(job, phase=ports.Phase.WAITING_FOR_IMAGE, detail="ImagePullBackOff"))
        elif job.phase in (ports.Phase.PENDING, ports.Phase.WAITING_FOR_IMAGE):
            self._change(msgspec.structs.replace(job, phase=ports.Phase.RUNNING, attempts=_another(job.attempts, 1)))
        elif self._random.random() < self.retries:
            self._change(msgspec.structs.replace(job, attempts=_another(_ended(job.attempts, 1, "Error"), 1)))
        elif self._random.random() < self.lost_pods:
            self._change(msgspec.structs.replace(job, attempts=_another(job.attempts[:-1], 2)))
        elif succeeds and job.run not in self.stopped and self._random.random() < LAGGING_SHARE:
            attempts, has_finished = _ended(job.attempts, 0, "Completed"), self._random.choice([True, True, None])
            self._change(msgspec.structs.replace(job, attempts=attempts, has_finished=has_finished))
            self.on_exit(job.run)
        else:
            phase, reason = (ports.Phase.SUCCEEDED, "") if succeeds else (ports.Phase.FAILED, "BackoffLimitExceeded")
            attempts = _ended(job.attempts, 0 if succeeds else 1, "")
            self._change(msgspec.structs.replace(job, phase=phase, attempts=attempts, reason=reason))

    def _end_pod(self, job: ports.ObservedJob) -> None:
        """Let the phase follow the container. Meanwhile its deadline may have passed, or its machine been shut down."""
        match self._random.choices(["", "DeadlineExceeded", INTERRUPTED], [18, 1, 1]):
            case [""]:
                job = msgspec.structs.replace(job, phase=ports.Phase.SUCCEEDED)
            case ["DeadlineExceeded" as reason]:
                warning = "" if job.has_finished else "the order of its exit and its deletion is not known"
                attempts = (*job.attempts[:-1], msgspec.structs.replace(job.attempts[-1], warning=warning))
                job = msgspec.structs.replace(job, phase=ports.Phase.FAILED, reason=reason, attempts=attempts)
            case [reason]:
                self.interrupted.add(job.run)
                attempts = _ended(job.attempts, 0, reason)
                job = msgspec.structs.replace(
                    job, phase=ports.Phase.FAILED, reason=reason, attempts=attempts, has_finished=False
                )
        self._change(job)

    def end_faults(self) -> None:
        """End all faults of pods and watches."""
        self.hanging.clear()
        self.silent.clear()
        self.retries = self.lost_pods = self.image_failures = 0.0

    def _check_caps(self) -> None:
        super()._check_caps()
        for job in self.objects.values():
            if is_active(job) and not has_exited(job) and job.name not in self.left_behind:
                self.checked.count(Invariant.CAP)
                assert self.holds_slot(job.run), f"{job.name} is active, but the log gives it no slot"

    def _queue_of(self, requested: ports.Job) -> str:
        return self.queue_of(requested.run)

    # Interventions ----------------------------------------------------------------------------------------------------

    def delete_by_hand(self, name: str) -> None:
        """Delete an object from outside. It disappears once its pods have ended."""
        self._change(msgspec.structs.replace(self.objects[name], ending=True))

    def take_name(self, name: str, run: RunId) -> bool:
        """Another cluster, with a run of the same id, creates an object of this name. False if the name is taken."""
        if name in self.objects:
            return False
        foreign = ports.ObservedJob(name, self._new_uid(), ANOTHER_CLUSTER, run, ports.Phase.SUSPENDED)
        self._jobs[name] = ANOTHER_CLUSTER
        self.foreign.add(foreign.uid)
        self._change(foreign)
        return True

    def remove_foreign_jobs(self) -> None:
        for name in [name for name in self.objects if self._is_foreign(name) and name not in self.left_behind]:
            self.vanish(name)

    def _is_foreign(self, name: str) -> bool:
        return self.objects[name].uid in self.foreign

    def vanish(self, name: str) -> None:
        """An object disappears: at the end of its deletion, when its TTL is over, or by hand."""
        self.hanging.discard(name)
        super().vanish(name)

    # Watching ---------------------------------------------------------------------------------------------------------

    def skip(self, node: str) -> int:
        """Let a node's watch skip to the latest version of each object. Returns how many changes it missed."""
        watch = self.watches.get(node)
        if watch is None:
            return 0
        last = {_uid(each): number for number, each in enumerate(watch.ahead)}
        kept = [each for number, each in enumerate(watch.ahead) if last[_uid(each)] == number]
        missed = len(watch.ahead) - len(kept)
        watch.ahead.clear()
        watch.ahead.extend(kept)
        return missed


# Observations that are not about a single object are never skipped, so each gets a key of its own.
def _uid(observation: ports.Observation) -> str | int:
    return observation.job.uid if isinstance(observation, ports.Changed | ports.Vanished) else id(observation)


def _another(attempts: tuple[ports.ObservedAttempt, ...], step: int) -> tuple[ports.ObservedAttempt, ...]:
    number = attempts[-1].number + step if attempts else step
    return (*attempts[-2:], ports.ObservedAttempt(number, 1))


def _ended(attempts: tuple[ports.ObservedAttempt, ...], code: int, reason: str) -> tuple[ports.ObservedAttempt, ...]:
    last = msgspec.structs.replace(attempts[-1], ended_at_ms=2, exit_code=code, reason=reason)
    return (*attempts[:-1], last)
