"""A simulated orchestrator with the rules of the port: unique names, a uid for each object, suspended creation.

The world around it makes requests late and loses responses. This class checks the requests: at most one object of
a run is ever released, none after its deletion was acknowledged, and a job never has more active objects than its cap.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Collection

import msgspec

from slimjobs.core import ports
from slimjobs.core.supervisor.output_reads import OutputRead, ReadOutput
from slimjobs.eventlog.events.runs import RunId, job_object_name
from tests.simulation.checkers.invariants import CheckCounter, Invariant

FINAL = frozenset({ports.Phase.SUCCEEDED, ports.Phase.FAILED})


def output_of(run: RunId, attempt: int) -> bytes:
    """What a simulated attempt writes."""
    return f"attempt {attempt} of {run.hex()}\n".encode()


def has_exited(job: ports.ObservedJob) -> bool:
    """Whether the object's last attempt has exited with 0. Its phase may lag behind, but nothing of it executes."""
    return bool(job.attempts) and (job.attempts[-1].exit_code, job.attempts[-1].reason) == (0, "Completed")


class SimulatedWatch:
    """One node's watch: first the notice that a list begins, then the list, then every change since.

    Every other list shows the objects of the moment at which the node gets it. An object that was created and removed
    between the notice and that moment is never seen.
    """

    def __init__(self, number: int) -> None:
        self.number = number
        self.ahead: deque[ports.Observation] = deque([ports.Unobserved("")])
        self.listed = False
        self._lists = 0

    def lose(self) -> None:
        """Break the connection. The node is notified, and gets a new list."""
        self.ahead, self.listed = deque([ports.Unobserved("connection lost")]), False

    def on_change(self, observation: ports.Observation) -> None:
        """An object has changed."""
        if self.listed:
            self.ahead.append(observation)

    def next(self, objects: Collection[ports.ObservedJob]) -> ports.Observation:
        """The next observation for the node. `objects` are those that exist now."""
        observation = self.ahead.popleft()
        if isinstance(observation, ports.Unobserved):
            self._lists += 1
            self.listed = (self.number + self._lists) % 2 == 0
            self.ahead.append(ports.Listed(tuple(objects)))
        elif not self.listed:
            self.listed = True
            return ports.Listed(tuple(objects))
        return observation


class SimulatedOrchestrator:
    """Objects by name. `caps` are by job. No object of a run in `forbidden` may start any more.

    `released`: the uids of the released objects of each run. `foreign`: the uids of another cluster's objects.
    `stopped`: the runs for which a stop has arrived. `finished`: those whose job has exited with 0 before that.
    """

    def __init__(self, caps: dict[str, int]) -> None:
        self.objects: dict[str, ports.ObservedJob] = {}
        self.forbidden: set[RunId] = set()
        self.released: dict[RunId, set[str]] = {}
        self.foreign: set[str] = set()
        self.stopped: set[RunId] = set()
        self.finished: set[RunId] = set()
        self.checked = CheckCounter()
        self.watch: SimulatedWatch | None = None
        self.on_removal: Callable[[ports.ObservedJob], None] = lambda job: None
        self._caps = caps
        self._jobs: dict[str, str] = {}
        self._uids = 0

    def allow(self, name: str, cap: int) -> None:
        """Raise a cap. A lower one is ignored: it stops no active object, so the highest cap stays allowed."""
        self._caps[name] = max(cap, self._caps.get(name, 0))

    # Requests ---------------------------------------------------------------------------------------------------------

    def perform(self, effect: ports.Effect) -> ports.Outcome:
        """Perform an effect, as the Kubernetes API would."""
        if isinstance(effect, ports.Create):
            return self._create(effect.job)
        self.checked.count(Invariant.FOREIGN_OBJECTS)
        assert effect.uid not in self.foreign, f"{effect} is about an object of another cluster"
        job = self.objects.get(effect.name)
        if job is None or job.uid != effect.uid:
            return ports.Missing()
        if isinstance(effect, ports.Expire | ports.Delete):
            self.on_removal(job)
        if isinstance(effect, ports.Stop | ports.GiveUp | ports.Delete):
            self.stopped.add(job.run)
        match effect:
            case ports.Release():
                self._release(job)
            case ports.Expire(ttl_seconds=ttl_seconds):
                self._change(msgspec.structs.replace(job, ttl_seconds=ttl_seconds))
            case ports.GiveUp():
                self._give_up(job)
            case ports.Stop() if job.run[-1] % 2:  # as the process runner does; Kubernetes deletes it
                if job.phase not in {ports.Phase.RUNNING, *FINAL}:
                    self._change(msgspec.structs.replace(job, phase=ports.Phase.FAILED, reason="Stopped"))
            case ports.Delete() | ports.Stop():
                self._change(msgspec.structs.replace(job, ending=True))
        return ports.Accepted()

    def output(self, name: str, uid: str, attempt: int) -> bytes | None:
        """The output of an attempt; None if its object is gone."""
        job = self.objects.get(name)
        return None if job is None or job.uid != uid else output_of(job.run, attempt)

    def read_output(self, request: ReadOutput) -> OutputRead:
        """Carry out a machine's read."""
        output = self.output(request.name, request.uid, request.attempt)
        return OutputRead(request, error="it is gone") if output is None else OutputRead(request, output)

    def _create(self, requested: ports.Job) -> ports.Outcome:
        if (there := self.objects.get(requested.name)) is not None:
            return ports.AlreadyExists(there)
        job = ports.ObservedJob(
            requested.name, self._new_uid(), requested.cluster, requested.run, ports.Phase.SUSPENDED
        )
        self._jobs[requested.name] = self._queue_of(requested)
        self._change(job)
        return ports.Created(job)

    def add_foreign(self, job: str, run: RunId, cluster: str, phase: ports.Phase, **fields) -> ports.ObservedJob:
        """Add an object that another cluster has created."""
        foreign = ports.ObservedJob(job_object_name(job, run), self._new_uid(), cluster, run, phase, **fields)
        self._jobs[foreign.name] = cluster
        self._change(foreign)
        return foreign

    def _new_uid(self) -> str:
        self._uids += 1
        return f"uid-{self._uids}"

    def _release(self, job: ports.ObservedJob) -> None:
        if job.ending or job.phase is not ports.Phase.SUSPENDED:
            return
        self.checked.count(Invariant.ONE_RELEASE)
        assert job.run not in self.forbidden, "a run starts after its deletion or cancellation was acknowledged"
        uids = self.released.setdefault(job.run, set())
        uids.add(job.uid)
        assert len(uids) == 1, "two objects of one run were released"
        self._change(msgspec.structs.replace(job, phase=ports.Phase.PENDING))

    def _give_up(self, job: ports.ObservedJob) -> None:
        self.checked.count(Invariant.GIVEN_UP)
        if job.phase not in {ports.Phase.SUSPENDED, *FINAL}:
            self._change(msgspec.structs.replace(job, phase=ports.Phase.FAILED, reason="DeadlineExceeded"))

    # What happens by itself -------------------------------------------------------------------------------------------

    def moving(self) -> list[str]:
        """The objects that will change by themselves."""
        return [
            name
            for name, job in self.objects.items()
            if job.ending
            or (job.phase is not ports.Phase.SUSPENDED if job.phase not in FINAL else job.ttl_seconds is not None)
        ]

    def move(self, name: str, *, succeeds: bool = True) -> None:
        """Advance an object to its next phase, or remove it if it has ended."""
        job = self.objects[name]
        if job.ending or job.phase in FINAL:
            self.vanish(name)
        elif job.phase is ports.Phase.PENDING:
            self.checked.count(Invariant.CANCELLED)
            assert job.run not in self.forbidden, "an attempt starts after a deletion or cancellation was acknowledged"
            running = msgspec.structs.replace(job, phase=ports.Phase.RUNNING, attempts=(ports.ObservedAttempt(1, 1),))
            self._change(running)
        else:
            attempts = (ports.ObservedAttempt(1, 1, 2, 0 if succeeds else 1),)
            phase, reason = (ports.Phase.SUCCEEDED, "") if succeeds else (ports.Phase.FAILED, "BackoffLimitExceeded")
            self._change(msgspec.structs.replace(job, phase=phase, attempts=attempts, reason=reason))

    def vanish(self, name: str) -> None:
        """Remove an object: at the end of its deletion, when its time to live is over, or by hand."""
        job = self.objects.pop(name)
        self._publish(ports.Vanished(job))

    def _change(self, job: ports.ObservedJob) -> None:
        self.objects[job.name] = job
        if has_exited(job) and job.run not in self.stopped:
            self.finished.add(job.run)
        self._publish(ports.Changed(job))
        self._check_caps()

    def _check_caps(self) -> None:
        self.checked.count(Invariant.CAP)
        active = [each for each in self.objects.values() if each.phase not in {ports.Phase.SUSPENDED, *FINAL}]
        active = [each for each in active if not has_exited(each)]
        for name, cap in self._caps.items():
            assert sum(self._jobs[each.name] == name for each in active) <= cap, f"more of {name} than its cap"

    def _queue_of(self, requested: ports.Job) -> str:
        """The job whose cap counts for the run. Here every job has a definition of its own."""
        return requested.job

    # Watching ---------------------------------------------------------------------------------------------------------

    def begin_watch(self, number: int) -> None:
        """Start a new watch, which replaces the previous one."""
        self.watch = SimulatedWatch(number)

    def lose_watch(self) -> None:
        """Break the connection. The node is notified, and gets a new list."""
        if self.watch is not None:
            self.watch.lose()

    def next_observation(self) -> ports.Observation | None:
        """The next observation for the node, if there is one."""
        if self.watch is None or not self.watch.ahead:
            return None
        return self.watch.next(self.objects.values())

    def _publish(self, observation: ports.Observation) -> None:
        if self.watch is not None:
            self.watch.on_change(observation)
