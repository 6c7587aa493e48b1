"""Backups of the schedules that callers added. Only `folder` does I/O, and `node/backup_task.py` calls it.

Reading order: `document` (the file format), `policy` (when to overwrite), `folder`, `summary` (a streaming check).
`slimfaas` and `memory_pack` convert the backup of SlimFaas, and are imported only when there is one.
`slimfaas_cron` warns of its schedules that fire at other times here.
"""
