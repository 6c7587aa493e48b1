"""The command line: a file per command group, which is imported only when one of its commands runs.

Read `main` (the table of commands) and `options`, then any group. Commands that talk to a service get the Python client
from `client`, and print through `tables` and `json_stream` as they read. They must not import the server: they may run
in a node's small pod.
"""
