"""The outputs of the node machine. Only disk requests are ordered; the rest may run concurrently."""

from __future__ import annotations

import enum
from collections.abc import Iterator, Mapping, Sequence

import msgspec

from slimjobs.core.decide.commands import Result
from slimjobs.core.decide.errors import Refusal
from slimjobs.core.machine.cluster.messages import BackfillMessage, PeerMessage
from slimjobs.core.machine.inputs import Token
from slimjobs.core.machine.requests.queries import View
from slimjobs.core.ports import Effect, Scale
from slimjobs.core.supervisor.creation import PackedCreate, PlannedEffect
from slimjobs.core.supervisor.output_reads import FollowOutput, ReadOutput, StopFollowing
from slimjobs.eventlog.events.notifications import NotificationId
from slimjobs.eventlog.raft.types import Index
from slimjobs.eventlog.storage.requests import DiskRequest, SnapshotHeader
from slimjobs.projections.notifications.tables import Notification


class Response(msgspec.Struct, frozen=True, gc=False):
    """The response to a request, and the log index that it reflects."""

    token: Token
    index: Index
    value: Result | View | Refusal


class StartEffect(msgspec.Struct, frozen=True):
    """Request this from the orchestrator. The outcome comes back as `EffectEnded` with the same number."""

    effect_id: int
    planned: PlannedEffect

    def unpack(self) -> Effect:
        """The effect. A creation then holds the run's decoded input, so keep it only while it is carried out."""
        return self.planned.unpack() if isinstance(self.planned, PackedCreate) else self.planned


class StartScaling(msgspec.Struct, frozen=True):
    """Request this number of replicas. The outcome comes back as `ScalingEnded` with the same number."""

    number: int
    scale: Scale


class StartDelivery(msgspec.Struct, frozen=True):
    """Send this notification once. The outcome comes back as `DeliveryEnded`, within a timeout."""

    webhook: str
    id: NotificationId
    notification: Notification


class Observe(msgspec.Struct, frozen=True):
    """Watch the orchestrator's objects, services and CronJobs under this number, beginning with new lists.

    The previous watch ends. None: only end that.
    """

    watch: int | None


class SaveSnapshot(msgspec.Struct, frozen=True):
    """Write these frames as a snapshot before the machine's next call. A later output publishes or discards it."""

    header: SnapshotHeader
    frames: Iterator[bytes]


class Send(msgspec.Struct, frozen=True):
    """Send these messages to the nodes that they name."""

    messages: Sequence[PeerMessage]


class LogMessage(msgspec.Struct, frozen=True):
    """A log message for the operator."""

    text: str
    fields: Mapping[str, str | int]
    warning: bool = False


class StopReason(enum.Enum):
    """Why a node must stop."""

    STATE_DIVERGED = "this node's state differs from the majority's"
    TOO_OLD = "the log has events that this version does not support"
    LEVEL_NOT_HELD = "SlimData__HoldEventLevel is set, but this node would have to raise the event level"


class Stop(msgspec.Struct, frozen=True):
    """The node must stop to protect the cluster's data. `detail` tells the operator why."""

    reason: StopReason
    detail: str


class WakeAt(msgspec.Struct, frozen=True):
    """Call again with a `Tick` at this time of the monotonic clock. Replaces the previous time. None: no timer."""

    monotonic_ns: int | None


Output = (
    BackfillMessage
    | Response
    | StartEffect
    | ReadOutput
    | FollowOutput
    | StopFollowing
    | StartScaling
    | StartDelivery
    | Observe
    | SaveSnapshot
    | Send
    | Stop
    | LogMessage
    | WakeAt
    | DiskRequest
)
