"""Backups of the schedules that callers added. Only `folder` does I/O, and `node/backup_task.py` calls it.

Reading order: `document` (the file format), `policy` (when to overwrite), `folder`, `summary` (a streaming check).
"""
