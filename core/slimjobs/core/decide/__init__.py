"""Decision functions: each takes the state and a command, and returns events for one record, or a refusal.

They are pure. Ids and times are arguments, so the same input gives the same result on every node. The package may not
import anything that does I/O, reads a clock or draws random numbers.

Reading order: `commands`, `errors` and `decision` (the types); `runs/`, `overrides/`, `schedules/`, `definitions`; then
the operator's commands `clock` and `recovery`.
"""
