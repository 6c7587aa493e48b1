"""The state of runs and queues. Like all projections, it does no I/O and imports nothing of `core`.

Reading order: `states` (the state machine of a run), `tables` (moves runs between tables), `effective` (merges
overrides), `desired` (the input of the supervisor), `listing`, `why`, `estimates`, `visibility` and `selection`
(queries). `order`, `delays`, `packed_table` and `idempotency_keys` are compact data structures that can be read
alone.
"""
