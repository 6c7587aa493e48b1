"""Kubernetes: Jobs, pods and workloads of a namespace, through its API server.

It works like a controller with informers. Each run is a Job, whose pods Kubernetes starts and retries. Effects become
API requests. Jobs and pods are listed and watched, reduced to a few fields, and joined into one `ObservedJob` per run:

    effect -> `jobs` -> API server -> `watch` (Jobs, pods) -> `object_cache` -> `observer` -> observation

No other package imports the official client, of which this uses only the settings and credentials. It may not import
the supervisor, the log or the HTTP layer. Its modules are imported only where there is a cluster, since they cost
memory.

The client: `lean_client.py` (the official client without its models), `access.py` (address and credentials),
`tls.py`, `connection.py`, `client.py` and `api.py` (calls and streams), `server_messages.py` (truncates error
messages), `watch.py` (lists and watches one kind of object).

Jobs, without I/O: `objects.py` (what is read of Jobs and pods), `manifest.py` (the Job of a run), `attempts.py`,
`interruptions.py`, `counted_stops.py`, `stop_warnings.py`, `duplicates.py`, `numbering.py`, `summaries.py` and
`phases.py` (how Jobs and pods appear through the port), `ownership.py` (reduces other clusters' objects),
`object_cache.py` (all current objects), `outcomes.py` (what a response means). With I/O: `pump.py`, `observer.py` with
`events.py`, `outputs.py`, `fencing.py` (what precedes a deletion), `jobs.py` (the port `Orchestrator`).

Services and discovered definitions: `cron_jobs.py` with `cron_job_annotations.py`, `cron_job_schedules.py` and
`cron_job_problems.py`, and `workloads.py` (without I/O), `discovery.py` (the port `Discovery`).

Which callers are internal, on every node: `namespace_pods.py` (pods by address, without I/O), `tokens.py` and
`authenticator.py` (the port `Authenticator`).

At the start of a node: `stateful_sets.py` (finds the StatefulSet of this pod).
"""
