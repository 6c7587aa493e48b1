"""The interfaces between a node and the orchestrator that runs its jobs: Kubernetes or the process runner.

A port is a protocol with the plain values that pass through it. It does no I/O, so the machine can plan effects without
knowing who carries them out. The implementations are in `core.orchestrators`.

- `orchestrator` has effects, their outcomes and observations. Every orchestrator implements it. This package exports
  its names, so callers write `ports.Create`.
- `output` reads a job's output with positions, times and gaps. It is a part of the orchestrator's port.
- `runner_storage` reports on a runner's own disk. Kubernetes has no counterpart.
"""

from slimjobs.core.ports.orchestrator import *  # noqa: F403
