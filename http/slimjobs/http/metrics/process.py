"""Counters of this process (requests, connections, refusals), and references to its other measurements.

Unlike counters from the log, these start at zero with the process and differ between nodes. `page` shows both.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Final, Protocol

from slimjobs.core.decide.decision import Limits
from slimjobs.core.decide.errors import HALF_FULL, DiskFull, QueueFull, Refusal, TooManyKeys
from slimjobs.core.node.memory.budget import MemoryBudget
from slimjobs.eventlog.histogram import Histogram, histogram
from slimjobs.eventlog.storage.files import Volume

BOUNDS_US: Final = (1_000, 2_500, 5_000, 10_000, 25_000, 100_000, 250_000, 1_000_000, 5_000_000, 30_000_000)
METHODS: Final = frozenset({"GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"})
OTHER: Final = "(other)"
"""Counts requests with any other method."""

KEYS, KEYS_OF_DEFINITION, DISK = "idempotency_keys", "definition_idempotency_keys", "disk"
CONNECTIONS, CONNECTIONS_PER_ADDRESS = "connections", "connections_per_address"
EXTERNAL_REQUESTS, BODY, BATCH = "external_requests", "body_bytes", "batch_bytes"
LONG_BODIES, LONG_RESPONSES, MEMORY = "long_bodies_bytes", "long_answers_bytes", "memory_bytes"

_TOO_LARGE: Final = 413


class BudgetUsage(Protocol):
    """What the metrics show of a memory budget of the server, in bytes."""

    size: int

    @property
    def taken(self) -> int:
        """The bytes in use."""


class ProcessMetrics:
    """All metrics of the process.

    The server and the application count `requests` by route, method and status, their `durations` by route, `refusals`
    by limit, and open `connections` by host. They also set the budgets of `bodies` and `responses`.

    The arguments are measured elsewhere. `syncs` has the durations of the log's fdatasyncs, and `calls` those of calls
    to the API server, by verb and outcome. The disk usage is that of `directory`; `volume` replaces the figures of its
    file system. All durations are in microseconds.
    """

    def __init__(
        self,
        limits: Limits | None = None,
        syncs: Histogram | None = None,
        calls: Mapping[tuple[str, str], Histogram] = frozendict(),
        directory: Path | None = None,
        volume: Callable[[], Volume] | None = None,
        memory: MemoryBudget | None = None,
    ) -> None:
        self.memory = memory or MemoryBudget()
        self.limits = limits or Limits()
        self.syncs = syncs
        self.calls = calls
        self.directory = directory
        self.volume = volume
        self.requests: Counter[tuple[str, str, int]] = Counter()
        self.durations: dict[str, Histogram] = {}
        self.refusals: Counter[str] = Counter()
        self.connections: Counter[str] = Counter()
        self.bodies: tuple[BudgetUsage, ...] = ()
        self.responses: BudgetUsage | None = None

    def count_response(self, route: str, method: str, status: int, seconds: float) -> None:
        """Count a completed request. Status 0 means that its client disconnected first."""
        self.requests[route, method if method in METHODS else OTHER, status] += 1
        if (durations := self.durations.get(route)) is None:
            durations = self.durations[route] = histogram(BOUNDS_US)
        durations.add(int(seconds * 1e6))
        if status == _TOO_LARGE:
            self.refusals[BATCH if route == "/jobs" else BODY] += 1

    def count_refusal(self, refusal: Refusal) -> None:
        """Count a refusal by the service, if a limit was its reason."""
        match refusal:
            case QueueFull(memory=True):
                self.refusals[MEMORY] += 1
            case QueueFull(limit=limit) if refusal != HALF_FULL:
                self.refusals[limit] += 1
            case TooManyKeys(definition=definition):
                self.refusals[KEYS_OF_DEFINITION if definition else KEYS] += 1
            case DiskFull():
                self.refusals[DISK] += 1
