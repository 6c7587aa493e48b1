"""The small-disk fault: all volumes become small for the rest of a seed, and callers send more than fits on them."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Final

from slimjobs.core.decide.commands import RunRequest, RunsAccepted, Trigger
from slimjobs.core.decide.errors import DiskFull
from slimjobs.eventlog.events.definitions import Overrides
from tests.core.decide.support.log_builder import run_of
from tests.simulation.checkers.invariants import Invariant
from tests.simulation.engine import disk_chaos

if TYPE_CHECKING:
    from tests.simulation.engine.cluster_world import Host
    from tests.simulation.simulation import Simulation

VOLUME_BYTES: Final = (6 << 20, 10 << 20)
LARGE: Final = Overrides(args=("x" * 100_000,))
BURSTS: Final = 2
"""Every node keeps the whole log of a seed in memory for the checks, so a seed has only so many bursts."""

RECOVERY_SECONDS: Final = 20


class SmallDisks:
    """`size`: that of every volume; 0 until the fault has occurred."""

    def __init__(self, simulation: Simulation) -> None:
        self._simulation = simulation
        self._bursts = 0
        self.size = 0

    def inject(self) -> None:
        simulation = self._simulation
        if self._bursts == BURSTS:
            return
        self._bursts += 1
        self.size = self.size or simulation.random.choice(VOLUME_BYTES)
        simulation.expiry_checker.is_space_short = True
        for host in simulation.world.hosts.values():
            self.resize(host)
        count, within_ms = simulation.random.choice([20, 60]), simulation.random.choice([100, 5000, 20_000])
        simulation.world.record_line("every volume has", self.size, "bytes, and", count, "large triggers come")
        for _ in range(count):
            simulation.later((0, within_ms), partial(self._call, simulation.random.choice(simulation.names)))

    def resize(self, host: Host) -> None:
        """Make the host's volume small, if the fault has occurred. Damaged files that were set aside do not count."""
        if self.size:
            files = disk_chaos.disk(self._simulation, host).files
            aside = sum(files.size_of(path) for folder in files.folders() for path in files.paths(folder))
            files.volume_bytes = self.size + aside

    def check(self) -> None:
        """Once the queue has drained, a large trigger must be accepted on the volumes that are still small."""
        world = self._simulation.world
        for _ in range(RECOVERY_SECONDS):
            response = world.request(self._simulation.names[0], self._trigger())
            if not isinstance(response, DiskFull):
                break
            world.run_for(1)
        world.consistency.checked.count(Invariant.SPACE)
        assert isinstance(response, RunsAccepted), f"with an empty queue, a trigger gets {response}"

    def _call(self, name: str) -> None:
        if self._simulation.faults_active and self._simulation.world.hosts[name].process is not None:
            self._simulation.world.call(name, self._trigger())

    def _trigger(self) -> Trigger:
        run = run_of(len(self._simulation.triggered) + 1)
        self._simulation.triggered.append(("fib", run))
        return Trigger((RunRequest(run, "fib", LARGE),), True)


def small_disk(simulation: Simulation) -> None:
    simulation.small_disks.inject()
