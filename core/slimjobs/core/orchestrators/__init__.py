"""The interface to the systems that run jobs, and its implementations.

Read `ports.py` first: effects, outcomes, observations and the protocols. `kubernetes/` implements them with Jobs and
`process/` with child processes. `shared/` puts a process runner behind a socket, so that several nodes can use it.
Nothing here may import the supervisor, the machine or the node, or read the event log.
"""
