"""A simulated world around one real node machine: disk, orchestrator, callers and clock, without real time.

Nothing happens by itself. The test chooses the next step from `possible`, or calls `settle` to take them all in a fixed
order. Every response is checked against earlier acknowledgements. `crash` may come at any point, and the node then
starts from what is on the disk.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import partial

import msgspec

from slimjobs.core.decide import commands
from slimjobs.core.decide.errors import UnknownRun
from slimjobs.core.machine import inputs as machine_inputs
from slimjobs.core.machine import outputs
from slimjobs.core.machine.machine import Machine
from slimjobs.core.machine.requests.queries import ListRuns, Query, ShowRun
from slimjobs.core.machine.settings import MachineSettings
from slimjobs.core.ports import Effect, ObservedService, Outcome, ServicesListed, Unavailable
from slimjobs.core.supervisor.output_reads import FollowOutput, ReadOutput, StopFollowing
from slimjobs.eventlog.events.definitions import Definition, Source, Visibility
from slimjobs.eventlog.events.record import decode_record
from slimjobs.eventlog.events.runs import RunEnqueued, RunId, run_id_text
from slimjobs.eventlog.raft import EntryKind
from slimjobs.eventlog.storage import requests
from slimjobs.projections.fold import apply
from slimjobs.projections.snapshot import state_hash
from slimjobs.projections.state import State
from slimjobs.projections.views import RunDetail, RunPage, RunStatus
from tests.core.decide.support.log_checker import LogChecker
from tests.simulation.engine.orchestrator import SimulatedOrchestrator
from tests.support.disk import SimulatedDisk

FINAL = frozenset({RunStatus.SUCCEEDED, RunStatus.FAILED})
FOUNDING_ID = "c1"
DEFAULT = Definition(command=("default",), visibility=Visibility.PUBLIC)
IDLE_WAKES = 100  # the wall clock is checked every second, and the longest wait is half a minute
KEPT = 10**9  # seconds; ended runs stay in the lists, so that tests can look for them


def definition(cap: int, ttl_seconds: int = KEPT) -> Definition:
    return Definition(command=("run",), number_parallel_job=cap, ttl_seconds_after_finished=ttl_seconds)


class InFlight(msgspec.Struct):
    """A request to the orchestrator, and the generation of the process that sent it. `outcome` is set once it has
    arrived.
    """

    generation: int
    effect_id: int
    effect: Effect
    outcome: Outcome | None = None


class World:
    """One node and everything around it. `pending_requests`: the requests that wait; `responses`: those given. Both by
    token.
    """

    def __init__(
        self, definitions: dict[str, Definition], settings: MachineSettings | None = None, free_bytes: int = 1 << 30
    ) -> None:
        self.settings = settings or MachineSettings()
        self.definitions = {"default": DEFAULT, **definitions}
        self.disk = SimulatedDisk(free_bytes=free_bytes, kept=1)
        caps = {name: each.number_parallel_job for name, each in definitions.items()}
        self.orchestrator = SimulatedOrchestrator(caps)
        self.generation = 0
        self.now = machine_inputs.Now(1_700_000_000_000, 0)
        self.wake_at: int | None = None
        self.in_flight: list[InFlight] = []
        self.output_reads: list[ReadOutput] = []
        self.followed: dict[bytes, FollowOutput] = {}
        self.deliveries: list[outputs.StartDelivery] = []
        self.pending_requests: dict[machine_inputs.Token, commands.Command | Query] = {}
        self.responses: dict[machine_inputs.Token, outputs.Response] = {}
        self.acknowledged: dict[RunId, str] = {}
        self.deletion_requested: set[RunId] = set()
        self._expected: dict[machine_inputs.Token, set[RunId]] = {}
        self._last_token = 0
        self.watch_number = 0
        self.messages: list[str] = []
        self.scalings: list[outputs.StartScaling] = []
        self.boot()

    # The node ---------------------------------------------------------------------------------------------------------

    def boot(self) -> None:
        """Start the node from what is durable, and propose its configuration, as after every start."""
        self.generation += 1
        start, state, blank = self.disk.start(seed=self.generation)
        self.machine = Machine(start, state, self.disk.writable_bytes, FOUNDING_ID, self.settings, blank)
        self.turn(machine_inputs.Started())
        declared = {
            name: commands.DeclaredDefinition(each, Source.CONFIGURATION) for name, each in self.definitions.items()
        }
        self.call(commands.Configure(declared))

    def crash(self, kept: int = 0) -> None:
        """Kill the node and start it again. Its callers get no response, but requests to the orchestrator still arrive.

        `kept` pending disk requests become durable all the same.
        """
        for _ in range(kept):
            self._carry_out()
        self.disk.lose_power()
        self.pending_requests.clear()
        self.output_reads.clear()
        self.followed.clear()
        self.deliveries.clear()
        self._expected.clear()
        self.orchestrator.watch = None
        self.boot()

    def turn(self, *inputs: machine_inputs.Input) -> None:
        """Call the machine once, and pass on all its outputs."""
        for output in self.machine.handle(inputs, self.now):
            match output:
                case outputs.Response():
                    self._on_response(output)
                case outputs.StartEffect(effect_id):
                    self.in_flight.append(InFlight(self.generation, effect_id, output.unpack()))
                case ReadOutput():
                    self.output_reads.append(output)
                case FollowOutput(run):
                    assert run not in self.followed, "a run is followed twice"
                    self.followed[run] = output
                case StopFollowing(run):
                    del self.followed[run]
                case outputs.StartDelivery():
                    self.deliveries.append(output)
                case outputs.StartScaling():
                    self.scalings.append(output)
                case outputs.Observe(watch):
                    assert watch is not None, "a lone voter leads on"
                    self.watch_number = watch
                    self.orchestrator.begin_watch(watch)
                case outputs.SaveSnapshot():
                    if isinstance(written := self.disk.write(output), requests.SnapshotRefused):
                        self.turn(written)
                case outputs.WakeAt(monotonic_ns):
                    self.wake_at = monotonic_ns
                case outputs.LogMessage(text):
                    self.messages.append(text)
                case requests.ApplyRetention():
                    pass  # this disk keeps the whole log
                case requests.Reserve():
                    self.disk.take(output)
                case outputs.Send() | outputs.Stop():
                    raise AssertionError(f"a lone voter has no use for {output}")
                case _:
                    assert isinstance(
                        output, requests.Persist | requests.Load | requests.PublishSnapshot | requests.DiscardSnapshot
                    ), output
                    self.disk.take(output)

    def list_services(self, *services: ObservedService) -> None:
        """Show the node the complete list of services."""
        self.turn(machine_inputs.DiscoveryObserved(self.watch_number, ServicesListed(services)))

    # Callers ----------------------------------------------------------------------------------------------------------

    def call(self, command: commands.Command) -> machine_inputs.Token:
        """Send a command. Returns its token."""
        [token] = self.call_together([command])
        return token

    def query(self, query: Query) -> machine_inputs.Token:
        """Send a query. Its response must reflect everything that was acknowledged before."""
        [token] = self.call_together([query])
        return token

    def call_together(self, message: Iterable[commands.Command | Query]) -> list[machine_inputs.Token]:
        """Send several commands and queries in one call of the machine."""
        inputs = list(map(self._input, message))
        self.turn(*inputs)
        return [each.token for each in inputs]

    def _input(self, message: commands.Command | Query) -> machine_inputs.CommandRequest | machine_inputs.QueryRequest:
        token = self._token(message)
        if isinstance(message, commands.DeleteRun):
            self.deletion_requested.add(message.run)
        if isinstance(message, commands.Command):
            return machine_inputs.CommandRequest(token, message, "test")
        self._expected[token] = set(self.acknowledged) - self.deletion_requested
        return machine_inputs.QueryRequest(token, message)

    def _token(self, message: commands.Command | Query) -> machine_inputs.Token:
        self._last_token += 1
        token = machine_inputs.Token(self._last_token)
        self.pending_requests[token] = message
        return token

    def _on_response(self, response: outputs.Response) -> None:
        assert response.token not in self.responses, "a caller gets two responses"
        message = self.pending_requests.pop(response.token)
        self.responses[response.token] = response
        match message, response.value:
            case commands.Trigger(runs), commands.RunsAccepted(accepted):
                for run, requested in zip(accepted, runs, strict=True):
                    self.acknowledged[run] = requested.job
            case commands.DeleteRun(run=run), commands.Deleted(promised=True):
                self.orchestrator.forbidden.add(run)
            case ShowRun(run=run), value if run in self._expected[response.token] - self.deletion_requested:
                expired = isinstance(value, UnknownRun) and value.history.startswith("It ended")
                assert expired or not isinstance(value, UnknownRun), f"an acknowledged run is not there: {value}"
            case ListRuns(job=job), RunPage(rows):
                shown = {row.id for row in rows}
                expected = self._expected[response.token] - self.deletion_requested
                assert {run_id_text(run) for run in expected if self.acknowledged[run] == job} <= shown

    def value_of(self, token: machine_inputs.Token) -> object:
        return self.responses[token].value

    def request(self, message: commands.Command | Query) -> object:
        """Send a request, and take steps until its response. Returns the result."""
        token = self.call(message) if isinstance(message, commands.Command) else self.query(message)
        while token not in self.responses:
            self.write() if self.disk.pending else self.wake()
        return self.value_of(token)

    # What may happen next ---------------------------------------------------------------------------------------------

    def possible(self) -> list[Callable[[], None]]:
        """All possible next steps, in the order of a quiet world: the disk first, time last."""
        steps: list[Callable[[], None]] = []
        if self.disk.pending:
            steps.append(self.write)
        steps += [partial(self.arrive, sent) for sent in self.in_flight if sent.outcome is None]
        steps += [partial(self.reply, sent) for sent in self.in_flight if sent.outcome is not None]
        steps += [partial(self.read_output, request) for request in self.output_reads]
        if self.orchestrator.watch is not None and self.orchestrator.watch.ahead:
            steps.append(self.watch)
        steps += [partial(self.orchestrator.move, name) for name in self.orchestrator.moving()]
        if self.wake_at is not None:
            steps.append(self.wake)
        return steps

    def write(self) -> None:
        """Let the disk carry out its first pending request."""
        for response in self._carry_out():
            self.turn(response)

    def _carry_out(self) -> list[requests.DiskResponse]:
        assert not self.disk.is_full, "the machine writes what does not fit"
        responses = self.disk.carry_out()
        assert not any(isinstance(each, requests.SnapshotRefused) for each in responses), (
            "an unwritten snapshot is published"
        )
        return responses

    def arrive(self, sent: InFlight) -> None:
        """Let a request arrive at the orchestrator, however late."""
        sent.outcome = self.orchestrator.perform(sent.effect)

    def reply(self, sent: InFlight, outcome: Outcome | None = None) -> None:
        """Return the outcome of a request to the node, if the process that sent it still runs."""
        self.in_flight.remove(sent)
        if sent.generation == self.generation:
            self.turn(machine_inputs.EffectEnded(sent.effect_id, outcome or sent.outcome or Unavailable("no response")))

    def read_output(self, request: ReadOutput) -> None:
        """Complete a read of an attempt's output."""
        self.output_reads.remove(request)
        self.turn(self.orchestrator.read_output(request))

    def watch(self) -> None:
        """Pass the next observation of the orchestrator's objects to the node."""
        number = self.orchestrator.watch.number if self.orchestrator.watch is not None else 0
        observation = self.orchestrator.next_observation()
        if observation is not None:
            self.turn(machine_inputs.JobObserved(number, observation))

    def wake(self) -> None:
        """Let time pass until the machine's next wake-up."""
        if self.wake_at is not None:
            self.pass_time(max(self.wake_at - self.now.monotonic_ns, 0))

    def pass_time(self, nanoseconds: int) -> None:
        """Let time pass, and call the machine."""
        monotonic_ns = self.now.monotonic_ns + nanoseconds
        self.now = machine_inputs.Now(self.now.wall_ms + nanoseconds // 1_000_000, monotonic_ns)
        self.turn(machine_inputs.Tick())

    # Quiet worlds -----------------------------------------------------------------------------------------------------

    def settle(self, steps: int = 100_000) -> None:
        """Take all possible steps in a fixed order, until nothing is left to do, even after the longest wait."""
        idle = 0
        for _ in range(steps):
            actions = [item for item in self.possible() if item != self.wake]
            if actions:
                idle = 0
                actions[0]()
            elif idle < IDLE_WAKES and self.wake_at is not None and (self.unfinished() or self.orphans()):
                idle += 1
                self.wake()
            else:
                return
        raise AssertionError("the node does not settle")

    def settle_node(self) -> None:
        """Let the disk carry out all pending requests. The orchestrator and the clock do not advance."""
        while self.disk.pending:
            self.write()

    def orphans(self) -> list[str]:
        """The objects of runs that the state does not know any more."""
        state = self.machine.state
        return [name for name, job in self.orchestrator.objects.items() if state.job_of(job.run) is None]

    def unfinished(self) -> list[RunId]:
        """The runs that are queued, active or being deleted."""
        state = self.machine.state
        return [*state.queued, *state.active, *state.deleted]

    # Checks -----------------------------------------------------------------------------------------------------------

    def check(self) -> None:
        """Check that all responses were true, that every run has ended, and that the log gives the state."""
        assert not self.unfinished(), "a run never ends"
        assert not self.orphans(), "an object is left behind"
        for run, job in self.acknowledged.items():
            value = self.request(ShowRun(job, run, True))
            if run not in self.deletion_requested:
                assert isinstance(value, RunDetail), value
                assert value.row.status in FINAL
        self.check_log()

    def check_log(self) -> None:
        """Read the whole log from its first entry. Its fold must equal the node's state."""
        log_checker, state = LogChecker(), State()
        log_checker.finished = self.orchestrator.finished
        for index in sorted(self.disk.history):
            entry = self.disk.history[index]
            if entry.kind is EntryKind.RECORD:
                record = decode_record(entry.payload)
                log_checker.read(record, ())
                apply(state, index, entry.payload, record)
        assert set(self.acknowledged) <= set(log_checker.enqueued)
        assert state_hash(state) == state_hash(self.machine.state), "the node knows something that is not in the log"
        log_checker.assert_matches(state)


def runs_in(world: World, runs: Iterable[RunId]) -> set[RunId]:
    """Which of these runs are in the log."""
    logged = [decode_record(entry.payload) for entry in world.disk.history.values() if entry.kind is EntryKind.RECORD]
    enqueued = {event.run for record in logged for event in record.events if isinstance(event, RunEnqueued)}
    return enqueued & set(runs)
