"""What a recorded period would have been like under another configuration: `slimjobs replay --what-if`.

`recording` reads the log once, and separates what came from outside (triggers, cancellations, pauses, durations) from
what the leader decided. `simulation` feeds the former to the production decisions and fold. `figures` measures both
sides with the same code, and `comparison` joins them. No rule of admission or scheduling is repeated here, and a node
never imports this package.

The simulation begins with the recorded state at `--from`, and loads the file there as a reload would. The report lists
its main assumptions (see `comparison`). These are the others:

- Callers do not react: a retry arrives when it did, even if its original has not run yet.
- The runs of a batch are checked one by one. They are played by priority, which may change the line that remains after
  replacements.
- Requeues are decided again, with the recorded exit codes. A try that the log does not have succeeds.
- A caller's group gets its recorded items, and a scheduled one those of the new `GroupOf`.
- Notifications are not recomputed. The runs that they started arrive as recorded, like triggers.
- In an archive, the values of variables are `digests`. If a CronJob's schedule sets variables and CronJobs change in
  the period, its simulated runs get other ids, so their follow-ups have no recorded duration.
"""
