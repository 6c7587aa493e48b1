"""The trio program around the machine: it moves inputs and outputs between callers, disk, orchestrator and machine.

All decisions are the machine's. This package may not import `http`, `deploy` or an orchestrator's implementation.

Read `service` (what a node offers), `program` (the main loop), `startup` and `orchestrator_tasks`. The other files are
independent background tasks and helpers; `recovery` works on the directory of a stopped node.
"""
