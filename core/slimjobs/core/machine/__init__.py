"""A node as one machine without I/O: inputs and the time go in, outputs come out.

It contains consensus, state, decisions, plan and every timer, so a simulation drives exactly what runs in production.

Read `inputs`, `outputs` and `machine` first, then follow a request: `pending`, `dispatcher`, `journal`, `responses`,
`outbox`. `leader` is what a leader does in each call, part by part; `forwarder` is what a follower does instead. What
makes several nodes one cluster: `messages`, `members`, `reports`, `checkpoints`, `snapshot_transfer`. The other modules
are their tools.
"""
