"""Checks from the records alone which failures are requeued, and which queued runs are replaced."""

from msgspec.structs import replace

from slimjobs.eventlog.events import runs
from slimjobs.eventlog.events.roles import EXTERNAL_OWNER
from slimjobs.eventlog.events.schedules import ScheduleMadeUp


class RequeueChecker:
    """Part of a `LogChecker`, which has read each record before. The checks return how many cases they have seen."""

    def __init__(self, log):
        self._log = log
        self._exit_codes = {}

    def _definition(self, run):
        return self._log.versions[self._log.enqueued[run].definition][1]

    def check_requeues(self, record):
        """A failure with tries left gets exactly one try or one drop, in its own record. No other does."""
        owed, decided, announced, enqueued = [], [], [], []
        for event in record.events:
            match event:
                case runs.AttemptStarted(run) | runs.AttemptEnded(run):
                    self._exit_codes[run] = getattr(event, "exit_code", None)
                case runs.RunFailed(run, reason):
                    if self._has_tries_left(run, reason):
                        owed.append(run)
                    if event.requeued_as is not None:
                        decided.append(run)
                        announced.append((run, event.requeued_as))
                case runs.RequeueDropped(run):
                    decided.append(run)
                case runs.RunEnqueued(run) if event.requeues:
                    enqueued.append((event.retry_of, run))
                    self._check_try(event, record.at)
        assert decided == owed, f"{decided} are requeued or dropped instead of {owed}"
        assert enqueued == announced, f"the tries {enqueued} are enqueued instead of {announced}"
        return len(decided)

    def _has_tries_left(self, run, reason):
        policy, enqueued = self._definition(run).requeue, self._log.enqueued[run]
        if policy is None or reason in (runs.CANCELLED, "ClusterRecovered"):
            return False
        if enqueued.group in self._log.cancelled or enqueued.group in self._log.outcomes:
            return False
        return enqueued.requeues < policy.times and self._exit_codes.get(run) not in policy.except_exit_codes

    def _check_try(self, event, at):
        failed, not_before = self._log.enqueued[event.retry_of], event.overrides.not_before
        assert not_before - at <= 1250 * self._definition(event.run).requeue.delay_seconds * 2**failed.requeues
        assert event.requeues == failed.requeues + 1
        assert event.overrides == replace(failed.overrides, not_before=not_before)
        for name in ("job", "definition", "path", "scheduled_at", "declared", "owner", "group"):
            assert getattr(event, name) == getattr(failed, name), f"a try has another {name}"

    def check_replacements(self, record):
        """Only runs of the same key are replaced, within their bound, and no duplicate is left in the queue."""
        log, count = self._log, 0
        is_make_up = any(isinstance(event, ScheduleMadeUp) for event in record.events)
        for event in record.events:
            if isinstance(event, runs.RunFailed) and event.replaced_by is not None:
                count += 1
                self._check_replacement(log.enqueued[event.run], log.enqueued[event.replaced_by], record)
            elif isinstance(event, runs.RunEnqueued):
                applies = bool(self._definition(event.run).replace_queued and event.overrides.concurrency_key)
                applies = applies and event.retry_of is None and event.group is None
                assert is_make_up or applies == (event.debounce_until is not None), f"{event} is marked wrongly"
                if event.debounce_until is not None:
                    queued = map(log.enqueued.get, log.queues[log.queue_of(event.run)])
                    same = [each for each in queued if _is_same_work(each, event) and each.owner == event.owner]
                    assert len(same) <= 1, f"{same} are queued together"
        return count

    def _check_replacement(self, old, new, record):
        assert new in record.events
        assert _is_same_work(old, new), f"{new} replaces {old}"
        assert not new.owner or old.owner in (new.owner, EXTERNAL_OWNER), f"{new} replaces another's run"
        if old.owner == new.owner:
            assert new.debounce_until == old.debounce_until, "a replacement moves the bound"
            assert (new.overrides.not_before or 0) <= max(old.debounce_until, record.at), "postponed beyond the bound"


def _is_same_work(one, other):
    has_same_key = (one.job, one.overrides.concurrency_key) == (other.job, other.overrides.concurrency_key)
    return has_same_key and None not in (one.debounce_until, other.debounce_until)
