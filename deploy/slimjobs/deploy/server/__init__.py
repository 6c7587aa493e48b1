"""The composition root: builds a node or a runner from its parts. It imports nothing of `cli` or `demo`.

Read `serve`, then `assembly`; for several nodes, `peer_discovery`, `peering`, `peer_addresses` and `scaling`.
"""
