"""The inputs of the node machine: everything that happens to a node, as plain values."""

from __future__ import annotations

from typing import Literal, NewType

import msgspec

from slimjobs.core.attention import AttentionEntry
from slimjobs.core.decide.commands import Command
from slimjobs.core.machine.cluster.messages import PeerMessage
from slimjobs.core.machine.problems.problem import Problem
from slimjobs.core.machine.requests.queries import Query
from slimjobs.core.ports import DiscoveryEvent, Observation, Outcome
from slimjobs.core.supervisor.output_reads import OutputRead
from slimjobs.eventlog.events.actors import Actor
from slimjobs.eventlog.events.definitions import EnvironmentVariable
from slimjobs.eventlog.events.notifications import NotificationId
from slimjobs.eventlog.storage.requests import DiskResponse
from slimjobs.eventlog.transport.hello import PeerConnected, PeerDisconnected
from slimjobs.projections.history.views import HistoryCondition

Token = NewType("Token", int)
"""Identifies a pending request. The program around the machine assigns it."""


class Now(msgspec.Struct, frozen=True):
    """The time of a call: Unix ms, which may jump, and a monotonic clock in ns, which does not."""

    wall_ms: int
    monotonic_ns: int


class Started(msgspec.Struct, frozen=True):
    """The node has started. Always the first input."""


class CommandRequest(msgspec.Struct, frozen=True, gc=False):
    """A command. `cause` and `actor` identify the caller in the log."""

    token: Token
    command: Command
    cause: str
    actor: Actor | None = None
    posted_ns: int | None = None
    """When its timeout began, by the monotonic clock. None: it begins when the machine gets the request."""


class QueryRequest(msgspec.Struct, frozen=True, gc=False):
    """A query. `stale`: read this node's own state, however old it is."""

    token: Token
    query: Query
    stale: bool = False


class Abandoned(msgspec.Struct, frozen=True):
    """A caller has stopped waiting. Its command may still be applied."""

    token: Token


class JobObserved(msgspec.Struct, frozen=True):
    """An event of the Job watch that `Observe` of the same number started."""

    watch: int
    observation: Observation


class DiscoveryObserved(msgspec.Struct, frozen=True):
    """An event about services or CronJobs, from the watch that `Observe` of the same number started."""

    watch: int
    event: DiscoveryEvent


class ScalingEnded(msgspec.Struct, frozen=True):
    """The outcome of a `StartScaling`."""

    number: int
    outcome: Outcome


class EffectEnded(msgspec.Struct, frozen=True):
    """The outcome of a `StartEffect`."""

    effect: int
    outcome: Outcome


class DeliveryEnded(msgspec.Struct, frozen=True):
    """The outcome of a `StartDelivery`. `error` is empty if it succeeded, and never quotes a URL or a response."""

    webhook: str
    notification: NotificationId
    error: str = ""
    retry_after_seconds: int = 0
    is_rejected: bool = False
    """The receiver works, but did not take this message, or not for all of its recipients."""
    variables: tuple[EnvironmentVariable, ...] = ()
    """For a webhook with `Job`, nothing was sent. The leader has yet to enqueue a run with these variables."""
    delays_others: bool = True
    """False if the failure is no reason to hold back the notifications that were not tried yet."""
    is_timeout: bool = False
    """The receiver is down, or only slow for this message. Its other requests decide that, and not `delays_others`."""


class WebhooksLoaded(msgspec.Struct, frozen=True):
    """The names of the webhooks in this node's configuration, and why some of them cannot be used.

    `rate_limited` are those whose receiver takes one request a second, as Slack does.
    """

    names: frozenset[str]
    problems: tuple[Problem, ...] = ()
    rate_limited: frozenset[str] = frozenset()
    jobs: dict[str, str] = {}
    """The job of each webhook that has one."""
    faults: dict[str, int] = {}
    """The `OutputLines` of each webhook with `Faults`."""
    earlier_failures: tuple[AttentionEntry, ...] | None = ()
    """The failed runs that only the history knows, since they ended before event level 6. None until they are read."""
    fault_patterns: dict[str, tuple[str, ...]] = {}
    """The patterns of each webhook whose `Faults` is a list."""


class TokensLoaded(msgspec.Struct, frozen=True):
    """The names of this node's tokens. None while their file has errors, which may hide some."""

    names: frozenset[str] | None


ProblemSource = Literal["configuration", "access tokens", "proxy", "local users", "backups"]


class ProblemsReported(msgspec.Struct, frozen=True):
    """What is wrong with a part outside the machine. It replaces that part's last report, so an empty one clears it."""

    source: ProblemSource
    problems: tuple[str, ...]


class AttentionReported(msgspec.Struct, frozen=True):
    """Like `ProblemsReported`, for entries of `GET /attention` that are not in `Problems`."""

    source: str
    entries: tuple[AttentionEntry, ...]


class ConfigurationAccepted(msgspec.Struct, frozen=True):
    """The jobs of this node's configuration, which was in force at this log index."""

    jobs: frozenset[str]
    index: int


class DeliveryRefused(msgspec.Struct, frozen=True):
    """This node has refused a request to the hook of a job."""

    job: str
    cause: str


class RunnerIdentified(msgspec.Struct, frozen=True):
    """The id of the runner that this node uses now. It is empty while that is unreachable, or if it has none."""

    runner: str


class MemoryMeasured(msgspec.Struct, frozen=True, gc=False):
    """The bytes that are left of this node's memory budget, negative above it, and whether it refuses requests."""

    free: int
    refuses_requests: bool = False
    guard_bytes: int = 0
    """The part of the budget's reserve that the runner's guard process takes."""


class HistoryReport(msgspec.Struct, frozen=True):
    """The condition of this node's history store, its problems, and whether it could free space for the log."""

    condition: HistoryCondition = HistoryCondition.UNKNOWN
    problems: tuple[Problem, ...] = ()
    has_rows_to_drop: bool = False


class PeersExpected(msgspec.Struct, frozen=True):
    """The expected nodes from now on, including this one: their addresses by name."""

    peers: dict[str, str]


class HandOver(msgspec.Struct, frozen=True):
    """The node is about to stop, so it should transfer leadership."""


class Tick(msgspec.Struct, frozen=True):
    """The timer that `WakeAt` set has expired."""


Input = (
    Started
    | CommandRequest
    | QueryRequest
    | Abandoned
    | PeerMessage
    | JobObserved
    | DiscoveryObserved
    | ScalingEnded
    | EffectEnded
    | OutputRead
    | DeliveryEnded
    | WebhooksLoaded
    | TokensLoaded
    | ProblemsReported
    | AttentionReported
    | ConfigurationAccepted
    | DeliveryRefused
    | RunnerIdentified
    | HistoryReport
    | MemoryMeasured
    | PeersExpected
    | HandOver
    | PeerConnected
    | PeerDisconnected
    | Tick
    | DiskResponse
)
