"""The codes that a node and its keepers exchange."""

START = b"S"
TERMINATE = b"T"
KILL = b"K"
NOTIFY_OUTPUT = b"?"
"""The commands to a keeper.

`START`: a request follows. `TERMINATE`: send SIGTERM, and wait for all processes. `KILL`: send SIGKILL to all of them.
`NOTIFY_OUTPUT`: report once when there is new output.
"""

NOT_FOUND = 127
NOT_STARTED = 126
"""Exit codes of programs that could not be started, as in a shell."""
