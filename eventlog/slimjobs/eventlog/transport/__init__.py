"""The network between nodes: MessagePack messages in length-prefixed frames over TCP, optionally with mutual TLS.

The package knows neither consensus nor jobs, and may not import `storage`; the caller's codec converts messages to
bytes and back. Read `hello` (a node's identity), `frames` (the wire format), `link` (one connection), `handshake` (how
it begins, with `tls` if configured), `outgoing` and `incoming` (dialed and accepted connections), `router` (messages to
links and back) and `transport` (the entry point). `limits` has every limit and timeout.
"""
