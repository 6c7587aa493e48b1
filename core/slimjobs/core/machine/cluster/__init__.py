"""What a cluster needs around Raft. No I/O, as in the whole machine.

Raft knows only node ids. `members` gives them names, founds the cluster, and moves the membership towards the expected
nodes one step at a time. Followers send `reports` of their clock, disk, memory, event level and state hash. From these
the leader decides whether it may write, accept new work, or raise the event level (`level_gate`).

All nodes take snapshots at the same `checkpoints`, so their hashes can be compared. A follower that is too far behind
gets one by `snapshot_transfer`. `retention` shortens the log by age, and `compaction` when the disk is nearly full.

`messages` has what nodes send each other besides Raft's messages, and `ticker` drives Raft's timeouts.
"""
