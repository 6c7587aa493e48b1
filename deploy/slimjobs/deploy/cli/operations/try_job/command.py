"""The command `slimjobs try`: its options, and the run from its trigger to the exit code."""

from __future__ import annotations

import signal
import time
from collections.abc import Sequence
from contextlib import suppress
from datetime import date
from functools import partial
from pathlib import Path
from typing import Final

import click

from slimjobs.client import Client, ClientError, RequestRefused, RunRef
from slimjobs.core.configuration.settings.settings import OrchestratorKind
from slimjobs.deploy.cli.arguments.configuration import load_argument
from slimjobs.deploy.cli.arguments.options import DayParameter, FileName, load_settings, parameters_option
from slimjobs.deploy.cli.client import trigger_error
from slimjobs.deploy.cli.operations.try_job.jobs_user import switch_user_if_installed
from slimjobs.deploy.cli.operations.try_job.stop_signals import Abandoned, StopSignals
from slimjobs.deploy.cli.operations.try_job.temporary_node import temporary_node
from slimjobs.deploy.cli.operations.try_job.trial import plan_trial, trial_notes
from slimjobs.deploy.cli.operations.try_job.trial_day import trial_day
from slimjobs.deploy.cli.reports.waiting import report_new_run
from slimjobs.deploy.exits import CommandError, ExitCode
from slimjobs.deploy.streams import print_stderr, printable, waiting_for_stderr
from slimjobs.eventlog.events.names import lower_case

_DAY_ADVICE: Final = "if the job needs SLIMFAAS_SCHEDULED_DATE or SLIMFAAS_SCHEDULED_AT, add --day DATE"


class _TryCommand(click.Command):
    """Refuses unknown options. As ARGS, a misspelt one would replace the arguments of a job that does real work."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        try:
            return super().parse_args(ctx, args)
        except click.NoSuchOption as error:
            raise click.UsageError(
                f"{error.format_message()}\nIf it is for the job, put `--` before ARGS.", ctx
            ) from None


@click.command("try", cls=_TryCommand)
@click.argument("file", type=FileName(allow_dash=True, path_type=Path))
@click.argument("job")
@click.argument("arguments", nargs=-1, type=click.UNPROCESSED, metavar="[ARGS]...")
@parameters_option
@click.option(
    "--day",
    type=DayParameter(),
    metavar="DATE",
    help="Give the job this day, such as 2026-03-01, in SLIMFAAS_SCHEDULED_DATE, and the day's first due time in "
    "SLIMFAAS_SCHEDULED_AT. By default it gets neither.",
)
@click.option(
    "--orchestrator",
    type=click.Choice([OrchestratorKind.PROCESS.value, OrchestratorKind.DOCKER.value], case_sensitive=False),
    metavar="Process|Docker",
    help="Run the job as a process, or in a container of Docker or Podman. Required for a job with an Image.",
)
def try_job(
    file: Path,
    job: str,
    arguments: Sequence[str],
    parameters: dict[str, str],
    day: date | None,
    orchestrator: str | None,
) -> None:
    """Run JOB of the configuration FILE once, and print its output. Exit with 1 if it fails.

    This needs no service. The job does its real work, as you and outside the service's limits. No schedule fires, no
    dependency starts, and there is no retry, follow-up or notification. With sudo, a job that is installed on this
    machine runs as the jobs' user.

    FILE may be a folder, or - for stdin. ARGS, if given, replace the job's default arguments.

    \b
    Example:
      slimjobs try --param DAYS=7 jobs.yaml report -- --format csv
    """
    configuration = load_argument(file)
    schedules = configuration.schedules.get(lower_case(job), ())
    given_day = None
    if day is not None:
        zone = load_settings({}, is_node=False).job_default_time_zone
        given_day = trial_day(job, [each.plan(zone) for each in schedules], day, time.time_ns() // 1_000_000)
    trial = plan_trial(configuration, job, None if orchestrator is None else OrchestratorKind(orchestrator), given_day)
    switch_user_if_installed(file, job)
    signals = StopSignals()
    try:
        with suppress(Abandoned), signals.handled(), temporary_node(trial) as client:
            try:
                client.dry_run(job, arguments or None, parameters=parameters)
            except RequestRefused as refused:
                raise trigger_error(refused, parameters) from None
            for note in trial_notes(configuration, job, trial, given_day):
                print_stderr(printable(f"slimjobs: {note}"))
            run = client.trigger(job, arguments or None, parameters=parameters)
            signals.cancel = partial(_cancel, client, run)
            try:
                report_new_run(client, run, wait=True, logs=True, as_json=False)
            except CommandError as error:
                if schedules and day is None and error.code is ExitCode.FAILED:
                    raise CommandError(error.code, str(error), _DAY_ADVICE) from None
                raise
    except CommandError:
        if signals.received is None:
            raise
    if signals.received is not None:
        if signals.received != signal.SIGINT:
            signal.raise_signal(signals.received)
        raise CommandError(ExitCode.INTERRUPTED)


def _cancel(client: Client, run: RunRef) -> None:
    with waiting_for_stderr(1):  # a stuck reader must not keep the job running
        print_stderr(f"slimjobs: stopping {run}; another ctrl-C kills it")
    with suppress(ClientError):  # it has just ended
        client.cancel(run)
