"""Events of the service itself: founding, definitions, checkpoints, members, and the readiness of dependencies."""

from __future__ import annotations

import msgspec

from slimjobs.eventlog.events.declaration import event
from slimjobs.eventlog.events.definitions import Definition, Source
from slimjobs.eventlog.events.levels import added
from slimjobs.eventlog.raft.types import Index, NodeId


@event("ClusterFounded", archive="cluster checks_peer_addresses")
@added(2, "checks_peer_addresses")
class ClusterFounded(msgspec.Struct, frozen=True, array_like=True, tag=1):
    """The first event of every log. The id distinguishes this cluster's Jobs from those of others.

    `checks_peer_addresses`: plaintext peers must connect from their own addresses. An upgrade never sets it.
    """

    cluster: str
    checks_peer_addresses: bool = False


@event("Checkpoint", archive="")
class Checkpoint(msgspec.Struct, frozen=True, array_like=True, tag=2):
    """Every node takes a snapshot of the state right after this event."""


@event("MemberNamed", archive="name node")
class MemberNamed(msgspec.Struct, frozen=True, array_like=True, tag=3):
    """The name belongs to this node from here on. Its previous owner is to be removed, and can never vote again."""

    name: str
    node: NodeId


@event("MemberDropped", archive="name")
class MemberDropped(msgspec.Struct, frozen=True, array_like=True, tag=4):
    """The name belongs to no node any more. Its previous owner is to be removed."""

    name: str


@event("LeaderTransferRequested", archive="leader to")
@added(2)
class LeaderTransferRequested(msgspec.Struct, frozen=True, array_like=True, tag=80):
    """A caller asked the node `leader` to transfer leadership, and it chose `to`. Changes nothing in the state."""

    leader: str
    to: str


@event("CheckpointAgreed", archive="checkpoint state_hash:digest")
class CheckpointAgreed(msgspec.Struct, frozen=True, array_like=True, tag=5):
    """A majority computed this hash (32 bytes) of the state at the checkpoint with that index."""

    index: Index
    digest: bytes


@event("LevelRaised", archive="level")
class LevelRaised(msgspec.Struct, frozen=True, array_like=True, tag=6):
    """Every voter understands events up to this level, so they may be written from here on."""

    level: int


@event("ClockReset", archive="from_ms to_ms")
@added(2)
class ClockReset(msgspec.Struct, frozen=True, array_like=True, tag=65):
    """The log had reached the time `from_ms` because a clock was ahead, and goes on from `to_ms` (Unix ms).

    It is alone in its record, whose time is `to_ms`. No other record has an earlier time than the one before it.
    """

    from_ms: int
    to_ms: int


@event("DefinitionDeclared", archive="version job source definition")
class DefinitionDeclared(msgspec.Struct, frozen=True, array_like=True, tag=10):
    """A definition, or a new version of it, is in force. `number` is never used again, whatever the name."""

    number: int
    name: str
    source: Source
    definition: Definition


@event("DefinitionRemoved", archive="job")
class DefinitionRemoved(msgspec.Struct, frozen=True, array_like=True, tag=11):
    """A definition was removed. Runs accepted under it continue under its last cap."""

    name: str


@event("DependencyChanged", archive="name ready reason")
class DependencyChanged(msgspec.Struct, frozen=True, array_like=True, tag=12):
    """A Deployment, StatefulSet or service that runs depend on became ready or unready, and why."""

    name: str
    ready: bool
    reason: str = ""


@event("DependencyWoken", archive="name")
@added(2)
class DependencyWoken(msgspec.Struct, frozen=True, array_like=True, tag=87):
    """This cluster is about to scale a dependency up from zero, and will scale it down when it is idle."""

    name: str


@event("DependencyReleased", archive="name")
@added(2)
class DependencyReleased(msgspec.Struct, frozen=True, array_like=True, tag=88):
    """This cluster no longer scales a dependency that it had woken.

    The dependency was scaled down or removed, or somebody else woke it first.
    """

    name: str


@event("DiscoveryRefused", archive="name problems")
class DiscoveryRefused(msgspec.Struct, frozen=True, array_like=True, tag=13):
    """The errors and warnings of a CronJob; empty once they are fixed. Its last valid definition stays in force."""

    name: str
    problems: tuple[str, ...]


@event("SightLost", archive="resource detail")
class SightLost(msgspec.Struct, frozen=True, array_like=True, tag=14):
    """The leader cannot watch the resource `what`, and why. An empty detail means that the watch has recovered."""

    what: str
    detail: str


@event("EffectsFailing", archive="detail")
class EffectsFailing(msgspec.Struct, frozen=True, array_like=True, tag=15):
    """Requests to the orchestrator keep failing, and why. An empty detail means that they succeed again."""

    detail: str


ClusterEvent = (
    ClusterFounded
    | Checkpoint
    | MemberNamed
    | MemberDropped
    | LeaderTransferRequested
    | CheckpointAgreed
    | LevelRaised
    | ClockReset
    | DefinitionDeclared
    | DefinitionRemoved
    | DependencyChanged
    | DependencyWoken
    | DependencyReleased
    | DiscoveryRefused
    | SightLost
    | EffectsFailing
)
