"""Runs jobs as Kubernetes Jobs. `jobs` implements the port `Orchestrator`.

It creates a run's `manifest`, applies `fencing` before a deletion, and maps responses to `outcomes`. The `observer`
watches Jobs, pods and `events`, and `outputs` streams the logs of pods.
"""
