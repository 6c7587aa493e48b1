"""Combines what is reported about Jobs and about pods into objects. Pure; `observer.py` feeds it.

The two watches are independent. A pod may be reported before its Job, and a Job may be gone while its pods still run.
So an object is shown once both lists are complete and its Job is known. It has vanished when its Job is gone and
nothing of it runs. If one watch lags behind, so that this cannot be decided, both are listed again.

An object whose end is certain can only be deleted, or get a warning. So only its last reported state is kept.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable

import msgspec

from slimjobs.core.orchestrators.kubernetes.objects import WarningEvent
from slimjobs.core.orchestrators.kubernetes.status import interruptions
from slimjobs.core.orchestrators.kubernetes.status.duplicates import NO_DUPLICATES, Duplicates
from slimjobs.core.orchestrators.kubernetes.status.numbering import AttemptLookup, AttemptStarts, without_log
from slimjobs.core.orchestrators.kubernetes.status.phases import FINAL, observed, removed
from slimjobs.core.orchestrators.kubernetes.status.scheduler_events import EarlyEvents, SchedulerEvent
from slimjobs.core.orchestrators.kubernetes.status.stop_warnings import with_stop
from slimjobs.core.orchestrators.kubernetes.status.summaries import JobSummary, PhaseStatus, PodSummary
from slimjobs.core.orchestrators.kubernetes.status.wait_events import WaitEvents
from slimjobs.core.ports import Changed, Listed, ObservedJob, Phase, PodState, Unobserved, Vanished
from slimjobs.core.redaction import NEVER_STARTED

Update = Changed | Vanished | Unobserved | None
"""The result of a change. `Unobserved`: only new lists can tell whether an object is gone, because its Job or one
of its pods was not reported yet.
"""

OnNewPod = Callable[[JobSummary, PodSummary], None]
"""Gets the state in which a pod was first seen, unless it had terminated, as soon as its Job is known."""


class _LiveObject(msgspec.Struct):
    """An object whose end is not certain yet, or of which something runs.

    `lost` is how many pods it had before the first of `pods`, known once all pods were listed. `starts` are the
    attempts that the log had then. `waits` say why no pod is created, or why the latest is not set up. `unlisted` is
    how many of its pods were gone at the last list. `stops` are the warnings that follow from events, each with the
    time of its latest.
    """

    job: JobSummary | None = None
    is_gone: bool = False
    pods: dict[str, PodSummary] = {}
    lost: int | None = None
    starts: AttemptStarts = {}
    waits: WaitEvents | None = None
    reported: ObservedJob | None = None
    unlisted: int = 0
    duplicates: Duplicates = NO_DUPLICATES
    stops: dict[str, int] = {}
    why_unstarted: str = ""
    """Why it was last waiting for its first attempt. Empty if one has started, or may have started unobserved."""
    unplaced: SchedulerEvent | None = None
    """The latest event about one of `pods` that no scheduler has placed."""
    new_pods: tuple[PodSummary, ...] = ()
    """The pods that are still to be passed to `OnNewPod`."""

    @property
    def blocked_reason(self) -> PhaseStatus | None:
        """What events say about its next pod."""
        status = None if self.waits is None else self.waits.status
        if status is None and self.unplaced is not None:
            return self.unplaced.status
        return status

    def is_unplaced(self, uid: str) -> bool:
        """Whether only an event can say why the pod with this uid has no machine."""
        pod = self.pods.get(uid)
        return pod is not None and pod.waits_unexplained and not pod.terminated

    @property
    def ungated(self) -> int:
        """The number of known pods, without those that wait behind their gate."""
        return sum(pod.state is not PodState.GATED for pod in self.pods.values())

    @property
    def has_running_pod(self) -> bool:
        return any(not pod.terminated for pod in self.pods.values())

    @property
    def knows_all_pods(self) -> bool:
        return self.job is not None and len(self.pods) + (self.lost or 0) >= self.job.pods.ever

    @property
    def lost_before(self) -> int:
        """The number of pods that were never observed."""
        terminated = sum(pod.terminated for pod in self.pods.values())
        return 0 if self.job is None else self.job.pods.lost(len(self.pods), terminated)

    @property
    def awaits_pod(self) -> bool:
        """Whether its Job has ended, but the watch of pods has yet to report one that the outcome depends on.

        Only the pod has the result. And only the pod shows whether a complete Job was interrupted.
        """
        job = self.job
        if job is None or self.is_gone or self.ungated + self.unlisted >= job.pods.ever:
            return False
        if job.wants_result:
            return job.end is not None or job.has_succeeded
        return job.end is not None and job.end.phase is Phase.SUCCEEDED

    @property
    def reportable_job(self) -> JobSummary | None:
        """The Job's summary. While the outcome depends on a pod that was not reported yet, its end is left out."""
        if self.job is None or not self.awaits_pod:
            return self.job
        return msgspec.structs.replace(self.job, end=None, has_succeeded=False)

    def with_cause_of_timeout(self, state: ObservedJob) -> ObservedJob:
        """Note why the object does not start, and add that to its timeout. By then the pod and its reason are gone."""
        is_stopping = self.job is None or self.job.stops_its_pods or self._are_all_pods_leaving
        if state.attempts or self.lost or self.starts:
            self.why_unstarted = ""
        elif state.phase not in FINAL and not is_stopping:
            cause = ": ".join(filter(None, (state.reason, state.detail)))
            self.why_unstarted = cause or "the orchestrator reported no reason"
        if state.reason != "DeadlineExceeded" or not self.why_unstarted or not self.knows_all_pods:
            return state
        return msgspec.structs.replace(state, detail=f"{state.detail}{NEVER_STARTED}{self.why_unstarted}")

    @property
    def _are_all_pods_leaving(self) -> bool:
        return bool(self.pods) and all(pod.terminated or pod.kill_at_ms is not None for pod in self.pods.values())

    def mark_gone(self) -> None:
        """The Job no longer exists."""
        self.is_gone = True
        if self.job is not None:
            self.job = msgspec.structs.replace(self.job, ending=True)


class ObjectCache:
    """The objects by uid. It survives a lost watch, so that attempts keep their numbers."""

    def __init__(self, attempt_starts: AttemptLookup = without_log, on_new_pod: OnNewPod = lambda *_: None) -> None:
        self._attempt_starts = attempt_starts
        self._on_new_pod = on_new_pod
        self._early_events = EarlyEvents()
        self._live: dict[str, _LiveObject] = {}
        self._ended: dict[str, ObservedJob] = {}
        self._setting_up: dict[str, str] = {}
        self._is_listed = False

    @property
    def live(self) -> int:
        """The number of objects that may still change."""
        return len(self._live)

    @property
    def ended(self) -> int:
        """The number of objects of which only the last state is kept."""
        return len(self._ended)

    def awaits_pod(self, uid: str) -> bool:
        """Whether the end of this object is held back until one of its pods is reported, or until the next lists."""
        return uid in self._live and self._live[uid].awaits_pod

    def running_container(self, uid: str, attempt: int | None) -> tuple[str, str] | None:
        """The names of the pod and the container in which this attempt runs. None unless exactly one does."""
        live = self._live.get(uid)
        if live is None or live.reported is None or not live.reported.attempts:
            return None
        last = live.reported.attempts[-1]
        running = [pod.running for pod in live.pods.values() if pod.running and not pod.terminated]
        return running[0] if len(running) == 1 and (last.number, last.ended_at_ms) == (attempt, None) else None

    # Lists ----------------------------------------------------------------------------------------------------------

    def replace_jobs(self, jobs: Iterable[JobSummary | ObservedJob]) -> None:
        """Apply a complete list of Jobs. An `ObservedJob` is one that has ended, and whose pods do not matter."""
        self._is_listed = False
        listed_uids: set[str] = set()
        for job in jobs:
            if isinstance(job, ObservedJob):
                listed_uids.add(job.uid)
                self._live.pop(job.uid, None)
                self._ended[job.uid] = job
            else:
                listed_uids.add(job.owner.uid)
                self.put_job(job)
        for uid in self._ended.keys() - listed_uids:
            del self._ended[uid]
        for uid in self._live.keys() - listed_uids:
            self._live[uid].mark_gone()

    def deduplicate(self, ended: ObservedJob) -> ObservedJob:
        """Return the cached instance if it equals `ended`, so that a new list does not hold a second copy."""
        kept = self._ended.get(ended.uid)
        return kept if kept is not None and kept == ended else ended

    def replace_pods(self, pods: Iterable[PodSummary], now_ms: int) -> None:
        """Apply a complete list of pods."""
        self._is_listed = False
        self._setting_up.clear()
        listed_uids: set[str] = set()
        for pod in pods:
            listed_uids.add(pod.uid)
            self.put_pod(pod)
        for live in self._live.values():
            for missing in [pod for pod in live.pods.values() if pod.uid not in listed_uids]:
                if not missing.terminated:
                    live.pods[missing.uid] = removed(missing, now_ms)
                    live.why_unstarted = ""
                elif missing.state is PodState.ACTIVE:
                    live.pods[missing.uid] = msgspec.structs.replace(missing, state=None)

    def listed(self) -> Listed:
        """All objects, after both lists were applied: the Jobs, and deleted ones of which something still runs."""
        self._is_listed = True
        for uid, live in list(self._live.items()):
            if live.job is None:
                live.mark_gone()
            if live.is_gone and not live.has_running_pod:
                del self._live[uid]
                continue
            if live.lost is None:
                owner = (live.job or next(iter(live.pods.values()))).owner
                live.lost, live.starts = live.lost_before, self._attempt_starts(owner.run)
            # A pod that the list lacks may have been created after it. It is surely gone only if its Job has ended.
            live.unlisted = live.lost_before
            if live.job is not None and live.awaits_pod:
                live.unlisted = live.job.pods.ever - live.ungated
            self._report(uid, live)
        reported = (live.reported for live in self._live.values())
        return Listed((*self._ended.values(), *(job for job in reported if job is not None)))

    # Changes --------------------------------------------------------------------------------------------------------

    def put_job(self, job: JobSummary) -> Changed | None:
        """A Job appeared or changed."""
        uid = job.owner.uid
        if (ended := self._ended.get(uid)) is not None:
            # Report a new TTL, so that we do not overwrite one that another cluster has just set on its own Job.
            ttl_seconds = job.ttl_seconds if ended.installation or ended.result else ended.ttl_seconds
            if (ended.ending, ended.ttl_seconds) == (job.ending, ttl_seconds):
                return None
            result = ended.result if job.wants_result else None
            self._ended[uid] = msgspec.structs.replace(ended, ending=job.ending, ttl_seconds=ttl_seconds, result=result)
            return Changed(self._ended[uid])
        live = self._live.setdefault(uid, _LiveObject())
        live.job, live.is_gone = job, False
        return self._report(uid, live)

    def remove_job(self, job: JobSummary) -> Update:
        """A Job was deleted. `job` is its last state."""
        uid = job.owner.uid
        if (ended := self._ended.pop(uid, None)) is not None:
            return Vanished(msgspec.structs.replace(ended, ending=True))
        live = self._live.setdefault(uid, _LiveObject())
        live.job = job
        live.mark_gone()
        return self._report_or_vanish(uid, live)

    def put_pod(self, pod: PodSummary) -> Update:
        """A pod appeared or changed."""
        uid = pod.owner.uid
        self._setting_up.pop(pod.uid, None)
        if uid in self._ended:
            return None
        if not (pod.terminated or pod.is_set_up):
            self._setting_up[pod.uid] = uid
        live = self._live.setdefault(uid, _LiveObject())
        before = live.pods.get(pod.uid)
        if before is None or (before.terminated, before.is_set_up) != (pod.terminated, pod.is_set_up):
            live.waits = None
        if before is None and not pod.terminated:
            live.new_pods += (pod,)
            live.unplaced = self._early_events.take(pod.uid) or live.unplaced
        if before is not None:
            ending = interruptions.combined(before.ending, pod.ending)
            others = interruptions.combined(before.others, pod.others)
            has_exited_first = pod.has_exited_first
            if has_exited_first is None or (before.has_exited_first and pod.kill_at_ms is not None):
                has_exited_first = before.has_exited_first  # a deletion does not change the order
            pod = msgspec.structs.replace(pod, ending=ending, others=others, has_exited_first=has_exited_first)
        live.pods[pod.uid] = pod
        return self._report_or_vanish(uid, live)

    def on_pod_rejected(self, uid: str, reason: str, first_ms: int, at_ms: int) -> Changed | None:
        """No pod is created for a Job, for this reason. Ignored if that was reported before the latest pod."""
        live = self._live.get(uid)
        if live is None or live.job is None or live.has_running_pod:
            return None
        if any(pod.attempts.created_at_ms > at_ms for pod in live.pods.values()):
            return None
        live.waits = live.waits or WaitEvents()
        live.waits.on_refusal(reason, first_ms)
        return self._report(uid, live)

    def on_pod_stopped(self, uid: str, warning: str, at_ms: int) -> Changed | None:
        """The kubelet has stopped a pod of this Job, or one of its containers."""
        if (ended := self._ended.get(uid)) is not None:
            self._ended[uid] = warned = with_stop(ended, warning, at_ms)
            return None if warned is ended else Changed(warned)
        if (live := self._live.get(uid)) is None:
            return None
        live.stops[warning] = max(at_ms, live.stops.get(warning, at_ms))
        return self._report(uid, live)

    def setting_up(self, pod: str) -> str | None:
        """The uid of the object that has the pod with this uid, if that pod may still lack a volume or its sandbox."""
        uid = self._setting_up.get(pod)
        return uid if uid in self._live else None

    def on_setup_event(self, event: WarningEvent, at_ms: int, now_ms: int) -> Changed | None:
        """A pod's volume or sandbox is not set up, or its image is being pulled."""
        if (uid := self.setting_up(event.involved_object.uid)) is None:
            return None
        live = self._live[uid]
        live.waits = live.waits or WaitEvents()
        live.waits.on_setup_event(event, at_ms)
        return self.expire_events(uid, now_ms)

    def note_scheduler_event(self, event: WarningEvent, at_ms: int) -> str | None:
        """A scheduler has not placed a pod. Returns the uid of the object to `report`, if that may have changed."""
        noted = SchedulerEvent(event.involved_object.uid, at_ms, event.message)
        if (uid := self.setting_up(noted.pod)) is None:
            self._early_events.add(noted)
            return None
        live = self._live[uid]
        if not live.is_unplaced(noted.pod) or (live.unplaced is not None and live.unplaced.at_ms > at_ms):
            return None
        live.unplaced = noted
        return uid

    def report(self, uid: str) -> Changed | None:
        """The object's state, if it has changed since the last report."""
        return self._report(uid, self._live[uid]) if uid in self._live else None

    def with_expiring_events(self) -> list[str]:
        """The uids of the objects with an event that holds only while it is repeated."""
        return [uid for uid, live in self._live.items() if live.waits is not None and live.waits.may_expire]

    def expire_events(self, uid: str, now_ms: int) -> Changed | None:
        """Forget the object's events that have not been repeated in time, and report what remains."""
        live = self._live.get(uid)
        if live is None or live.waits is None:
            return None
        live.waits.expire(now_ms)
        return self._report(uid, live)

    def remove_pod(self, pod: PodSummary, now_ms: int) -> Update:
        """A pod was deleted. `pod` is its last state."""
        uid = pod.owner.uid
        change = self.put_pod(removed(pod, now_ms))
        live = self._live.get(uid)
        if live is not None and live.job is None and not live.has_running_pod:
            del self._live[uid]
        return change

    def _report_or_vanish(self, uid: str, live: _LiveObject) -> Update:
        changed = self._report(uid, live)
        if not live.is_gone or live.has_running_pod or live.reported is None:
            return changed
        if live.reported.phase not in FINAL and not live.knows_all_pods:
            return Unobserved("")
        self._live.pop(uid, None)
        self._ended.pop(uid, None)
        return Vanished(live.reported)

    def _report(self, uid: str, live: _LiveObject) -> Changed | None:
        """Return the object's state if it has changed since the last report.

        Once the object has ended for certain, only that state is kept, and its Job and pods are forgotten.
        """
        before = live.reported
        if not self._is_listed or (live.job is None and not live.is_gone):
            return None
        if live.job is not None:
            for pod in live.new_pods:
                self._on_new_pod(live.job, pod)
            live.new_pods = ()
        if live.unplaced is not None and not live.is_unplaced(live.unplaced.pod):
            live.unplaced = None
        pods = list(live.pods.values())
        live.duplicates = live.duplicates.updated(pods)
        state = observed(live.reportable_job, pods, live.lost or 0, live.blocked_reason, live.starts, live.duplicates)
        state = live.with_cause_of_timeout(state)
        if before is not None and before.phase in FINAL:
            state = msgspec.structs.replace(state, phase=before.phase, reason=before.reason, detail=before.detail)
        for warning, at_ms in live.stops.items():
            state = with_stop(state, warning, at_ms)
        live.reported = state
        if state.phase in FINAL and live.knows_all_pods and not live.has_running_pod:
            del self._live[uid]
            self._ended[uid] = state
        return None if state == before else Changed(state)
