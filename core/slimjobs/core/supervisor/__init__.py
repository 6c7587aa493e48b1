"""Reconciles the orchestrator's objects with the desired state of the committed log, and scales services.

It is level-triggered, as a Kubernetes controller is: it compares desired and observed state, and may run at any time.
It does no I/O and reads no clock, so it imports neither trio nor an orchestrator's implementation.

Read `plan` (the next step for one run), `job_cache` (the observed objects), `supervisor` (effects and retries), then
its parts `expiries`, `output_reads` and `foreign_jobs`. `service_cache` and `autoscaler` do the same for services.
"""
