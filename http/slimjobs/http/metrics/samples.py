"""The values of all metrics at one moment. They are copied in the event loop, so that a thread can write them."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from importlib.metadata import version
from typing import Final, NamedTuple

from slimjobs.core.decide.errors import QueueLimit
from slimjobs.core.machine.cluster.status import RaftStatus
from slimjobs.eventlog.events.levels import FIRST_LEVEL
from slimjobs.eventlog.events.schedules import SkipReason
from slimjobs.eventlog.histogram import Histogram
from slimjobs.eventlog.storage.usage import Usage
from slimjobs.http.context import ApiSettings
from slimjobs.http.metrics import process as limits
from slimjobs.http.metrics.process import ProcessMetrics
from slimjobs.http.metrics.table import LIMITS
from slimjobs.projections.metrics.counters import OUTCOMES
from slimjobs.projections.metrics.gauges import HOLDERS, DefinitionGauges, Gauges
from slimjobs.projections.views import FireOutcome

INSTANTS: Final = (FireOutcome.FIRED, FireOutcome.LATE, *SkipReason)
MS, US = 1_000, 1_000_000


class Durations(NamedTuple):
    """A copy of a histogram of whole numbers, with how many of their unit make a second."""

    histogram: Histogram
    per_second: int


class Sample(NamedTuple):
    """One value of a metric, with the values of its labels."""

    metric: str
    labels: Sequence[object]
    value: float | Durations


def _durations(metric: str, labels: Sequence[object], counted: Histogram, per_second: int) -> Sample:
    frozen = Histogram(counted.bounds, counted.counts.copy(), counted.total)
    return Sample(metric, labels, Durations(frozen, per_second))


def log_samples(measures: Gauges, now_ms: int) -> Iterator[Sample]:
    """The metrics counted in the log."""
    for each in measures.definitions:
        yield from _of_definition(each, now_ms)
    yield Sample("problems", (), measures.problems)


# Prometheus counts from the first value that it sees. If a series began with its first event, that event would not
# count. So every outcome is present from the start, with 0.
def _of_definition(row: DefinitionGauges, now_ms: int) -> Iterator[Sample]:
    own, tally = (row.definition,), row.counters
    yield Sample("accepted_total", own, tally.accepted)
    for outcome in OUTCOMES:
        yield Sample("outcomes_total", (row.definition, outcome), tally.outcomes.get(outcome, 0))
    yield _durations("wait_seconds", own, tally.waited, MS)
    yield _durations("run_seconds", own, tally.ran, MS)
    yield Sample("queued_runs", own, row.queued)
    yield Sample("runs_waiting_for_dependencies", own, row.waiting_for_dependencies)
    yield Sample("runs_waiting_for_nothing", own, row.startable)
    waited_ms = 0 if row.first_queued_at < 0 else max(0, now_ms - row.first_queued_at)
    yield Sample("oldest_queued_seconds", own, waited_ms / MS)
    yield Sample("slots", own, row.slots)
    for status in HOLDERS:
        yield Sample("slots_held", (row.definition, status), row.holders.get(status, 0))
    yield Sample("schedules", own, row.schedules)
    for instant in INSTANTS if row.schedules or tally.instants else ():
        yield Sample("instants_total", (row.definition, instant), tally.instants.get(instant, 0))


def node_samples(standing: RaftStatus, ready: bool, usage: Usage | None, meters: ProcessMetrics) -> Iterator[Sample]:
    """The metrics that the node measures itself."""
    yield Sample("ready", (), ready)
    yield Sample("leads", (), standing.is_leader)
    yield Sample("knows_leader", (), standing.knows_leader)
    yield Sample("voters", (), standing.voters)
    yield Sample("raft_term", (), standing.term)
    yield Sample("log_index", (), standing.last_index)
    yield Sample("commit_index", (), standing.commit_index)
    yield Sample("applied_index", (), standing.applied_index)
    if meters.syncs is not None:
        yield _durations("fsync_seconds", (), meters.syncs, US)
    if usage is not None:
        yield Sample("log_bytes", (), usage.log)
        yield Sample("snapshot_bytes", (), usage.snapshots)
    for call, durations in meters.calls.items():
        yield _durations("kubernetes_request_seconds", call, durations, US)
    for request, count in meters.requests.items():
        yield Sample("http_requests_total", request, count)
    for route, durations in meters.durations.items():
        yield _durations("http_request_seconds", (route,), durations, US)
    yield Sample("build_info", (version("slimjobs"),), 1)


def limit_samples(
    measures: Gauges | None, usage: Usage | None, meters: ProcessMetrics, settings: ApiSettings
) -> Iterator[Sample]:
    """Every limit: its value, how much of it is used (where that applies), and how often it caused a refusal."""
    for name, (limit, used) in _limits(measures, usage, meters, settings).items():
        yield Sample("limit", (name,), limit)
        if used is not None:
            yield Sample("limit_used", (name,), used)
    for name in LIMITS:
        if name != "finished_jobs":
            yield Sample("limit_refusals_total", (name,), meters.refusals[name])


def _limits(
    measures: Gauges | None, usage: Usage | None, meters: ProcessMetrics, settings: ApiSettings
) -> dict[str, tuple[float, float | None]]:
    log = meters.limits
    found: dict[str, tuple[float, float | None]] = {
        QueueLimit.RUNS: (log.queued_jobs, None),
        QueueLimit.BYTES: (log.queued_bytes, None),
        QueueLimit.SCHEDULES: (log.schedules, None),
        QueueLimit.SCHEDULES_OF_DEFINITION: (log.schedules_per_job, None),
        QueueLimit.SCHEDULE_BYTES: (log.queued_bytes, None),
        limits.KEYS: (log.idempotency_keys, None),
        "finished_jobs": (log.finished_jobs, None),
        limits.CONNECTIONS: (settings.connections.total, meters.connections.total()),
        limits.CONNECTIONS_PER_ADDRESS: (
            settings.connections.per_address,
            max(meters.connections.values(), default=0),
        ),
        limits.BODY: (settings.max_body_bytes, None),
        limits.BATCH: (settings.max_batch_bytes, None),
    }
    if measures is not None:
        found |= {name: (found[name][0], used) for name, used in _used(measures).items()}
        if measures.most_keys is None:
            found[limits.KEYS] = (log.total_keys(FIRST_LEVEL), measures.idempotency_keys)
        else:
            found[limits.KEYS_OF_DEFINITION] = (log.idempotency_keys_per_job, measures.most_keys)
        if measures.most_queued[1]:
            queued, limit = measures.most_queued
            found[QueueLimit.RUNS_OF_DEFINITION] = (limit, queued)
    if settings.external_requests_per_second:
        found[limits.EXTERNAL_REQUESTS] = (settings.external_requests_per_second, None)
    if meters.bodies:
        fullest = max(meters.bodies, key=lambda room: room.taken)
        found[limits.LONG_BODIES] = (fullest.size, fullest.taken)
    if meters.unsent is not None:
        found[limits.LONG_RESPONSES] = (meters.unsent.size, meters.unsent.taken)
    if meters.memory.limit is not None:
        found[limits.MEMORY] = (meters.memory.capacity, meters.memory.used())
    if usage is not None:
        found[limits.DISK] = (usage.total, usage.total - usage.free)
    return found


def _used(measures: Gauges) -> dict[str, int]:
    """How much is used of the limits of the log."""
    return {
        QueueLimit.RUNS: measures.queued_jobs,
        QueueLimit.BYTES: measures.queued_bytes,
        QueueLimit.SCHEDULES: measures.schedules,
        QueueLimit.SCHEDULES_OF_DEFINITION: measures.most_schedules,
        QueueLimit.SCHEDULE_BYTES: measures.schedule_bytes,
        limits.KEYS: measures.idempotency_keys,
        "finished_jobs": measures.finished_jobs,
    }
