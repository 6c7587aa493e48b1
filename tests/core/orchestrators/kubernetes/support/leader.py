"""The path from the states that a watch reports to the log."""

from slimjobs.core.decide.runs.observation import ObjectState, events_for_observation
from slimjobs.core.orchestrators.kubernetes.status.object_cache import ObjectCache
from slimjobs.core.ports import Changed
from slimjobs.eventlog.events.levels import EVENT_LEVEL
from slimjobs.projections.runs.listing import attempt_warnings
from tests.core.decide.support.log_builder import FIB, LogBuilder
from tests.core.orchestrators.kubernetes.support.objects import (
    condition,
    job,
    ms,
)

ACTIVE, COMPLETE = job(active=1), job(condition("Complete"), succeeded=1)


class Leader:
    """Writes what it observes of one run to a log."""

    def __init__(self, level=EVENT_LEVEL, definition=FIB, job=ACTIVE):
        self.log = LogBuilder()
        self.log.state.level = level
        self.log.configure({"fib": definition})
        self.run = self.log.enqueue("fib")
        self.take_over(job)

    def take_over(self, *listed):
        self.cache = ObjectCache()
        self.relist(*listed)

    def relist(self, listed_job, *pods):
        self.cache.replace_jobs([listed_job])
        self.cache.replace_pods(pods, ms(100))
        self.record(Changed(*self.cache.listed().jobs))

    def watch(self, *pods):
        for each in pods:
            self.record(self.cache.put_pod(each))

    def record(self, change):
        while change and (events := events_for_observation(self.log.state, self.run, ObjectState(change.job, False))):
            self.log.append(events)

    def logged(self, kind):
        return [each.event for each in self.log.state.active_or_finished(self.run).events if type(each.event) is kind]

    def outcome(self, last=COMPLETE):
        self.record(self.cache.put_job(last))
        run = self.log.state.active_or_finished(self.run)
        return run.reason or ("warning" if attempt_warnings(each.event for each in run.events) else run.status.value)
