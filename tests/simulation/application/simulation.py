"""One seed: the application uses a cluster under faults, and then one that is restored from a backup of the first.

Read in this order: `records`, `application`, `jobs`, `cluster`, `judge`, and then this.
"""

from __future__ import annotations

import io
import traceback
from collections import Counter
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from random import Random
from time import process_time

import trio

from slimjobs.core.node.backups.blocks import BlockReader, BrokenBackup
from slimjobs.eventlog.events.runs import parse_run_id
from tests.simulation.application.application import Application
from tests.simulation.application.cluster import RestCluster, simulated_parts
from tests.simulation.application.judge import Judge
from tests.simulation.application.records import Records, Upload
from tests.simulation.programs import faults
from tests.simulation.programs.determinism import run
from tests.simulation.programs.messages import messages_into
from tests.simulation.scenario import Scenario, ScenarioResult

FAULT_SECONDS = 20
SETTLE_SECONDS = 300

FAULT_NAMES = tuple(name for name in faults.FAULT_NAMES if name not in ("full_disk", "vanish"))
"""A full disk may cost rows of the history, and an object that is removed by hand takes its outcome with it."""


def play(scenario: Scenario) -> ScenarioResult:
    """Play a scenario. Whatever goes wrong becomes part of the result."""
    began, runner, failure = process_time(), _Runner(scenario), ""
    try:
        run(scenario.seed, runner.run)
    except Exception as error:  # noqa: BLE001 - any exception is a finding of the scenario
        failure = "".join(traceback.format_exception(error))
    return runner.result(failure, process_time() - began)


class _Runner:
    def __init__(self, scenario: Scenario) -> None:
        self._scenario, self._random = scenario, Random(f"application {scenario.seed}")
        self._records, self._cases = Records(), Counter()
        self._application = Application(self._records, self._random, self._cases)
        self._clusters: list[RestCluster] = []
        self._backup, self._backup_began_at = b"", 0.0
        self._simulated_seconds, self._entries = 0.0, 0

    def result(self, failure: str, seconds: float) -> ScenarioResult:
        traces = [cluster.trace for cluster in self._clusters]
        assert traces, failure
        return ScenarioResult(
            self._scenario,
            "".join(trace.digest for trace in traces),
            self._simulated_seconds,
            seconds,
            len(self._clusters[0].hosts),
            self._entries,
            len(self._records.uploads),
            dict(sum((trace.faults for trace in traces), Counter())),
            dict(self._cases),
            {},
            failure,
            tuple(traces[-1].lines) if failure else (),
        )

    async def run(self) -> None:
        with simulated_parts(self._random):
            await self._use_first_cluster()
            await self._use_restored_cluster()

    async def _use_first_cluster(self) -> None:
        async with self._new_cluster() as cluster:
            async with trio.open_nursery() as nursery:
                nursery.start_soon(self._back_up)
                await self._serve_with_faults(cluster, self._scenario.seconds, [])
            await self._read_everything(cluster, frozenset())
        Judge(self._records, self._cases).check()

    async def _use_restored_cluster(self) -> None:
        uploads = self._records.uploads
        works = [work for upload in uploads for work in upload.works]
        lost = frozenset(work.id for work in works if work.end.answered_at > self._backup_began_at)
        whole = [upload for upload in uploads if lost.isdisjoint(work.id for work in upload.works)]
        earlier_works = sum(len(upload.works) for upload in whole)
        async with self._new_cluster() as cluster:
            async with trio.open_nursery() as nursery:
                for queue in cluster.restore(self._backup):
                    nursery.start_soon(self._application.request, "POST", f"/queues/{queue}/resume", 200)
                await self._serve_with_faults(cluster, self._scenario.seconds / 3, whole)
            await self._read_everything(cluster, lost)
        Judge(self._records, Counter(), lost).check()
        self._cases["an id from before the backup is read after the restore"] += len(works) - len(lost)
        self._cases["an id from before the backup is retried after the restore"] += (
            sum(len(upload.works) for upload in whole) - earlier_works
        )

    @asynccontextmanager
    async def _new_cluster(self) -> AsyncIterator[RestCluster]:
        """A cluster whose hosts have not booted yet. It is lost at the end of the block."""
        async with AsyncExitStack() as stack, trio.open_nursery() as nursery:
            cluster = self._application.cluster = RestCluster(self._random.getrandbits(64), nursery, self._records)
            self._clusters.append(cluster)
            nursery.start_soon(cluster.server.objects.move_forever)
            stack.enter_context(messages_into(cluster.trace))
            stack.callback(cluster.histories.close)
            try:
                with trio.fail_after(2 * self._scenario.seconds + SETTLE_SECONDS):
                    yield cluster
            finally:
                self._simulated_seconds += cluster.trace.now
            if cluster.histories.errors:
                raise cluster.histories.errors[0]
            self._entries += max(process.machine.settled for process in cluster.serving)
            cluster.stopping = True
            for process in cluster.serving:
                await cluster.stop(process)
            nursery.cancel_scope.cancel()

    async def _serve_with_faults(self, cluster: RestCluster, seconds: float, returning: list[Upload]) -> None:
        wanted = self._scenario.faults
        injector = faults.FaultInjector(cluster, FAULT_NAMES if wanted is None else wanted)
        injector.interval_seconds = self._random.choice([1, 3])  # with more faults, users would hardly get to act
        for host in cluster.hosts.values():
            cluster.boot(host)
        await self._application.request("GET", "/ready", 200)
        async with trio.open_nursery() as users:
            self._application.is_open = True
            users.start_soon(self._application.serve, returning, self._scenario.calls)
            if self._backup:  # only the restored node has the history so far
                await self._wait_for_copies(cluster)
            with trio.move_on_after(seconds):
                async with trio.open_nursery() as nursery:
                    nursery.start_soon(injector.inject_forever, nursery)
                    await trio.sleep_forever()
            self._application.is_open = False
            await faults.end_faults(cluster)

    async def _wait_for_copies(self, cluster: RestCluster) -> None:
        """As the manual says: until the history is copied, the loss of a node leaves the others with a gap."""
        while True:
            members = (await self._application.request("GET", "/cluster", 200)).json["Members"]
            if sum(each.get("History") in ("Complete", "Gaps") for each in members) == len(cluster.hosts):
                return
            await trio.sleep(0.2)

    async def _back_up(self) -> None:
        await trio.sleep(self._random.uniform(0.5, 1) * self._scenario.seconds)
        while not self._backup:
            self._backup_began_at = trio.current_time()
            response = await self._application.request("GET", "/cluster/backup", 200)
            with suppress(BrokenBackup):  # a node reports within the backup that it could not finish it
                list(BlockReader(io.BytesIO(response.body).read).blocks())
                self._backup = response.body

    async def _read_everything(self, cluster: RestCluster, lost: frozenset[str]) -> None:
        """Wait for the last jobs and callbacks. Then read every id at every node."""
        works = [work for upload in self._records.uploads for work in upload.works if work.id not in lost]
        while not _is_idle(cluster):  # noqa: ASYNC110 - no event says so
            await trio.sleep(1)
        for name in cluster.hosts:
            await self._application.read_list(works, node=name)
        state = cluster.serving[0].machine.state
        self._cases["an id is read after its run has expired"] += sum(
            state.job_of(parse_run_id(work.id)) is None for work in works if not work.stops
        )


def _is_idle(cluster: RestCluster) -> bool:
    if (leader := cluster.leader) is None:
        return False
    state = leader.machine.state
    return not (
        state.queued
        or state.active
        or state.deleted
        or any(each.pending for each in state.notifications.queues.values())
    )
