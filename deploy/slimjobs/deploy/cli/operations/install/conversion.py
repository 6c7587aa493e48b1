"""Stops the services of an installation whose node gets a user of its own, but only while no run is active.

The conversion then writes the node's unit, changes the files, and writes the runner's unit last. The node's new unit
records that it has begun, so any later `install` completes it. If the machine restarts in between, the node's new user
finds either all its data or a folder that it cannot open. It never begins an empty log.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from typing import NamedTuple

import msgspec

from slimjobs.core.orchestrators.process.states import ACTIVE, RunObject
from slimjobs.deploy.cli.operations.install import inputs, services
from slimjobs.deploy.cli.operations.install.layout import NODE, RUNNER, Layout
from slimjobs.deploy.cli.operations.install.steps import Run
from slimjobs.deploy.exits import CommandError, ExitCode
from slimjobs.deploy.streams import printable


class StopIdleServices(NamedTuple):
    """Stop both services. If a run has started since the checks, start the node again and raise `CommandError`."""

    layout: Layout
    """The installation."""
    jobs_uid: int | None
    """The user who owns the runner's files."""

    def describe(self) -> str:
        return f"stop {NODE} and {RUNNER}, unless a run is active"

    def apply(self) -> None:
        Run(("systemctl", "stop", NODE)).apply()
        if problems := list(self.problems()):
            Run(("systemctl", "start", NODE)).apply()
            raise CommandError(ExitCode.USAGE, *problems)
        Run(("systemctl", "stop", RUNNER)).apply()

    def problems(self) -> Iterator[str]:
        """The refusal, if runs are active. It reads the runner's files, which needs neither a token nor the node."""
        jobs = set()
        for path in self.layout.runner.glob("objects/*.json"):
            with suppress(CommandError, msgspec.DecodeError):  # it was just removed, or is not the runner's
                run = msgspec.json.decode(inputs.read_file(path, self.jobs_uid), type=_ObjectFile).object
                if run.stage in ACTIVE:
                    jobs.add(run.job)
        if jobs and services.is_running(RUNNER):
            yield (
                f"the conversion restarts the runner, which would end the active runs of "
                f"{printable(', '.join(sorted(jobs)))}; repeat it when they have ended. "
                "`slimjobs queue pause NAME` holds further runs back"
            )


class _ObjectFile(msgspec.Struct):
    object: RunObject
