"""Kubernetes: Jobs, pods and workloads of a namespace, through its API server.

No other package imports the official client, of which this uses only the settings and credentials. It may not know the
supervisor, the log or a client of ours. Its modules are imported only where there is a cluster, since they cost memory.

In reading order: `lean_client.py` (the official client without its models), `access.py` (address and credentials),
`tls.py`, `connection.py`, `client.py` and `api.py` (calls and streams), `server_messages.py` (its messages for
people), `watch.py` (lists and watches one kind of object).

Jobs, without I/O: `objects.py` (what is read of Jobs and pods), `manifest.py` (the Job of a run), `attempts.py` and
`phases.py` (how Jobs and pods appear through the port), `ownership.py` (how much is kept of other clusters'),
`object_cache.py` (all current objects), `outcomes.py` (what an answer means). With I/O: `pump.py`, `observer.py`,
`outputs.py`, `fencing.py` (what precedes a deletion), `jobs.py` (the port `Orchestrator`).

What jobs depend on, and who else declares jobs: `cron_jobs.py` and `workloads.py` (without I/O), `discovery.py` (the
port `Discovery`).

Which callers are internal, on every node: `namespace_pods.py` (pods by address, without I/O), `tokens.py` and
`authenticator.py` (the port `FakeAuthenticator`).

At the start of a node: `stateful_sets.py` (finds the StatefulSet of this pod).
"""
