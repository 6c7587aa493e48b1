"""Warns that work will miss its deadline (`DoneBy`), while there is still time to act.

Take `export`, which takes two hours and must be done by 06:00. It shares the only slot of a pool with `backup`:

    01:00  a backup starts, which takes four hours
    02:00  the export is queued                      it starts at 05:00 and ends at 07:00: the notice `DeadlineAtRisk`
    06:00                                            the fault `WorkLate` takes the notice's place

`backlog` copies the unfinished runs from the state. `projection` plays them forward, with the durations of `estimates`.
`entries` compares their ends with the deadlines. A node imports this package only if a job has `DoneBy`.

A wrong warning teaches people to ignore the right ones. So wherever the future is unknown, the forecast assumes the
best: no run fails, no further run arrives, and a job without enough successes takes no time.
"""
