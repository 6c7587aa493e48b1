"""Simulates a period in which only schedules trigger runs, and reports what happened. Times are Unix ms."""

from __future__ import annotations

import dataclasses
import os
import shutil
import signal
import sys
from collections import Counter, defaultdict
from collections.abc import AsyncIterator, Callable, Iterator, Mapping, Sequence, Set
from contextlib import asynccontextmanager, closing, contextmanager
from functools import partial
from itertools import islice
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final, NamedTuple

import msgspec

from slimjobs.core.audit.what_if.figures import JobFigures, PeriodMeter
from slimjobs.core.configuration.document.jobs import Configuration
from slimjobs.core.configuration.fields.webhooks import receiving_jobs
from slimjobs.core.configuration.settings.settings import OrchestratorKind, Settings
from slimjobs.core.decide.commands import PauseSchedule
from slimjobs.core.machine.leader.timetable_cache import TimetableCache
from slimjobs.core.node.history.api import HistoryQueries, HistoryService
from slimjobs.core.node.history.rendering import HistoryRunJson
from slimjobs.core.ports import FoundDefinition
from slimjobs.deploy.simulation.backlogs import Backlogs
from slimjobs.deploy.simulation.deadline_findings import judge_deadlines
from slimjobs.deploy.simulation.engine import SimulationEngine, check_time
from slimjobs.deploy.simulation.findings import Finding, Findings, RunTimes
from slimjobs.deploy.simulation.load import LoadModel
from slimjobs.deploy.simulation.messages import Behaviour, SimulationError
from slimjobs.deploy.simulation.waits import LongestWait, longest_waits
from slimjobs.eventlog.events.record import decode_record
from slimjobs.eventlog.events.roles import ADMINISTRATOR
from slimjobs.eventlog.events.runs import CANCELLED, RunEnqueued
from slimjobs.eventlog.events.schedules import ScheduleId
from slimjobs.eventlog.raft.types import Entry, EntryKind
from slimjobs.eventlog.utc import DAY_MS, HOUR_MS
from slimjobs.projections.history.views import HistoryResult, HistoryStatus, RunFilter
from slimjobs.projections.queues.pools import pool_names
from slimjobs.projections.queues.slots import taken_slots
from slimjobs.projections.schedules.tables import Schedule
from slimjobs.projections.state import State

MAX_RUNS: Final = 100_000
PAGE_ROWS: Final = 1000

IDLE, RUNNING, WAITING, FAILED = MARKS = ".", "#", "~", "x"
"""The marks of a timeline. A step in which several apply gets the last of them."""

RunsByJob = Mapping[str, Sequence[RunTimes]]


class Scenario(NamedTuple):
    """The input of a forecast.

    `period` is the range of its Unix milliseconds, and `steps` is the number of marks in each timeline.
    `assumed` has the jobs whose behaviour has only the default duration.
    """

    configuration: Configuration
    cron_jobs: tuple[FoundDefinition, ...]
    settings: Settings
    orchestrator: OrchestratorKind | None
    behaviours: Mapping[str, Behaviour]
    period: range
    steps: int
    assumed: Set[str] = frozenset()


class JobForecast(msgspec.Struct, frozen=True, rename="pascal"):
    """`timeline` has one of the `MARKS` for each step. `failed` does not count cancelled runs."""

    job: str
    runs: int
    succeeded: int
    failed: int
    attempts: int
    figures: JobFigures
    longest_wait: LongestWait | None
    timeline: str


class PoolForecast(msgspec.Struct, frozen=True, rename="pascal"):
    """`slots` is None for a pool without a limit."""

    name: str
    slots: int | None
    peak: int


class Forecast(msgspec.Struct, frozen=True):
    """Jobs to which nothing happened are left out. `notes` explain findings, and say what was not judged."""

    seed: int
    findings: list[Finding]
    jobs: list[JobForecast]
    pools: list[PoolForecast]
    notes: list[str]
    is_conclusive: bool
    """False if the period is too short to tell whether the work of some job gets done."""


class _Observer:
    """Follows the log of a simulation from its current state on."""

    def __init__(self, state: State, configuration: Configuration, report: Callable[[int], None]) -> None:
        self.meter = PeriodMeter(state, (*configuration.definitions, *configuration.schedules))
        self.findings = Findings()
        self.pool_peaks = Counter[str]()
        self._state, self._report = state, report
        self._runs = 0

    def read(self, entries: Sequence[Entry]) -> None:
        for record in (decode_record(each.payload) for each in entries if each.kind is EntryKind.RECORD):
            self.meter.read(record.events, record.at)
            self.findings.read_record(record)
            self._runs += sum(type(event) is RunEnqueued for event in record.events)
        _check_size(self._runs)
        self.pool_peaks |= Counter({pool: taken_slots(self._state, pool) for pool in self._state.pool_use})
        self._report(self._state.at)


async def forecast(scenario: Scenario, seed: int, report: Callable[[int], None]) -> Forecast:
    """Simulate the period. `report` gets the time that it has reached. Raises `SimulationError`."""
    period = scenario.period
    check_time(period[-1])
    async with _configured_engine(scenario, seed) as engine:
        state = engine.node.state
        active = (each for each in state.schedules.all_in_force() if not each.is_paused and not each.has_ended)
        later = ", ".join(sorted({each.job for each in active if each.next_due not in period}))
        due = {each.job for each in _due_schedules(state, period)}
        observer, runs_by_job, backlogs = await _simulate(engine, scenario, report)
        jobs = _job_forecasts(engine, observer.meter, runs_by_job, scenario)
        pools = [
            PoolForecast(each, state.pools.slots.get(each), observer.pool_peaks[each]) for each in pool_names(state)
        ]
        await _await_deadlines(engine, period)
        deadlines = judge_deadlines(engine, due, scenario.assumed, period.start)
    for schedules in backlogs.trials():
        backlogs.learn_from(await _trial(scenario, seed, report, schedules))
    findings = observer.findings
    for finding in (*backlogs.findings(), *deadlines.findings):
        findings.add(finding)
    notes = [*sorted(findings.rejections), *backlogs.notes()]
    if deadlines.untested:
        notes.append(f"no schedule starts {', '.join(deadlines.untested)} in this period, so DoneBy was not tested")
    if later:
        notes.append(f"the period is too short to include all schedules of {later}")
    return Forecast(seed, findings.in_order(), jobs, pools, notes, is_conclusive=not backlogs.unclear())


async def _await_deadlines(engine: SimulationEngine, period: range) -> None:
    """Go on until the period's work is done or late. The schedules go on too, since their runs compete with it."""
    watch = engine.world.deadlines
    watch.last_due = period[-1]
    engine.world.on_entries = lambda _: None
    attempts = engine.world.runner.attempts
    in_period = len(attempts)
    while watch.has_undecided_work(engine.node.state, engine.node.wall_ms):
        if len(attempts) - in_period > MAX_RUNS:
            raise SimulationError(f"the period's deadlines come only after more than {MAX_RUNS:,} further attempts")
        await engine.advance(HOUR_MS)


async def _trial(scenario: Scenario, seed: int, report: Callable[[int], None], schedules: Set[ScheduleId]) -> Backlogs:
    """Simulate the period with only these schedules."""
    async with _configured_engine(scenario, seed) as engine:
        for each in _due_schedules(engine.node.state, scenario.period):
            if each.schedule not in schedules:
                await engine.node.command(PauseSchedule(each.job, each.schedule, paused=True, internal=True))
        _, _, backlogs = await _simulate(engine, scenario, report)
    return backlogs


@asynccontextmanager
async def _configured_engine(scenario: Scenario, seed: int) -> AsyncIterator[SimulationEngine]:
    period = scenario.period
    # The report is read from the history, so that must keep the whole period.
    settings = dataclasses.replace(
        scenario.settings, retention_days=len(period) / DAY_MS + 30, retention_bytes=sys.maxsize
    )
    with (
        _temporary_directory() as directory,
        closing(SimulationEngine(directory, settings, scenario.orchestrator, period.start, seed)) as engine,
    ):
        engine.world.cron_jobs = scenario.cron_jobs
        await engine.configure(scenario.configuration)
        for job, behaviour in scenario.behaviours.items():
            engine.world.runner.set_behaviour(job, behaviour)
        _check_cron_jobs(engine.node.state, scenario.cron_jobs)
        yield engine


async def _simulate(
    engine: SimulationEngine, scenario: Scenario, report: Callable[[int], None]
) -> tuple[_Observer, RunsByJob, Backlogs]:
    """Run the schedules to the end of the period. The observer then has all findings but those of the backlogs."""
    state, period = engine.node.state, scenario.period
    due = _due_schedules(state, period)
    timetables = TimetableCache()
    _check_size(sum(timetables(each.plan).count(each.next_due, period[-1]) for each in due))
    observer = _Observer(state, scenario.configuration, report)
    engine.world.on_entries = observer.read
    await engine.advance(period[-1] - period.start)
    runs_by_job, findings = await _read_runs(engine.node.history, observer.meter.name_of), observer.findings
    for job, runs in runs_by_job.items():
        findings.read_runs(job, runs)
    receivers = receiving_jobs(scenario.configuration.webhooks)
    model = LoadModel(state, scenario.behaviours, scenario.settings.backoff_seconds, findings.discarding, receivers)
    loads = (load for schedule in due for load in model.loads(schedule, len(period), findings.replaced))
    return observer, runs_by_job, Backlogs(runs_by_job, list(islice(loads, MAX_RUNS)), period)  # follow-ups multiply


def _due_schedules(state: State, period: range) -> list[Schedule]:
    return [each for each in state.schedules.all_in_force() if not each.is_paused and each.next_due in period]


def _check_cron_jobs(state: State, cron_jobs: Sequence[FoundDefinition]) -> None:
    """Raise `SimulationError` if the node has refused a CronJob.

    Some errors depend on the configuration and show only now, such as an undeclared pool.
    """
    for name in (each.name for each in cron_jobs if each.name not in state.current):
        raise SimulationError(f"the CronJob {name!r} was refused: {'; '.join(state.refused.get(name, ()))}")


@contextmanager
def _temporary_directory() -> Iterator[Path]:
    """A temporary directory that is also removed at SIGTERM, with which a pipeline cancels a step."""

    def end(number: int, _: object) -> None:
        shutil.rmtree(directory, ignore_errors=True)
        os._exit(128 + number)  # an exception could arrive inside trio's scheduler

    with TemporaryDirectory(prefix="slimjobs-simulation-") as directory:
        previous = signal.signal(signal.SIGTERM, end)
        try:
            yield Path(directory)
        finally:
            signal.signal(signal.SIGTERM, previous)


def _check_size(runs: int) -> None:
    if runs > MAX_RUNS:
        raise SimulationError(f"the period has at least {runs:,} runs, and the limit is {MAX_RUNS:,}; shorten it")


def _job_forecasts(
    engine: SimulationEngine, meter: PeriodMeter, runs_by_job: RunsByJob, scenario: Scenario
) -> list[JobForecast]:
    period = scenario.period
    waits = engine.node.history.read_now(lambda reader: longest_waits(reader.tables, runs_by_job, period[-1]))
    figures = meter.figures(period[-1])
    attempts = Counter(meter.name_of(each.job) for each in engine.world.runner.attempts)
    jobs = []
    for job in sorted({*runs_by_job, *figures}):
        runs = runs_by_job.get(job, [])
        jobs.append(
            JobForecast(
                job=job,
                runs=len(runs),
                succeeded=sum(run.status is HistoryStatus.SUCCEEDED for run in runs),
                failed=sum(map(_has_failed, runs)),
                attempts=attempts[job],
                figures=figures.get(job, JobFigures()),
                longest_wait=waits.get(job),
                timeline=_timeline(runs, period, scenario.steps),
            )
        )
    return jobs


def _has_failed(run: RunTimes) -> bool:
    return run.status is HistoryStatus.FAILED and run.reason != CANCELLED


async def _read_runs(history: HistoryService, name_of: Callable[[str], str]) -> dict[str, list[RunTimes]]:
    """All runs by job, oldest first."""

    def read_page(queries: HistoryQueries, before: int | None) -> HistoryResult[list[HistoryRunJson]]:
        return queries.runs(RunFilter(), PAGE_ROWS, before)

    runs, before = defaultdict[str, list[RunTimes]](list), None
    while True:
        page = await history.read(partial(read_page, before=before), viewer=ADMINISTRATOR)
        for row in page.value:
            due_at = max(row.in_queue_timestamp, row.not_before_timestamp or 0)
            started_at, finished_at = (None if at < 0 else at for at in (row.start_timestamp, row.finish_timestamp))
            runs[name_of(row.job)].append(
                RunTimes(
                    row.id,
                    row.status,
                    row.reason,
                    due_at,
                    started_at,
                    finished_at,
                    key=row.concurrency_key or "",
                    schedule=row.schedule,
                    is_replaced=bool(row.replaced_by),
                )
            )
        if (before := page.next) is None:
            return {job: newest_first[::-1] for job, newest_first in runs.items()}


def _timeline(runs: Sequence[RunTimes], period: range, steps: int) -> str:
    marks = [IDLE] * steps

    def mark(symbol: str, since: int, until: int) -> None:
        if since < until:
            first, last = (
                min(steps - 1, (at - period.start) * steps // (len(period) - 1)) for at in (since, until - 1)
            )
            marks[first : last + 1] = symbol * (last + 1 - first)

    for run in runs:
        if run.started_at:
            mark(RUNNING, run.started_at, max(run.finished_at or period.stop, run.started_at + 1))
    for run in runs:
        mark(WAITING, run.due_at, run.left_queue_at or period.stop)
    for run in runs:
        if run.finished_at and _has_failed(run):
            mark(FAILED, run.finished_at, run.finished_at + 1)
    return "".join(marks)
