"""The work that only the leader does. No I/O, as in the whole machine.

Each part compares the state with the clock or with what the leader observes, and appends a record or starts an effect
for the difference. None relies on what an earlier leader had in memory: a new leader starts its watches and compares
again. In the same way, a record that finds no disk space is usually just decided again in a later call.

`leader` calls the parts in a fixed order: `reconciler` for runs and their objects (with `follow_ups`, `kept_output`,
`followed_attempts`, `finishing_runs` and `predecessors`), `scheduler` (with `waiting_times`) for schedules, `services`
for dependencies, `discovery` for CronJobs, and `alerts` and `notifier` (with `webhook_pace`) for webhooks. `transfer`
gives up leadership when another node would serve better.
"""
