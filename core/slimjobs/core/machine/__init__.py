"""A node as a state machine without I/O: inputs and the time go in, outputs come out.

It contains Raft, the state, the decisions and every timer, so the simulator drives exactly what runs in production. It
may not import trio, a clock, randomness, `node` or an orchestrator's implementation.

Read `inputs`, `outputs` and `machine` first. `components` creates the parts, `routing` passes inputs to them,
`raft_driver` runs the Raft loop, `journal` appends and applies records, and `outbox` collects the outputs. Then read
`requests`, `leader` and `cluster`. The two gauges and `problems` can be read on their own.
"""
