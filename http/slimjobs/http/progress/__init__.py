"""How far a run has come. A job reports that by printing a percentage, so it needs no library and no token.

Progress is read from the end of the live output when a caller asks for it. It never enters the event log.

- `reports`: finds the last percentage in an output, or computes one from a group's counts. Pure.
- `bars`: recognises the finished bars of tqdm, which `reports` passes over. Pure.
- `reader`: reads the output in bounded time and memory, shares equal reads, and logs them.
"""
