"""Schedules in the state: which are in force, when each is due next, and what happened at its recent instants.

No cron expression is evaluated here. The leader computes the next instant and writes it into the event, so nodes with
different time zone data still reach the same state. A heap of these instants tells the leader which schedule is next.

A schedule's *ledger* lists the outcomes of its latest instants: the run that each fired, or why it was skipped. The
dashboard shows it under that name.

`tables` and `ledger` have the data, `folds` applies the events, `listing` answers queries, and `backups` selects what
is backed up. `doubles` finds a caller's schedule with the same times and input as a new one.
"""
