"""Checks from the records alone that a group ends once, after its items, and with the outcome that they give it."""

from collections import Counter

from slimjobs.eventlog.events import causes, runs


class GroupChecker:
    """`items`: for each unfinished group, the status of the last try of each item."""

    def __init__(self, log):
        self._log = log
        self.items = {}
        self._open, self._stopped = set(), set()

    def is_held(self, run):
        group = self._log.enqueued[run].group
        return run in self._stopped if group is None else group not in self._open

    def read(self, event, cause):
        """Follow an event that the `LogChecker` has read."""
        run = getattr(event, "run", None)
        if type(event) is runs.GroupEnqueued:
            self.items[run] = {}
        elif run in self.items:
            self._read_group(event, self.items[run])
        elif run in self._log.enqueued and (group := self._log.enqueued[run].group) is not None:
            if cause == causes.GROUP and isinstance(event, runs.RunStopping | runs.RunFailed | runs.RunDeleted):
                assert group in self._stopped, "the leader ends an item of a group that goes on"
                assert (type(event) is runs.RunDeleted) == (group in self._log.deleting), "items end like their group"
            self._read_item(event, group)

    def _read_group(self, event, items):
        counts = Counter(items.values())
        match event:
            case runs.RunAdmitted(run):
                self._open.add(run)
            case runs.RunStopping(run) | runs.RunDeleted(run):
                self._open.discard(run)
                self._stopped.add(run)
            case runs.RunSucceeded(run) | runs.RunFailed(run):
                assert not counts["queued"] + counts["running"], f"a group ends before its items: {counts}"
                expected = "Cancelled" if run not in self._open else "ItemsFailed" if counts["failed"] else ""
                assert getattr(event, "reason", "") == expected, f"{event} with {counts}"
            case runs.GroupEnded(run, total, succeeded):
                assert run in self._log.outcomes, "an ended group has no outcome"
                assert counts == Counter(succeeded=succeeded, failed=total - succeeded), f"{event} with {counts}"
                del self.items[run]
            case runs.RunBound() | runs.RunGone():
                raise AssertionError(f"{event} is of an unfinished group")

    def _read_item(self, event, group):
        run = event.run
        if type(event) is runs.RunEnqueued:
            self.items[group][run] = "queued"
            if event.requeues:
                assert group in self._open, "an item of a cancelled group is requeued"
                assert self.items[group].pop(event.retry_of) == "failed"
        elif type(event) is runs.RunAdmitted:
            assert group in self._open, "an item starts although its group waits or was cancelled"
            self.items[group][run] = "running"
        elif run in self.items.get(group, ()) and run in self._log.outcomes:
            holders = self._log.holders.get(self._log.queue_of(run), ())
            if run not in holders:
                self.items[group][run] = "succeeded" if self._log.outcomes[run] == "RunSucceeded" else "failed"

    def assert_matches(self, state):
        assert state.groups.keys() == self.items.keys()
        for run, items in self.items.items():
            shown = state.groups[run].progress
            counts = Counter(queued=shown.queued, running=shown.running, succeeded=shown.succeeded, failed=shown.failed)
            assert counts == Counter(items.values()), f"{shown} instead of {Counter(items.values())}"
