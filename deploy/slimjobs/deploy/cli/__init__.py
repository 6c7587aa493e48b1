"""The command line: a file per command group, listed in the table in `main`.

A command may run in a node's small pod and share its memory limit. So its module is imported only when it runs, and it
prints a list while it reads it (`tables`, `json_stream`). Only the commands in `nodes` start a server.

Online commands talk to a service through the Python client, which they get from `client`. Offline commands read a data
directory (`log`) or an archive (`archive_source`), and take no lock for reading. Commands about past runs can do
either: `history_location` opens a `HistorySource`, which yields the JSON of the REST routes in every case.

Data goes to stdout and messages to stderr. To fail, a command raises `CommandError`, which `main` turns into a message
and an exit code. `options` has the options that commands share.
"""
