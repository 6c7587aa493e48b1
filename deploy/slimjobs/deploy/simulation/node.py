"""A node from its start to its next outage. It runs the machine until nothing is left to do, and then moves time.

Every turn includes a `Tick`, so the machine puts no work off. Another turn at the same instant then changes nothing,
and the result does not depend on how often callers poll.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from functools import partial
from random import Random

import msgspec
import trio

from slimjobs.core import ports
from slimjobs.core.configuration.document.jobs import Configuration
from slimjobs.core.configuration.settings.settings import Settings
from slimjobs.core.decide.commands import Command, RunsAccepted
from slimjobs.core.decide.errors import NotPossible, OutcomeUnknown, Refusal, Unavailable, UnavailableKind
from slimjobs.core.machine import inputs, outputs
from slimjobs.core.machine.requests.queries import Query, ShowRun
from slimjobs.core.node.backups.full_backup import FullBackups
from slimjobs.core.node.configuration.task import proposal
from slimjobs.core.node.event_feed.feed import EventFeed
from slimjobs.core.node.machine_service import MachineService, MakeRequest
from slimjobs.core.node.notifications.task import webhooks_loaded
from slimjobs.core.node.output_tail import output_read
from slimjobs.core.node.service import Reply
from slimjobs.core.node.startup import OpenedNode, machine_from_log
from slimjobs.core.ports.output import OutputPort
from slimjobs.core.supervisor.output_reads import OutputRead, ReadOutput
from slimjobs.deploy.server.node_settings import machine_settings, storage_options
from slimjobs.deploy.simulation.deadlines import DeadlineWatch
from slimjobs.deploy.simulation.disk import OnDemandHistory, VirtualDirectory
from slimjobs.deploy.simulation.held_requests import HeldRequests
from slimjobs.deploy.simulation.messages import SimulationError
from slimjobs.deploy.simulation.receiver import NotificationReceiver
from slimjobs.deploy.simulation.runner import VirtualRunner
from slimjobs.deploy.simulation.timeline import MILLISECOND, SECOND, Timeline
from slimjobs.eventlog.events.actors import Actor, ActorKind
from slimjobs.eventlog.events.runs import RunId
from slimjobs.eventlog.raft.types import Entry
from slimjobs.eventlog.storage import requests as disk_requests
from slimjobs.eventlog.storage.store import Storage
from slimjobs.eventlog.storage.worker import DiskWorker
from slimjobs.eventlog.utc import utc_seconds
from slimjobs.projections.runs.listing import status_of
from slimjobs.projections.state import Run, State
from slimjobs.projections.views import RunDetail, RunStatus


@dataclass
class Surroundings:
    """All that outlasts an outage of the node."""

    settings: Settings
    timeline: Timeline
    random: Random
    files: VirtualDirectory
    runner: VirtualRunner
    receiver: NotificationReceiver
    horizon_seconds: int = 0
    """How far a request that waits for a run may move the time."""
    has_timeouts: bool = False
    """Whether such a request also ends after its own seconds."""
    holds_time: bool = False
    """Whether such a request is `held` until the test has moved the time, instead of moving the time itself."""
    held: HeldRequests = field(default_factory=HeldRequests)
    deadlines: DeadlineWatch = field(default_factory=DeadlineWatch)
    cron_jobs: tuple[ports.FoundDefinition, ...] = ()
    responses_to_lose: int = 0
    on_entries: Callable[[Sequence[Entry]], None] = lambda _: None
    """Gets the new entries of the log, when the state includes them."""


class VirtualClock:
    """See `Clock`."""

    def __init__(self, timeline: Timeline) -> None:
        self._timeline = timeline
        self.started_ns = timeline.now_ns

    def now(self) -> inputs.Now:
        return inputs.Now(self._timeline.now_ms, self._timeline.now_ns - self.started_ns)


class VirtualNode(MachineService):
    """A `NodeService` on the log in the directory. It is ready after `configure`. `killed` is set at its end."""

    def __init__(self, world: Surroundings) -> None:
        random, options, clock = world.random, storage_options(world.settings), VirtualClock(world.timeline)
        self._storage = storage = Storage.open(world.files, random.randbytes(16).hex(), options)
        self.settings = msgspec.structs.replace(
            machine_settings(world.settings), wakes_when_idle=False, has_requeue_jitter=not world.holds_time
        )
        machine = machine_from_log(storage, self.settings, random.getrandbits(64), random.randbytes(8).hex())
        super().__init__(machine, clock, random.randbytes)
        opened = OpenedNode(storage, machine)
        self.history: OnDemandHistory = OnDemandHistory(
            self, machine, opened.log_source(world.files), options.retention, is_durable=False
        )
        self.backups = FullBackups(self, machine, opened.log_source(world.files))
        self.killed = trio.Event()
        self._feed = EventFeed(machine, storage.pages().read, self.next_turn)
        self._world, self._timeline, self._started_ns = world, world.timeline, clock.started_ns
        self._inbox: list[inputs.Input] = [inputs.Started()]
        self._disk = DiskWorker(storage, self._inbox.extend, lambda: clock.now().monotonic_ns / SECOND)
        self._wake_ns: int | None = None
        self._responses: dict[inputs.Token, Reply | None] = {}
        self._watch: int | None = None
        self._needs_list = False
        self._ready_services: set[str] = set()
        self._waited_ms = Counter[tuple[RunId, RunStatus | None]]()
        world.runner.on_change, world.runner.find_run = self._observe, self._find_run
        world.runner.definition_name = lambda run: self.state.versions[run.definition].name

    @property
    def state(self) -> State:
        return self._machine.state

    async def configure(self, configuration: Configuration) -> None:
        """Put a configuration in force. Raises `SimulationError` if the machine refuses it."""
        self._world.receiver.configure(configuration.webhooks)
        self._post(webhooks_loaded(configuration.webhooks))
        definitions = (*configuration.definitions.values(), *(each.definition for each in self._world.cron_jobs))
        self._make_ready(name for each in definitions if each is not None for name in each.depends_on)
        command = proposal(configuration, self._world.settings.job_default_time_zone)
        reply = await super().command(command, Actor(ActorKind.CONFIGURATION, node=self.settings.name))
        if isinstance(reply.value, Refusal):
            raise SimulationError(f"the configuration was refused: {reply.value.detail}")
        self.history.catch_up()
        self._settle()

    def kill(self) -> None:
        """Stop at once, and unlock the directory."""
        if not self.killed.is_set():
            self.killed.set()
            self.history.close()
            self._storage.close()

    # Requests -------------------------------------------------------------------------------------------------------

    async def command(self, command: Command, actor: Actor | None = None) -> Reply:
        """See `NodeService`."""
        reply = await super().command(command, actor)
        if not self._world.responses_to_lose:
            return reply
        self._world.responses_to_lose -= 1
        runs = reply.value.runs if isinstance(reply.value, RunsAccepted) else command.new_runs()
        return Reply(reply.index, OutcomeUnknown(runs))

    async def query(self, query: Query, stale: bool = False) -> Reply:
        """See `NodeService`. A query waits for a run's change in virtual time."""
        if not (isinstance(query, ShowRun) and query.wait_seconds):
            return await super().query(query, stale)
        at_once = msgspec.structs.replace(query, wait_seconds=0.0)
        reply = await super().query(at_once)
        if not isinstance(reply.value, RunDetail) or reply.value.row.finish_timestamp >= 0:
            return reply
        if query.is_news(reply.value.row.status, reply.value.row.attempts):
            return reply
        outcome = await self._wait_for_change((query.run,), query.wait_seconds, partial(self._has_news, query))
        reply = await super().query(at_once)
        if outcome is None:
            return reply
        return Reply(reply.index, outcome if isinstance(outcome, NotPossible) else self._refuse_at_horizon(reply))

    def _has_news(self, query: ShowRun) -> bool:
        """Whether a held request ends for a new attempt, as on a real node."""
        active = self.state.active.get(query.run)
        return self._world.holds_time and active is not None and query.is_news(active.status, active.attempt)

    async def wait_for_end(self, runs: Sequence[RunId], index: int, seconds: float) -> float | NotPossible:
        """See `NodeService`. It waits in virtual time for the next change of a run."""
        if not all(run in self.state.active or run in self.state.queued for run in runs):
            return seconds  # another request has moved the time
        began_ms = self.wall_ms
        outcome = await self._wait_for_change(runs, seconds)
        if isinstance(outcome, NotPossible):
            return outcome
        if outcome is not None:
            shown = await super().query(ShowRun(self.state.job_of(outcome) or "", outcome, internal=True))
            return self._refuse_at_horizon(shown)
        if not self._world.has_timeouts:
            return seconds
        return max(0, round(seconds * 1000) - (self.wall_ms - began_ms)) / 1000

    async def _wait_for_change(
        self, runs: Sequence[RunId], seconds: float, has_news: Callable[[], bool] = lambda: False
    ) -> RunId | NotPossible | None:
        """Wait until one of the runs has another status, or the seconds have passed.

        Returns a run that has reached the horizon instead, or the refusal of a held request.
        All waits for the same status of a run add up.
        """
        awaited = [(run, status_of(self.state, run)) for run in runs]
        longest = max(awaited, key=self._waited_ms.__getitem__)
        waited_ms = {each: self._waited_ms.pop(each, 0) for each in dict.fromkeys(awaited)}
        began_ms = self.wall_ms
        end_ms = horizon_ms = began_ms + self._world.horizon_seconds * 1000 - waited_ms[longest]
        if self._world.has_timeouts:
            end_ms = min(end_ms, began_ms + max(1, round(seconds * 1000)))

        def has_changed() -> bool:
            return has_news() or any(status_of(self.state, run) is not status for run, status in awaited)

        def is_over() -> bool:
            return self.wall_ms >= end_ms or has_changed() or self.killed.is_set()

        if self._world.holds_time:
            self._timeline.after(end_ms * MILLISECOND - self._timeline.now_ns, lambda: None)  # the time must stop there
            if (reason := await self._world.held.hold(is_over)) is not None:
                return NotPossible(reason)
        else:
            await self.run_until(end_ms, is_over)
        if has_changed() or self.killed.is_set():
            return None
        if self.wall_ms >= horizon_ms:
            return longest[0]
        for each, before_ms in waited_ms.items():  # another caller may have waited longer for the same run
            self._waited_ms[each] = max(self._waited_ms[each], before_ms + self.wall_ms - began_ms)
        return None

    def _refuse_at_horizon(self, shown: Reply) -> NotPossible:
        reason = self._horizon_reason(shown)
        self._world.held.report_refusal(reason)
        return NotPossible(reason)

    def _horizon_reason(self, shown: Reply) -> str:
        horizon = f"The wait has reached the simulation's horizon at {utc_seconds(self.wall_ms)}"
        if not isinstance(run := shown.value, RunDetail):
            return f"{horizon}."
        why = "".join(f" {each.kind}: {each.detail.removesuffix('.')}." for each in run.why)
        return f"{horizon}, and the run is still {run.row.status}.{why}"

    @property
    def job_output(self) -> OutputPort:
        """See `NodeService`."""
        return self._world.runner.outputs

    async def _request(self, make_request: MakeRequest) -> Reply:
        token = self._new_token()
        self._responses[token] = None
        try:
            self._post(make_request(token))
            self._settle()
            await self.run_until(None, lambda: self._responses[token] is not None)
            return self._responses[token] or Reply(
                self.settled, Unavailable("the node has stopped", kind=UnavailableKind.NO_LEADER)
            )
        finally:
            if self._responses.pop(token) is None:
                self._post(inputs.Abandoned(token))

    # Time -----------------------------------------------------------------------------------------------------------

    async def run_until(self, end_ms: int | None, is_done: Callable[[], bool]) -> None:
        """Move from one due time to the next, but not beyond `end_ms`. Other requests are served in between."""
        end_ns = None if end_ms is None else end_ms * MILLISECOND
        while not (is_done() or self.killed.is_set()):
            await trio.lowlevel.checkpoint()
            if not is_done():  # another request may have moved the time meanwhile
                due_ns = min(each for each in (self._wake_ns, self._timeline.next_ns, end_ns) if each is not None)
                self._world.deadlines.before_time_moves(self.state, due_ns // MILLISECOND)
                self._timeline.run_for(max(0, due_ns - self._timeline.now_ns))
                self._settle()

    def _post(self, item: inputs.Input) -> None:
        self._inbox.append(item)

    def _settle(self) -> None:
        """Run the machine until it waits for a later time."""
        while not self.killed.is_set():
            batch: list[inputs.Input] = [*self._inbox, inputs.Tick()]
            self._inbox.clear()
            if self._needs_list:  # this batch has the `Unobserved`, which must precede the list by a turn
                self._needs_list = False
                self._observe(self._world.runner.listing())
            for output in self._machine.handle(batch, self._clock.now()):
                self._dispatch(output)
            self._make_ready(self.state.needed)
            if not self._inbox and (self._wake_ns is None or self._wake_ns > self._timeline.now_ns):
                break
        self._world.held.release_ended_waits()
        self._turn_waiters.unpark_all()

    # The machine's outputs ------------------------------------------------------------------------------------------

    def _dispatch(self, output: outputs.Output) -> None:
        match output:
            case outputs.WakeAt(monotonic_ns):
                self._wake_ns = None if monotonic_ns is None else self._started_ns + monotonic_ns
            case disk_requests.Persist():
                self._disk.serve([output])
                self._world.deadlines.read(self.state, output.entries)
                self._world.on_entries(output.entries)
            case outputs.StartEffect():
                self._post(inputs.EffectEnded(output.effect_id, self._world.runner.carry_out(output.unpack())))
            case outputs.Response():
                if output.token in self._responses:
                    self._responses[output.token] = Reply(output.index, output.value)
            case ReadOutput():
                self._post(self._read_output(output))
            case outputs.StartDelivery():
                self._post(self._world.receiver.accept(output, self.history, self.wall_ms))
            case outputs.Observe(watch):
                self._start_watch(watch)
            case outputs.SaveSnapshot():
                self._save_snapshot(output, self._storage.snapshot_writer(output.header))
            case disk_requests.ApplyRetention() | disk_requests.PublishSnapshot():
                self.history.catch_up()  # these drop records
                self._disk.serve([output])
            case outputs.LogMessage():
                pass
            case _:
                assert isinstance(output, disk_requests.DiskRequest), f"a single node does not request {output}"
                self._disk.serve([output])

    def _find_run(self, run: RunId) -> Run | None:
        active = self.state.active.get(run)
        return None if active is None else self.state.with_input(active)

    def _read_output(self, request: ReadOutput) -> OutputRead:
        try:
            return output_read(request, self._world.runner.outputs.open(request.uid, request.attempt).text.content)
        except ports.OutputMissing as missing:
            return OutputRead(request, error=str(missing))

    def _start_watch(self, watch: int | None) -> None:
        self._watch = watch
        self._observe(ports.Unobserved(""))
        self._needs_list = True
        self._list_services()
        if watch is not None and self._world.cron_jobs:
            self._post(inputs.DiscoveryObserved(watch, ports.DefinitionsFound(self._world.cron_jobs)))

    def _observe(self, observation: ports.Observation) -> None:
        if self._watch is not None and not self._needs_list:
            self._post(inputs.JobObserved(self._watch, observation))

    def _make_ready(self, services: Iterable[str]) -> None:
        """Every service on which something depends exists, and is ready."""
        if new := set(services) - self._ready_services:
            self._ready_services |= new
            self._list_services()

    def _list_services(self) -> None:
        if self._watch is not None:
            services = (ports.ObservedService(name, ready=True, replicas=1) for name in sorted(self._ready_services))
            self._post(inputs.DiscoveryObserved(self._watch, ports.ServicesListed(tuple(services))))
