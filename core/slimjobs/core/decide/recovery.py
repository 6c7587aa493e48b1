"""The events that turn one surviving node into a new single-node cluster.

The other nodes may still be running, with the jobs that they started. So the new cluster has another id, and gives
up every object of the old one. Nodes of the old cluster can join it only with empty directories.
"""

from __future__ import annotations

from slimjobs.core.decide.runs.follow_ups import due_follow_ups
from slimjobs.eventlog.events.archives import ArchiveForgotten
from slimjobs.eventlog.events.cluster import ClusterFounded, MemberDropped, MemberNamed
from slimjobs.eventlog.events.record import Event
from slimjobs.eventlog.events.runs import CANCELLED, FollowUpDropped, RunFailed, RunGone
from slimjobs.eventlog.raft.types import NodeId
from slimjobs.projections.state import State

REASON = "ClusterRecovered"

_DETAIL = "the cluster was recovered from one node; its Job or process, if any, belongs to the former cluster"
_OUTCOME_UNKNOWN = "the cluster was recovered, and the parent may still be running or may have succeeded"


def recover(state: State, cluster: str, name: str, node: NodeId) -> tuple[Event, ...]:
    """The events that make this node the only member of a new cluster. Queued runs stay queued."""
    failed = [RunFailed(run.run, CANCELLED if run.is_cancelled else REASON, _DETAIL) for run in state.active.values()]
    return (
        *failed,
        *(FollowUpDropped(each.parent, each.target, _OUTCOME_UNKNOWN) for each in due_follow_ups(state, failed)),
        *(RunGone(run) for run in state.deleted),
        *(MemberDropped(member) for member in state.members if member != name),
        *map(ArchiveForgotten, sorted(state.archives)),  # they cannot continue, so retention would wait for ever
        ClusterFounded(cluster, state.checks_peer_addresses),
        MemberNamed(name, node),
    )
