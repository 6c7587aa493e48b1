"""Nodes with the past of a large installation. Their logs are written directly, since the runs would take minutes."""

from __future__ import annotations

import json
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from random import Random
from typing import Any, Final

from slimjobs.core.decide.commands import ItemRequest, RunRequest, Trigger
from slimjobs.core.decide.runs.eviction import with_evictions
from slimjobs.core.decide.runs.group_ends import next_group_step
from slimjobs.core.decide.runs.trigger import decide_trigger
from slimjobs.eventlog.events import runs
from slimjobs.eventlog.events.cluster import ClusterFounded, DefinitionDeclared, LevelRaised, MemberNamed
from slimjobs.eventlog.events.definitions import Definition, Overrides, Source, Visibility
from slimjobs.eventlog.events.record import Event, Record
from slimjobs.eventlog.utc import HOUR_MS
from tests.core.decide.support.log_builder import LogBuilder, run_of
from tests.core.node.history.support.month import NODE, write_log
from tests.support.builds import LAST_CODE, Build
from tests.support.nodes import Node

VERSIONS: Final = 10
HOURS: Final = 26
"""So many hours have runs. They cover the 25 steps of the dashboard's chart."""

FAILING_SHARE: Final = 0.05
RUNS_PER_RECORD: Final = 20
POOL_SLOTS: Final = 8
SETTLE_SECONDS: Final = 900

LEVEL: Final = LAST_CODE.event_level
"""The event level of the logs, with which the last release can be measured too."""


def job_names(jobs: int) -> list[str]:
    return [f"report-{number}" for number in range(jobs)]


def hourly_configuration(jobs: int) -> dict[str, Any]:
    """Public jobs in one pool. Their schedules are next due in 58 minutes, so none fires during a measurement."""
    schedule = [{"Schedule": f"{(time.gmtime().tm_min - 1) % 60} * * * *"}]
    command = ["/bin/sh", "-c", 'echo done | tee "$SLIMFAAS_RESULT_FILE"']
    definition = {"Command": command, "KeepResult": True, "Visibility": "Public", "Pool": "all"}
    return {
        "Pools": {"all": {"Slots": POOL_SLOTS}},
        "Configurations": dict.fromkeys(job_names(jobs), definition),
        "Schedules": dict.fromkeys(job_names(jobs), schedule),
    }


@contextmanager
def hourly_jobs(build: Build, jobs: int) -> Iterator[Node]:
    """A node whose jobs have each run every hour for a day, in ten versions. The node declares the last version."""
    with _serving(build, partial(_hourly_runs, jobs), hourly_configuration(jobs)) as node:
        yield node


@contextmanager
def ended_group(build: Build, items: int) -> Iterator[Node]:
    """A node on which the job `album` has one group. Its items have waited for a pool, and each has a result."""
    resize = {"Command": ["/bin/true"], "KeepResult": True, "NumberParallelJob": 2 * POOL_SLOTS, "Pool": "all"}
    configuration = {
        "Pools": {"all": {"Slots": POOL_SLOTS}},
        "Configurations": {"resize": resize, "album": {"GroupOf": ["resize"], "NumberParallelJob": 1}},
    }
    with _serving(build, partial(_group_runs, items), configuration) as node:
        yield node


@contextmanager
def _serving(
    build: Build, records_of: Callable[[int], Iterator[Record]], configuration: Mapping[str, Any]
) -> Iterator[Node]:
    with tempfile.TemporaryDirectory() as folder:
        directory, file = Path(folder, "data"), Path(folder, "jobs.json")
        directory.mkdir()
        write_log(directory, records_of)
        file.write_text(json.dumps(configuration))
        settings = {"SlimData__Name": NODE, "SlimData__Directory": directory, "SlimFaas__JobsConfigurationFile": file}
        with Node(settings, build=build) as node:
            node.ready(SETTLE_SECONDS).settle(SETTLE_SECONDS)
            yield node
            node.stop()


def _founding(node: int) -> tuple[Event, ...]:
    return MemberNamed(NODE, node), LevelRaised(LEVEL)


def _hourly_runs(jobs: int, node: int) -> Iterator[Record]:
    rng, names = Random(jobs), job_names(jobs)
    began = time.time_ns() // 1_000_000 - HOURS * HOUR_MS
    yield Record(began, "founding", (ClusterFounded("growth"), *_founding(node)))
    numbers: dict[str, int] = {}
    for hour in range(HOURS):
        at = began + hour * HOUR_MS
        if hour < VERSIONS - 1:
            definition = Definition(command=("/bin/true", f"--version={hour}"), visibility=Visibility.PUBLIC)
            numbers = {name: number for number, name in enumerate(names, hour * jobs + 1)}
            declared = (DefinitionDeclared(numbers[name], name, Source.CONFIGURATION, definition) for name in names)
            yield Record(at, "internal", tuple(declared))
        for first in range(0, jobs, RUNS_PER_RECORD):
            batch = {runs.RunId(rng.randbytes(10)): name for name in names[first : first + RUNS_PER_RECORD]}
            starts = (each for run, name in batch.items() for each in _start(run, name, numbers[name], at))
            yield Record(at, "internal", tuple(starts))
            at += rng.randrange(500, 5000)
            ends = (each for run in batch for each in _end(run, at, rng.random() < FAILING_SHARE))
            yield Record(at, "orchestrator", (*ends, runs.RunsExpired(tuple(batch))))


def _start(run: runs.RunId, job: str, number: int, at: int) -> tuple[Event, ...]:
    return runs.RunEnqueued(run, job, number), runs.RunAdmitted(run), *_attempt(run, at)


def _attempt(run: runs.RunId, at: int) -> tuple[Event, ...]:
    return runs.RunBound(run, run.hex()), runs.AttemptStarted(run, 1, at)


def _end(run: runs.RunId, at: int, has_failed: bool) -> tuple[Event, ...]:
    if has_failed:
        return runs.AttemptEnded(run, 1, at, 1, "Error"), runs.RunFailed(run, "BackoffLimitExceeded", "it failed")
    return runs.AttemptEnded(run, 1, at, 0, "Completed"), runs.RunSucceeded(run)


def _group_runs(items: int, node: int) -> Iterator[Record]:
    log = LogBuilder()
    log.now = time.time_ns() // 1_000_000 - HOUR_MS
    log.append(_founding(node))
    resize = Definition(command=("/bin/true",), keep_result=True, number_parallel_job=2 * POOL_SLOTS, pool="all")
    log.configure(
        {"resize": resize, "album": Definition(group_of=("resize",), number_parallel_job=items)}, all=POOL_SLOTS
    )
    requests = tuple(ItemRequest(overrides=Overrides(args=(f"{number}.jpg",))) for number in range(items))
    trigger = Trigger((RunRequest(run_of(1), "album", items=requests),), internal=True)
    log.append(decide_trigger(log.state, trigger, log.limits, False, log.now).events)
    while not (end := next_group_step(log.state, log.limits)):
        item = next(iter(log.state.groups[run_of(1)].running))
        log.now += 10
        *attempt, succeeded = *_attempt(item, log.now), *_end(item, log.now, has_failed=False)
        events = (*attempt, runs.ResultKept(item, b'{"width": 640}'), succeeded)
        log.append(with_evictions(log.state, events, log.limits))
    log.append(end)
    return (each.record for each in log.log)
