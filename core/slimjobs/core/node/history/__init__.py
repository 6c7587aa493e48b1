"""The history store: the rows of `slimjobs.projections.history` in one SQLite file beside the log.

The file is written from the committed log on disk, but it outlives that log: after retention or a snapshot install, it
has rows that no log has. So it is migrated and never rebuilt, and what it lacks is copied from other nodes.

One writer follows the log in a thread, and stores its position with each transaction. A query waits until that position
has reached the cluster's read index, and then runs in a thread with a connection of its own. If the store fails, the
node reports a problem and goes on running jobs.

- `store/` has the file and its writer, `queries/` reads it, and `copies/` fills its gaps from peers.
- `api` declares the queries and their errors, for callers that must not load SQLite.
- `filters` parses what users send. `rendering`, `differences` and `csv_export` make what they get.
- `live` runs the history in a node, and `problems` describes what it lacks. `offline` opens it for commands.
- `restarts` finds the periods that a restore has lost, for the store and for the other sources of commands.

Only `live` and `copies.backfill` import trio.
"""
