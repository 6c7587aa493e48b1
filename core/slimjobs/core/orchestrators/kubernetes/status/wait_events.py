"""Keeps what events say about a pod that is not created or not set up, and decides how long that holds. Pure.

No event says that a problem has ended, and up to Kubernetes 1.34 a pod's status stays the same until its image is
pulled. So a warning holds until the pod makes progress, or the kubelet reports a pull.

A failed mount also ends if the kubelet could repeat it, but does not. The pod may then be waiting for another volume.
"""

from __future__ import annotations

from typing import Final

import msgspec

from slimjobs.core.orchestrators.kubernetes import objects
from slimjobs.core.orchestrators.kubernetes.status import obstacles
from slimjobs.core.orchestrators.kubernetes.status.attempts import ms
from slimjobs.core.orchestrators.kubernetes.status.summaries import PhaseStatus
from slimjobs.core.ports import Obstacle, ObstacleKind, Phase

THROTTLED_FROM: Final = 20
"""After 25 warnings about a pod, the kubelet sends only one in five minutes. A few may have reasons that we ignore."""

MAX_MOUNT_PAUSE_MS: Final = 122_000 + 300_000
"""The kubelet tries a mount at least every 122 s, and may have to wait five minutes to report it."""

_REFUSAL: Final = "FailedCreate"
"""Also the reason for a failed mount, since releases have this word in the failure of a missed start deadline."""

_KINDS: Final = {  # kubernetes: pkg/kubelet/events
    "FailedMount": None,  # its text decides
    "FailedMapVolume": None,
    "FailedAttachVolume": ObstacleKind.ATTACHMENT,
    "FailedCreatePodSandBox": ObstacleKind.SANDBOX,
    "FailedPrepareDynamicResources": ObstacleKind.SANDBOX,
    "NetworkNotReady": ObstacleKind.SANDBOX,
}

PULLING: Final = "Pulling"

SETUP_REASONS: Final = frozenset({*_KINDS, PULLING})
"""The reasons of the events that `on_setup_event` takes."""


class WaitEvents:
    """The events about one pod, or about the refusals of a Job's next pod. Times are Unix ms."""

    def __init__(self) -> None:
        self._waits: dict[ObstacleKind, tuple[PhaseStatus, Obstacle]] = {}
        """The latest event of each kind."""
        self._doubtful: set[ObstacleKind] = set()
        """The failed mounts that were throttled in their first minute. They may be over, so other waits come first."""
        self._counts: dict[str, int] = {}
        """How often each event was sent, by its name."""

    @property
    def status(self) -> PhaseStatus | None:
        """The most serious wait. A volume that is only busy does not hide a missing Secret."""
        kind = min(self._waits, key=lambda each: (each in self._doubtful, each.often_passes), default=None)
        if kind is None:
            return None
        status, obstacle = self._waits[kind]
        return msgspec.structs.replace(status, obstacle=obstacle)

    @property
    def may_expire(self) -> bool:
        return any(obstacle.expires_at_ms is not None for _, obstacle in self._waits.values())

    def on_refusal(self, message: str, first_ms: int) -> None:
        """For a `FailedCreate` event. If its text has a pod's random name, each repetition is an event of its own."""
        kind = obstacles.kind_of_refusal(message)
        if kind in self._waits:
            first_ms = min(first_ms, self._waits[kind][1].since_ms)
        self._waits = {kind: (PhaseStatus(Phase.PENDING, _REFUSAL, message), Obstacle(kind, first_ms))}

    def on_setup_event(self, event: objects.WarningEvent, last_ms: int) -> None:
        """Apply an event with one of the `SETUP_REASONS`. Call `expire` after the last one."""
        if event.reason == PULLING:
            self._waits = {}
            return
        if not self._is_throttled and event.reason != "FailedAttachVolume":  # which a controller sends
            self._counts[event.metadata.name] = event.count
        known_kind = _KINDS[event.reason]
        kind = known_kind or obstacles.kind_of_failed_mount(event.message)
        if event.reason == "FailedCreatePodSandBox":
            self._waits = {}  # the volumes are mounted first
        first_ms = ms(event.first_timestamp) or last_ms
        obstacle = Obstacle(kind, first_ms)
        self._doubtful.discard(kind)
        if self._is_throttled and not kind.often_passes and last_ms - first_ms < 60_000:
            self._doubtful.add(kind)
        if not (kind.often_passes or self._is_throttled):
            # The kubelet's pauses double, so the next is as long as all before it.
            pause_ms = min(last_ms - first_ms, MAX_MOUNT_PAUSE_MS)
            obstacle = Obstacle(kind, first_ms, last_ms, last_ms + pause_ms + obstacles.MARGIN_MS)
        status = PhaseStatus(Phase.PENDING, event.reason if known_kind else _REFUSAL, event.message)
        self._waits[kind] = status, obstacle

    def expire(self, now_ms: int) -> None:
        """Forget the events that have not been repeated in time."""
        for kind, (_, obstacle) in list(self._waits.items()):
            if obstacle.expires_at_ms is not None and obstacle.expires_at_ms <= now_ms:
                del self._waits[kind]

    @property
    def _is_throttled(self) -> bool:
        return sum(self._counts.values()) >= THROTTLED_FROM
