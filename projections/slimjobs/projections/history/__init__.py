"""The history as rows: a second fold of the log, which keeps what the state forgets. No I/O, no clock.

The state drops a run when it expires, and has only the present definitions. The history has a row for each run, which
every event of that run updates, and a row for each *change*: who altered a definition, a schedule, a queue or the
cluster, from what to what. It is not part of the state hash, and nodes may have different periods of it.

    events --- rules ---.
                        +---> rows ---> SQLite (`slimjobs.core.node.history`)
    snapshot -- seeding-'

`rules` looks up each event in the table of its topic, such as `queues.history`; `mapping` is what those rules work
with. A snapshot has only the runs that have not expired, and not their callers. So a history that continues at a
snapshot has a gap (`gaps`), and `merging` later combines its rows with those of a peer.

`rows` has the stored types, and `views` the statuses and filters that callers use. `statistics` sums ended runs by
hour, and `waiting` derives from the rows why a run was queued.
"""
