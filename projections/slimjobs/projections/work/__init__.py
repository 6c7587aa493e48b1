"""Whether the work was done: how each job's runs have ended, and which due times each schedule still owes.

The tables say what has happened, in the order of the log. Whether that makes a job late depends on the clock, so it is
derived when it is read (`core.machine.attention`). Both tables stay empty below event level 6.

- `outcomes`: a few numbers for each job
- `owed`: the unsettled times of each schedule
- `last_outcomes`: how each schedule's last time went, from event level 9 on
- `usual_time`: how long the successes of a job or a schedule take
- `intended`: the notices that an operator has dismissed, from event level 7 on
- `folds`: what the events of runs, schedules and queues mean for both
"""
