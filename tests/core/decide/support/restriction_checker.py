"""Checks pauses and limits from the records alone."""

from slimjobs.eventlog.events.queues import QueueLimitChanged, QueuePaused, QueueResumed


class RestrictionChecker:
    """`pauses` and `limits`: the event in force, by queue."""

    def __init__(self):
        self.pauses = {}
        self.limits = {}

    def read(self, event, record, is_gone):
        match event:
            case QueuePaused(job):
                self.pauses[job] = event
            case QueueLimitChanged(job, limit) if limit is not None:
                assert limit > 0, "a limit is not a pause"
                self.limits[job] = event
            case QueueResumed(job) | QueueLimitChanged(job):
                table = self.pauses if isinstance(event, QueueResumed) else self.limits
                assert job in table, f"{event} ends nothing"
                until = table.pop(job).until_ms
                is_over = is_gone(job) or (until is not None and until <= record.at)
                assert is_over or record.cause != "time", f"the leader ends a restriction early: {event}"

    def allows(self, queue, held):
        """Whether a run may be admitted while so many slots are held."""
        return queue not in self.pauses and (queue not in self.limits or held < self.limits[queue].limit)
