"""Makes and restores the two kinds of backup.

A *full backup* has the state and the history, and is made on request. It contains what a new member would be sent, as a
chain of checksummed `blocks`. `full_backup` streams one through `api`, and `restoration` makes a data directory from
it. `recovery` starts a new cluster from that directory, or from a stopped node's. It also holds work back in a
node that starts on a file copy of its directory.

The *backup of schedules* has what the configuration cannot bring back: the schedules that callers added, and the pauses
and limits of queues. It is a JSON `document`, which `task` keeps up to date in a `folder` and restores into a new
cluster. `policy` keeps a new, empty cluster from overwriting it.

`reading` also accepts the backup of SlimFaas. `slimfaas` and `memory_pack` convert it, and are imported only when there
is one. `slimfaas_cron` warns of its schedules that fire at other times here.
"""
