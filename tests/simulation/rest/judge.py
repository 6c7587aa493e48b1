"""Judges the attempts that a simulation has executed. It knows only what callers asked for, and what REST shows.

Each piece of work has an argument of its own, which its tries and retries keep.
"""

from collections import defaultdict
from itertools import pairwise


class Judge:
    """`runs` (by id, oldest first) and `attempts` are as of the last `check`, so they precede the current request."""

    def __init__(self, simulation):
        self._simulation = simulation
        self.runs, self.attempts = {}, []
        self.paused = set()
        self._barred = {}
        self._stopped_groups = set()
        self.withdrawn = set()
        """The ids of the failed tries whose next try a caller has stopped."""

    def stop(self, run):
        """The run was cancelled or deleted."""
        self.bar(run.id, "it was stopped")
        unfinished = {each.id for each in self.family(run.id) if not each.has_ended}
        self.withdrawn |= {each.id for each in self.runs.values() if each.requeued_as in unfinished}
        if run.progress and not run.has_ended:
            self._stopped_groups.add(run.id)

    def bar(self, run_id, reason):
        """From the current request on, neither this run nor its tries or items may start an attempt."""
        self._barred[run_id] = reason

    def barred(self):
        """The reason for each run that must not start an attempt."""
        return {run.id: reason for run_id, reason in self._barred.items() for run in self.family(run_id)}

    def family(self, run_id):
        """The run with its later tries, or the group with its items and their tries."""
        run = self.runs[run_id]
        children = [each.id for each in self.runs.values() if each.group == run_id or each.id == run.requeued_as]
        return [run, *(each for child in children for each in self.family(child))]

    def pieces(self):
        """The runs of each piece of work."""
        return _grouped((run for run in self.runs.values() if run.job == "work"), lambda run: run.args)

    def undone(self):
        """The last run of each piece that has neither succeeded nor is under way."""
        return [runs[-1] for runs in self.pieces() if all(run.has_ended and not run.succeeded for run in runs)]

    def groups_with_item_under_way_outside(self):
        """The ids of the groups whose retry is refused, since one of their items has an unfinished retry of its own."""
        pieces = (runs for runs in self.pieces() if not (runs[-1].has_ended or runs[-1].group))
        return {run.group for runs in pieces for run in runs} - {None}

    def check(self):
        seen = len(self.attempts)
        self.runs = {run.id: run for run in reversed(list(self._simulation.client.runs()))}
        self.attempts = self._simulation.attempts
        self._check_work_is_done_once()
        self._check_starts(self.attempts[seen:])
        self._check_pools()

    def _check_work_is_done_once(self):
        for attempts in _grouped((each for each in self.attempts if each.job == "work"), lambda each: each.args):
            assert all(each.exit_code != 0 for each in attempts[:-1]), f"work is repeated after a success: {attempts}"
            assert _are_in_turn(attempts), f"work is done twice at a time: {attempts}"
        for runs in self.pieces():  # a copy in the queue might be cancelled before it shows in the attempts
            assert sum(run.succeeded or not run.has_ended for run in runs) <= 1, f"work is queued again: {runs}"

    def _check_starts(self, attempts):
        barred = self.barred()
        for attempt in attempts:
            assert attempt.run_id not in barred, f"{attempt} starts although {barred[attempt.run_id]}"
            assert attempt.job not in self.paused, f"{attempt} starts although its job is paused"
            if attempt.job == "after":
                parent = self._simulation.client.get(attempt.run_id).parent
                assert parent not in self._stopped_groups, f"the stopped group {parent} has a follow-up"

    def _check_pools(self):
        for attempts in _grouped((each for each in self.attempts if "export" in each.job), lambda each: each.job):
            assert _are_in_turn(attempts), f"a pool of one slot is exceeded: {attempts}"


def _grouped(items, key):
    groups = defaultdict(list)
    for each in items:
        groups[key(each)].append(each)
    return groups.values()


def _are_in_turn(attempts):
    return all(earlier.finished_at and earlier.finished_at <= later.started_at for earlier, later in pairwise(attempts))
