"""The command line: a file per command group, which is imported only when one of its commands runs.

Read `main` (the table of commands) and `options`, then any group. Commands that talk to a service use `client`, print
through `tables` and `json_stream` as they read, and must not import the server: they may run in a node's small pod.
"""
