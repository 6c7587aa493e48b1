"""The supervisor: tracks the runs to reconcile, the effects in flight, and their outcomes.

It combines the desired state (`Desired`), the observed state (`JobCache`) and the plan. It keeps at most one effect per
run in flight, retries temporary failures, and bounds the requests to the orchestrator. It writes no records: the
machine does that from the observations.
"""

from __future__ import annotations

import heapq
from collections.abc import Callable, Iterator, Mapping
from typing import Final

import msgspec

from slimjobs.core import ports
from slimjobs.core.decide.runs.observation import ObjectState
from slimjobs.core.supervisor.creation import PackedCreate, PlannedEffect
from slimjobs.core.supervisor.expiries import ExpiryQueue
from slimjobs.core.supervisor.foreign_jobs import ForeignJobs
from slimjobs.core.supervisor.job_cache import JobCache
from slimjobs.core.supervisor.obstacle_times import ObstacleTimes
from slimjobs.core.supervisor.output_reads import OutputReads
from slimjobs.core.supervisor.plan import Step, is_other_object, plan, pod_to_start
from slimjobs.eventlog.events.cluster import DefinitionDeclared, DefinitionRemoved
from slimjobs.eventlog.events.record import Record
from slimjobs.eventlog.events.runs import OutputKept, RunId
from slimjobs.eventlog.raft.splitmix import SplitMix64
from slimjobs.projections.runs.desired import Desired, DesiredPhase, DesiredRun
from slimjobs.projections.views import Why

MAX_CONCURRENT_EFFECTS = 32
MAX_CONCURRENT_EXPIRIES = 4
"""Half of the calls that the Kubernetes client makes at once, so that slow expiries do not delay runs."""

EXPIRY_GRACE_SECONDS = 5
"""How long after its run has left the lists an object may take to expire by itself."""

OUTPUT_WAIT_SECONDS = 10
"""How long a stop waits for the object's output to be kept. The output may disappear when the object is stopped."""

SIDECAR_CHECK_SECONDS = 2
"""`StopSidecars` is requested again if the watch has not shown its effect after this time."""

INITIAL_RETRY_SECONDS, MAX_RETRY_SECONDS = 1, 30

FAILURES_TO_REPORT = 3
"""After this many failures in a row, which take three seconds, an effect is reported as a problem of the service."""

_STEPS: Final = {
    PackedCreate: Step.CREATE,
    ports.Release: Step.RELEASE,
    ports.GiveUp: Step.GIVE_UP,
    ports.Stop: Step.STOP,
    ports.Expire: Step.EXPIRE,
    ports.Delete: Step.DELETE,
}


class EffectProgress(msgspec.Struct, gc=False):
    """The state of the effects for one run's object. `error` is why the last request failed."""

    in_flight: int | None = None
    accepted: Step | None = None
    accepted_uid: str = ""
    may_still_start: bool = False
    """The deletion or stop was accepted, but a container may still start until the object is gone."""
    failures: int = 0
    retry_at_ns: int = 0
    error: str = ""
    error_since_ms: int = -1
    rejected: str = ""
    stop_by_ns: int | None = None
    deleted_uid: str = ""
    """The uid of the object for which a `Delete` has been answered, even if the answer was `Missing`."""


_NO_PROGRESS = EffectProgress()


class RunLookup(msgspec.Struct, frozen=True):
    """Lookups in the state. Each returns None if the run is no longer in the phase that needs it."""

    creation: Callable[[RunId], PackedCreate | None]
    ttl_seconds: Callable[[RunId], int | None]
    object_name: Callable[[RunId], str | None]


class Supervisor:
    """Starts and retries effects on the leader. On a follower, it only keeps the desired state up to date.

    Most objects have ended and only wait for their TTL, so they are stored compactly. An expiry waits in `_expiries`
    until it is requested. Once it is accepted, `_expiring` keeps the object's uid, and its `EffectProgress` is dropped.

    `held_back`: the admitted runs that get no object while Jobs of a predecessor (see `foreign_jobs`) hold their slots,
    and why.
    """

    def __init__(self, desired: Desired, installation: str | None = None, *, stores_output: bool = False) -> None:
        self.desired = desired
        self._stores_output = stores_output
        self.cache = JobCache()
        self.obstacles = ObstacleTimes()
        self.declared_at: dict[str, int] = {}
        """When each definition last changed (Unix ms), if this node has read that record since its start."""
        self.foreign = ForeignJobs(installation)
        self.output_reads = OutputReads()
        self.held_back: Mapping[RunId, Why] = {}
        self._foreign_expiry: tuple[int, ports.Expire] | None = None
        self._progress: dict[RunId, EffectProgress] = {}
        self._expiring: dict[RunId, str] = {}
        self._expiries = ExpiryQueue()
        self._effects: dict[int, tuple[RunId, PlannedEffect]] = {}
        self._next_effect = self._first_of_term = 1
        self._dirty: dict[RunId, None] = dict.fromkeys(desired.runs)
        self._awaiting_capacity: dict[RunId, None] = {}
        self._retries: list[tuple[int, RunId]] = []
        self._failing: dict[RunId, str] = {}

    # Inputs ---------------------------------------------------------------------------------------------------------

    def commit(self, record: Record) -> None:
        """Apply a committed record to the desired state."""
        for run in self.desired.commit(record):
            self._note_change(run)
            if (progress := self._progress.get(run)) is not None:
                progress.failures, progress.retry_at_ns = 0, 0
                self._failing.pop(run, None)
        for event in record.events:
            if type(event) is DefinitionDeclared:
                self.declared_at[event.name] = record.at
            elif type(event) is DefinitionRemoved:
                self.declared_at.pop(event.name, None)
        if type(kept := record.events[0]) is OutputKept:  # always alone in its record
            self.output_reads.finish(kept.run, kept.attempt)
            self._note_change(kept.run)

    # Nothing is reconciled before the first list, and a node may replay a long log or wait out an outage until then.
    # If a forgotten run still has an object, that list shows it.
    def _note_change(self, run: RunId) -> None:
        self._dirty[run] = None
        if not self.cache.listed and self._forget_if_done(run):
            del self._dirty[run]

    def observe(self, cluster: str, observation: ports.Observation, predecessors: tuple[str, ...] = ()) -> None:
        """Apply an observation to the caches. See `ForeignJobs.observe`."""
        self.foreign.observe(cluster, observation, predecessors)
        for run in self.cache.observe(cluster, observation, self._bound):
            self._dirty[run] = None
        if isinstance(observation, ports.Listed):
            # An object may have been created and deleted before the list was made, and no event will report that. So
            # repeat its effect: the response shows whether it exists.
            for run in self.cache.unlisted:
                self._expiring.pop(run, None)
                if (progress := self._progress.get(run)) is not None:
                    progress.accepted = None

    def _bound(self) -> set[RunId]:
        return {run for run, desired in self.desired.runs.items() if desired.uid}

    def ended(self, effect_id: int, outcome: ports.Outcome, now_ns: int, now_ms: int) -> None:
        """Handle the outcome of an effect. One that this process did not start is ignored."""
        if self._foreign_expiry is not None and self._foreign_expiry[0] == effect_id:
            self.foreign.expiry_ended(self._foreign_expiry[1], outcome)
            self._foreign_expiry = None
        known = self._effects.pop(effect_id, None)
        if known is None:
            return
        run, effect = known
        progress = self._progress[run]
        progress.in_flight = None
        self._dirty[run] = None
        if effect_id < self._first_of_term:
            return  # from an earlier leadership: effects that are still needed are repeated
        if (failure := self._failure(effect, outcome)) is not None:
            self._schedule_retry(run, failure, now_ns, now_ms)
            return
        if isinstance(effect, ports.Delete):
            progress.deleted_uid = effect.uid
        match outcome:
            case ports.Rejected(detail):
                progress.rejected = detail
            case ports.Created(job) | ports.AlreadyExists(job):
                self.cache.on_response(job)
            case ports.Missing():
                if self._targets_cached_object(run, effect):
                    self.cache.on_missing(run)
            case ports.Accepted() if isinstance(effect, ports.Expire):
                self._expiring[run] = effect.uid
                del self._progress[run]
            case ports.Accepted() if isinstance(
                effect, ports.StopSidecars
            ):  # each attempt needs it, so only observations count
                self._pause(run, SIDECAR_CHECK_SECONDS, now_ns)
            case ports.Accepted() if isinstance(effect, ports.LiftGate):
                progress.accepted, progress.accepted_uid = Step.LIFT_GATE, effect.pod_uid
            case ports.Accepted() | ports.MayStillStart():
                progress.accepted = _STEPS[type(effect)]
                progress.may_still_start = isinstance(outcome, ports.MayStillStart)
                progress.accepted_uid = "" if isinstance(effect, PackedCreate) else effect.uid
        progress.failures, progress.error, progress.error_since_ms = 0, "", -1
        self._failing.pop(run, None)

    def _failure(self, effect: PlannedEffect, outcome: ports.Outcome) -> ports.Unavailable | None:
        """Why an effect must be tried again; None if its outcome is final."""
        match outcome:
            case ports.Unavailable():
                return outcome
            case ports.Rejected(detail) if not isinstance(effect, PackedCreate):
                return ports.Unavailable(detail)
            case ports.AlreadyExists(job) if not _is_ours(job, effect):
                return ports.Unavailable(f"'{job.name}' already exists and belongs to somebody else")
            case ports.AlreadyExists(job) if self.cache.has_another(job):
                return ports.Unavailable(f"it is not clear whose object '{job.name}' is")
        return None

    # Another object may have the same name, and a `Missing` for the effect's uid does not apply to that one.
    def _targets_cached_object(self, run: RunId, effect: PlannedEffect) -> bool:
        job = self.cache.get(run).job
        return job is None or isinstance(effect, PackedCreate) or job.uid == effect.uid

    def _schedule_retry(self, run: RunId, failure: ports.Unavailable, now_ns: int, now_ms: int) -> None:
        progress = self._progress[run]
        self._pause(run, _retry_seconds(run, progress.failures, failure.retry_after_seconds), now_ns)
        progress.failures += 1
        progress.error = failure.detail
        progress.error_since_ms = now_ms if progress.error_since_ms < 0 else progress.error_since_ms
        if progress.failures >= FAILURES_TO_REPORT:
            self._failing[run] = failure.detail

    def _pause(self, run: RunId, seconds: float, now_ns: int) -> None:
        progress = self._progress.setdefault(run, EffectProgress())
        progress.retry_at_ns = now_ns + int(seconds * 1_000_000_000)
        heapq.heappush(self._retries, (progress.retry_at_ns, run))

    # Reconciling ----------------------------------------------------------------------------------------------------

    def on_elected(self) -> None:
        """Start to lead: reconcile every desired run after the first list."""
        self.cache = JobCache()
        self._first_of_term = self._next_effect
        for progress in self._progress.values():
            progress.accepted, progress.rejected = None, ""
        self._expiring.clear()
        self._failing.clear()
        self._dirty.update(dict.fromkeys(self.desired.runs))

    def on_step_down(self) -> None:
        """Stop leading: drop the caches. Effects in flight still end here."""
        self.cache = JobCache()
        self.obstacles = ObstacleTimes()
        self._expiries = ExpiryQueue()
        self.foreign = ForeignJobs(self.foreign.installation)
        self.held_back = {}
        self.output_reads.clear()

    def reset(self, desired: Desired) -> None:
        """Replace the desired state after the state was rebuilt, and reconcile all runs in progress."""
        self.desired = desired
        self._dirty.update(dict.fromkeys([*self._progress, *self._expiring, *self._expiries, *self.output_reads.done]))

    def follow(self) -> None:
        """On a follower, forget the runs that are done. A new leader reconciles all runs anyway."""
        for run in self._dirty:
            self._forget_if_done(run)
        self._dirty.clear()

    def due(self, now_ns: int) -> Iterator[RunId]:
        """The runs to reconcile now, each once; then, while there is capacity, those that waited for it.

        It yields nothing before the first list, because existing objects would be created again. Start the effect of
        each run before you take the next.
        """
        if not self.cache.listed:
            return
        while self._retries and self._retries[0][0] <= now_ns:
            self._dirty[heapq.heappop(self._retries)[1]] = None
        runs = list(self._dirty)
        self._dirty.clear()
        yield from runs
        while self._awaiting_capacity and self.has_capacity:
            run = next(iter(self._awaiting_capacity))
            del self._awaiting_capacity[run]
            yield run

    @property
    def has_capacity(self) -> bool:
        """Whether another effect may be started."""
        return len(self._effects) < MAX_CONCURRENT_EFFECTS

    def requeue(self, run: RunId) -> None:
        """Return this run again at the next call of `due`."""
        self._dirty[run] = None

    def hold_back(self, runs: Mapping[RunId, Why]) -> None:
        """Replace the set of runs that get no object for now. Runs that are no longer in it are reconciled."""
        for run in self.held_back:
            if run not in runs:
                self._dirty[run] = None
        self.held_back = runs

    def start_foreign_expiry(self, now_ns: int, now_ms: int) -> tuple[int, PlannedEffect] | None:
        """Start to set the TTL of a Job that a predecessor has abandoned, if one is due."""
        effect = self.foreign.next_expiry(now_ns, now_ms) if self._may_expire_foreign else None
        if effect is None:
            return None
        self._foreign_expiry = self._next_effect, effect
        self._next_effect += 1
        return self._foreign_expiry

    # One at a time, since there may be thousands and nobody waits for them.
    @property
    def _may_expire_foreign(self) -> bool:
        return self._foreign_expiry is None and not self.cache.watch_error and not self.foreign.is_left_alone

    def next_due_ns(self) -> int | None:
        """When the next retry or expiry is due, on the monotonic clock."""
        if not self.cache.listed:
            return None
        due = [self._retries[0][0]] if self._retries else []
        if self.output_reads.next_due_ns is not None:
            due.append(self.output_reads.next_due_ns)
        if self._expiries.due_ns is not None and self._has_expiry_capacity:
            due.append(self._expiries.due_ns)
        if self.foreign.next_scan_ns is not None and self._may_expire_foreign:
            due.append(self.foreign.next_scan_ns)
        return min(due, default=None)

    def rejected(self, run: RunId) -> str:
        """Why the creation of a run's object was rejected permanently; empty if it was not."""
        progress = self._progress.get(run)
        return progress.rejected if progress is not None else ""

    def error(self, run: RunId) -> tuple[str, int]:
        """The error that blocks a run, or an empty string, and since when (Unix ms; -1 if unknown).

        This is why the last effect for it failed, or the orchestrator's message about an object that has not ended.
        """
        progress, job = self._progress.get(run, _NO_PROGRESS), self.cache.get(run).job
        if not (progress.error or self.cache.listed) and run in self.desired.runs:
            return self.cache.watch_error, -1
        if progress.error or job is None or job.phase in (ports.Phase.SUCCEEDED, ports.Phase.FAILED):
            return progress.error, progress.error_since_ms
        return job.detail or job.reason, -1

    @property
    def persistent_error(self) -> str:
        """The error of the effect that has kept failing for longest. Empty if there is none."""
        return next(iter(self._failing.values()), "")

    def deletion_accepted(self, run: RunId) -> bool:
        """Whether the orchestrator has confirmed that the run's object starts nothing more, or the object has ended."""
        desired, seen = self.desired.runs.get(run), self.cache.get(run)
        if desired is None or desired.phase is DesiredPhase.EXPIRES or seen.gone or is_other_object(desired, seen):
            return True
        progress = self._progress.get(run, _NO_PROGRESS)
        is_accepted = progress.accepted in (Step.DELETE, Step.STOP) and progress.accepted_uid == desired.uid
        return is_accepted and not progress.may_still_start

    def may_have_stored_output(self, run: RunId) -> bool:
        """Whether the runner may still store output of the run's vanished object.

        An object that expires by its TTL leaves its output behind, and only a `Delete` removes that.
        """
        desired, progress = self.desired.runs.get(run), self._progress.get(run, _NO_PROGRESS)
        is_gone = self._stores_output and self.cache.get(run).gone
        return is_gone and desired is not None and desired.uid != progress.deleted_uid

    def step(self, run: RunId, now_ns: int) -> Step:
        """The next step for a run; NOTHING while an effect is in flight or a retry is not due yet."""
        desired, seen = self.desired.runs.get(run), self.cache.get(run)
        progress = self._progress.get(run, _NO_PROGRESS)
        if progress.in_flight is not None:
            return Step.NOTHING
        if self._forget_if_done(run) or progress.retry_at_ns > now_ns:
            return Step.NOTHING
        if progress.rejected and desired is not None and desired.phase is DesiredPhase.EXISTS:
            return Step.NOTHING
        pod = pod_to_start(desired, seen)
        step = plan(desired, seen, self._accepted(run, _target_uid(desired, seen) if pod is None else pod.uid))
        if desired is not None and desired.phase is DesiredPhase.GONE and self.may_have_stored_output(run):
            step = Step.DELETE
        if step is Step.CREATE and run in self.held_back:
            step = Step.NOTHING
        if step in (Step.EXPIRE, Step.CHECK_ORPHAN) and self.output_reads.is_pending(run):
            step = Step.NOTHING
        if step is Step.STOP and self.output_reads.is_pending(run) and self._stop_by_ns(run, now_ns) > now_ns:
            step = Step.NOTHING
        if step is Step.NOTHING:
            self._failing.pop(run, None)  # a try that seemed to fail has worked after all
        return step

    def _stop_by_ns(self, run: RunId, now_ns: int) -> int:
        """The deadline for stopping an object even if its output has not been kept. The first call sets it."""
        progress = self._progress.setdefault(run, EffectProgress())
        if progress.stop_by_ns is None:
            progress.stop_by_ns = now_ns + OUTPUT_WAIT_SECONDS * 1_000_000_000
            heapq.heappush(self._retries, (progress.stop_by_ns, run))
        return progress.stop_by_ns

    def _accepted(self, run: RunId, uid: str) -> Step | None:
        """The last step that the orchestrator accepted, if it was about this object or pod."""
        progress = self._progress.get(run, _NO_PROGRESS)
        if progress.accepted is None:
            return Step.EXPIRE if self._expiring.get(run) == uid else None
        return progress.accepted if progress.accepted_uid == uid else None

    def _forget_if_done(self, run: RunId) -> bool:
        seen, progress = self.cache.get(run), self._progress.get(run, _NO_PROGRESS)
        if run in self.desired.runs or progress.in_flight is not None or not (seen.gone or seen.job is None):
            return False
        self._progress.pop(run, None)
        self._expiring.pop(run, None)
        self._failing.pop(run, None)
        self.output_reads.done.pop(run, None)
        self.cache.forget(run)
        return True

    def expire_later(self, run: RunId, lookup: RunLookup, now_ns: int) -> None:
        """Queue an object's expiry, unless an earlier leader has already set its TTL."""
        ttl, desired, job = lookup.ttl_seconds(run), self.desired.runs[run], self.cache.get(run).job
        if ttl is None:
            return
        if job is not None and job.ttl_seconds == ttl:
            self._progress.pop(run, None)
            self._failing.pop(run, None)
            self._expiring[run] = desired.uid
        else:
            self._expiries.add(run, ttl, now_ns)

    # A run's TTL counts from its pod's end, but its Job's TTL from the Job's completion, a second later. So nearly
    # every Job briefly outlives its run. Letting it expire saves a DELETE request.
    def leave_to_expire(self, run: RunId, now_ns: int) -> bool:
        """Delay, once, the deletion of an orphan whose TTL is set. Returns whether it was delayed."""
        job = self.cache.get(run).job
        if job is None or self._expiring.pop(run, None) != job.uid:
            return False
        self._pause(run, EXPIRY_GRACE_SECONDS, now_ns)
        return True

    def next_to_expire(self, now_ns: int) -> RunId | None:
        """The next run whose expiry is due, while there is capacity. Start it before you take the next."""
        return self._expiries.take(now_ns) if self._has_expiry_capacity else None

    @property
    def _has_expiry_capacity(self) -> bool:
        in_flight = sum(type(effect) is ports.Expire for _, effect in self._effects.values())
        return self.has_capacity and in_flight < MAX_CONCURRENT_EXPIRIES

    def start(self, run: RunId, step: Step, lookup: RunLookup, now_ns: int) -> tuple[int, PlannedEffect] | None:
        """Start a step. Returns its effect with a number, or None if it has to wait or is no longer needed."""
        if step is not Step.EXPIRE:
            self._expiries.postpone(now_ns)
        if not self.has_capacity:
            self._awaiting_capacity[run] = None
            return None
        effect = _effect(run, step, self.desired.runs.get(run), self.cache.get(run), lookup)
        if effect is None:
            return None
        effect_id, self._next_effect = self._next_effect, self._next_effect + 1
        self._effects[effect_id] = run, effect
        self._progress.setdefault(run, EffectProgress()).in_flight = effect_id
        return effect_id, effect


# Jitter spreads the retries of effects that failed together. It is derived from the run's id, which is random.
def _retry_seconds(run: RunId, failures: int, retry_after_seconds: float) -> float:
    """Exponential backoff, at least `retry_after_seconds`, plus up to 50 % jitter; 30 s at most."""
    base_seconds = max(INITIAL_RETRY_SECONDS << min(failures, 10), retry_after_seconds)
    jitter = SplitMix64(int.from_bytes(run) + failures).below(500) / 1000
    return min(base_seconds * (1 + jitter), MAX_RETRY_SECONDS)


def _target_uid(desired: DesiredRun | None, seen: ObjectState) -> str:
    """The uid that a step targets: the run's bound object, unless another object with its name was observed."""
    if desired is not None and not is_other_object(desired, seen):
        return desired.uid
    return seen.job.uid if seen.job is not None else ""


def _is_ours(job: ports.ObservedJob, effect: PlannedEffect) -> bool:
    return isinstance(effect, PackedCreate) and (job.run, job.cluster) == (effect.job.run, effect.job.cluster)


def _effect(
    run: RunId, step: Step, desired: DesiredRun | None, seen: ObjectState, lookup: RunLookup
) -> PlannedEffect | None:
    if step is Step.CREATE:
        return lookup.creation(run)
    uid = _target_uid(desired, seen)
    name = seen.job.name if seen.job is not None else lookup.object_name(run)
    if name is None or not uid:
        return None
    match step:
        case Step.RELEASE:
            return ports.Release(run, name, uid)
        case Step.LIFT_GATE if pod := pod_to_start(desired, seen):
            return ports.LiftGate(run, name, uid, pod.name, pod.uid)
        case Step.GIVE_UP:
            return ports.GiveUp(run, name, uid)
        case Step.STOP:
            return ports.Stop(run, name, uid)
        case Step.STOP_SIDECARS:
            return ports.StopSidecars(run, name, uid)
        case Step.EXPIRE:
            ttl = lookup.ttl_seconds(run)
            return None if ttl is None else ports.Expire(run, name, uid, ttl)
        case Step.DELETE:
            return ports.Delete(run, name, uid, has_expired=desired is None)
    return None
