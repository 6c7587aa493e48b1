"""Asks the history and the leader what needs attention (see `machine.attention`)."""

from __future__ import annotations

from collections.abc import Container
from typing import Final

from slimjobs.core.attention import AttentionEntry, AttentionKind, AttentionSeverity
from slimjobs.core.decide.access import missing_right
from slimjobs.core.decide.errors import Unavailable, UnavailableKind
from slimjobs.core.machine.attention.failures import failure_entry
from slimjobs.core.machine.requests.queries import ClusterView, ShowAttention, ShowCluster
from slimjobs.core.node.history.api import HistoryError, HistoryRefused
from slimjobs.core.node.service import NodeService, Reply
from slimjobs.eventlog.events.roles import Right, Rights


async def attention_query(
    service: NodeService, viewer: Rights, *, stale: bool, with_outages: bool = False
) -> ShowAttention | Reply:
    """Build the query that lists all that needs attention, or return a refusal.

    With `stale`, the list of a follower lacks the findings of other nodes.
    """
    try:
        failures = await last_failures(service, viewer, stale=stale, except_for=service.jobs_with_known_outcome())
    except HistoryRefused as refused:
        return Reply(service.settled, refused.refusal)
    except HistoryError as error:
        failures = (_failures_unknown(str(error), 503, "try again, or ask another node"),)
    if not viewer.has_role:
        failures += (_PRIVATE_JOBS_HIDDEN,)
    reply = await service.query(ShowCluster(), stale)
    if not isinstance(cluster := reply.value, ClusterView):
        return reply
    if cluster.told_by != cluster.leader and not stale:
        return Reply(reply.index, Unavailable(kind=UnavailableKind.NO_LEADER))
    return ShowAttention(
        failures,
        cluster.findings,
        holdups=cluster.holdups,
        with_outages=with_outages,
        within=viewer.within,
        **viewer.as_fields(),
    )


async def last_failures(
    service: NodeService, viewer: Rights, *, stale: bool, except_for: Container[str] = ()
) -> tuple[AttentionEntry, ...]:
    """An entry for the last failure of each job, from the history. Raises `HistoryError`."""
    if viewer.grant is not None and not viewer.grant.has(Right.READ):
        return (_failures_unknown(missing_right(viewer.grant, Right.READ).detail, 403, "use a token with that right"),)
    failed = await service.history.read(lambda history: history.last_failures(except_for), viewer=viewer, stale=stale)
    return tuple(failure_entry(job, run.id, run.finish_timestamp) for job, run in failed.items())


# Scripts match this text, including the HTTP status that `GET /jobs/recent` would have returned.
def _failures_unknown(reason: str, status: int, remedy: str) -> AttentionEntry:
    text = f"Failed runs cannot be listed: {reason} (HTTP {status})"
    return AttentionEntry(AttentionKind.FAILURES_UNKNOWN, AttentionSeverity.FAULT, text, remedy)


# A monitor that has lost its token would otherwise report for ever that all is well. Every external caller gets this
# entry, so it does not reveal whether private jobs exist.
_PRIVATE_JOBS_HIDDEN: Final = _failures_unknown(
    "an external caller sees only public jobs.", 403, "send a token with the role read"
)
