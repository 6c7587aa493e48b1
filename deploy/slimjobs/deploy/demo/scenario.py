"""The steps of the demo: runs are accepted, their dependency starts, the leader is killed and restarts."""

from __future__ import annotations

import os
import time
from collections.abc import Mapping, Sequence
from typing import Final

import click
import trio

from slimjobs.core.orchestrators.process.port_probe import is_listening
from slimjobs.deploy.cli.cluster import show_cluster
from slimjobs.deploy.demo.checks import FINAL, Rows, count_processes, failed_checks
from slimjobs.deploy.demo.configuration import JOB, RUNNER, SERVICE, SLOTS, DemoCluster
from slimjobs.deploy.demo.local_cluster import NODES, SOCKET
from slimjobs.deploy.demo.node_client import POLL_SECONDS, in_thread, leader_of, request
from slimjobs.deploy.demo.processes import Child
from slimjobs.deploy.demo.runs import RunWatcher, list_runs, trigger, with_status
from slimjobs.deploy.exits import CommandError

RUNS: Final = 8


class DemoScenario:
    """Runs the steps, and prints what the nodes report."""

    def __init__(self, place: DemoCluster, children: Mapping[str, Child]) -> None:
        self._place = place
        self._children = children
        self._accepted: list[str] = []
        self._older: list[str] = []
        self._broken: list[str] = []

    async def run(self) -> list[str]:
        """Run all steps. Returns the checks that failed, a line each."""
        click.echo("Starting three nodes and a runner ...")
        for name in NODES:
            await request(self._place.url(name), "GET", "/ready")
        await self._welcome()
        known = await self._take_up()
        was_awake = await is_listening(self._place.service_port)
        await self._trigger(RUNS - len(self._older))
        await self._see_it_awake(was_awake)
        runs = RunWatcher(self._place.url(), known)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(runs.watch)
            await self._lose_the_leader(runs)
            await runs.until(lambda _: runs.have_ended(self._expected))
            nursery.cancel_scope.cancel()
        await self._sum_up()
        return self._broken

    @property
    def _expected(self) -> Sequence[str]:
        return (*self._older, *self._accepted)

    async def _welcome(self) -> None:
        """Print where everything is, and what to try meanwhile."""
        leader = await leader_of(self._place.url())
        pids = {name: child.pid for name, child in self._children.items()}
        click.echo(f"Each node keeps a copy of the same log in {self._place.directory}:\n")
        for name in NODES:
            click.echo(f"  {name}  {self._place.url(name)}  pid {pids[name]}{'  leads' if name == leader else ''}")
        click.echo(f"  {RUNNER}  unix:{self._place.directory / SOCKET}  pid {pids[RUNNER]}\n")
        click.echo("Every node answers every request, and has a dashboard for browsers. Try in another terminal:\n")
        click.echo(f"""  curl -X POST {self._place.url(NODES[1])}/job/{JOB} -d '{{"Args": ["50"]}}'""")
        click.echo(f"  curl {self._place.url(NODES[2])}/job/{JOB}")
        click.echo(f"  kill -9 {pids[NODES[2]]}        kills one node: it restarts and catches up")
        click.echo(f"  kill -9 {os.getpid()}        kills everything: start the demo again, no accepted run is lost")

    async def _take_up(self) -> Rows:
        """The runs from an earlier demonstration. Those that have not ended count as part of this one."""
        known = await list_runs(self._place.url())
        self._older = [run_id for run_id, row in known.items() if row["Status"] not in FINAL]
        if known:
            click.echo(f"\nRecovered: {len(known)} earlier runs, {len(self._older)} of them not ended yet")
        return known

    async def _trigger(self, count: int) -> None:
        click.echo(f"\n{max(count, 0)} new runs, {SLOTS} at a time; they depend on {SERVICE}:")
        for number in range(count):
            name = NODES[number % len(NODES)]
            run_id = await trigger(self._place.url(name), 10 * (number + 1))
            self._accepted.append(run_id)
            click.echo(f"  {run_id}  accepted by {name}")

    async def _see_it_awake(self, was_awake: bool) -> None:
        """Wait until the service of the runs answers. It was asleep, unless there were runs from before."""
        while not await is_listening(self._place.service_port):  # noqa: ASYNC110  # a port sets no event
            await trio.sleep(POLL_SECONDS)
        told = "was awake" if was_awake else "was asleep and has been started for them"
        click.echo(f"  {SERVICE}  {told}: it answers on port {self._place.service_port}")

    # The leader's death ---------------------------------------------------------------------------------------------

    async def _lose_the_leader(self, runs: RunWatcher) -> None:
        """Kill the leader as soon as new runs hold all slots, and start it again later."""
        before = await self._full_swing(runs)
        running = with_status(before, "Running")
        lost = await leader_of(self._place.url())
        index = await self._index(lost)
        click.echo(f"\n{lost} is the leader, and {len(running)} runs are running: kill -9 {self._children[lost].pid}")
        self._children[lost].kill()
        await self._fail_over(lost, {each: before[each] for each in running})
        await runs.until(lambda _: runs.have_ended(running))
        await self._bring_back(lost, index)

    # On a very slow machine, all runs may end before this is seen. Then more are triggered.
    async def _full_swing(self, runs: RunWatcher) -> Rows:
        while True:
            rows = await runs.until(lambda rows: _in_full_swing(rows) or runs.have_ended(self._expected))
            if _in_full_swing(rows):
                return rows
            await self._trigger(RUNS)

    async def _fail_over(self, lost: str, before: Rows) -> None:
        """Show how soon the other nodes accept a run, who leads them, and that active runs go on."""
        killed = time.monotonic()
        survivors = self._place.url(*(name for name in NODES if name != lost))
        run_id = await trigger(survivors, 10 * (RUNS + 1))
        self._accepted.append(run_id)
        click.echo(f"  {run_id}  accepted by the other nodes {1000 * (time.monotonic() - killed):.0f} ms later")
        cluster = (await request(survivors, "GET", "/cluster")).body
        now = await list_runs(survivors)
        click.echo(
            f"\n{cluster['Leader']} is the new leader, in term {cluster['Term']}. The runs that were running when "
            f"{lost} was killed:"
        )
        for each, row in before.items():
            went_on = each in now and now[each]["Attempts"] == row["Attempts"]
            if not went_on:
                self._broken.append(f"{each} did not survive the end of {lost}")
            status = now[each]["Status"].lower() if each in now else "gone"
            click.echo(f"  {each}  {status}, {'in the same attempt' if went_on else 'but in another attempt'}")

    async def _bring_back(self, lost: str, index: int) -> None:
        begun = time.monotonic()
        await self._children[lost].restart()
        click.echo(f"\n{lost} has been restarted, pid {self._children[lost].pid}")
        await request(self._place.url(lost), "GET", "/ready")
        took = time.monotonic() - begun
        missed = await self._index(lost) - index
        click.echo(f"\n{lost} has caught up {took:.1f} s after its start: it had missed {missed} records")

    # The end --------------------------------------------------------------------------------------------------------

    async def _sum_up(self) -> None:
        """Check the outcome of all runs at every node, and print it."""
        listed = {name: await list_runs(self._place.url(name)) for name in NODES}
        lines = self._place.process_log.read_text(encoding="utf-8").splitlines()
        self._broken += failed_checks(self._accepted, self._older, listed, count_processes(lines))
        if self._broken:
            click.echo(f"\nNot all of {len(self._expected)} runs went as expected:")
            for line in self._broken:
                click.echo(f"  {line}")
        else:
            click.echo(f"\nAll {len(self._expected)} runs have ended: none was lost, none ran twice, none failed.")
            click.echo("All nodes agree, and so do the records that the processes wrote themselves.")
        click.echo("")
        try:
            await in_thread(show_cluster, self._place.url(), False)
        except CommandError as not_whole:
            self._broken.append(str(not_whole))

    async def _index(self, name: str) -> int:
        """The last log index of this node."""
        members = (await request(self._place.url(name), "GET", "/cluster")).body["Members"]
        return next(int(member["Index"]) for member in members if member["Name"] == name)


def _in_full_swing(rows: Rows) -> bool:
    return len(with_status(rows, "Succeeded")) >= SLOTS and len(with_status(rows, "Running")) >= SLOTS
