"""The last observed state of each run's object, from the watch and from responses to requests.

A list shows the moment at which it began, so an object that was created later may be missing from it. Objects that
appeared since the list began are therefore kept.

A response may be ahead of the watch, which can then still report an older object of the same name. Only a newer object
proves that the cached one is gone. So until the watch has reported the object from the response, any other object of
that name counts as older. Pods of an older object may still run, if somebody deleted a Job and created it again without
waiting for them.
"""

from __future__ import annotations

from collections.abc import Callable

from slimjobs.core.decide.runs.observation import ObjectState
from slimjobs.core.ports import Changed, Listed, Observation, ObservedJob, Unobserved, Vanished
from slimjobs.eventlog.events.runs import RunId


class JobCache:
    """The objects of this cluster, as seen since this node leads.

    `listed`: a complete list has arrived, so any object that appears from now on is new.

    `unlisted`: runs whose objects we learned of while the last list was being made, but which it lacks. Such an object
    is either newer than the list, or already deleted. The watch never reports the second case, so the supervisor
    checks.

    New objects are tracked for this only from `Unobserved`, which precedes every list, until `Listed`.
    """

    def __init__(self) -> None:
        self.listed = False
        self.watch_error = ""
        self.unlisted: frozenset[RunId] = frozenset()
        self._seen: dict[RunId, ObservedJob | None] = {}
        self._gone: set[RunId] = set()  # a set, since the thousands of ended runs' objects mostly still exist
        self._is_listing = True
        self._since_list_began: set[RunId] = set()
        self._ahead_of_watch: set[RunId] = set()
        self._replaced: dict[RunId, str] = {}

    def get(self, run: RunId) -> ObjectState:
        """The last observation of a run's object."""
        return ObjectState(self._seen.get(run), gone=run in self._gone)

    def observe(self, cluster: str, observation: Observation, bound: Callable[[], set[RunId]]) -> list[RunId]:
        """Apply an observation. Returns the runs to reconcile. `bound`: the runs that must have an object."""
        match observation:
            case Unobserved(detail):
                self.watch_error = detail
                self._is_listing = True
                self._since_list_began.clear()
                return []
            case Listed(jobs):
                return self._listed([job for job in jobs if job.cluster == cluster], bound())
            case Changed(job) if job.cluster == cluster:
                if self._is_older(job) or self._replaced.get(job.run) == job.uid:
                    return []
                self.on_seen(job)
                return [job.run]
            case Vanished(job) if job.cluster == cluster:
                return self._vanished(job)
        return []

    def on_seen(self, job: ObservedJob) -> None:
        """Store an observed object."""
        before = self.get(job.run)
        if before.job is not None and before.job.uid != job.uid and before.job.ending and not before.gone:
            self._replaced[job.run] = before.job.uid
        self._seen[job.run] = job
        self._gone.discard(job.run)
        if self._is_listing:
            self._since_list_began.add(job.run)
        self._ahead_of_watch.discard(job.run)

    def has_another(self, job: ObservedJob) -> bool:
        """Whether another object of this name exists, as far as is known.

        Which of the two is older is unknown, unless a response says that this one was just created.
        """
        seen = self.get(job.run)
        return seen.job is not None and not seen.gone and seen.job.uid != job.uid

    def still_runs(self, run: RunId) -> bool:
        """Whether pods of an earlier object of this run may still run."""
        return run in self._replaced

    def on_response(self, job: ObservedJob) -> None:
        """Store the object from a response, unless it is cached: the watch may have a newer state of it."""
        before = self._seen.get(job.run)
        if before is None or before.uid != job.uid:
            self.on_seen(job)
            self._ahead_of_watch.add(job.run)

    def on_missing(self, run: RunId) -> None:
        """Mark an object as gone after a response said so. Its last observation still shows how it ended."""
        self._seen.setdefault(run, None)
        self._gone.add(run)
        self._ahead_of_watch.discard(run)

    def forget(self, run: RunId) -> None:
        """Drop a run that has no desired state and no object."""
        self._seen.pop(run, None)
        self._gone.discard(run)
        self._since_list_began.discard(run)
        self._ahead_of_watch.discard(run)
        self._replaced.pop(run, None)

    def _is_older(self, job: ObservedJob) -> bool:
        """Whether the watch reports an object that is older than the one from a response."""
        return job.run in self._ahead_of_watch and self.has_another(job)

    def _vanished(self, job: ObservedJob) -> list[RunId]:
        if self._replaced.get(job.run) == job.uid:
            del self._replaced[job.run]
            return [job.run]
        before = self._seen.get(job.run)
        if before is not None and before.uid != job.uid:
            return []
        self._seen[job.run] = job
        self.on_missing(job.run)
        return [job.run]

    def _listed(self, jobs: list[ObservedJob], bound: set[RunId]) -> list[RunId]:
        self._ahead_of_watch &= self._since_list_began
        listed: dict[RunId, ObservedJob | None] = {}
        self._replaced.clear()
        for job in jobs:
            if not self._is_older(job):
                self._add(listed, job)
        self._ahead_of_watch -= listed.keys()
        self._gone -= listed.keys()
        self.unlisted = frozenset(self._since_list_began - listed.keys())
        self._is_listing = False
        self._since_list_began.clear()
        for run in (self._seen.keys() | bound) - listed.keys():
            last = self._seen.get(run)
            if run in self.unlisted:
                if last is None or not last.ending:  # the watch may have missed its deletion
                    listed[run] = last
            elif run in bound:
                listed[run] = last
                self._gone.add(run)
        dirty = self._seen.keys() | listed.keys()
        self._seen = listed
        self._gone &= listed.keys()
        self.listed, self.watch_error = True, ""
        return sorted(dirty)

    def _add(self, listed: dict[RunId, ObservedJob | None], job: ObservedJob) -> None:
        """Add a listed object. If its run has two, the one that is being deleted counts as replaced by the other."""
        other = listed.get(job.run)
        if other is not None:
            job, before = (other, job) if job.ending else (job, other)
            self._replaced[job.run] = before.uid
        listed[job.run] = job
