"""The route `GET /metrics`: collects all samples and writes them in Prometheus' text format."""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence
from itertools import accumulate
from typing import Final

import trio
lazy from prometheus_client.exposition import generate_latest
lazy from prometheus_client.metrics_core import CounterMetricFamily, GaugeMetricFamily, HistogramMetricFamily
lazy from prometheus_client.metrics_core import Metric as Family
lazy from prometheus_client.process_collector import ProcessCollector
lazy from prometheus_client.registry import Collector

from slimjobs.core.machine.requests.queries import ShowGauges
from slimjobs.eventlog.storage.usage import Usage, usage_of
from slimjobs.http.context import ApiContext, RequestContext
from slimjobs.http.metrics.process import ProcessMetrics
from slimjobs.http.metrics.samples import Durations, Sample, history_samples, limit_samples, log_samples, node_samples
from slimjobs.http.metrics.table import METRICS, PREFIX, Metric, MetricType
from slimjobs.http.responses import HttpResponse
from slimjobs.projections.metrics.gauges import Gauges

TEXT: Final = b"text/plain; version=0.0.4; charset=utf-8"


# A page takes 10 ms, and 100 KiB while it is written. So requests that wait for it together get the same page.
async def show_metrics(api: ApiContext, context: RequestContext) -> HttpResponse:
    """`GET /metrics`: works on every node, leader or not. Query parameters are ignored: a scraper may add its own."""
    requested_at, is_admin = trio.current_time(), context.rights.is_admin
    async with api.metrics_lock:
        if context.rights.grant is not None:
            return HttpResponse(200, await _page(api, context), TEXT)
        started_at, page = api.metrics_pages.get(is_admin, (-math.inf, b""))
        if started_at <= requested_at:
            started_at = trio.current_time()
            page = await _page(api, context)
            api.metrics_pages[is_admin] = started_at, page
    return HttpResponse(200, page, TEXT)


async def _page(api: ApiContext, context: RequestContext) -> bytes:
    ready = not api.service.not_ready
    gauges = await _log_gauges(api, context, ready)
    usage = await trio.to_thread.run_sync(_usage, api.metrics)
    samples = [
        *(log_samples(gauges, api.service.wall_ms) if gauges is not None else ()),
        *node_samples(api.service.raft_status, ready, usage, api.metrics),
        *history_samples(api.service.history.health),
        *limit_samples(gauges, usage, api.metrics, api.settings),
    ]
    if context.rights.grant is not None and context.rights.grant.jobs:  # the other metrics are about all jobs
        by_definition = {each.name for each in METRICS if "definition" in each.labels}
        samples = [each for each in samples if each.metric in by_definition]
    return await trio.to_thread.run_sync(format_samples, samples)


# If a counter falls, Prometheus assumes that it restarted at 0, and counts all of it again. So a node whose state is
# behind (after its start, or while the state is rebuilt) leaves out all counters of the log.
async def _log_gauges(api: ApiContext, context: RequestContext, ready: bool) -> Gauges | None:
    if not (ready or api.counted_until):
        return None
    reply = api.observe(await api.service.query(ShowGauges(**context.rights.as_fields()), stale=True))
    if not isinstance(reply.value, Gauges) or reply.index < api.counted_until:
        return None
    api.counted_until = reply.index
    return reply.value


def _usage(metrics: ProcessMetrics) -> Usage | None:
    """The usage of the directory. None if the disk reports an error, so that the other metrics are still shown."""
    try:
        return None if metrics.directory is None else usage_of(metrics.directory, metrics.volume)
    except OSError:
        return None


def format_samples(samples: Sequence[Sample]) -> bytes:
    """The samples as text. Run it in a thread: a hundred definitions take some 100 ms."""
    by_metric: dict[str, list[Sample]] = {}
    for sample in samples:
        by_metric.setdefault(sample.metric, []).append(sample)

    class Page(Collector):
        def collect(self) -> Iterator[Family]:
            yield from (_family(each, by_metric[each.name]) for each in METRICS if each.name in by_metric)
            yield from ProcessCollector(PREFIX.rstrip("_"), registry=None).collect()

    return generate_latest(Page())


# Before version 0.26, prometheus-client fails on a label value that is not a string, such as an HTTP status.
def _family(metric: Metric, samples: Sequence[Sample]) -> Family:
    name = PREFIX + metric.name
    if metric.kind is MetricType.HISTOGRAM:
        histogram = HistogramMetricFamily(name, metric.help, labels=metric.labels)
        for _, labels, value in samples:
            if isinstance(value, Durations):
                bounds = [str(bound / value.per_second) for bound in value.histogram.bounds]
                buckets = list(zip([*bounds, "+Inf"], accumulate(value.histogram.counts), strict=True))
                histogram.add_metric([*map(str, labels)], buckets, value.histogram.total / value.per_second)
        return histogram
    plain = (CounterMetricFamily if metric.kind is MetricType.COUNTER else GaugeMetricFamily)(
        name, metric.help, labels=metric.labels
    )
    for _, labels, value in samples:
        if not isinstance(value, Durations):
            plain.add_metric([*map(str, labels)], value)
    return plain
