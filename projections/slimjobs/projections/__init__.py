"""The state of the service, computed from the log, and the views that queries build from it.

    records --fold--> State --listing, why, gauges--> views
                       ^  |
               restore |  v snapshot_frames
                      bytes

A *fold* is the function that applies one type of event to the `State`. Every node applies the same records with the
same folds, so all have the same state, and check that by comparing the hashes of their snapshots. Nothing here may
therefore use a clock, randomness, a setting, a disk or a network. The package imports only `eventlog`.

The state is divided into *topics*, each with a package: `cluster`, `definitions`, `queues`, `runs`, `schedules`,
`notifications` and `work`. A topic's `folds.py` ends with its `topic.Topic`: the fold of each of its events, the
snapshot tables for what these keep, and how their times follow a clock reset. `fold` and `snapshot` combine the topics.
They add `old_levels`, which has the rules and tables that only logs of older event levels need.

The state forgets a run soon after its end. `history` is a second projection of the same log, into rows that are kept.
"""
