"""Random faults in a simulated cluster, drawn from a seed: constant load with faults of every kind, then recovery.

After the last fault everything must settle: one leader, all nodes voters, every run ended once, no object left over,
no request pending, and the same state on every node. During the faults, a majority of the voters' disks is always
kept.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import partial
from typing import Final

import msgspec

from slimjobs.core.decide import commands
from slimjobs.core.machine.inputs import HandOver
from slimjobs.core.machine.requests.queries import ListRuns, ShowCluster, ShowRun, ShowStatus
from slimjobs.deploy.simulation.timeline import MILLISECOND
from slimjobs.eventlog.events.definitions import Definition
from slimjobs.eventlog.events.runs import RunId
from slimjobs.eventlog.raft import Membership, NodeId
from slimjobs.projections.state import EFFECTS
from slimjobs.projections.views import RunDetail, RunStatus
from tests.core.decide.support.log_builder import run_of
from tests.simulation.checkers.invariants import Invariant
from tests.simulation.engine.cluster_world import ClusterWorld, Host
from tests.simulation.engine.network import HEALTHY, NetworkConditions
from tests.simulation.engine.run_actions import draw_ending, draw_retry
from tests.simulation.engine.world import definition

NAMES: Final = ("node-0", "node-1", "node-2")
DEFINITIONS: Final[Mapping[str, Definition]] = {"fib": definition(cap=2), "web": definition(cap=1)}
FAULTS_SECONDS: Final = (5, 15, 25)
TIMEOUT_SECONDS: Final = 120
MAX_TIMEOUT_SECONDS: Final = 7200
"""New runs can extend the timeout, so a service that never stops creating them needs this limit."""
EXPECTED_OUTCOMES: Final = frozenset({RunStatus.SUCCEEDED, RunStatus.FAILED})


class Chaos:
    """One run of a world with these faults, by their weights. The seed leaves out some, and favours others.

    `load_ns` and `fault_interval_ns`: the mean times between requests and between faults. `grows`: the cluster starts
    as a single node.
    """

    def __init__(self, world: ClusterWorld, faults: Mapping[Callable[[Chaos], None], float]) -> None:
        self.world = world
        self.names = list(world.hosts)
        self.random = self.world.random
        self.faults_active = True
        self.timeout_seconds = TIMEOUT_SECONDS
        self.settling_seconds = 10
        self.triggered: list[tuple[str, RunId]] = []
        self.scheduled_retries: dict[RunId, commands.RunRequest] = {}
        """The runs of `triggered` that are for a scheduled time. A retry of one keeps its time, as the routes' do."""
        self.keys: dict[str, str] = {}
        self.load_ns = self.random.choice([20, 100, 400]) * MILLISECOND
        self.fault_interval_ns = self.random.choice([300, 1000, 3000]) * MILLISECOND
        self.grows = self.random.random() < 0.25
        self._draw_hosts()
        weights = {fault: weight * self.random.choice([0, 1, 1, 3]) for fault, weight in faults.items()}
        self.faults = {fault: weight for fault, weight in weights.items() if weight} or dict(faults)

    def _draw_hosts(self) -> None:
        every = self.random.choice([7, 30, 10**6])
        election = self.random.choice([1000, 1000, 400])
        kept = self.random.choice([1, 2])
        for host in self.world.hosts.values():
            host.clock.drift_ppm = self.random.randint(-500, 500)
            host.clock.skew_ms = self.random.randint(-1000, 1000)
            host.disk.kept = kept
            host.settings = msgspec.structs.replace(
                host.settings, snapshot_interval_entries=every, election_milliseconds=election
            )

    def run(self) -> None:
        """Run the whole simulation, and check the result."""
        self._begin()
        self.world.timeline.after(0, self._call_next)
        self.world.timeline.after(0, self._inject_next)
        self.world.run_for(self.random.choice(FAULTS_SECONDS))
        self.faults_active = False
        self._end_faults()
        self._check()

    def _begin(self) -> None:
        if self.grows:
            first = self.world.hosts[self.names[0]]
            peers = first.settings.peers
            first.settings = msgspec.structs.replace(first.settings, peers={first.name: peers[first.name]})
            self.world.boot(first.name)
            self.world.call(first.name, self._trigger())
            self.world.run_for(0.3 * self.settling_seconds)
            self.world.crash(first.name)
            first.settings = msgspec.structs.replace(first.settings, peers=peers)
        self.world.boot_all()
        self.world.run_for(self.random.choice([0, 1, 5]))

    # Callers ----------------------------------------------------------------------------------------------------------

    def _call_next(self) -> None:
        if not self.faults_active:
            return
        if live := self.world.live:
            self._call(self.random.choice(live).name)
        self.world.timeline.after(self.random.randint(1, 2 * self.load_ns), self._call_next)

    def _call(self, name: str) -> None:
        roll = self.random.random()
        if roll < 0.45 or not self.triggered:
            self.world.call(name, self._trigger())
            return
        job, run = self.random.choice(self.triggered)
        if roll < 0.55:
            self.world.call(name, commands.DeleteRun(job, run, True))
        elif roll < 0.62:
            self.world.call(name, draw_ending(self.random, self.triggered))
        elif roll < 0.65 and job in DEFINITIONS:
            new = [run_of(len(self.triggered) + 1 + i) for i in range(self.random.choice([1, 1, 3]))]
            self.triggered += [(job, each) for each in new]
            original = self.scheduled_retries.get(run, commands.RunRequest(run, job))
            retry = draw_retry(self.random, job, [original], new)
            self.note_retries(retry)
            self.world.call(name, retry)
        elif roll < 0.9:
            wait_seconds = self.random.choice([0.0, 0.0, 0.0, 1.0, 5.0])
            self.world.query(name, ShowRun(job, run, True, wait_seconds), stale=self.random.random() < 0.2)
        elif roll < 0.97:
            self.world.query(name, ListRuns(job, True), stale=self.random.random() < 0.2)
        else:
            self.world.query(name, ShowStatus(True) if self.random.random() < 0.5 else ShowCluster())

    def note_retries(self, trigger: commands.Trigger) -> None:
        self.scheduled_retries |= {each.run: each for each in trigger.runs if each.scheduled_at is not None}

    def _trigger(self) -> commands.Trigger:
        job = self.random.choice(list(DEFINITIONS))
        key = self.random.choice(["", "", f"key{self.random.randrange(5)}"])
        if key:
            job = self.keys.setdefault(key, job)
        first = len(self.triggered) + 1
        runs = [run_of(first + i) for i in range(1 if key else self.random.choice([1, 1, 3]))]
        self.triggered += [(job, run) for run in runs]
        named = commands.IdempotencyKey(key.encode().ljust(16), bytes(16)) if key else None
        return commands.Trigger(tuple(commands.RunRequest(run, job) for run in runs), True, named)

    # Faults -----------------------------------------------------------------------------------------------------------

    def _inject_next(self) -> None:
        if not self.faults_active:
            return
        fault = self.random.choices(list(self.faults), list(self.faults.values()))[0]
        fault(self)
        self.world.timeline.after(self.random.randint(1, 2 * self.fault_interval_ns), self._inject_next)

    def later(self, milliseconds: tuple[int, int], then: Callable[[], None]) -> None:
        """Schedule the end of a fault."""
        self.world.timeline.after(self.random.randint(*milliseconds) * MILLISECOND, then)

    def any_live(self) -> Host | None:
        """A random live host, often the leader."""
        live = self.world.live
        leader = self.world.leader
        if leader is not None and leader.awake and self.random.random() < 0.4:
            return leader
        return self.random.choice(live) if live else None

    def boot(self, name: str) -> None:
        if self.world.hosts[name].process is None:
            self.world.boot(name)

    @property
    def can_lose_disk(self) -> bool:
        """Whether one disk may be lost: three or more nodes live, and all are voters, by the log and by every node."""
        if any(len(host.settings.peers) < len(self.names) for host in self.world.hosts.values()):
            return False  # a blank node that expects no others founds a cluster
        nodes = {host.disk.node for host in self.world.hosts.values()}
        seen = [self.world.consistency.membership]
        seen += [host.raft.membership for host in self.world.hosts.values() if host.process is not None]
        live = len(seen) == len(self.world.hosts) + 1 > 3
        return live and all(set(membership.voters) == nodes for membership in seen)

    def removed_hosts(self) -> list[Host]:
        """The hosts whose node was removed: neither the log nor any live member has it in the membership.

        Before a founding is committed, a removed node cannot be distinguished from the founder.
        """
        belong = {*all_members(self.world.consistency.membership)}
        if not belong:
            return []
        for host in self.world.hosts.values():
            if host.process is not None and host.disk.node in all_members(self.world.consistency.membership):
                belong.update(all_members(host.raft.membership))
        return [host for host in self.world.live if host.disk.node not in belong and not host.disk.is_blank]

    # After the faults -------------------------------------------------------------------------------------------------

    def _end_faults(self) -> None:
        world = self.world
        world.record_line("the faults end")
        world.network.heal()
        world.network.conditions = HEALTHY
        world.effects_late = world.effects_lost = world.effects_refused = world.holds = 0.0
        world.release_held()
        for host in world.hosts.values():
            host.clock.correct(world.timeline.now_ns)
            self.heal_disk(host)
            if host.suspended_since is not None:
                world.resume(host.name)
        world.boot_all()
        world.run_for(self.settling_seconds)
        self._replace_removed_hosts()
        self._wait_until_settled()

    def heal_disk(self, host: Host) -> None:
        """End all faults of a disk, and free its space."""
        restore_disk(host)
        if host.process is not None:
            self.world.deliver(host.name, host.disk.grow(1 << 30))
        else:
            host.disk.writable_bytes += 1 << 30

    # A node that was removed by command can only return as a new incarnation.
    def _replace_removed_hosts(self) -> None:
        for host in self.removed_hosts():
            self.world.crash(host.name)
            self.world.wipe(host.name)
            self.world.boot(host.name)

    def _wait_until_settled(self) -> None:
        waited = 0
        while waited < min(self.timeout_seconds, MAX_TIMEOUT_SECONDS):
            self.world.run_for(1)
            waited += 1
            if not self.unsettled():
                return
        raise AssertionError(f"the cluster does not settle: {self.unsettled()}")

    def unsettled(self) -> list[str]:
        """What has not settled yet."""
        self.world.consistency.checked.count(Invariant.LIVENESS)
        world, state = self.world, self.world.consistency.state
        membership, nodes = world.consistency.membership, {host.disk.node for host in world.hosts.values()}
        pending = [f"{run.hex()} has not ended" for run in (*state.queued, *state.active, *state.deleted)]
        pending += [f"{name} is an orphan" for name in self.orphans()]
        ended = [job for job in world.orchestrator.objects.values() if job.run in state.finished]
        pending += [
            f"{job.name} never expires"
            for job in ended
            if job.ttl_seconds is None and job.uid not in world.orchestrator.foreign
        ]
        pending += [f"{caller} waits" for caller in world.clients.waiting.values()]
        if EFFECTS in state.conditions and state.conditions[EFFECTS].detail:
            pending.append(f"effects are reported as failing: {state.conditions[EFFECTS].detail}")
        if world.in_flight:
            pending.append(f"{world.in_flight} requests are in flight")
        if set(membership.voters) != nodes or membership.learners:
            pending.append(f"{membership} instead of {nodes}")
        for host in world.hosts.values():
            if host.process is None or host.machine.raft_status.applied_index != world.consistency.last_index:
                pending.append(f"{host.name} is behind")
            elif host.machine.state.index > world.consistency.last_index:
                pending.append(f"{host.name} waits for a commit")
            elif not host.process.ready:
                pending.append(f"{host.name} is not ready")
        return pending

    def orphans(self) -> list[str]:
        state = self.world.consistency.state
        foreign = self.world.orchestrator.foreign
        objects = self.world.orchestrator.objects
        return [name for name, job in objects.items() if job.uid not in foreign and state.job_of(job.run) is None]

    def _check(self) -> None:
        world = self.world
        for host in world.hosts.values():
            world.consistency.assert_matches(host.machine)
        world.consistency.log_checker.assert_matches(world.consistency.state)
        for run, job in world.clients.acknowledged.items():
            if run in world.clients.deletion_requested or run in world.consistency.expired:
                continue
            detail = world.request(self.random.choice(self.names), ShowRun(job, run, True))
            if run in world.consistency.expired:
                continue
            assert isinstance(detail, RunDetail), f"an acknowledged run is not there: {detail}"
            assert detail.row.status in EXPECTED_OUTCOMES


def all_members(membership: Membership) -> tuple[NodeId, ...]:
    """Voters and learners."""
    return (*membership.voters, *membership.learners)


def restore_disk(host: Host) -> None:
    """Make the disk fast again, and let it accept snapshots."""
    host.disk_delay_ns = (100_000, 1_000_000)
    host.disk.refuses_snapshots = False


# Faults ---------------------------------------------------------------------------------------------------------------


def crash(chaos: Chaos) -> None:
    if (host := chaos.any_live()) is not None:
        chaos.world.crash(host.name, chaos.random.randrange(4), chaos.random.randrange(6))
        chaos.later((10, 8000), partial(chaos.boot, host.name))


def wipe(chaos: Chaos) -> None:
    """A disk is lost, and its host becomes a new node."""
    if chaos.can_lose_disk and (host := chaos.any_live()) is not None:
        chaos.world.crash(host.name)
        chaos.world.wipe(host.name)
        chaos.later((10, 3000), partial(chaos.boot, host.name))


def suspend(chaos: Chaos) -> None:
    if (host := chaos.any_live()) is not None:
        chaos.world.suspend(host.name)
        chaos.later((10, 6000), partial(resume, chaos, host, host.generation))


def resume(chaos: Chaos, host: Host, generation: int) -> None:
    if host.generation == generation and host.suspended_since is not None:
        chaos.world.resume(host.name)


def cut(chaos: Chaos) -> None:
    """Cut one direction, all connections of one node, or one connection both ways."""
    if len(chaos.names) == 1:
        return
    network, (one, two, *others) = chaos.world.network, chaos.random.sample(chaos.names, len(chaos.names))
    match chaos.random.randrange(3):
        case 0:
            network.sever(one, two)
        case 1:
            network.split({one}, {two, *others})
        case _:
            network.split({one}, {two})
    chaos.world.record_line("cut:", *sorted(network.cut))
    chaos.later((100, 8000), network.heal)


def degrade_network(chaos: Chaos) -> None:
    """For a while, messages are lost, duplicated or late, or overtake each other."""
    network, random = chaos.world.network, chaos.random
    network.conditions = NetworkConditions(
        latency_ns=(50_000, random.choice([500_000, 20 * MILLISECOND, 200 * MILLISECOND])),
        lost=random.choice([0.0, 0.02, 0.2]),
        duplicated=random.choice([0.0, 0.1]),
        late=random.choice([0.0, 0.01]),
        in_order=random.random() < 0.5,
    )
    chaos.world.record_line("network conditions:", network.conditions)
    chaos.later((500, 8000), partial(setattr, network, "conditions", HEALTHY))


def clock(chaos: Chaos) -> None:
    """A wall clock jumps, sometimes so far that its node must not lead."""
    host = chaos.world.hosts[chaos.random.choice(chaos.names)]
    jump_ms = chaos.random.choice([50, 1000, 1000, 20_000])
    host.clock.skew_ms = chaos.random.randint(-jump_ms, jump_ms)
    chaos.world.record_line("the clock of", host.name, "is wrong by", host.clock.skew_ms)


def slow_disk(chaos: Chaos) -> None:
    host = chaos.world.hosts[chaos.random.choice(chaos.names)]
    slowest_ms = chaos.random.choice([20, 300, 3000])
    host.disk_delay_ns = (MILLISECOND, slowest_ms * MILLISECOND)
    host.disk.refuses_snapshots = chaos.random.random() < 0.3
    chaos.world.record_line("the disk of", host.name, "is slow, up to", slowest_ms, "ms")
    chaos.later((100, 6000), partial(restore_disk, host))


def full_disk(chaos: Chaos) -> None:
    host = chaos.any_live()
    if host is None or host.disk.writable_bytes < 1 << 28:
        return
    taken = host.disk.writable_bytes - chaos.random.choice([0, 500, 1 << 20, (1 << 20) + 3000])
    chaos.world.record_line("the disk of", host.name, "is full")
    chaos.world.deliver(host.name, host.disk.grow(-taken))
    chaos.later((500, 6000), partial(free_space, chaos, host, taken))


def free_space(chaos: Chaos, host: Host, taken: int) -> None:
    if host.disk.writable_bytes < 1 << 28:
        space = host.disk.grow(taken)
        chaos.world.deliver(host.name, space)


def transfer(chaos: Chaos) -> None:
    if (host := chaos.any_live()) is not None:
        chaos.world.call(host.name, commands.TransferLeadership(chaos.random.choice(["", *chaos.names])))


def restart_gracefully(chaos: Chaos) -> None:
    """SIGTERM: a leader hands over before it ends."""
    if (host := chaos.any_live()) is not None:
        chaos.world.record_line(host.name, "gets SIGTERM")
        chaos.world.deliver(host.name, HandOver())
        chaos.later((100, 3000), partial(end, chaos, host, host.generation))


def end(chaos: Chaos, host: Host, generation: int) -> None:
    if host.generation == generation and host.process is not None:
        chaos.world.crash(host.name, done=1000)
        chaos.later((10, 3000), partial(chaos.boot, host.name))


def remove(chaos: Chaos) -> None:
    if chaos.can_lose_disk and (host := chaos.any_live()) is not None:
        chaos.world.call(host.name, commands.RemoveMember(chaos.random.choice(chaos.names)))


def return_removed(chaos: Chaos) -> None:
    """Removed nodes return with empty disks."""
    for host in chaos.removed_hosts():
        chaos.world.crash(host.name)
        chaos.world.wipe(host.name)
        chaos.later((10, 3000), partial(chaos.boot, host.name))


def disrupt_orchestrator(chaos: Chaos) -> None:
    """Requests are lost or late, a watch breaks, or an object vanishes."""
    world, random = chaos.world, chaos.random
    match random.randrange(3):
        case 0:
            world.effects_late, world.effects_lost = random.choice([0.0, 0.1]), random.choice([0.0, 0.2])
        case 1:
            world.lose_watch(random.choice(chaos.names))
        case _:
            if world.orchestrator.objects:
                world.vanish(random.choice(list(world.orchestrator.objects)))


FAULTS: Final[Mapping[Callable[[Chaos], None], float]] = {
    crash: 4,
    wipe: 1,
    suspend: 2,
    cut: 4,
    degrade_network: 3,
    clock: 1,
    slow_disk: 2,
    full_disk: 1,
    transfer: 2,
    restart_gracefully: 2,
    remove: 0.5,
    return_removed: 2,
    disrupt_orchestrator: 3,
}
"""The weight of each fault."""
