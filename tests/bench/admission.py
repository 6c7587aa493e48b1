"""The cost of an admission with 50,000 and with 500,000 queued runs, and with many jobs in one pool.

Each sample frees a slot and admits the next run, so it includes all updates of the indexes.
"""

from __future__ import annotations

import secrets
import statistics
import time
from collections.abc import Callable, Iterator

from slimjobs.core.decide.runs.admission import admit
from slimjobs.eventlog.events.cluster import DefinitionDeclared
from slimjobs.eventlog.events.definitions import Definition, Overrides, Source
from slimjobs.eventlog.events.queues import PoolChanged
from slimjobs.eventlog.events.runs import RunDeleted, RunEnqueued, RunId
from slimjobs.projections.fold import apply_events
from slimjobs.projections.state import State
from tests.bench.table import Row, print_table

TITLE = "Admission with pools and keys"
SHORT, LONG, SAMPLES = 50_000, 500_000, 500
JOB = Definition(number_parallel_job=3, number_parallel_per_key=1, pool="db")
KEYS = {"no keys": lambda _: None, "different keys": str, "all but one behind one key": lambda _: "large"}


def enqueue(state: State, number: int, key: str | None) -> None:
    version, run = state.versions[number % len(state.versions) + 1], RunId(secrets.token_bytes(10))
    state.index += 1
    apply_events(state, (RunEnqueued(run, version.name, version.number, Overrides(concurrency_key=key)),))


def samples(length: int, key_of: Callable[[int], str | None], jobs: int = 1) -> Iterator[float]:
    """Microseconds for each admission. The first run keeps one of the pool's two slots, and its key's."""
    state = State()
    declared = (DefinitionDeclared(at + 1, f"job-{at}", Source.CONFIGURATION, JOB) for at in range(jobs))
    apply_events(state, (PoolChanged("db", 2), *declared))
    for number in range(length):
        enqueue(state, number, key_of(number))
    key = key_of(0) and "small"
    enqueue(state, 0, key)
    _, last = admit(state, ())
    for number in range(SAMPLES):
        enqueue(state, number, key)
        began = time.perf_counter()
        apply_events(state, (RunDeleted(last.run),))
        [last] = admit(state, ())
        yield 1e6 * (time.perf_counter() - began)


def main() -> list[Row]:
    rows = []
    for name, key_of in KEYS.items():
        alternating = zip(samples(SHORT, key_of), samples(LONG, key_of), strict=True)
        short, long = map(statistics.median, zip(*alternating, strict=True))
        rows.append(Row(f"{name}, {SHORT:,} queued", f"{short:.0f} us", ""))
        rows.append(Row(f"the same, {LONG:,} queued", f"{long / short:.2f} times that", "at most 2"))
    one, many = (statistics.median(samples(SHORT, KEYS["no keys"], jobs)) for jobs in (1, 100))
    return [*rows, Row("100 jobs wait for one pool", f"{many / one:.1f} times that without keys", "")]


if __name__ == "__main__":
    print_table(TITLE, main())
