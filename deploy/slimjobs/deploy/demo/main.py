"""The main program of `slimjobs demo`: prepares the directory, starts the processes and runs the scenario.

It may be killed at any moment and started again: it continues with all runs that were accepted.
"""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Final

import click
import trio

from slimjobs.core.configuration.settings.settings import LogFormat, LogLevel
from slimjobs.deploy.demo.configuration import cluster_with_free_ports
from slimjobs.deploy.demo.processes import open_children
from slimjobs.deploy.demo.scenario import DemoScenario
from slimjobs.deploy.exits import CommandError, ExitCode
from slimjobs.deploy.server.directory import DirectoryUnusable, lock_directory
from slimjobs.deploy.server.log_messages import configure_logging
from slimjobs.deploy.server.process import failures_as_exit_codes, stop_on_signal
from slimjobs.deploy.streams import print_stderr
from slimjobs.eventlog.storage.errors import DirectoryLocked

EXIT_CODES: Final[Mapping[type[BaseException], ExitCode]] = {
    DirectoryLocked: ExitCode.IN_USE,
    DirectoryUnusable: ExitCode.USAGE,
}


@click.command("demo")
@click.option(
    "--exit-when-done", is_flag=True, help="Exit when all runs have ended, with 0 if everything went as expected."
)
@click.option(
    "--directory",
    type=click.Path(readable=False, path_type=Path),
    metavar="DIRECTORY",
    default="./data/demo",
    show_default=True,
    help="Directory for all data and logs of the demo.",
)
@click.option(
    "--port",
    type=click.IntRange(1, 65535),
    default=5000,
    show_default=True,
    help="Serve HTTP on three free ports from this one on.",
)
def demonstrate(directory: Path, port: int, exit_when_done: bool) -> None:
    """Run three nodes and kill the leader: no run is lost.

    The nodes share a runner that executes fibonacci jobs as real processes.
    """
    configure_logging(LogLevel.WARNING, LogFormat.CONSOLE)
    with failures_as_exit_codes(EXIT_CODES):
        trio.run(_demonstrate, directory, port, exit_when_done)


async def _demonstrate(directory: Path, port: int, exit_when_done: bool) -> None:
    stop, started = trio.Event(), trio.Event()
    failures: list[str] = []
    async with trio.open_nursery() as nursery:
        await nursery.start(stop_on_signal, stop, started)
        async with lock_directory(directory) as lock_fd:
            started.set()
            cluster = await cluster_with_free_ports(directory, port)
            async with open_children(cluster, lock_fd) as children:
                failures += await _run_scenario(DemoScenario(cluster, children), stop, showcase=not exit_when_done)
                if not exit_when_done and not stop.is_set():
                    print_stderr("\nThe nodes keep running; press ctrl-C to stop them.")
                    await stop.wait()
        nursery.cancel_scope.cancel()
    if failures and exit_when_done:
        raise CommandError(ExitCode.FAILED, *failures)


async def _run_scenario(scenario: DemoScenario, stop: trio.Event, *, showcase: bool) -> list[str]:
    """Run the scenario until it is over or stopped. Returns the checks that failed."""
    failures: list[str] = []
    async with trio.open_nursery() as nursery:
        nursery.start_soon(_cancel_at, stop, nursery.cancel_scope)
        failures += await scenario.run()
        if showcase:
            await scenario.fill_dashboard()
        nursery.cancel_scope.cancel()
    return failures


async def _cancel_at(event: trio.Event, scope: trio.CancelScope) -> None:
    await event.wait()
    scope.cancel()
