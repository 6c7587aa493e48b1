"""The network between nodes: MessagePack messages in length-prefixed frames over TCP, optionally with mutual TLS.

Two nodes have two connections: each sends on the one that it dialed. A connection begins with an exchange of `Hello`
messages, after which either side may reject the other. Delivery is ordered but not reliable. Sending never blocks: if
there is no connection or its buffer is full, the message is dropped, and the sender's protocol must repeat it.

The package knows neither consensus nor jobs, and may not import `storage`; the caller's codec converts messages to
bytes and back. Read `hello` (a node's identity), `frames` (the wire format), `link` (one connection), `handshake` (how
it begins, with `tls` if configured), `outgoing` and `incoming` (dialed and accepted connections), `router` (messages to
links and back) and `transport` (the entry point). `limits` has every limit and timeout. `socket_owners`
finds the user at the other end of a local connection, also for the REST API, and `same_user` compares it with this one.
"""
