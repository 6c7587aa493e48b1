"""Membership, elections, snapshots and the messages between nodes. No I/O, as in the whole machine.

Read `messages`, `members`, `other_clusters`, `ticker`, `reports` and `level_gate`; then `checkpoints`,
`snapshot_transfer`, `compaction` and `retention`.
"""
