"""The leader processes each follower's requests in the order in which they were sent, or not at all.

A follower that gets no response retries, perhaps on a new connection. If the first copy arrived after the second was
refused, it could apply a command that the caller saw fail. So an overtaken request counts as lost.
"""

from __future__ import annotations

from slimjobs.core.machine.cluster.messages import ForwardedRequest
from slimjobs.eventlog.raft import NodeId, Term


class ForwardedOrder:
    """The highest token of each process that has forwarded requests in the current term."""

    def __init__(self) -> None:
        self._term = Term(0)
        self._highest: dict[tuple[NodeId, int], int] = {}

    def admit(self, message: ForwardedRequest) -> bool:
        """Note a request for the current term. Returns False if a later one of its session came before it."""
        if not message.session:
            return True
        if message.term > self._term:
            self._term, self._highest = message.term, {}
        session = message.sender, message.session
        if message.token <= self._highest.get(session, 0):
            return False
        self._highest[session] = message.token
        return True
