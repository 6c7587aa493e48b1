"""The composition root: builds a node or a runner from its parts. It may not import `cli` or `demo`.

Read `serve` (checks before the start, exit codes), then `assembly` (the parts and their order), then `runner`. A
cluster adds `peer_discovery`, `peering`, `peer_addresses` and `scaling`. The other modules each prepare one resource:
`directory`, `installation`, `heap`, `log_messages` and `process`.
"""
