"""The whole story of a seed: three programs start, clients call them, faults come and go, and all is checked.

Every turn of every machine is checked while it happens. After the faults, everything must come to its end: one log on
three disks, three voters, every run ended once, no object left over, every caller answered. Then all programs are
stopped, and no task and no connection may be left.

Read in this order: `process` (a process), `determinism` (how trio is simulated, and what replaces what), `disk_task`,
`network`, `server`, `checked_machine`, `cluster`, `people`, `followers`, `histories`, `faults`, and then this.
"""

from __future__ import annotations

import traceback
from collections.abc import Iterator, Sequence
from operator import eq
from time import process_time

import trio

from slimjobs.core.event_feed.cursor import EventQuery
from slimjobs.core.machine.requests.queries import ShowRun
from slimjobs.eventlog.raft import Index
from slimjobs.eventlog.storage.store import Storage
from slimjobs.projections.views import RunDetail, RunStatus
from tests.core.machine.support.stored_disk import OPTIONS
from tests.simulation.programs.clients import Clients
from tests.simulation.programs.cluster import Cluster
from tests.simulation.programs.determinism import run
from tests.simulation.programs.faults import FAULT_NAMES, FaultInjector, end_faults
from tests.simulation.programs.followers import EventFollower
from tests.simulation.programs.messages import messages_into
from tests.simulation.scenario import Scenario, ScenarioResult

FAULT_SECONDS = 10
TIMEOUT_SECONDS = 120
WANTED = (EventQuery(None, internal=True), EventQuery("web", internal=True))
EXPECTED_OUTCOMES = frozenset({RunStatus.SUCCEEDED, RunStatus.FAILED})


def play(scenario: Scenario) -> ScenarioResult:
    """Play a scenario. Whatever goes wrong becomes part of the result."""
    began = process_time()
    teller = _Runner(scenario)
    failure = ""
    try:
        run(scenario.seed, teller.run)
    except Exception as error:  # noqa: BLE001 - any exception is a finding of the scenario
        failure = "".join(traceback.format_exception(error))
    return teller.result(failure, process_time() - began)


class _Runner:
    def __init__(self, scenario: Scenario) -> None:
        self._scenario = scenario
        self._cluster: Cluster | None = None
        self._people: Clients | None = None
        self._followers: Sequence[EventFollower] = ()
        self._settled = Index(0)
        self._simulated_seconds = 0.0

    def result(self, failure: str, seconds: float) -> ScenarioResult:
        """The result, however far the scenario came."""
        cluster, people = self._cluster, self._people
        assert cluster is not None, failure
        assert people is not None, failure
        return ScenarioResult(
            self._scenario,
            cluster.trace.digest,
            self._simulated_seconds,
            seconds,
            len(cluster.hosts),
            len(cluster.consistency.entries),
            people.calls,
            dict(cluster.trace.faults),
            {},
            {invariant.value: count for invariant, count in cluster.consistency.checked.counts.items()},
            failure,
            tuple(cluster.trace.lines) if failure else (),
        )

    async def run(self) -> None:
        tasks = trio.lowlevel.current_statistics().tasks_living
        async with trio.open_nursery() as nursery:
            cluster = self._cluster = Cluster(self._scenario.seed, nursery)
            people = self._people = Clients(cluster)
            self._followers = [EventFollower(cluster, wanted, self._scenario.seed) for wanted in WANTED]
            with messages_into(cluster.trace):
                try:
                    await self._live(cluster, people)
                finally:
                    self._simulated_seconds = cluster.trace.now
                    cluster.histories.close()
        left = trio.lowlevel.current_statistics().tasks_living - tasks
        assert left == 0, f"{left} tasks are left"
        _judge_disks(cluster, self._settled)

    async def _live(self, cluster: Cluster, people: Clients) -> None:
        async with trio.open_nursery() as by_themselves:
            by_themselves.start_soon(cluster.server.move_forever)
            for follower in self._followers:
                by_themselves.start_soon(follower.follow_forever)
            await self._harm(cluster, people)
            await end_faults(cluster)
            await self._rest(cluster, people)
            await _judge(cluster)
            self._settled = cluster.consistency.last_index
            by_themselves.cancel_scope.cancel()
        await _end(cluster)

    async def _rest(self, cluster: Cluster, people: Clients) -> None:
        for _ in range(TIMEOUT_SECONDS):
            await trio.sleep(1)
            if not any(True for _ in _troubles(cluster, people, self._followers)):
                return
        raise AssertionError(f"no rest: {list(_troubles(cluster, people, self._followers))}")

    async def _harm(self, cluster: Cluster, people: Clients) -> None:
        faults = self._scenario.faults
        harm = FaultInjector(cluster, FAULT_NAMES if faults is None else faults)
        for host in cluster.hosts.values():
            cluster.boot(host)
        await harm.pause(0, 3)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(people.call, self._scenario.calls)
            nursery.start_soon(harm.inject_forever, nursery)
            await trio.sleep(self._scenario.seconds)
            nursery.cancel_scope.cancel()


# After the faults ---------------------------------------------------------------------------------------------------


def _troubles(cluster: Cluster, people: Clients, followers: Sequence[EventFollower]) -> Iterator[str]:
    """What should have ended, but has not."""
    chronicle = cluster.consistency
    state, membership = chronicle.state, chronicle.membership
    if len(cluster.serving) < len(cluster.hosts):
        yield "somebody does not serve"
        return
    yield from (f"{run.hex()} is under way" for run in (*state.queued, *state.active, *state.deleted))
    yield from (
        f"{job.name} is nobody's" for job in cluster.server.objects.objects.values() if not state.job_of(job.run)
    )
    if people.waiting or cluster.server.in_flight:
        yield f"{people.waiting} people wait, {cluster.server.in_flight} requests are under way"
    yield from (f"{caller} waits" for token, caller in cluster.clients.waiting.items() if token not in cluster.gone)
    yield from (f"{follower.due[0]} has not been told" for follower in followers if follower.is_behind)
    nodes = {life.checked_machine.id for life in cluster.serving}
    if set(membership.voters) != nodes or membership.learners:
        yield f"{membership} instead of {nodes}"
    for life in cluster.serving:
        if life.checked_machine.raft_status.applied_index != chronicle.last_index:
            yield f"{life.name} is behind"
        elif life.checked_machine.state.index > chronicle.last_index:
            yield f"{life.name} waits for a commit"
        elif reason := life.checked_machine.not_ready:
            yield f"{life.name} is not ready: {reason}"


async def _judge(cluster: Cluster) -> None:
    for life in cluster.serving:
        cluster.consistency.assert_matches(life.checked_machine)
        cluster.histories.judge(life)
    cluster.consistency.log_checker.assert_matches(cluster.consistency.state)
    for run_id, job in cluster.clients.acknowledged.items():
        if run_id not in cluster.clients.deletion_asked:
            reply = await cluster.request(cluster.random.choice(cluster.serving), ShowRun(job, run_id, True))
            assert reply is not None
            assert isinstance(reply.value, RunDetail), f"an acknowledged run is not there: {reply.value}"
            assert reply.value.row.status in EXPECTED_OUTCOMES


# The end ------------------------------------------------------------------------------------------------------------


async def _end(cluster: Cluster) -> None:
    """Stop the nodes one after the other. The last has nobody to hand over to."""
    cluster.over = True
    for life in cluster.serving:
        await cluster.stop(life)
    await trio.sleep(1)
    assert not cluster.network.suspended, "connections are left"


def _judge_disks(cluster: Cluster, settled: Index) -> None:
    """Check that a node that opened any of the disks would find the common log, as far as no snapshot replaces it.

    Entries that were committed while the nodes stopped may be missing on those that stopped first.
    """
    for host in cluster.hosts.values():
        storage = Storage.open(host.files.copy(), "0" * 32, OPTIONS)
        assert storage.last_index >= settled, f"{host.name} ends with {storage.last_index}, all had come to {settled}"
        held = list(storage.entries(storage.first_index))
        there_are = cluster.consistency.entries[storage.first_index - 1 :]
        assert all(map(eq, held, there_are)), f"{host.name} has {held[-3:]}, others {there_are[-3:]}"
