"""The rules of the service: what a command, an observation or the passing of time adds to the log.

    state + command -> Decision (the events of one record, and the caller's result) or a refusal

A decision changes nothing. The machine appends and applies its events, and sends its result once they are committed.
A refusal is a value with advice for the caller, not an exception. Ids and times are arguments, so the same input always
gives the same output; the package may not import anything that does I/O, reads a clock or draws random numbers.

A follower forwards a command again if the response was lost, so every decision must cope with a second copy.

`commands`, `errors` and `decision` have the types, and `table` has a row for each command. The rules go by topic:
`runs/`, `overrides/`, `schedules/`, `definitions`, `archives`, `clock` and `recovery`.
"""
