"""Collects the machine's outputs, messages to other nodes, and responses.

A forwarded request gets a local token like any other request. Its response is sent as a message.
"""

from __future__ import annotations

from slimjobs.core.machine.cluster.messages import ForwardedResponse, NotLeader, PeerMessage
from slimjobs.core.machine.inputs import Token
from slimjobs.core.machine.outputs import LogMessage, Output, Response, Send
from slimjobs.core.machine.requests.pending import Value
from slimjobs.eventlog.events.levels import without_optional
from slimjobs.eventlog.raft import Index, NodeId


class Outbox:
    """Filled during a call of the machine, and emptied at its end."""

    def __init__(self, node: NodeId) -> None:
        self.node = node
        self.outputs: list[Output] = []
        self.messages: list[PeerMessage] = []
        self._origins: dict[Token, tuple[NodeId, int]] = {}
        self._local_tokens: dict[tuple[NodeId, int], Token] = {}
        self._last_token = 0

    def take(self, level: int) -> list[Output]:
        """All outputs. Messages come first, since their receivers have a disk to wait for too.

        Optional fields above the cluster's event level are left out of the messages.
        """
        outputs, self.outputs = self.outputs, []
        if self.messages:
            outputs.insert(0, Send(without_optional(self.messages, level)))
            self.messages = []
        return outputs

    def log(self, text: str, **fields: str | int) -> None:
        """Write a log message."""
        self.outputs.append(LogMessage(text, fields))

    def warn(self, text: str, **fields: str | int) -> None:
        """Write a log message as a warning."""
        self.outputs.append(LogMessage(text, fields, warning=True))

    def register_forwarded(self, sender: NodeId, token: int) -> Token | None:
        """Assign a local (negative) token to a forwarded request. Returns None if that request is already pending."""
        origin = sender, token
        if origin in self._local_tokens:
            return None
        self._last_token -= 1
        local_token = self._local_tokens[origin] = Token(self._last_token)
        self._origins[local_token] = origin
        return local_token

    def forwarded_token(self, sender: NodeId, token: int) -> Token | None:
        """The local token of a forwarded request; None if it is not pending."""
        return self._local_tokens.get((sender, token))

    def is_forwarded(self, token: Token) -> bool:
        """Whether this request was forwarded by another node."""
        return token in self._origins

    def sender_of(self, token: Token) -> NodeId | None:
        """The node that has forwarded this request; None if it is this node's own."""
        return self._origins[token][0] if token in self._origins else None

    def unregister_forwarded(self, token: Token) -> tuple[NodeId, int]:
        """Forget a forwarded request, and return its sender and the sender's token."""
        origin = self._origins.pop(token)
        del self._local_tokens[origin]
        return origin

    def respond(self, token: Token, index: Index, value: Value) -> None:
        """Respond to a local or a forwarded request."""
        if token in self._origins:
            sender, remote_token = self.unregister_forwarded(token)
            self.messages.append(ForwardedResponse(self.node, sender, remote_token, index, value))
        else:
            self.outputs.append(Response(token, index, value))

    def reject_not_leader(self, token: Token) -> None:
        """Reject a forwarded request because this node is not the leader. It was not applied."""
        sender, remote_token = self.unregister_forwarded(token)
        self.messages.append(NotLeader(self.node, sender, remote_token))
