"""Reconciles the orchestrator's objects with the desired state of the committed log, and scales services.

It is level-triggered, as a Kubernetes controller is. For each run, `plan` compares the desired state with the last
observation in `job_cache`, and picks one effect: for example, an admitted run without an object gets `Create`.
`supervisor` keeps at most one effect per run in flight, and retries failures with a back-off. None of this is stored. A
new leader lists all objects and plans again, which is safe because every effect is idempotent.

Three kinds of work have their own modules: `expiries` sets TTLs when nothing more urgent waits, `output_reads` keeps
the output of failed attempts, and `foreign_jobs` tracks the Jobs of other clusters. `service_cache` and `autoscaler`
reconcile the services that runs depend on, and `wake_waits` limits the wait for those that they need only indirectly.
`obstacle_times` remembers since when runs have been unable to start.

The package does no I/O and reads no clock, so it imports neither trio nor an orchestrator's implementation.
"""
