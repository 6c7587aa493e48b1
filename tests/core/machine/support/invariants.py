"""What must hold in every simulated world, and how often each invariant was checked."""

from __future__ import annotations

import enum
from collections import Counter


class Invariant(enum.Enum):
    """Each is judged from outside: by what callers were told, what the orchestrator saw, and what the logs contain."""

    ONE_END = "an acknowledged trigger stays in the log and ends exactly once"
    ONE_RELEASE = "at most one object of a run is released, none after its deletion was promised"
    CAP = "nothing is admitted above the cap, and only who holds a slot runs"
    FIFO = "of those with the same dependencies the first is admitted first"
    INSTANTS = "every instant of a schedule fires once, or is in the ledger with its reason"
    CLOCK_RESET = "only a log that is ahead is reset, and only instants after the reset fire again"
    OVERLAP = "a schedule that minds its earlier runs fires when they are over"
    KEPT = "an ended run is kept for as long as its job says, or until newer ones need the room, and no longer"
    SAME_STATE = "every node comes to the same log, the same state and the same snapshots"
    RESPONSES = "reads show what was at their index, keys enqueue once, what was refused never happened"
    LIVENESS = "after the last fault everything comes to an end"
    FOREIGN_OBJECTS = "objects of other clusters are left alone"
    PREDECESSOR = "Jobs from before a lost log are reported, hold slots while they run, expire only if long finished"
    SCALING = (
        "only services that say so are scaled, woken from zero alone, and never put to sleep while a run needs them"
    )
    DECLARED = "what the configuration and annotated CronJobs declare is in force, and nothing else is"
    EVENTS = "who follows the events is told each that is committed, once and in order, whichever nodes tell them"
    HISTORY = "the history store of every node equals the fold of the log, from where it says that it begins"
    GIVEN_UP = "only what waits for its image is given up"
    SPACE = "on small volumes, new work is accepted again once the queue has drained"
    ACTOR = "each trigger, deletion and fire names its own actor"
    OUTPUT = "the output of a failed attempt is committed before its object may expire"
    BOUNDS = "nothing grows without bound"


class CheckCounter:
    """`counts`: the checks by invariant. `last`: the one checked last, so the one that a failure is about."""

    def __init__(self) -> None:
        self.counts: Counter[Invariant] = Counter()
        self.last: Invariant | None = None

    def count(self, invariant: Invariant) -> None:
        """Count a check. The assertions that follow are about this invariant."""
        self.counts[invariant] += 1
        self.last = invariant
