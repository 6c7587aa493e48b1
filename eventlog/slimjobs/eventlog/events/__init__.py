"""The event types of the log, and the records that hold the events of one decision.

A record contains what was decided, not what was requested, so replay decides nothing. The package is pure: it may not
use a clock, randomness, `storage` or `transport`. Read `record` first, then the events (`runs`, `schedules`, `cluster`,
`foreign_jobs`, `retention`) with `definitions` and `actors`, and `levels` before you change a stored type.
"""
