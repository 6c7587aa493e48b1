"""A node as a state machine without I/O: inputs and the time go in, outputs come out.

It contains Raft, the state, the decisions and every timer, so the simulator drives exactly what runs in production. It
may not import trio, a clock, randomness, `node` or an orchestrator's implementation.

Each *call* of `Machine.handle` takes all pending inputs and never waits. Slow work, such as a write to the disk or a
request to the orchestrator, is an output whose outcome returns as an input of a later call. The leader applies a record
as soon as it has decided it, so its state runs ahead of the commit. Responses and effects wait for the commit.

Read `inputs`, `outputs` and `machine` first. `components` creates the parts, `routing` passes inputs to them,
`raft_driver` runs the Raft loop, `journal` appends and applies records, and `outbox` collects the outputs. Then read
`requests`, `leader` and `cluster`. The two gauges, `problems` and `overview` can be read on their own.
`stepping` divides long reads into steps, which run between the calls.
"""
