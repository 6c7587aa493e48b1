"""One seed from start to end: three programs start, clients call them, faults come and go, and all is checked.

Every turn of every machine is checked while it happens. After the faults, everything must come to its end: one log on
three disks, three voters, every run ended once, no object left over, no request pending. Then all programs are
stopped, and no task and no connection may be left.

Read in this order: `process` (a process), `determinism` (how trio is simulated, and what replaces what), `disk_task`,
`network`, `server`, `checked_machine`, `cluster`, `clients`, `followers`, `histories`, `faults`, and then this.
"""

from __future__ import annotations

import traceback
from collections.abc import Iterator, Sequence
from operator import eq
from time import process_time

import trio

from slimjobs.core.machine.requests.queries import ShowRun
from slimjobs.core.node.event_feed.cursor import EventQuery
from slimjobs.eventlog.events.roles import ADMINISTRATOR
from slimjobs.eventlog.raft import Index
from slimjobs.eventlog.storage.store import Storage
from slimjobs.projections.views import RunDetail
from tests.simulation.engine.chaos import EXPECTED_OUTCOMES
from tests.simulation.engine.stored_disk import OPTIONS
from tests.simulation.programs.clients import Clients
from tests.simulation.programs.cluster import ProgramCluster
from tests.simulation.programs.determinism import run
from tests.simulation.programs.faults import FAULT_NAMES, FaultInjector, end_faults
from tests.simulation.programs.followers import EventFollower
from tests.simulation.programs.messages import messages_into
from tests.simulation.scenario import Scenario, ScenarioResult

FAULT_SECONDS = 10
TIMEOUT_SECONDS = 120
EVENT_QUERIES = (EventQuery(None, viewer=ADMINISTRATOR), EventQuery("web", viewer=ADMINISTRATOR))


def play(scenario: Scenario) -> ScenarioResult:
    """Play a scenario. Whatever goes wrong becomes part of the result."""
    began = process_time()
    runner = _Runner(scenario)
    failure = ""
    try:
        run(scenario.seed, runner.run)
    except Exception as error:  # noqa: BLE001 - any exception is a finding of the scenario
        failure = "".join(traceback.format_exception(error))
    return runner.result(failure, process_time() - began)


class _Runner:
    def __init__(self, scenario: Scenario) -> None:
        self._scenario = scenario
        self._cluster: ProgramCluster | None = None
        self._clients: Clients | None = None
        self._followers: Sequence[EventFollower] = ()
        self._settled = Index(0)
        self._simulated_seconds = 0.0

    def result(self, failure: str, seconds: float) -> ScenarioResult:
        """The result, however far the scenario came."""
        cluster, clients = self._cluster, self._clients
        assert cluster is not None, failure
        assert clients is not None, failure
        return ScenarioResult(
            self._scenario,
            cluster.trace.digest,
            self._simulated_seconds,
            seconds,
            len(cluster.hosts),
            len(cluster.consistency.entries),
            clients.calls,
            dict(cluster.trace.faults),
            {},
            {invariant.value: count for invariant, count in cluster.consistency.checked.counts.items()},
            failure,
            tuple(cluster.trace.lines) if failure else (),
        )

    async def run(self) -> None:
        tasks = trio.lowlevel.current_statistics().tasks_living
        async with trio.open_nursery() as nursery:
            cluster = self._cluster = ProgramCluster(self._scenario.seed, nursery)
            clients = self._clients = Clients(cluster)
            self._followers = [EventFollower(cluster, wanted, self._scenario.seed) for wanted in EVENT_QUERIES]
            with messages_into(cluster.trace):
                try:
                    await self._run_phases(cluster, clients)
                finally:
                    self._simulated_seconds = cluster.trace.now
                    cluster.histories.close()
        left = trio.lowlevel.current_statistics().tasks_living - tasks
        assert left == 0, f"{left} tasks are left"
        _check_disks(cluster, self._settled)

    async def _run_phases(self, cluster: ProgramCluster, clients: Clients) -> None:
        async with trio.open_nursery() as background:
            background.start_soon(cluster.server.move_forever)
            for follower in self._followers:
                background.start_soon(follower.follow_forever)
            await self._run_with_faults(cluster, clients)
            await end_faults(cluster)
            await self._wait_until_settled(cluster, clients)
            await _check(cluster)
            self._settled = cluster.consistency.last_index
            background.cancel_scope.cancel()
        await _end(cluster)

    async def _wait_until_settled(self, cluster: ProgramCluster, clients: Clients) -> None:
        for _ in range(TIMEOUT_SECONDS):
            await trio.sleep(1)
            if not any(True for _ in _unsettled(cluster, clients, self._followers)):
                return
        raise AssertionError(f"the cluster does not settle: {list(_unsettled(cluster, clients, self._followers))}")

    async def _run_with_faults(self, cluster: ProgramCluster, clients: Clients) -> None:
        faults = self._scenario.faults
        injector = FaultInjector(cluster, FAULT_NAMES if faults is None else faults)
        for host in cluster.hosts.values():
            cluster.boot(host)
        await injector.pause(0, 3)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(clients.call, self._scenario.calls)
            nursery.start_soon(injector.inject_forever, nursery)
            await trio.sleep(self._scenario.seconds)
            nursery.cancel_scope.cancel()


# After the faults -----------------------------------------------------------------------------------------------------


def _unsettled(cluster: ProgramCluster, clients: Clients, followers: Sequence[EventFollower]) -> Iterator[str]:
    """What should have ended, but has not."""
    consistency = cluster.consistency
    state, membership = consistency.state, consistency.membership
    if len(cluster.serving) < len(cluster.hosts):
        yield "a node does not serve"
        return
    yield from (f"{run.hex()} has not ended" for run in (*state.queued, *state.active, *state.deleted))
    yield from (
        f"{job.name} is an orphan" for job in cluster.server.objects.objects.values() if not state.job_of(job.run)
    )
    if clients.waiting or cluster.server.in_flight:
        yield f"{clients.waiting} clients wait, {cluster.server.in_flight} requests are in flight"
    yield from (
        f"{caller} waits" for token, caller in cluster.clients.waiting.items() if token not in cluster.abandoned
    )
    yield from (f"{follower.due[0]} has not been delivered" for follower in followers if follower.is_behind)
    nodes = {process.checked_machine.id for process in cluster.serving}
    if set(membership.voters) != nodes or membership.learners:
        yield f"{membership} instead of {nodes}"
    for process in cluster.serving:
        if process.checked_machine.raft_status.applied_index != consistency.last_index:
            yield f"{process.name} is behind"
        elif process.checked_machine.settled != consistency.last_index:
            yield f"the disk of {process.name} is behind"
        elif process.checked_machine.state.index > consistency.last_index:
            yield f"{process.name} waits for a commit"
        elif reason := process.checked_machine.not_ready:
            yield f"{process.name} is not ready: {reason}"
        elif not process.history.is_settled:
            yield f"the history of {process.name} is not complete: {process.history.health}"


async def _check(cluster: ProgramCluster) -> None:
    for process in cluster.serving:
        cluster.consistency.assert_matches(process.checked_machine)
    cluster.histories.check(cluster.serving)
    cluster.consistency.log_checker.assert_matches(cluster.consistency.state)
    for run_id, job in cluster.clients.acknowledged.items():
        if run_id not in cluster.clients.deletion_requested:
            reply = await cluster.request(cluster.random.choice(cluster.serving), ShowRun(job, run_id, True))
            assert reply is not None
            assert isinstance(reply.value, RunDetail), f"an acknowledged run is not there: {reply.value}"
            assert reply.value.row.status in EXPECTED_OUTCOMES


# The end --------------------------------------------------------------------------------------------------------------


async def _end(cluster: ProgramCluster) -> None:
    """Stop the nodes one after the other. The last has no peer to hand over to."""
    cluster.stopping = True
    for process in cluster.serving:
        await cluster.stop(process)
    await trio.sleep(1)
    assert not cluster.network.open_connections, "connections are left"


def _check_disks(cluster: ProgramCluster, settled: Index) -> None:
    """Check that a node that opened any of the disks would find the common log, as far as no snapshot replaces it.

    Entries that were committed while the nodes stopped may be missing on those that stopped first.
    """
    for host in cluster.hosts.values():
        storage = Storage.open(host.files.copy(), "0" * 32, OPTIONS)
        assert storage.last_index >= settled, f"{host.name} ends with {storage.last_index}, all had come to {settled}"
        held = list(storage.entries(storage.first_index))
        expected = cluster.consistency.entries[storage.first_index - 1 :]
        assert all(map(eq, held, expected, strict=False)), f"{host.name} has {held[-3:]}, others {expected[-3:]}"
