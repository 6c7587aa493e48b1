"""Job definitions and the readiness of their dependencies.

Each declaration creates a `Version` with a new number, and `State.current` names the one in force. A run keeps the
version that accepted it, so a later change does not alter its image or arguments. An old version is dropped when its
last run leaves the lists. All versions of one name share a queue, whose cap is that of the latest.

`removal_folds` marks the schedules that a removed job leaves behind.
"""
