"""Finds what a namespace declares. `discovery` implements the port `Discovery`.

`cron_jobs` reads definitions, and `workloads` reads the services that runs may depend on. Both do no I/O. When a node
starts, `stateful_sets` finds the StatefulSet of its pod, and `own_pod` reads that pod's volumes.
"""
