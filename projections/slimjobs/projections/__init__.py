"""Pure folds of the log: the service's state, and the views that are derived from it.

Everything here is a function of the log's records. The package imports only `eventlog`, and uses no clock, randomness,
disk or network.

Reading order: `state` (the tables), `fold` (what each event does to them), `runs/`, `schedules/`, `snapshot`, `views`
(the structs that queries return), `metrics/`, `clock`. `history/` is a separate projection, into rows for the history
store.
"""
