"""The queue of each definition: the order of its runs, and how many of them may be active.

A `Queue` has as many slots as its definition's cap. An operator can lower that with a limit, or to zero with a pause
(`restrictions`). Runs wait in the order of their priority, and then of their arrival (`order`).

A run that cannot start must not block those behind it. So the due runs are also grouped into *lanes*, one for each list
of dependencies, and admission merges only the lanes whose dependencies are ready. Runs that wait for their `NotBefore`
are kept apart, sorted by that time. Within a lane, `keys` finds the first run whose concurrency key has a free slot.
"""
