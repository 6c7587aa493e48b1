"""Decisions about schedules. Pure, like all of `decide`: the time and the timetables are arguments.

Reading order: `management` (add, pause, remove, declare), `firing` (due instants), `make_up` (missed instants),
`restore` (backups).
"""
