"""The steps of the demo: runs are accepted, their dependency starts, the leader is killed and restarts."""

from __future__ import annotations

import os
import time
from collections.abc import Mapping, Sequence
from typing import Final

import click
import trio

from slimjobs.client import ClientError
from slimjobs.core.orchestrators.process.port_probe import is_listening
from slimjobs.deploy.cli.reports.cluster_status import show_cluster
from slimjobs.deploy.demo.checks import FINAL_STATUSES, Rows, count_processes, failed_checks
from slimjobs.deploy.demo.configuration import JOB, RUNNER, SERVICE, SLOTS, DemoCluster
from slimjobs.deploy.demo.local_cluster import NODES, SOCKET
from slimjobs.deploy.demo.node_client import POLL_SECONDS, in_thread, leader_of, request
from slimjobs.deploy.demo.processes import ChildProcess
from slimjobs.deploy.demo.runs import RunWatcher, list_runs, trigger, with_status
from slimjobs.deploy.demo.showcase import start_showcase
from slimjobs.deploy.exits import CommandError
from slimjobs.deploy.local_token import FILE_NAME as LOCAL_TOKEN_FILE

RUNS: Final = 8


class DemoScenario:
    """Runs the steps, and prints what the nodes report."""

    def __init__(self, cluster: DemoCluster, children: Mapping[str, ChildProcess]) -> None:
        self._cluster = cluster
        self._children = children
        self._accepted: list[str] = []
        self._older: list[str] = []
        self._failures: list[str] = []

    async def run(self) -> list[str]:
        """Run all steps. Returns the checks that failed, a line each."""
        click.echo("Starting three nodes and a runner ...")
        for name in NODES:
            await request(self._cluster.url(name), "GET", "/ready")
        await self._print_overview()
        known = await self._load_earlier_runs()
        was_running = await is_listening(self._cluster.service_port)
        await self._trigger(RUNS - len(self._older))
        await self._wait_for_service(was_running)
        runs = RunWatcher(self._cluster.url(), known)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(runs.watch)
            await self._kill_leader(runs)
            await runs.until(lambda _: runs.have_ended(self._expected))
            nursery.cancel_scope.cancel()
        await self._check_outcome()
        return self._failures

    async def fill_dashboard(self) -> None:
        """Start the further jobs, and print where to watch them."""
        await start_showcase(self._cluster.url())
        click.echo("\nMore jobs have been started: an import that fails, a queue of videos, and scheduled reports.")
        click.echo(f"Watch them in the dashboard: {self._cluster.url(NODES[0])}/#/?period=15m")
        token = (self._cluster.directory / NODES[0] / LOCAL_TOKEN_FILE).read_text("ascii")
        click.echo(f"If it asks you to sign in, as in a browser outside WSL, the token is {token}")

    @property
    def _expected(self) -> Sequence[str]:
        return (*self._older, *self._accepted)

    async def _print_overview(self) -> None:
        """Print where everything is, and what to try meanwhile."""
        leader = await leader_of(self._cluster.url())
        pids = {name: child.pid for name, child in self._children.items()}
        click.echo(f"Each node keeps a copy of the same log in {self._cluster.directory}:\n")
        for name in NODES:
            click.echo(f"  {name}  {self._cluster.url(name)}  pid {pids[name]}{'  leads' if name == leader else ''}")
        click.echo(f"  {RUNNER}  unix:{self._cluster.directory / SOCKET}  pid {pids[RUNNER]}\n")
        click.echo("Every node serves every request, and has a dashboard for browsers. Try in another terminal:\n")
        click.echo(f"""  curl -X POST {self._cluster.url(NODES[1])}/job/{JOB} -d '{{"Args": ["50"]}}'""")
        click.echo(f"  curl {self._cluster.url(NODES[2])}/job/{JOB}")
        click.echo(f"  kill -9 {pids[NODES[2]]}        kills one node: it restarts and catches up")
        click.echo(f"  kill -9 {os.getpid()}        kills everything: start the demo again, no accepted run is lost")

    async def _load_earlier_runs(self) -> Rows:
        """The runs from an earlier demonstration. Those that have not ended count as part of this one."""
        known = await list_runs(self._cluster.url())
        self._older = [run_id for run_id, row in known.items() if row["Status"] not in FINAL_STATUSES]
        if known:
            click.echo(f"\nRecovered: {len(known)} earlier runs, {len(self._older)} of them not ended yet")
        return known

    async def _trigger(self, count: int) -> None:
        click.echo(f"\n{max(count, 0)} new runs, {SLOTS} at a time; they depend on {SERVICE}:")
        for number in range(count):
            name = NODES[number % len(NODES)]
            run_id = await trigger(self._cluster.url(name), 10 * (number + 1))
            self._accepted.append(run_id)
            click.echo(f"  {run_id}  accepted by {name}")

    async def _wait_for_service(self, was_running: bool) -> None:
        """Wait until the runs' dependency listens. It was scaled to zero, unless there were earlier runs."""
        while not await is_listening(self._cluster.service_port):  # noqa: ASYNC110  # a port sets no event
            await trio.sleep(POLL_SECONDS)
        state = "was already running" if was_running else "was scaled to zero and has been started"
        click.echo(f"  {SERVICE}  {state}: it listens on port {self._cluster.service_port}")

    # Failover -------------------------------------------------------------------------------------------------------

    async def _kill_leader(self, runs: RunWatcher) -> None:
        """Kill the leader as soon as new runs hold all slots, and start it again later."""
        before = await self._wait_until_busy(runs)
        running = with_status(before, "Running")
        old_leader = await leader_of(self._cluster.url())
        index = await self._index(old_leader)
        child = self._children[old_leader]
        click.echo(f"\n{old_leader} is the leader, and {len(running)} runs are running: kill -9 {child.pid}")
        child.kill()
        await self._fail_over(old_leader, {each: before[each] for each in running})
        await runs.until(lambda _: runs.have_ended(running))
        await self._restart_node(old_leader, index)

    # On a very slow machine, all runs may end before this is seen. Then more are triggered.
    async def _wait_until_busy(self, runs: RunWatcher) -> Rows:
        while True:
            rows = await runs.until(lambda rows: _is_busy(rows) or runs.have_ended(self._expected))
            if _is_busy(rows):
                return rows
            await self._trigger(RUNS)

    async def _fail_over(self, old_leader: str, before: Rows) -> None:
        """Show how soon the other nodes accept a run, the new leader, and that active runs continue."""
        killed = time.monotonic()
        survivors = self._cluster.url(*(name for name in NODES if name != old_leader))
        run_id = await trigger(survivors, 10 * (RUNS + 1))
        self._accepted.append(run_id)
        click.echo(f"  {run_id}  accepted by the other nodes {1000 * (time.monotonic() - killed):.0f} ms later")
        cluster = (await request(survivors, "GET", "/cluster")).body
        now = await list_runs(survivors)
        click.echo(
            f"\n{cluster['Leader']} is the new leader, in term {cluster['Term']}. The runs that were running when "
            f"{old_leader} was killed:"
        )
        for each, row in before.items():
            survived = each in now and now[each]["Attempts"] == row["Attempts"]
            if not survived:
                self._failures.append(f"{each} did not survive the end of {old_leader}")
            status = now[each]["Status"].lower() if each in now else "gone"
            click.echo(f"  {each}  {status}, {'in the same attempt' if survived else 'but in another attempt'}")

    async def _restart_node(self, old_leader: str, index: int) -> None:
        started_at = time.monotonic()
        await self._children[old_leader].restart()
        click.echo(f"\n{old_leader} has been restarted, pid {self._children[old_leader].pid}")
        await request(self._cluster.url(old_leader), "GET", "/ready")
        took = time.monotonic() - started_at
        missed = await self._index(old_leader) - index
        click.echo(f"\n{old_leader} has caught up {took:.1f} s after its start: it had missed {missed} records")

    # Outcome --------------------------------------------------------------------------------------------------------

    async def _check_outcome(self) -> None:
        """Check the outcome of all runs at every node, and print it."""
        listed = {name: await list_runs(self._cluster.url(name)) for name in NODES}
        lines = self._cluster.process_log.read_text(encoding="utf-8").splitlines()
        self._failures += failed_checks(self._accepted, self._older, listed, count_processes(lines))
        if self._failures:
            click.echo(f"\nNot all of {len(self._expected)} runs went as expected:")
            for line in self._failures:
                click.echo(f"  {line}")
        else:
            click.echo(f"\nAll {len(self._expected)} runs have ended: none was lost, none ran twice, none failed.")
            click.echo("All nodes agree, and so do the records that the processes wrote themselves.")
        click.echo("")
        try:
            await self._until_histories_are_complete()
            await in_thread(show_cluster, self._cluster.url(), False)
        except (CommandError, ClientError) as error:
            self._failures.append(str(error))

    async def _until_histories_are_complete(self) -> None:
        """A restarted node is ready before it has opened its history. If that takes too long, the status says so."""
        with trio.move_on_after(10):
            while True:
                members = (await request(self._cluster.url(), "GET", "/cluster")).body["Members"]
                if all(member["History"] == "Complete" for member in members):
                    return
                await trio.sleep(POLL_SECONDS)

    async def _index(self, name: str) -> int:
        """The last log index of this node."""
        members = (await request(self._cluster.url(name), "GET", "/cluster")).body["Members"]
        return next(int(member["Index"]) for member in members if member["Name"] == name)


def _is_busy(rows: Rows) -> bool:
    return len(with_status(rows, "Succeeded")) >= SLOTS and len(with_status(rows, "Running")) >= SLOTS
