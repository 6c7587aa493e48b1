"""Computes what needs attention: `GET /attention`, the metric of faults, and their log messages.

    source                  examples                                    how every node learns it
    the state               failures, skips, pauses, late work          from the log
    one node or its runner  refused hooks, an invalid configuration     member report -> leader -> `ClusterView`
    the leader              stuck runs, separate runners                `ClusterView`
    the history             a failure from before event level 6         from its own store

Entries of the second and third source are *findings*. They are not in the log, so they need no disk space, and a node
forgets them when it restarts. `node.attention` gets them from the leader, and passes them to the local query.

- `findings`: what this node has found, and what the members have reported to it
- `failures`, `schedules`, `queues`, `stuck_runs`, `hooks`, `unreachable_members`: the entries of one topic each
- `service`: the problems and findings, as far as one caller may see them
- `lateness`: finds work that is not done in time, whatever the cause. It judges `late_runs` and `late_times` by the
  formula in `grace`, with the lengths from `pace`. `waits` has the progress of queues, `workers` the exception for
  permanent workers, and `holdups` what only the leader knows. `late_work` writes the entries
- `remedies`: the commands that do the work which a schedule owes
- `extent`: how many of a job's schedules are failing, and the command that makes up for all of them
- `state_entries`: all that follows from the state, for callers and for alerts. Each `item` makes its text on demand
- `lasting`: the entries of that list that alerts send as notices after a day
- `listing`: the response for one caller, which adds `service` to that list and limits its length
- `shortening`: the beginning of that response, for a caller that gives a limit
"""
