"""The history of runs and changes as rows: a fold of the log that keeps what the state forgets. No I/O, no clock.

Read `views` (what readers get), `rows` (what is stored), `mapping` (events to rows), `seeding` (a snapshot to rows),
then `statistics` and `waiting`. `slimjobs.core.node.history` keeps the rows in SQLite.
"""
