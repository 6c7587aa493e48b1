"""Answers the queries that `history.api` declares. Each reads the SQLite file in one transaction.

Read `reader` first. It answers the simple queries itself, and passes the others on:

- `details` collects everything about one run, and `shared_waits` finds its waits for a pool or a concurrency key.
- `comparison` compares a run with the last success of its job. `schedule_successes` finds those of its schedule.
- `schedule_runs` lists the runs of a schedule with their retries.
- `after_failure` finds what followed a failed run. `listed` tells it whether a dismissal came in time, or `open_faults`
  for older releases, and `owed_times` which run has settled a scheduled time.
  `schedule_inputs` has the former inputs of schedules.
- `make_ups` finds the other runs for a scheduled time, and `schedule_edits` the other ids of an edited schedule.
- `unresolved` lists the failures that nobody has dealt with. `last_successes` tells it which schedules have recovered.
- `skips` lists the times that schedules have skipped, and `lost` the periods that restores have lost.
- `overview` reports on all jobs at once, and `groups` on the items of a group.
- `last_runs`, `lanes` and `skip_marks` give the overview each job's last run, and its runs and skips on a time axis.
- `retries` selects the runs to repeat, and `superseded` finds those that would write old input over newer.

The queries share four modules. `conditions` and `text_search` turn filters and a caller's rights into SQL, `triggers`
reads overrides in bounded memory, and `connections` keeps connections open between queries.
"""
