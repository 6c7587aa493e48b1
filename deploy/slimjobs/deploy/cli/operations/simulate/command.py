"""`slimjobs simulate`: what the schedules of a configuration will do in a period."""

from __future__ import annotations

import os
import sqlite3
import time
from collections.abc import Iterable, Iterator, Mapping, Sequence, Set
from datetime import timedelta
from functools import partial
from pathlib import Path
from typing import Final

import click
import msgspec
import trio

from slimjobs.client import Client
from slimjobs.core.configuration.document.jobs import Configuration
from slimjobs.core.configuration.settings.settings import BY_KEY
from slimjobs.deploy.cli.arguments import options
from slimjobs.deploy.cli.client import connect
from slimjobs.deploy.cli.operations.simulate.files import read_files
from slimjobs.deploy.cli.operations.simulate.report import (
    DurationSource,
    UsedDuration,
    print_headline,
    print_report,
    report_of,
    timeline_steps,
)
from slimjobs.deploy.exits import CommandError, ExitCode
from slimjobs.deploy.simulation.engine import inheriting_jobs, known_job
from slimjobs.deploy.simulation.forecast import Forecast, Scenario, forecast
from slimjobs.deploy.simulation.inputs import named_orchestrator, simulated_settings
from slimjobs.deploy.simulation.messages import Behaviour, SimulationError
from slimjobs.deploy.streams import print_stderr, progress
from slimjobs.eventlog.storage.errors import StorageError

RECENT_RUNS: Final = 100
JSON_STEPS: Final = 168

Takes = tuple[str, int, int]


class _TakesParameter(click.ParamType[Takes]):
    """A job with its shortest and its longest duration, in milliseconds."""

    name = "JOB=DURATION"

    def convert(self, value: str, param: click.Parameter | None, ctx: click.Context | None) -> Takes:
        job, has_duration, text = value.partition("=")
        if not has_duration:
            self.fail(f"'{value}' is not of the form import=40m or import=30m..50m", param, ctx)
        bounds = [options.DurationParameter().convert(each, param, ctx) for each in text.split("..", 1)]
        if bounds[0] > bounds[-1]:
            self.fail(f"in '{value}', the shorter duration must come first", param, ctx)
        return job, bounds[0], bounds[-1]


@click.command()
@click.argument("file", metavar="CONFIGURATION", type=options.FileName(allow_dash=True, path_type=Path))
@click.argument("more", nargs=-1, metavar="...", type=options.FileName(allow_dash=True, path_type=Path))
@click.option("--from", "from_ms", type=options.InstantParameter(), help="The start of the period [now].")
@click.option("--for", "for_ms", type=options.DurationParameter(), default="7d", help="Its length [7d].")
@click.option(
    "--takes",
    type=_TakesParameter(),
    multiple=True,
    help="How long each attempt takes, as import=40m or import=30m..50m [1s]. May be repeated.",
)
@click.option("--fail", "failing", metavar="JOB", multiple=True, help="All attempts of this job fail. May be repeated.")
@click.option(
    "--durations-from-history", is_flag=True, help="Ask the service for durations that --takes does not give."
)
@click.option("--seed", type=click.IntRange(0, 2**32), default=0, help="Decides the durations that are drawn [0].")
@click.option("--seeds", type=click.IntRange(1, 1000), default=1, help="Try this many seeds, until one has a finding.")
@click.option("--strict", is_flag=True, help="Exit with 1 if there is a finding.")
@options.client_options
def simulate(
    file: Path,
    more: tuple[Path, ...],
    *,
    from_ms: int | None,
    for_ms: int,
    takes: tuple[Takes, ...],
    failing: tuple[str, ...],
    durations_from_history: bool,
    seed: int,
    seeds: int,
    strict: bool,
    url: str,
    as_json: bool,
) -> None:
    """Run the schedules of a configuration in virtual time, and report waits and findings. No job is started.

    A CONFIGURATION is a file or folder, or Kubernetes manifests with ConfigMaps and CronJobs.

    Findings are missed deadlines (DoneBy), deadlines that depend on an unknown duration, scheduled times without a run,
    timeouts, jobs without a success within ExpectSuccessSeconds, dropped follow-ups, queues that only grow, and
    schedules whose runs are replaced before they finish.
    """
    if not for_ms:
        raise click.UsageError("--for must be longer than 0s.")
    files = read_files([file, *more])
    configuration = files.with_all_jobs()
    from_ms = int(time.time()) * 1000 if from_ms is None else from_ms
    jobs, job_of = sorted({*configuration.definitions, *configuration.schedules}), partial(known_job, configuration)
    try:
        given = _given_durations(configuration, takes)
        named = {"--takes": {job_of(job) for job, _, _ in takes}, "--fail": set(map(job_of, failing))}
        failing = tuple(
            sorted({each for job in named["--fail"] for each in (job, *inheriting_jobs(configuration, job))})
        )
        variables = {key: value for key, value in os.environ.items() if key.casefold() in BY_KEY}
        variables |= {key: value for key, value in files.settings.items() if key not in map(str.casefold, variables)}
        settings = simulated_settings(variables)
        durations = dict.fromkeys((*jobs, *failing), UsedDuration()) | given
        if durations_from_history:
            durations.update(_recorded_durations(connect(url), (job for job in jobs if job not in given)))
        behaviours = {
            job: Behaviour(each.min_milliseconds, each.max_milliseconds, exit_codes=(1 if job in failing else 0,))
            for job, each in durations.items()
        }
        period = range(from_ms, from_ms + for_ms + 1)
        steps = JSON_STEPS if as_json else timeline_steps(jobs, for_ms)
        orchestrator = named_orchestrator(variables, settings)
        assumed = {job for job, each in durations.items() if each.source is DurationSource.ASSUMED}
        scenario = Scenario(
            files.configuration, files.cron_jobs, settings, orchestrator, behaviours, period, steps, assumed
        )
        result = _search(scenario, range(seed, seed + seeds))
    except SimulationError as error:
        raise CommandError(ExitCode.USAGE, str(error)) from None
    except (sqlite3.Error, StorageError) as error:
        text = f"the temporary files cannot be written: {error}; set TMPDIR to a directory with free space"
        raise CommandError(ExitCode.FAILED, text) from None
    report = report_of(result, period, durations, failing, seeds_tried=result.seed - seed + 1)
    if as_json:
        click.echo(msgspec.json.encode(report))
    else:
        print_headline(report, result)
        print_report(report)
    for note in (*result.notes, *_notes_on_unused_options(configuration, named, result)):
        print_stderr(f"slimjobs: {note}")
    if strict and result.findings:
        raise CommandError(ExitCode.FAILED)


def _given_durations(configuration: Configuration, takes: Sequence[Takes]) -> dict[str, UsedDuration]:
    """The duration of a group or of `Default` applies to those of its jobs that have none of their own."""
    own = {known_job(configuration, job): UsedDuration(low, high, DurationSource.GIVEN) for job, low, high in takes}
    if len(own) < len(takes):
        raise click.UsageError("--takes names a job twice.")
    inherited: dict[str, UsedDuration] = {}
    for group, duration in own.items():
        for job in inheriting_jobs(configuration, group):
            if job not in own and inherited.setdefault(job, duration) != duration:
                raise click.UsageError(
                    f"--takes gives '{job}' different durations through two groups; give it its own."
                )
    return own | inherited


def _notes_on_unused_options(
    configuration: Configuration, jobs_by_option: Mapping[str, Set[str]], result: Forecast
) -> Iterator[str]:
    """An option for a group is also used if one of its jobs inherits it, and runs outside the group."""
    jobs_with_runs = {each.job for each in result.jobs if each.runs}
    for option, named in jobs_by_option.items():
        for job in sorted(named):
            inheriting = set(inheriting_jobs(configuration, job)) - named
            if jobs_with_runs.isdisjoint({job, *inheriting}):
                yield f"{option} has no effect on {job}: that job has no run in this period"


def _search(scenario: Scenario, seeds: range) -> Forecast:
    """The forecast of the first seed that has a finding, or else of the last."""
    for seed in seeds[:-1]:
        if (result := _forecast(scenario, seed)).findings:
            return result
    return _forecast(scenario, seeds[-1])


def _forecast(scenario: Scenario, seed: int) -> Forecast:
    period = scenario.period
    with progress(f"minutes of seed {seed}", "simulating") as report:
        return trio.run(
            forecast, scenario, seed, lambda at: report((at - period.start) // 60_000, len(period) // 60_000)
        )


def _recorded_durations(client: Client, jobs: Iterable[str]) -> Iterator[tuple[str, UsedDuration]]:
    """The range of each job's latest successes that took one attempt, without the shortest and the longest tenth."""
    for job in jobs:
        durations = sorted(
            (run.finished_at - run.started_at) // timedelta(milliseconds=1)
            for run in client.runs(job=job, status="Succeeded", limit=RECENT_RUNS)
            if run.attempts == 1 and run.started_at and run.finished_at
        )
        if durations:
            tenth = len(durations) // 10
            yield job, UsedDuration(durations[tenth], durations[-1 - tenth], DurationSource.HISTORY)
