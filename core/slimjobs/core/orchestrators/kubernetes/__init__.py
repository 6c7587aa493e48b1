"""Kubernetes: Jobs, pods and workloads of a namespace, through its API server.

It works like a controller with informers. Each run is a Job, whose pods Kubernetes starts and retries. Effects become
API requests. Jobs and pods are listed and watched, reduced to a few fields, and joined into one `ObservedJob` per run:

    effect -> `jobs` -> API server -> `watch` (Jobs, pods) -> `object_cache` -> `observer` -> observation

No other package imports the official client, of which this uses only the settings and credentials. It may not import
the supervisor, the log or the HTTP layer. Its modules are imported only where there is a cluster, since they cost
memory.

- `api_server/` sends requests, and lists and watches objects. `objects.py` declares what is read of Jobs and pods.
- `annotations.py` parses the booleans, numbers and lists in annotations.
- `status/` derives the status of a run from its Job and pods, without I/O.
- `runs/` creates, observes and deletes Jobs, and reads their output.
- `discovery/` finds definitions in CronJobs, the services that runs depend on, and the node's own StatefulSet.
- `callers/` decides which callers are internal.
"""
