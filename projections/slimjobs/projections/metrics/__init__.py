"""Metrics that follow from the log, and are therefore equal on every node. `http` renders them.

`counters` are part of the state: the folds increase them and snapshots keep them, so a restart or a new leader counts
nothing twice. `gauges` and `webhooks` are computed from the state for each request. External callers get one sum for
everything that they may not see by name.
"""
