"""The network between nodes: messages over TCP in frames of MessagePack.

The package knows neither consensus nor the service; a codec turns messages into bytes and back. Read `hello` (who is
at the other end), `frames` (the bytes), `link` (one connection), `handshake` (how it begins, with `tls` if configured),
`outgoing` and `incoming` (dialed and accepted connections), `router` (messages to links and back) and `transport` (all
of it). `limits` has every limit.
"""
