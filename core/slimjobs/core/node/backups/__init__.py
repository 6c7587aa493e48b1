"""The two kinds of backup.

A full backup has the state and the history. `blocks` is its file format, and `api` what a node offers to its route.
`node/full_backup.py` sends one, and `node/restoration.py` makes a directory from it.

The backup of schedules has those that callers added, and the pauses and limits of queues. Only `folder` does I/O, and
`node/backup_task.py` calls it.

Reading order: `document` (the file format), `policy` (when to overwrite), `folder`, `summary` (a streaming check).
`slimfaas` and `memory_pack` convert the backup of SlimFaas, and are imported only when there is one.
`slimfaas_cron` warns of its schedules that fire at other times here.
"""
