"""The route `GET /metrics`: collects all samples and writes them in Prometheus' text format."""

from __future__ import annotations

import math
import time
from collections.abc import Iterator, Sequence
from itertools import accumulate
from typing import TYPE_CHECKING, Final

import trio

from slimjobs.core.machine.requests.queries import ShowGauges
from slimjobs.eventlog.storage.usage import Usage, usage_of
from slimjobs.http.context import ApiContext, RequestContext
from slimjobs.http.metrics.process import ProcessMetrics
from slimjobs.http.metrics.samples import Durations, Sample, limit_samples, log_samples, node_samples
from slimjobs.http.metrics.table import METRICS, PREFIX, Metric, MetricType
from slimjobs.http.responses import HttpResponse
from slimjobs.projections.metrics.gauges import Gauges

if TYPE_CHECKING:
    from prometheus_client.metrics_core import Metric as Family

TEXT: Final = b"text/plain; version=0.0.4; charset=utf-8"


# A page takes 10 ms, and 100 KiB while it is written. So requests that wait for it together get the same page.
async def show_metrics(surface: ApiContext, asked: RequestContext) -> HttpResponse:
    """`GET /metrics`: works on every node, leader or not. Query parameters are ignored: a scraper may add its own."""
    asked_at, internal = trio.current_time(), asked.caller.internal
    async with surface.metrics_lock:
        begun, page = surface.metrics_pages.get(internal, (-math.inf, b""))
        if begun <= asked_at:
            begun = trio.current_time()
            page = await _page(surface, asked)
            surface.metrics_pages[internal] = begun, page
    return HttpResponse(200, page, TEXT)


async def _page(surface: ApiContext, asked: RequestContext) -> bytes:
    ready = not surface.service.not_ready
    measures = await _counted_in_log(surface, asked, ready)
    usage = await trio.to_thread.run_sync(_usage, surface.metrics)
    samples = [
        *(log_samples(measures, int(time.time() * 1000)) if measures is not None else ()),
        *node_samples(surface.service.raft_status, ready, usage, surface.metrics),
        *limit_samples(measures, usage, surface.metrics, surface.settings),
    ]
    return await trio.to_thread.run_sync(format_samples, samples)


# If a counter falls, Prometheus assumes that it restarted at 0, and counts all of it again. So a node whose state is
# behind (after its start, or while the state is rebuilt) leaves out all counters of the log.
async def _counted_in_log(surface: ApiContext, asked: RequestContext, ready: bool) -> Gauges | None:
    if not (ready or surface.counted_until):
        return None
    reply = surface.observe(await surface.service.query(ShowGauges(asked.caller.internal), stale=True))
    if not isinstance(reply.value, Gauges) or reply.index < surface.counted_until:
        return None
    surface.counted_until = reply.index
    return reply.value


def _usage(meters: ProcessMetrics) -> Usage | None:
    """The usage of the directory. None if the disk reports an error, so that the other metrics are still shown."""
    try:
        return None if meters.directory is None else usage_of(meters.directory, meters.volume)
    except OSError:
        return None


def format_samples(samples: Sequence[Sample]) -> bytes:
    """The samples as text. Run it in a thread: a hundred definitions take some 100 ms."""
    # A node has imported it already, without its own server. The library's own registry is unused.
    from prometheus_client.exposition import generate_latest
    from prometheus_client.process_collector import ProcessCollector
    from prometheus_client.registry import Collector

    class Page(Collector):
        def collect(self) -> Iterator[Family]:
            yield from families(samples)
            yield from ProcessCollector(PREFIX.rstrip("_"), registry=None).collect()

    return generate_latest(Page())


def families(samples: Sequence[Sample]) -> Iterator[Family]:
    """The samples as the library's metric families, in the order of the table."""
    by_metric: dict[str, list[Sample]] = {}
    for sample in samples:
        by_metric.setdefault(sample.metric, []).append(sample)
    for metric in METRICS:
        if metric.name in by_metric:
            yield _family(metric, by_metric[metric.name])


def _family(metric: Metric, samples: Sequence[Sample]) -> Family:
    from prometheus_client.metrics_core import CounterMetricFamily, GaugeMetricFamily, HistogramMetricFamily

    name = PREFIX + metric.name
    if metric.kind is MetricType.HISTOGRAM:
        histogram = HistogramMetricFamily(name, metric.help, labels=metric.labels)
        for _, labels, value in samples:
            if isinstance(value, Durations):
                histogram.add_metric(_as_text(labels), _buckets(value), value.histogram.total / value.per_second)
        return histogram
    plain = (CounterMetricFamily if metric.kind is MetricType.COUNTER else GaugeMetricFamily)(
        name, metric.help, labels=metric.labels
    )
    for _, labels, value in samples:
        if not isinstance(value, Durations):
            plain.add_metric(_as_text(labels), value)
    return plain


def _as_text(labels: Sequence[object]) -> list[str]:
    """Before version 0.26, prometheus-client fails on a label value that is not a string, such as an HTTP status."""
    return [str(label) for label in labels]


def _buckets(durations: Durations) -> Sequence[tuple[str, float]]:
    """Cumulative counts by upper bound in seconds."""
    bounds = [str(bound / durations.per_second) for bound in durations.histogram.bounds]
    return list(zip([*bounds, "+Inf"], accumulate(durations.histogram.counts), strict=True))
