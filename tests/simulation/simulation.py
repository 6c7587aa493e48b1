"""One run of the simulator: a world, its callers, the faults that a seed draws, and the checks at the end.

Faults have random streams of their own, so leaving one out does not change the others.
"""

from __future__ import annotations

import traceback
from collections import Counter
from functools import partial
from random import Random
from time import process_time
from typing import Final

import msgspec

from slimjobs.core.decide.commands import Configure, RunSchedule, Trigger
from slimjobs.core.decide.decision import Limits
from slimjobs.core.machine.inputs import PeersExpected, Token
from slimjobs.deploy.simulation.timeline import MILLISECOND, SECOND
from slimjobs.eventlog.events.definitions import Definition
from slimjobs.eventlog.events.record import Record
from slimjobs.eventlog.events.runs import RunEnqueued, RunId
from slimjobs.eventlog.events.schedules import ScheduleId
from slimjobs.eventlog.raft import Index
from slimjobs.projections.state import queued_numbers
from tests.core.decide.support.log_builder import run_of
from tests.simulation.bounds import check_bounds
from tests.simulation.checkers.expiry_checker import TIMES_TO_LIVE, ExpiryChecker
from tests.simulation.clock_reset import ClockOperator
from tests.simulation.cron_jobs import OWN, CronJobs
from tests.simulation.customers import Customers
from tests.simulation.engine.chaos import Chaos, restore_disk
from tests.simulation.engine.cluster_world import Host
from tests.simulation.engine.stored_world import StoredWorld
from tests.simulation.engine.world import definition
from tests.simulation.fault_alerts import FaultAlerts
from tests.simulation.faults import TABLE, Disks, Fault, keep_all_messages, restore_service
from tests.simulation.groups import GroupTriggers, with_groups
from tests.simulation.job_controller import JobController
from tests.simulation.late_stops import LateStops
from tests.simulation.notifications import Receivers
from tests.simulation.ordering import RunOrdering
from tests.simulation.pool_operator import PoolOperator
from tests.simulation.predecessor import unsettled_foreign_jobs
from tests.simulation.queue_operator import QueueOperator, with_follow_ups
from tests.simulation.renames import Renames
from tests.simulation.requeues import Requeues
from tests.simulation.run_operator import RunOperator
from tests.simulation.scenario import ELECTION_SECONDS, Scenario, ScenarioResult
from tests.simulation.schedules import draw_command, draw_declared, removals
from tests.simulation.server import INSTALLATION, stuck_seconds
from tests.simulation.small_disks import SmallDisks
from tests.simulation.start_deadlines import START_DEADLINES, StartDeadlineChecker
from tests.simulation.worlds import DEPENDENCIES, SERVICES, SimulatedStoredWorld, SimulatedWorld

STORED_SHARE: Final = 0.25
NODES: Final = (1, 2, 3, 3, 3, 3, 4, 5)
CRON_JOB_SHARE: Final = 0.25
FEW_RUNS: Final = 20
SCHEDULES_KEPT_NS: Final = 70 * SECOND
OVERDUE_MS: Final = 2000
STUCK_NS: Final = 90 * SECOND


class Simulation(Chaos):
    """A scenario in progress. `injected` counts its faults by name.

    `catching_up`: for each node that came back with an old copy of its directory, the index at which it is whole again.
    """

    def __init__(self, scenario: Scenario) -> None:
        rng = Random(f"{scenario.seed}")
        self.scenario = scenario
        self.world: SimulatedWorld
        self.version = 1
        self.injected: Counter[str] = Counter()
        self.catching_up: dict[str, Index] = {}
        self.calls = 0
        self.is_stored = rng.random() < STORED_SHARE
        self.definitions = with_follow_ups(scenario.seed, self._draw_definitions(rng), "first")
        self.requeues = Requeues(scenario.seed)
        self.definitions = self.requeues.with_policies(self.definitions)
        self.definitions = with_groups(scenario.seed, self.definitions, "first")
        drawn_nodes = rng.choice(NODES)  # also with `--nodes`, so that the later draws stay the same
        names = [f"node-{number}" for number in range(scenario.nodes or drawn_nodes)]
        kind = SimulatedStoredWorld if self.is_stored else SimulatedWorld
        super().__init__(kind(names, dict(self.definitions), scenario.seed), {})
        self.random = rng
        self._draw(rng)
        self.table = self._draw_faults(Random(f"{scenario.seed} faults"))
        self.server.holds_slot = self.world.consistency.log_checker.holds_slot
        self.server.queue_of = self.world.consistency.log_checker.queue_of
        self.schedules = Random(f"{scenario.seed} schedules")
        self.has_schedules = self.schedules.random() < 0.5
        if self.has_schedules:
            self.world.plans = draw_declared(self.schedules, list(self.definitions))
        self.cron_jobs = CronJobs(self.world.discovery, self.world.consistency.checked)
        self.expiry_checker = ExpiryChecker(self.world.consistency.checked, self.max_finished)
        self.clock_operator = ClockOperator(self)
        self.queue_operator = QueueOperator(self)
        self.pool_operator = PoolOperator(self)
        self.run_operator = RunOperator(self)
        self.customers = Customers(self)
        self.late_stops = LateStops(self)
        self.renames = Renames(self)
        self.start_deadlines = StartDeadlineChecker(self.world.consistency.checked)
        self.small_disks = SmallDisks(self)
        self.ordering = RunOrdering(scenario.seed, self.world)
        self.groups = GroupTriggers(self)
        self.receivers = Receivers(self.world, scenario.seed)
        self.fault_alerts = FaultAlerts(self)
        self.receivers.subscribe()
        self.world.consistency.on_read = self._read
        self.world.consistency.on_applied = self.receivers.after
        self._overdue: dict[ScheduleId, int] = {}
        self._last_trigger: Trigger | None = None
        self._fault_count = 0

    def _draw_definitions(self, rng: Random) -> dict[str, Definition]:
        depends_on = rng.choice([(), DEPENDENCIES[:1]])
        timeout = rng.choice([300, 5])
        start_seconds = Random(f"{self.scenario.seed} start").choice(START_DEADLINES)
        kept_seconds = Random(f"{self.scenario.seed} kept").choice(TIMES_TO_LIVE)
        return {
            "fib": msgspec.structs.replace(
                definition(rng.choice([1, 2, 4]), kept_seconds),
                image_pull_deadline_seconds=timeout,
                start_deadline_seconds=start_seconds,
            ),
            "web": msgspec.structs.replace(definition(1, kept_seconds), depends_on=depends_on),
        }

    def _read(self, record: Record) -> None:
        self.cron_jobs.read(record)
        self.server.read(record)
        self.expiry_checker.read(record)
        self.clock_operator.read(record)
        self.customers.checker.read(self.world.consistency.last_index, record)
        self.receivers.read(record)
        self.fault_alerts.read(record)
        self.start_deadlines.read(record)
        self.late_stops.read(record)
        self.run_operator.checker.read(record)
        if not self.faults_active:
            for event in record.events:
                if isinstance(event, RunEnqueued):  # such as the next try of a run that has failed
                    self._allow_for_stuck_run(event.run, event.definition)

    def _allow_for_stuck_run(self, run: RunId, definition: int) -> None:
        """With one slot, the waits for start deadlines add up."""
        self.timeout_seconds += stuck_seconds(run, self.world.consistency.state.versions[definition].definition)

    def _draw(self, rng: Random) -> None:
        election_seconds = rng.choice(ELECTION_SECONDS)
        self.settling_seconds = 10 * election_seconds
        self.timeout_seconds = 120 + 60 * election_seconds
        self.load_ns = rng.choice([1000, 3000, 8000]) * MILLISECOND
        self.fault_interval_ns = rng.choice([1500, 5000, 15_000]) * MILLISECOND
        self.world.moves_ms = rng.choice([(1, 60), (50, 1500), (500, 8000)])
        self.grows = self.grows and len(self.names) > 1
        self.max_finished = rng.choice([10**6, FEW_RUNS])
        limits = Limits(finished_jobs=self.max_finished)
        for host in self.world.hosts.values():
            host.settings = msgspec.structs.replace(
                host.settings, election_milliseconds=1000 * election_seconds, limits=limits, installation=INSTALLATION
            )

    def _draw_faults(self, rng: Random) -> dict[Fault, float]:
        """Each seed enables a random half of the faults, each at a rate of its own."""
        wrong_disks = Disks.IN_MEMORY if self.is_stored else Disks.STORED
        possible = [fault for fault in TABLE if fault.disks is not wrong_disks]
        drawn = {fault: fault.rate * rng.choice([0.3, 1, 3]) for fault in possible if rng.random() < 0.5}
        return drawn or {possible[0]: 1.0}

    @property
    def can_lose_disk(self) -> bool:
        """Whether one disk may be lost: every node is there, and has everything that it ever had."""
        hosts = self.world.hosts
        return super().can_lose_disk and all(
            hosts[each].raft.log.persisted >= at for each, at in self.catching_up.items()
        )

    @property
    def server(self) -> JobController:
        return self.world.server

    def run(self) -> None:
        """Play the scenario, then check that everything comes to its end."""
        for fault in self.table:
            if fault.prepare is not None and (self.scenario.faults is None or fault.name in self.scenario.faults):
                fault.prepare(self, Random(f"{self.scenario.seed} {fault.name}"))
                self.injected[fault.name] += 1
        self._begin()
        self.world.timeline.after(0, self._call_next)
        self.world.timeline.after(0, self._inject_next)
        self.queue_operator.start()
        self.pool_operator.start()
        self.run_operator.start()
        self.customers.start()
        self.renames.start()
        self.fault_alerts.start()
        self.world.run_for(self.scenario.seconds)
        self.faults_active = False
        self._end_faults()
        if self.small_disks.size:
            self.small_disks.check()
            self._wait_until_settled()
        if self.fault_alerts.receivers:
            self.fault_alerts.wait_for_agreement()
            self._wait_until_settled()
        self._check()

    # Callers ----------------------------------------------------------------------------------------------------------

    def _call(self, name: str) -> None:
        if self.scenario.calls is None or self.calls < self.scenario.calls:
            self.calls += 1
            if self.has_schedules and self.schedules.random() < 0.1:
                self._call_about_schedules(name)
            elif start := self.requeues.draw_start(self.world.consistency.state):
                self.world.call(name, start)
            else:
                super()._call(name)

    def _call_about_schedules(self, name: str) -> None:
        run = run_of(len(self.triggered) + 1)
        command = draw_command(self.schedules, self.world.consistency.state, list(self.definitions), run)
        if isinstance(command, RunSchedule):
            self.triggered.append((command.job, run))
        self.world.call(name, command)

    def call_once(self) -> None:
        """A single call to a random node."""
        if self.faults_active and (live := self.world.live):
            self._call(self.random.choice(live).name)

    def _trigger(self) -> Trigger:
        trigger = self.ordering.applied_to(self.requeues.with_keys(self.pool_operator.with_keys(super()._trigger())))
        if (
            not trigger.key
            and self.schedules.random() < CRON_JOB_SHARE
            and not self.world.discovery.declared.keys().isdisjoint(OWN)
        ):
            trigger = self._of_cron_job(trigger)
        trigger = self._last_trigger = self.groups.applied_to(trigger)
        return trigger

    def _of_cron_job(self, trigger: Trigger) -> Trigger:
        """The same trigger for a job that a CronJob may declare."""
        job = self.schedules.choice(OWN)
        del self.triggered[-len(trigger.runs) :]
        self.triggered += [(job, each.run) for each in trigger.runs]
        runs = tuple(msgspec.structs.replace(each, job=job) for each in trigger.runs)
        return msgspec.structs.replace(trigger, runs=runs)

    def repeated_trigger(self) -> Trigger | None:
        return self._last_trigger

    def with_new_ids(self, trigger: Trigger) -> Trigger:
        """The trigger as a client repeats it: its runs have new ids."""
        first = len(self.triggered) + 1
        runs = tuple(msgspec.structs.replace(each, run=run_of(first + i)) for i, each in enumerate(trigger.runs))
        self.triggered += [(each.job, each.run) for each in runs]
        return msgspec.structs.replace(trigger, runs=runs)

    def is_configuration(self, token: Token) -> bool:
        """Whether the caller is a node that proposes its configuration. It never gives up."""
        return isinstance(self.world.clients.waiting[token].message, Configure)

    def own_objects(self) -> list[str]:
        """The names of this cluster's objects that are not being deleted."""
        foreign = self.server.foreign
        return [name for name, job in self.server.objects.items() if job.uid not in foreign and not job.ending]

    # Faults -----------------------------------------------------------------------------------------------------------

    def expect_nodes(self, count: int) -> None:
        """Set how many nodes there should be. Each node learns of it at a time of its own.

        A node beyond that number still expects itself and all before it.
        """
        for ordinal, host in enumerate(self.world.hosts.values()):
            peers = {name: f"{name}:3262" for name in self.names[: max(count, ordinal + 1)]}
            host.settings = msgspec.structs.replace(host.settings, peers=peers)
            self.later((0, 2000), partial(self._announce_peers, host, peers))

    def _announce_peers(self, host: Host, peers: dict[str, str]) -> None:
        if host.settings.peers == peers:
            self.world.deliver(host.name, PeersExpected(peers))

    def stop(self, host: Host, generation: int) -> None:
        """End the host's process, if it is still of that generation."""
        if host.generation == generation and host.process is not None:
            self.world.crash(host.name, done=1000)

    def _inject_next(self) -> None:
        if not self.faults_active:
            return
        self._fault_count += 1
        callers, self.random = self.random, Random(f"{self.scenario.seed} fault {self._fault_count}")
        fault = self.random.choices(list(self.table), list(self.table.values()))[0]
        self.world.timeline.after(self.random.randint(1, 2 * self.fault_interval_ns), self._inject_next)
        if self.scenario.faults is None or fault.name in self.scenario.faults:
            before = self.world.line_count
            fault.inject(self)
            self.injected[fault.name] += self.world.line_count > before
        self.random = callers

    # After the faults -------------------------------------------------------------------------------------------------

    def _end_faults(self) -> None:
        self.expect_nodes(len(self.names))
        self.clock_operator.correct_clocks()
        self.server.end_faults()
        keep_all_messages(self)
        self.receivers.faults.clear()
        self.fault_alerts.end_faults()
        self.server.remove_foreign_jobs()
        self.world.effect_delay_ns = (MILLISECOND, 20 * MILLISECOND)
        self.world.moves_ms = (1, 60)
        for name in SERVICES:
            restore_service(self, name)
        for host in self.world.hosts.values():
            host.clock.drift(0, self.world.timeline.now_ns)
        self.world.orchestrator_changed()
        self.world.discovery_changed()
        if self.has_schedules:
            self.world.timeline.after(SCHEDULES_KEPT_NS, self._end_schedules)
        for run, packed in self.world.consistency.state.queued.items():
            self._allow_for_stuck_run(run, queued_numbers(packed).definition)
        super()._end_faults()

    # Without faults every instant fires in time. Then all schedules are removed, so that everything can settle.
    def _end_schedules(self) -> None:
        if not self._all_fired():
            self.world.timeline.after(5 * SECOND, self._end_schedules)
            return
        state = self.world.consistency.state
        if self.world.plans:
            self.world.plans = {}
            self.world.reload({name: each for name, each in self.world.definitions.items() if name != "default"})
        self.cron_jobs.end_schedules()
        self.customers.leave()
        self.world.discovery_changed()
        for removal in removals(state):
            self.world.call(self.random.choice(self.world.live).name, removal)
        if state.schedules.by_id:
            self.world.timeline.after(5 * SECOND, self._end_schedules)

    def _all_fired(self) -> bool:
        """Whether there is a leader and no schedule is overdue. Fails if one stays overdue for too long."""
        leader, now_ns = self.world.leader, self.world.timeline.now_ns
        if leader is None or not self.world.live:
            return False
        late = self.world.consistency.schedule_checker.overdue(leader.clock.now(now_ns).wall_ms - OVERDUE_MS)
        self._overdue = {schedule: self._overdue.get(schedule, now_ns) for schedule in late}
        stuck = [schedule.hex() for schedule, since in self._overdue.items() if now_ns - since > STUCK_NS]
        assert not stuck, f"schedules are overdue: {stuck}"
        return not late

    def unsettled(self) -> list[str]:
        """What should have ended, but has not."""
        state = self.world.consistency.state
        pending = [f"schedule {each.hex()} still exists" for each in state.schedules.by_id]
        if (leader := self.world.leader) is not None:
            at = leader.clock.now(self.world.timeline.now_ns).wall_ms - OVERDUE_MS
            pending += [f"{run.hex()} is kept beyond its time" for run in self.expiry_checker.overdue(at)]
        pending += unsettled_foreign_jobs(self)
        pending += self.clock_operator.unsettled()
        pending += self.receivers.unsettled()
        pending += self.fault_alerts.unsettled()
        pending += self.queue_operator.unsettled()
        pending += self.pool_operator.unsettled()
        pending += self.renames.unsettled()
        return super().unsettled() + pending + self.cron_jobs.unsettled(state, frozenset(self.world.definitions))

    def heal_disk(self, host: Host) -> None:
        """Let a host's disk work without faults. A small volume stays small."""
        if isinstance(self.world, StoredWorld):
            restore_disk(host)
            disk = self.world.disk_of(host.name)
            disk.files.capacity = None
            self.small_disks.resize(host)
            disk.stop_failing_syncs()
        else:
            super().heal_disk(host)

    def removed_hosts(self) -> list[Host]:
        """The hosts whose node was removed. None with real storage, where a node may set its directory aside."""
        return [] if self.is_stored else super().removed_hosts()

    def _check(self) -> None:
        super()._check()
        if isinstance(self.world, StoredWorld):
            self.world.run_for(1)
            self.world.check_disks()
        for host in self.world.hosts.values():
            check_bounds(host.machine, self.world.consistency.checked)
        self.customers.check()
        self.world.seal()


def play(scenario: Scenario) -> ScenarioResult:
    """Play a scenario. Whatever goes wrong becomes part of the result."""
    began = process_time()
    simulation = Simulation(scenario)
    failure = ""
    try:
        simulation.run()
    except Exception as error:  # noqa: BLE001 - any exception is a finding of the scenario
        failure = _describe_failure(simulation, error)
    world = simulation.world
    return ScenarioResult(
        scenario,
        world.trace,
        world.timeline.now_ns / SECOND,
        process_time() - began,
        len(world.hosts),
        len(world.consistency.entries),
        simulation.calls,
        dict(simulation.injected),
        dict(world.fault_counts + world.network.fault_counts),
        {invariant.value: count for invariant, count in world.consistency.checked.counts.items()},
        failure,
        tuple(world.event_lines) if failure else (),
    )


def _describe_failure(simulation: Simulation, error: Exception) -> str:
    if isinstance(error, AssertionError):
        checked = simulation.world.consistency.checked.last
        at = traceback.extract_tb(error.__traceback__)[-1]
        rule = f" [{checked.value}]" if checked is not None else ""
        return f"{error} ({at.filename.rpartition('/')[2]}:{at.lineno}){rule}"
    return "".join(traceback.format_exception(error))
