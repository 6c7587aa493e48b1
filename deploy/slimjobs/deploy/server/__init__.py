"""The composition root: builds a node or a runner from its parts. It may not import `cli` or `demo`.

The other packages get their collaborators as arguments. This one chooses them from the settings, starts them as trio
tasks, and turns their failures into exit codes. Parts that a node does not use are not imported, to save memory.

    serve: check the settings, find the peers -> assembly: open the log and the `backend`, start the tasks, serve HTTP

On SIGTERM a node first hands over leadership, then closes its HTTP server, and then stops the other parts. `runner` is
the same for `slimjobs runner`. A cluster adds `peer_discovery`, `peering`, `peer_addresses`, `forwarded_requests` and
`scaling`. The other modules each prepare one resource: `directory`, `volume`, `installation`, `job_url`, `heap`,
`log_messages` and `process`. `node_settings` derives the settings of the log and the machine, also for a simulation.
`access_messages` logs who has a role at the start, and `start_memory` ends a start whose state does not fit.
"""
