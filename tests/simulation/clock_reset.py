"""The fault `clock-ahead`: all clocks jump ahead and are corrected, and an operator resets the log's time."""

from __future__ import annotations

from random import Random
from typing import TYPE_CHECKING, Final

from slimjobs.core.decide.commands import ResetClock
from slimjobs.deploy.simulation.timeline import MILLISECOND
from slimjobs.eventlog.events.cluster import ClockReset
from slimjobs.eventlog.events.record import Record
from slimjobs.eventlog.events.schedules import ScheduleFired
from tests.simulation.checkers.invariants import Invariant
from tests.simulation.engine.cluster_world import EPOCH_MS

if TYPE_CHECKING:
    from tests.simulation.simulation import Simulation

JUMPS_MS: Final = (150_000, 600_000, 1_800_000)
"""Less than an hour, so that keys still enqueue once and a predecessor's Jobs do not look abandoned."""

NOTICED_MS: Final = 65_000
"""The operator acts on a log that is further ahead than this."""

MAX_AHEAD_MS: Final = 70_000
"""The clocks are corrected within this time."""


class ClockOperator:
    """Injects the fault, repairs it, and checks the log against the true time.

    `ScheduleChecker` checks that the instants after a reset fire, and `LogChecker` that their runs have new ids.
    """

    def __init__(self, simulation: Simulation) -> None:
        self._simulation = simulation
        self._random = Random(f"{simulation.scenario.seed} clock operator")
        self._clocks_are_ahead = self._is_watching = False
        self._fired: set[tuple[bytes, int]] = set()
        self._reset_to = 0
        self._jumped_to_ms: list[int] = []

    @property
    def _true_ms(self) -> int:
        return EPOCH_MS + self._simulation.world.timeline.now_ns // MILLISECOND

    def jump(self) -> None:
        simulation, world = self._simulation, self._simulation.world
        if self._clocks_are_ahead:
            return
        self._clocks_are_ahead, jump_ms = True, simulation.random.choice(JUMPS_MS)
        for host in world.hosts.values():
            host.clock.skew_ms += jump_ms
        world.record_line("all clocks are ahead by", jump_ms, "ms")
        self._jumped_to_ms.append(self._true_ms + jump_ms)
        simulation.later((500, MAX_AHEAD_MS), self.correct_clocks)

    def was_ahead(self, seconds: float) -> bool:
        """Whether a clock may have shown this Unix time while it was set ahead. Other faults add up to `NOTICED_MS`."""
        return any(-NOTICED_MS <= seconds * 1000 - each <= MAX_AHEAD_MS + NOTICED_MS for each in self._jumped_to_ms)

    def correct_clocks(self) -> None:
        world = self._simulation.world
        if not self._clocks_are_ahead:
            return
        self._clocks_are_ahead = False
        for host in world.hosts.values():
            host.clock.correct(world.timeline.now_ns)
        world.record_line("all clocks are corrected")
        if not self._is_watching:
            self._is_watching = True
            self._watch()

    # A record with the wrong time may be committed long after the clocks were corrected.
    def _watch(self) -> None:
        world = self._simulation.world
        if not self._clocks_are_ahead and world.consistency.state.at > self._true_ms + NOTICED_MS:
            for _ in range(self._random.randint(1, 3)):
                world.timeline.after(self._random.randint(0, 2000) * MILLISECOND, self._request_reset)
        world.timeline.after(self._random.randint(2000, 15_000) * MILLISECOND, self._watch)

    def _request_reset(self) -> None:
        world = self._simulation.world
        if world.live and not self._clocks_are_ahead:
            world.call(self._random.choice(world.live).name, ResetClock())

    def read(self, record: Record) -> None:
        """Check a committed record, before it is applied to the checker's state."""
        consistency = self._simulation.world.consistency
        for event in record.events:
            if isinstance(event, ClockReset):
                consistency.checked.count(Invariant.CLOCK_RESET)
                assert (event.from_ms, event.to_ms) == (consistency.state.at, record.at), f"{event} has other times"
                assert event.from_ms - event.to_ms > 60_000, f"{event}: the log was not ahead"
                self._reset_to = event.to_ms
            elif isinstance(event, ScheduleFired):
                if (event.schedule, event.instant) in self._fired:
                    consistency.checked.count(Invariant.CLOCK_RESET)
                    assert 0 < self._reset_to < event.instant, f"{event} was past at the reset, and fires again"
                self._fired.add((event.schedule, event.instant))

    def unsettled(self) -> list[str]:
        """What should have ended, but has not."""
        is_ahead = self._simulation.world.consistency.state.at > self._true_ms + NOTICED_MS
        return ["the log's time is still ahead"] if is_ahead else []
