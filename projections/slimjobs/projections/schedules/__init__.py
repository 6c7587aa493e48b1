"""The state of schedules. It does no I/O and computes no cron instants: events carry the next due time.

Reading order: `tables` (the state and its folds), `listing` (queries), `backups` (the part that is backed up).
"""
