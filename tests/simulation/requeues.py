"""Requeued runs, replacements and early starts, in half of the seeds. `RequeueChecker` checks their rules."""

from random import Random

from msgspec.structs import replace

from slimjobs.core.decide.commands import StartRun
from slimjobs.eventlog.events.definitions import Requeue
from slimjobs.projections.state import unpack_queued

POLICIES = (None, Requeue(1, 1), Requeue(3, 2), Requeue(2, 10), Requeue(2, 1, except_exit_codes=(1,)))
KEYS = (None, "a", "a", "b")
START_SHARE = 0.15


class Requeues:
    """Changes the definitions and the calls of a simulation."""

    def __init__(self, seed):
        self._random = Random(f"{seed} requeues")
        self._is_used = self._random.random() < 0.5

    def with_policies(self, definitions):
        """The definitions, with other values of `Requeue` and `ReplaceQueued` at each call."""
        if not self._is_used:
            return definitions
        return definitions | {
            name: replace(each, requeue=self._random.choice(POLICIES), replace_queued=self._random.random() < 0.6)
            for name, each in definitions.items()
            if not each.group_of
        }

    def with_keys(self, trigger):
        if not self._is_used:
            return trigger
        runs = (
            replace(each, overrides=replace(each.overrides, concurrency_key=self._random.choice(KEYS)))
            for each in trigger.runs
        )
        return replace(trigger, runs=tuple(runs))

    def draw_start(self, state):
        """Sometimes a command that starts a delayed run."""
        if not self._is_used or self._random.random() >= START_SHARE:
            return None
        delayed = [run for run, packed in state.queued.items() if unpack_queued(packed).is_delayed]
        return StartRun(self._random.choice(delayed), internal=True) if delayed else None
