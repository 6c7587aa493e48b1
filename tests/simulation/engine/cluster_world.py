"""A simulated cluster of real node machines: disks, network, orchestrator, clocks and callers on one event queue.

A host keeps its name, disk and clocks. The process on it is a machine, and loses its memory when it dies. Inputs for a
node collect in its inbox, and its next turn takes all of them in one call. After every turn `ConsistencyChecker` checks
the node's log and state, and `ClientChecker` its responses.

Everything random comes from the seed, so a seed always gives the same trace.
"""

from __future__ import annotations

import hashlib
from collections import Counter, deque
from collections.abc import Callable, Sequence
from functools import partial
from random import Random

import msgspec

from slimjobs.core.decide.commands import Command, Configure, Configured, DeclaredDefinition
from slimjobs.core.machine import inputs as machine_inputs
from slimjobs.core.machine import outputs as machine_outputs
from slimjobs.core.machine.cluster.messages import PeerMessage
from slimjobs.core.machine.machine import Machine
from slimjobs.core.machine.requests.queries import Query, ShowRun
from slimjobs.core.machine.settings import MachineSettings
from slimjobs.core.ports import Changed, Effect, Outcome, Rejected, Scale, Unavailable
from slimjobs.core.supervisor.output_reads import FollowOutput, OutputRead, ReadOutput, StopFollowing
from slimjobs.deploy.simulation.timeline import MILLISECOND, SECOND, Timeline
from slimjobs.eventlog.events.actors import Actor
from slimjobs.eventlog.events.definitions import Definition, Source
from slimjobs.eventlog.events.schedules import Plan
from slimjobs.eventlog.raft import Entry, Index, NodeId, Raft, Role
from slimjobs.eventlog.storage.requests import InstallSnapshot, PublishSnapshot, SnapshotRefused
from slimjobs.eventlog.transport.hello import NO_BACKUP, Hello
from slimjobs.projections.queues.restrictions import needed_now
from tests.simulation.checkers.client_checker import ClientChecker
from tests.simulation.checkers.consistency_checker import ConsistencyChecker, raft_of
from tests.simulation.checkers.invariants import Invariant
from tests.simulation.engine.discovery import SimulatedDiscovery
from tests.simulation.engine.network import Endpoint, MessageNetwork
from tests.simulation.engine.shared_orchestrator import SharedOrchestrator
from tests.simulation.engine.world import DEFAULT
from tests.support.disk import SimulatedDisk

EPOCH_MS = 1_700_000_000_000
TOKENS_PER_GENERATION = 1_000_000
"""Every process numbers its callers from 1. The world adds a multiple of this, so that tokens are unique."""

MAX_LINE_LENGTH = 180

ROUND_TRIP_NS = 5 * SECOND
"""How much longer than its timeout a caller may wait: for an election, and for slow messages both ways."""


class HostClock:
    """The clocks of a host. They run `drift_ppm` too fast, and the wall clock is also wrong by `skew_ms`."""

    def __init__(self, drift_ppm: int = 0, skew_ms: int = 0, started_ns: int = 0) -> None:
        self.drift_ppm = drift_ppm
        self.skew_ms = skew_ms
        self._started_ns = started_ns
        self._gained_ns = 0

    def drift(self, ppm: int, true_ns: int) -> None:
        """Change the drift from now on. The time does not jump."""
        self._gained_ns += true_ns * self.drift_ppm // 1_000_000 - true_ns * ppm // 1_000_000
        self.drift_ppm = ppm

    def correct(self, true_ns: int) -> None:
        """Set the wall clock to the true time."""
        self.skew_ms += EPOCH_MS + true_ns // MILLISECOND - self.now(true_ns).wall_ms

    def now(self, true_ns: int) -> machine_inputs.Now:
        """The time that a process on this host reads."""
        passed_ns = true_ns + true_ns * self.drift_ppm // 1_000_000 + self._gained_ns
        return machine_inputs.Now(EPOCH_MS + passed_ns // MILLISECOND + self.skew_ms, self._started_ns + passed_ns)

    def delay_until(self, monotonic_ns: int, true_ns: int) -> int:
        """The true time left until the monotonic clock shows this."""
        left_ns = monotonic_ns - self.now(true_ns).monotonic_ns
        return left_ns if left_ns <= 0 else left_ns * 1_000_000 // (1_000_000 + self.drift_ppm) + 1


class Host:
    """A host, with a process on it if one runs. `generation` counts its processes.

    `suspended_since`: when the process was suspended, by its monotonic clock. `responds`: the last index that a
    client of the event feed could read here. `start_inputs`: what each process learns from its files when it starts.
    """

    def __init__(self, name: str, disk: SimulatedDisk, clock: HostClock, settings: MachineSettings) -> None:
        self.name = name
        self.disk = disk
        self.clock = clock
        self.settings = settings
        self.generation = 0
        self.first_token = self.last_token = 0
        self.process: Machine | None = None
        self.inbox: list[machine_inputs.Input] = []
        self.suspended_since: int | None = None
        self.turn_due = False
        self.disk_busy = False
        self.disk_delay_ns = (100_000, 1_000_000)
        self.wake_at: int | None = None
        self.stopped: machine_outputs.Stop | None = None
        self.backup = NO_BACKUP
        self.served_index = Index(0)
        self.start_inputs: dict[str, machine_inputs.Input] = {}

    @property
    def machine(self) -> Machine:
        assert self.process is not None, f"{self.name} is not running"
        return self.process

    @property
    def raft(self) -> Raft:
        return raft_of(self.machine)

    @property
    def awake(self) -> bool:
        """Whether a process runs here and is not suspended."""
        return self.process is not None and self.suspended_since is None

    @property
    def stopped_as_too_old(self) -> bool:
        """Whether the latest process has stopped because its version is too old."""
        return self.stopped is not None and self.stopped.reason is machine_outputs.StopReason.TOO_OLD


class ClusterWorld:
    """Hosts by name. Unless `may_stop` is set, no node may stop by itself, except as too old.

    `trace`: a hash of everything that happened. `transcript`: its last lines. `event_lines`: the same without the
    turns.

    `effects_lost`, `effects_late`, `effects_refused` and `holds` are shares of the requests to the orchestrator: their
    response is lost, they arrive late, they get one of `refusals`, or they are held back until `release_held`.
    `fault_counts` counts them.

    `recoveries`: each recovered cluster's id, with the entry that founds it.

    `on_delivery` gets each request to a webhook, and a function for its result.
    """

    def __init__(self, names: Sequence[str], definitions: dict[str, Definition], seed: int = 0) -> None:
        self.random = Random(seed)
        self.timeline = Timeline()
        self.pools: tuple[tuple[str, int], ...] = ()
        self.pool_holds: tuple[tuple[str, int], ...] = ()
        self.plans: dict[str, tuple[Plan, ...]] = {}
        self.definitions = {"default": DEFAULT, **definitions}
        caps = {name: each.number_parallel_job for name, each in definitions.items()}
        self.orchestrator = self.new_orchestrator(caps)
        self.network = MessageNetwork(self.timeline, self.random)
        self.network.on_message = self._on_message
        self.consistency = ConsistencyChecker()
        self.orchestrator.checked = self.consistency.checked
        self.discovery = SimulatedDiscovery(self.consistency.checked)
        self.clients = ClientChecker(self.consistency, self.orchestrator)
        self.effect_delay_ns = (1 * MILLISECOND, 20 * MILLISECOND)
        self.effects_lost = 0.0
        self.effects_late = 0.0
        self.effects_refused = 0.0
        self.refusals: tuple[Outcome, ...] = (Unavailable("503"),)
        self.holds = 0.0
        self.fault_counts: Counter[str] = Counter()
        self._held: list[Callable[[], None]] = []
        self.in_flight = 0
        self.may_stop = False
        self.recoveries: list[tuple[str, Entry]] = []
        self.on_delivery: Callable[[machine_outputs.StartDelivery, Callable[[machine_inputs.Input], None]], None]
        self.messages: list[PeerMessage] = []
        self.transcript: deque[str] = deque(maxlen=400)
        self.event_lines: deque[str] = deque(maxlen=400)
        self.line_count = 0
        self._trace = hashlib.blake2b(digest_size=16)
        self._process_count = 0
        self._last_node = 0
        self.success_share = 0.9
        self.moves_ms = (1, 60)
        self._objects_move_at: int | None = None
        self.hosts = {name: self._host(name, names) for name in names}

    def _host(self, name: str, peers: Sequence[str]) -> Host:
        clock = HostClock(started_ns=self.random.randrange(10**6) * SECOND)
        settings = MachineSettings(name=name, peers={peer: f"{peer}:3262" for peer in peers}, version="1")
        return Host(name, self.new_disk(), clock, settings)

    def new_orchestrator(self, caps: dict[str, int]) -> SharedOrchestrator:
        """The orchestrator that all nodes share."""
        return SharedOrchestrator(caps)

    def new_disk(self) -> SimulatedDisk:
        """An empty disk. It is a new node."""
        return SimulatedDisk(self.next_node_id())

    def next_node_id(self) -> NodeId:
        """The id of a new node."""
        self._last_node += 1
        return NodeId(self._last_node)

    @property
    def trace(self) -> str:
        """A hash that is the same whenever a seed is repeated."""
        return self._trace.hexdigest()

    def record_line(self, *words: object) -> None:
        """Add a line to the event lines, the transcript and the trace."""
        self.event_lines.append(self._trace_line(" ".join(map(str, words)))[:MAX_LINE_LENGTH])
        self.line_count += 1

    def _trace_line(self, text: str) -> str:
        line = f"{self.timeline.now_ns / SECOND:.6f} {text}"
        self.transcript.append(line)
        self._trace.update(line.encode())
        return line

    def seal(self) -> None:
        """Include the whole log in the trace."""
        for entry in self.consistency.entries:
            self._trace.update(entry.payload)

    # Processes --------------------------------------------------------------------------------------------------------

    def boot(self, name: str) -> None:
        """Start a process from what is durable, and propose its configuration, as after every start."""
        host = self.hosts[name]
        assert host.process is None, f"{name} is already running"
        host.generation += 1
        self._process_count += 1
        host.first_token = self._process_count * TOKENS_PER_GENERATION
        host.last_token = 0
        start, state, blank = host.disk.start(self.random.getrandbits(64))
        founding_id = f"{name}-{host.generation}"
        in_log = (cluster for cluster, entry in self.recoveries[::-1] if host.disk.log.get(entry.index) == entry)
        host.process = Machine(
            start,
            state,
            host.disk.writable_bytes,
            founding_id,
            host.settings,
            blank,
            cluster=next(in_log, ""),
            backup=host.backup,
        )
        host.inbox.clear()
        host.turn_due = host.disk_busy = False
        host.wake_at = host.stopped = None
        self.record_line(name, "boots as", start.id, "blank" if blank else f"with {start.last_index} entries")
        self._receive(host, host.generation, machine_inputs.Started())
        self.deliver(name, *host.start_inputs.values())
        machine, deliver = host.machine, partial(self._receive, host, host.generation)

        def wall_ms() -> int:
            return host.clock.now(self.timeline.now_ns).wall_ms

        def hello() -> Hello:
            return msgspec.structs.replace(machine.hello, wall_ms=wall_ms())

        self.network.open(name, Endpoint(hello, deliver, lambda other: machine.check_peer(other, wall_ms())))
        self._configure(host, host.generation)

    def boot_all(self) -> None:
        """Start a process on every host that has none."""
        for name, host in self.hosts.items():
            if host.process is None:
                self.boot(name)

    def crash(self, name: str, done: int = 0, parts: int = 0) -> None:
        """Kill the process. Its callers get no response, but its requests to the orchestrator still arrive.

        Of its pending disk work, `done` requests and `parts` parts of the next one are carried out.
        """
        host = self.hosts[name]
        self.record_line(name, "crashes, of its disk's work", done, "and", parts, "parts are done")
        self._end(host)
        host.disk.lose_power(done, parts)

    def _end(self, host: Host) -> None:
        host.process = None
        host.suspended_since = None
        self.network.close(host.name)
        self.clients.node_died(host.name)
        self.orchestrator.watch_for(host.name, None)

    def wipe(self, name: str) -> None:
        """Replace the disk of a host by an empty one. No process may run there."""
        host = self.hosts[name]
        assert host.process is None, f"{name} is running"
        self.record_line(name, "is wiped")
        old, host.disk = host.disk, self.new_disk()
        host.disk.writable_bytes, host.disk.kept = old.writable_bytes, old.kept

    def suspend(self, name: str) -> None:
        """Suspend the process (SIGSTOP), while time passes."""
        host = self.hosts[name]
        self.record_line(name, "is suspended")
        host.suspended_since = host.clock.now(self.timeline.now_ns).monotonic_ns
        self.network.suspend(name)

    def resume(self, name: str) -> None:
        """Resume the process (SIGCONT)."""
        host = self.hosts[name]
        assert host.suspended_since is not None
        self.record_line(name, "resumes")
        slept_ns = host.clock.now(self.timeline.now_ns).monotonic_ns - host.suspended_since
        self.clients.node_suspended(name, slept_ns)
        host.suspended_since = None
        self.network.resume(name)
        if host.inbox:
            self._turn_soon(host)

    # Turns ------------------------------------------------------------------------------------------------------------

    def deliver(self, name: str, *inputs: machine_inputs.Input) -> None:
        """Put inputs into a node's inbox."""
        host = self.hosts[name]
        for each in inputs:
            self._receive(host, host.generation, each)

    def set_input(self, name: str, source: str, item: machine_inputs.Input) -> None:
        """Deliver an input now, and at each later start. It replaces the last one of that source."""
        self.hosts[name].start_inputs[source] = item
        self.deliver(name, item)

    def _receive(self, host: Host, generation: int, item: machine_inputs.Input) -> None:
        if host.generation == generation and host.process is not None:
            host.inbox.append(item)
            self._turn_soon(host)

    def _turn_soon(self, host: Host) -> None:
        if not host.turn_due and host.suspended_since is None:
            host.turn_due = True
            self.timeline.after(self.random.randint(10_000, 200_000), partial(self._turn, host, host.generation))

    def _turn(self, host: Host, generation: int) -> None:
        if host.generation != generation or host.process is None:
            return
        host.turn_due = False
        if host.suspended_since is not None:
            return
        inputs, host.inbox = host.inbox, []
        now = host.clock.now(self.timeline.now_ns)
        outputs = host.process.handle(inputs, now)
        self._trace_line(f"{host.name} takes {' '.join(map(_input_name, inputs))}")
        responses = []
        for output in outputs:
            match output:  # nearly every turn has the first two, and nothing else
                case machine_outputs.WakeAt():
                    self._wake_at(host, output.monotonic_ns)
                case machine_outputs.Send():
                    for message in output.messages:
                        self.network.send(host.name, message)
                case machine_outputs.Response():
                    responses.append(output)  # checked after `ConsistencyChecker` has read the log
                case _:
                    self._carry_out(host, output)
        self.consistency.check_node(host.process, host.disk, host.generation)
        if host.process.settled > host.served_index:
            self._check_settled_entries(host)
        for output in responses:
            response = msgspec.structs.replace(output, token=machine_inputs.Token(host.first_token + output.token))
            self.record_line(host.name, "responds", response.token, response.index, response.value)
            self.clients.on_response(host.name, response)
        self.clients.check_deadlines(host.name, now.monotonic_ns)
        if host.stopped is not None:
            assert self.may_stop or self._is_too_old(host), f"{host.name} stops: {host.stopped}"
            self.crash(host.name)

    def _check_settled_entries(self, host: Host) -> None:
        """Check that what the node calls settled can be read from its disk, and equals what is committed."""
        first, settled = Index(host.served_index + 1), host.machine.settled
        self.consistency.checked.count(Invariant.EVENTS)
        found = host.disk.read_settled(first, settled)
        assert not found or found == self.consistency.entries[first - 1 : settled], f"{host.name} would serve {found}"
        host.served_index = settled

    def _is_too_old(self, host: Host) -> bool:
        """Whether the node stops as too old, and rightly so: newer nodes do not wait for one that has no vote."""
        newest = max(each.settings.event_level for each in self.hosts.values())
        has_vote = host.disk.node in self.consistency.membership.voters
        return host.stopped_as_too_old and host.settings.event_level < newest and not has_vote

    def _carry_out(self, host: Host, output: machine_outputs.Output) -> None:
        match output:
            case machine_outputs.LogMessage(text, fields):
                self.record_line(host.name, "logs:", text, dict(fields))
                self.consistency.audit_checker.note_message(text)
            case machine_outputs.StartEffect(effect_id):
                self._start_effect(host, effect_id, output.unpack())
            case ReadOutput():
                self._start_read(host, output)
            case FollowOutput() | StopFollowing():
                pass  # a simulated attempt's output stays as long as its object
            case machine_outputs.StartScaling(number, scale):
                self._start_scaling(host, number, scale)
            case machine_outputs.StartDelivery():
                self.on_delivery(output, partial(self._receive, host, host.generation))
            case machine_outputs.Observe(watch):
                self.orchestrator.watch_for(host.name, watch)
                self._watch_discovery(host, watch)
                self._observe_soon(host, host.generation)
            case machine_outputs.SaveSnapshot():
                self._save_snapshot(host, output)
            case machine_outputs.Stop():
                self.record_line(host.name, "stops:", output)
                host.stopped = output
            case _:
                host.disk.take(output)
                self._write_soon(host)

    def _on_message(self, sender: str, message: PeerMessage, content: bytes) -> None:
        self._trace.update(content)
        self.messages.append(message)

    # Time -------------------------------------------------------------------------------------------------------------

    def _wake_at(self, host: Host, monotonic_ns: int | None) -> None:
        if monotonic_ns == host.wake_at:
            return
        host.wake_at = monotonic_ns
        if monotonic_ns is not None:
            delay_ns = host.clock.delay_until(monotonic_ns, self.timeline.now_ns)
            self.timeline.after(delay_ns, partial(self._on_timer, host, host.generation, monotonic_ns))

    def _on_timer(self, host: Host, generation: int, monotonic_ns: int) -> None:
        if host.generation == generation and host.wake_at == monotonic_ns:
            host.wake_at = None
            self._receive(host, generation, machine_inputs.Tick())

    # Disk -------------------------------------------------------------------------------------------------------------

    def _write_soon(self, host: Host) -> None:
        if not host.disk_busy:
            host.disk_busy = True
            self.timeline.after(self.random.randint(*host.disk_delay_ns), partial(self._write, host, host.generation))

    def _write(self, host: Host, generation: int) -> None:
        if host.generation != generation or host.process is None:
            return
        host.disk_busy = False
        publishes = [r for r in host.disk.pending if isinstance(r, PublishSnapshot | InstallSnapshot)]
        responses = host.disk.carry_out(self.random.choice([1, 2, 100]))
        for request in publishes:
            if request not in host.disk.pending and request.index in host.disk.published:
                self.consistency.snapshot_kept(host.disk.node, host.disk.published[request.index])
        for response in responses:
            self._receive(host, generation, response)
        if host.disk.pending:
            self._write_soon(host)

    def _save_snapshot(self, host: Host, output: machine_outputs.SaveSnapshot) -> None:
        written = host.disk.write(output)
        if isinstance(written, SnapshotRefused):
            self._receive(host, host.generation, written)
        else:
            self.consistency.snapshot_written(host.disk.node, written)

    # Orchestrator -----------------------------------------------------------------------------------------------------

    def _start_effect(self, host: Host, effect_id: int, effect: Effect) -> None:
        self.in_flight += 1
        self.record_line(host.name, "requests", type(effect).__name__, host.generation)
        delay_ns = self.random.randint(*self.effect_delay_ns)
        if self.random.random() < self.effects_refused:
            self._refuse_effect(host, effect_id, delay_ns)
            return
        if self.random.random() < self.holds:
            self._hold(host, effect_id, effect)
            return
        if self.random.random() < self.effects_late:
            self.fault_counts["requests late"] += 1
            delay_ns = self.random.randint(0, 20) * SECOND
        if lost := self.random.random() < self.effects_lost:
            self.fault_counts["orchestrator responses lost"] += 1
            outcome = Unavailable("no response")
            self.timeline.after(
                self.random.randint(0, delay_ns), partial(self._reply, host, host.generation, effect_id, outcome)
            )
        self.timeline.after(
            delay_ns, partial(self._arrive, host, host.generation, effect_id, effect, responds=not lost)
        )

    def _start_read(self, host: Host, request: ReadOutput) -> None:
        """Read an attempt's output. A read that is refused, lost or late ends with an error, within 10 s."""
        generation, fails = (
            host.generation,
            self.random.random() < self.effects_refused + self.effects_lost + self.effects_late,
        )

        def end() -> None:
            self.in_flight -= 1
            failure = OutputRead(request, error="no response", may_retry=True)
            self._receive(host, generation, failure if fails else self.orchestrator.read_output(request))

        self.in_flight += 1
        self.timeline.after(self.random.randint(*((0, 10 * SECOND) if fails else self.effect_delay_ns)), end)

    def _hold(self, host: Host, effect_id: int, effect: Effect) -> None:
        """Hold a request back. Its sender gets no response, and times out."""
        self.fault_counts["requests held back"] += 1
        self._held.append(partial(self._arrive, host, host.generation, effect_id, effect, responds=False))
        self.timeline.after(
            10 * SECOND, partial(self._reply, host, host.generation, effect_id, Unavailable("no response"))
        )

    def release_held(self, within_seconds: int = 20) -> None:
        """Let all held requests arrive, in any order, whatever has happened since."""
        held, self._held = self._held, []
        for arrives in held:
            self.timeline.after(self.random.randint(0, within_seconds * SECOND), arrives)

    def _refuse_effect(self, host: Host, effect_id: int, delay_ns: int) -> None:
        outcome = self.random.choice(self.refusals)
        self.fault_counts[
            f"requests failed with {outcome.detail}"
            if isinstance(outcome, Unavailable | Rejected)
            else "requests failed with 404"
        ] += 1
        self.in_flight -= 1
        self.timeline.after(delay_ns, partial(self._reply, host, host.generation, effect_id, outcome))

    def _arrive(self, host: Host, generation: int, effect_id: int, effect: Effect, *, responds: bool) -> None:
        """Let a request arrive at the orchestrator, however late, even if its sender has died."""
        self.in_flight -= 1
        outcome = self.orchestrator.perform(effect)
        self.orchestrator_changed()
        if responds:
            delay_ns = self.random.randint(*self.effect_delay_ns)
            self.timeline.after(delay_ns, partial(self._reply, host, generation, effect_id, outcome))

    def _reply(self, host: Host, generation: int, effect_id: int, outcome: Outcome) -> None:
        self._receive(host, generation, machine_inputs.EffectEnded(effect_id, outcome))

    def orchestrator_changed(self) -> None:
        """Let the objects go on by themselves, and the watches deliver what changed."""
        for host in self.hosts.values():
            if host.process is not None:
                self._observe_soon(host, host.generation)
        if self._objects_move_at is None and self.orchestrator.moving():
            self._objects_move_at = self.timeline.now_ns
            self.timeline.after(self.random.randint(*self.moves_ms) * MILLISECOND, self._move)

    def _move(self) -> None:
        self._objects_move_at = None
        if moving := self.orchestrator.moving():
            self.orchestrator.move(self.random.choice(moving), succeeds=self.random.random() < self.success_share)
        self.orchestrator_changed()

    def _observe_soon(self, host: Host, generation: int) -> None:
        watch = self.orchestrator.watches.get(host.name)
        if watch is not None and watch.ahead:
            self.timeline.after(self.random.randint(1, 20) * MILLISECOND, partial(self._observe, host, generation))

    def _observe(self, host: Host, generation: int) -> None:
        if host.generation == generation and (responds := self.orchestrator.next_for(host.name)) is not None:
            observed = machine_inputs.JobObserved(*responds)
            self._receive(host, generation, observed)
            if isinstance(observed.observation, Changed) and self.random.random() < 0.5:
                self._observe(host, generation)  # it came with the next one, and they share a turn
            else:
                self._observe_soon(host, generation)

    # Discovery --------------------------------------------------------------------------------------------------------

    def _watch_discovery(self, host: Host, watch: int | None) -> None:
        if watch is None:
            self.discovery.stop_watch(host.name)
        else:
            self.discovery.start_watch(host.name)
            self._discover_soon(host, host.generation, watch)

    def discovery_changed(self) -> None:
        """Let the nodes see what changed, and let scaled-up services start."""
        for host in self.hosts.values():
            watch = self.orchestrator.watches.get(host.name)
            if host.process is not None and watch is not None:
                self._discover_soon(host, host.generation, watch.number)
        for name in self.discovery.starting():
            self.timeline.after(self.random.randint(50, 3000) * MILLISECOND, partial(self._service_starts, name))

    def _service_starts(self, name: str) -> None:
        if name in self.discovery.starting():
            self.discovery.change(name, ready=True, reason="")
            self.record_line(name, "has started")
            self.discovery_changed()

    def _discover_soon(self, host: Host, generation: int, watch: int) -> None:
        if self.discovery.events.get(host.name):
            self.timeline.after(
                self.random.randint(1, 500) * MILLISECOND, partial(self._discover, host, generation, watch)
            )

    def _discover(self, host: Host, generation: int, watch: int) -> None:
        current = self.orchestrator.watches.get(host.name)
        if host.generation != generation or current is None or current.number != watch:
            return
        if (event := self.discovery.next_for(host.name)) is not None:
            self._receive(host, generation, machine_inputs.DiscoveryObserved(watch, event))
            self._discover_soon(host, generation, watch)

    def _start_scaling(self, host: Host, number: int, scale: Scale) -> None:
        self.record_line(host.name, "scales", scale.name, "to", scale.replicas)
        if host is self.leader and (service := self.discovery.services.get(scale.name)) is not None:
            sleeps = scale.version == service.version and scale.replicas < service.replicas
            is_needed = scale.name in needed_now(self.consistency.state)
            assert not (sleeps and is_needed), "scaled down while a run needs it"
            state = host.machine.state
            assert not sleeps or scale.name in state.woken, "scaled down, but not woken by us"
        delay_ns = self.random.randint(*self.effect_delay_ns)
        if self.random.random() < self.effects_late:
            delay_ns = self.random.randint(0, 20) * SECOND
        is_refused = self.random.random() < self.effects_refused
        if lost := is_refused or self.random.random() < self.effects_lost:
            refused = Unavailable("429: too many requests" if is_refused else "no response")
            self.timeline.after(
                self.random.randint(0, delay_ns), partial(self._scaled, host, host.generation, number, refused)
            )
        if not is_refused:
            self.timeline.after(delay_ns, partial(self._scale, host, host.generation, number, scale, responds=not lost))

    def _scale(self, host: Host, generation: int, number: int, scale: Scale, *, responds: bool) -> None:
        outcome = self.discovery.perform(scale)
        self.discovery_changed()
        if responds:
            self._scaled(host, generation, number, outcome)

    def _scaled(self, host: Host, generation: int, number: int, outcome: Outcome) -> None:
        self._receive(host, generation, machine_inputs.ScalingEnded(number, outcome))

    def vanish(self, name: str) -> None:
        """Remove an object by hand."""
        self.orchestrator.vanish(name)
        self.orchestrator_changed()

    def lose_watch(self, name: str) -> None:
        self.orchestrator.lose_watch_of(name)
        self._observe_soon(self.hosts[name], self.hosts[name].generation)

    # Callers ----------------------------------------------------------------------------------------------------------

    def call(self, name: str, command: Command, actor: Actor | None = None) -> machine_inputs.Token:
        """Send a command to a node, by default with a new actor. Returns the caller's token."""
        host = self.hosts[name]
        token = self._token(host, command)
        actor = actor or self.consistency.audit_checker.actor_for(command)
        self._receive(
            host,
            host.generation,
            machine_inputs.CommandRequest(machine_inputs.Token(host.last_token), command, "test", actor),
        )
        return token

    def query(self, name: str, query: Query, *, stale: bool = False) -> machine_inputs.Token:
        """Send a query to a node. Returns the caller's token."""
        host = self.hosts[name]
        token = self._token(host, query, stale=stale)
        self._receive(
            host, host.generation, machine_inputs.QueryRequest(machine_inputs.Token(host.last_token), query, stale)
        )
        return token

    def abandon(self, token: machine_inputs.Token) -> None:
        """The caller stops waiting, and the node is notified."""
        caller = self.clients.waiting.get(token)
        if caller is None:
            return
        self.clients.on_abandon(token)
        host = self.hosts[caller.node]
        self.record_line("caller", token, "at", host.name, "has gone")
        self._receive(host, host.generation, machine_inputs.Abandoned(machine_inputs.Token(token - host.first_token)))

    def _token(self, host: Host, message: Command | Query, *, stale: bool = False) -> machine_inputs.Token:
        host.last_token += 1
        token = machine_inputs.Token(host.first_token + host.last_token)
        wait_seconds = message.wait_seconds if isinstance(message, ShowRun) else 0.0
        timeout_ns = int((host.settings.request_timeout_seconds + wait_seconds) * SECOND) + ROUND_TRIP_NS
        until_ns = host.clock.now(self.timeline.now_ns).monotonic_ns + timeout_ns
        self.clients.on_request(token, host.name, message, until_ns, stale=stale)
        self.record_line("caller", token, "at", host.name, "sends", type(message).__name__)
        return token

    def _configure(self, host: Host, generation: int, proposed: machine_inputs.Token | None = None) -> None:
        """Propose the configuration, and repeat that every second until it is in force."""
        if host.generation != generation or host.process is None:
            return
        response = self.clients.responses.get(proposed) if proposed is not None else None
        if response is not None and isinstance(response.value, Configured):
            return
        if proposed is None or response is not None:
            declared = {name: DeclaredDefinition(each, Source.CONFIGURATION) for name, each in self.definitions.items()}
            command = Configure(declared, self.plans, pools=self.pools, min_hold_seconds=self.pool_holds)
            proposed = self.call(host.name, command)
        self.timeline.after(SECOND, partial(self._configure, host, generation, proposed))

    def reload(self, definitions: dict[str, Definition]) -> None:
        """Give every live node other definitions, which it proposes."""
        self.definitions = {"default": DEFAULT, **definitions}
        for name, definition in definitions.items():
            self.orchestrator.allow(name, definition.number_parallel_job)
        for host in self.hosts.values():
            self._configure(host, host.generation)

    def value_of(self, token: machine_inputs.Token) -> object:
        return self.clients.responses[token].value

    def request(self, name: str, message: Command | Query) -> object:
        """Send a request to a node, and run the simulation until its response. Returns the result."""
        token = self.call(name, message) if isinstance(message, Command) else self.query(name, message)
        self.run_until(lambda: token in self.clients.responses)
        return self.value_of(token)

    # Running the simulation -------------------------------------------------------------------------------------------

    def run_for(self, seconds: float) -> None:
        """Let this much time pass."""
        self.timeline.run_for(int(seconds * SECOND))

    def run_until(self, happens: Callable[[], bool], within_seconds: float = 30.0) -> None:
        """Run the simulation until the condition is true."""
        until_ns = self.timeline.now_ns + int(within_seconds * SECOND)
        while not happens():
            assert self.timeline.now_ns <= until_ns, "the condition was not reached in time"
            self.timeline.step()

    @property
    def leader(self) -> Host | None:
        """The node that leads the highest term, if there is one."""
        leading = [host for host in self.hosts.values() if host.process is not None and host.raft.role is Role.LEADER]
        return max(leading, key=lambda host: host.raft.term, default=None)

    @property
    def live(self) -> list[Host]:
        """The hosts with a process that is not suspended."""
        return [host for host in self.hosts.values() if host.awake]


def _input_name(item: machine_inputs.Input) -> str:
    sender = getattr(item, "sender", None)
    return type(item).__name__ if sender is None else f"{type(item).__name__}({sender})"
