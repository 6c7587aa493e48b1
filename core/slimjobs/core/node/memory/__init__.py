"""Keeps a node within the memory of its pod.

Everything that grows has a limit of its own, but the limits add up to more than the pod has. So they share one budget.

- `budget` measures the process, and says how much memory is free.
- `sockets` measures the buffers of the process's sockets, which cgroup v2 counts towards the limit.
- `reservations` hands out the free memory to passing work, such as a request or a reload.

The growth of the state is limited by the pure `machine.memory_gauge`, which gets these measurements as inputs.
"""
