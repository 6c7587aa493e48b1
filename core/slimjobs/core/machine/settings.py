"""The settings of a node machine."""

from __future__ import annotations

import msgspec

from slimjobs.core.decide.decision import Limits
from slimjobs.eventlog.events.levels import EVENT_LEVEL


class MachineSettings(msgspec.Struct, frozen=True):
    """Times are in the unit of the name. `request_timeout_seconds` is how long a caller waits at most.

    `image_required`: the orchestrator runs nothing without an image. `peers`: the expected nodes at the start,
    including this one, with their addresses; empty if it is alone. `event_level`: the highest that this node supports.
    `hold_event_level`: it does not let the cluster's level rise.

    `installation`: the label of this installation's Jobs, which may be empty. None if the orchestrator has no labels;
    objects of other clusters are then ignored, except those of predecessors at the address `shared_runner`.
    `retention_days`: None if the retained log has no age limit.
    `max_pending_notifications` is for all webhooks together.
    `has_runner`: a runner starts the attempts, even if they need an image.
    `owns_services`: nobody else starts the services, so they are stopped when idle without a record of who woke them.
    `service_variables`: the environment by which a job reaches this service.
    `wakes_when_idle`: the machine wakes up to notice jumps of the clock, and to apply retention. Virtual time needs
    neither: it does not jump unnoticed, and retention is also applied whenever the machine runs anyway.
    """

    limits: Limits = Limits()
    request_timeout_seconds: float = 5.0
    election_milliseconds: int = 1000
    snapshot_interval_entries: int = 50_000
    snapshot_interval_bytes: int = 32 << 20
    retention_days: float | None = None
    image_required: bool = False
    name: str = "node"
    peers: dict[str, str] = {}
    event_level: int = EVENT_LEVEL
    hold_event_level: bool = False
    version: str = ""
    max_clock_skew_seconds: float = 5.0
    default_time_zone: str = "UTC"
    installation: str | None = None
    notification_deadline_seconds: int = 86_400
    max_pending_notifications: int = 5000
    owns_services: bool = False
    has_runner: bool = False
    wakes_when_idle: bool = True
    service_variables: tuple[tuple[str, str], ...] = ()
    shared_runner: str = ""
    grace_seconds: float = 30
    gate_pods: bool = False
    """New Jobs get a scheduling gate on their pods. Gates that exist are lifted in any case."""
    has_requeue_jitter: bool = True
    """Tries get a jitter from their ids. In a simulation with concurrent callers, the ids differ from test to test."""

    def kept_since(self, now_ms: int) -> int:
        """The retention keeps the runs that ended since this time (Unix ms)."""
        return 0 if self.retention_days is None else now_ms - round(self.retention_days * 86_400_000)
