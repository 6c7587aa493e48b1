"""Computes what is wrong now, for `GET /attention`, `slimjobs status`, the metric of faults and the alerts.

The result is a list of *entries*. An entry is a *fault* if declared work is not being done, and a *notice* if it only
informs. Entries are not stored: each request computes them again. Take a nightly dump that usually runs for 10 minutes:

    Mon 02:00  the run starts, and hangs   no entry
    Mon 03:10  it is an hour late          the notice `WorkLate`
    Tue 02:10  it is a day late            the fault `WorkLate`, with the commands that cancel and retry the run

Entries have four sources:

    source                  examples                                     how every node learns it
    the state               missing work, pauses, late work              from the log
    one node or its runner  refused hooks, an invalid configuration      member report -> leader -> `ClusterView`
    the leader              stuck or blocked runs, separate runners      `ClusterView`
    the history             a failure from before event level 6          from its own store

Entries of the second and third source are *findings*. They are not in the log, so they need no disk space, and a node
forgets them when it restarts. `node.attention` gets them from the leader, and passes them to the local query.

Begin with `listing`, which builds the response for one caller from two parts:

- `state_entries` has the entries that follow from the state. It collects them from `failures`, `schedules`, `queues`
  and `late_work`, each as an `item`, whose text is written only if it is shown. `remedies` has their commands.
- `service` has the problems and the `findings`, including those of `stuck_runs`, `hooks` and `unreachable_members`.
  `blocked_runs` has those of runs that cannot start, and `outdated_runs` their remedy after one of the `corrections`.

`missing_work` reads a job's list, and `missing_fault` words it. `shortening` applies the caller's limit. `lasting`
selects the entries that may be intended, which the alerts send only after a day. `outages` has the notice of an outage,
which is listed only on request. `held_up` derives from these faults which follow-ups wait for them.

Requests and alerts read all this in steps, between which the state may change (`machine.stepping`).

Late work takes the most code. With `DoneBy`, `due_work` finds it and `deadlines` words it. Otherwise it is guessed:
read `grace` for the formula, and `lateness` for the search that applies it. `blockers` says what a run waits for.
"""
