"""The command line. `main` has the table of its commands.

`jobs`, `history` and `operations` are the sections of `--help`, with a module or a package for each command. Commands
do not import each other. What they share is below them, from top to bottom: `reports`, `sources`, `arguments`,
`printing`, and `client`, which connects the Python client to a service. `installed` finds the one on this machine,
and `retry_policy` decides which failed requests are repeated.

A command may run in a node's small pod and share its memory limit. So its module is imported only when it runs, no
`__init__` imports anything, and a list is printed while it is read. What only some of its calls need is a lazy import.

Data goes to stdout and messages to stderr. To fail, a command raises `CommandError`, which `main` turns into a message
and an exit code.
"""
