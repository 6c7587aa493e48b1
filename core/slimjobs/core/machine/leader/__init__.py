"""The work that only the leader does. No I/O, as in the whole machine.

Read `leader`, which calls the rest: `reconciler` (with `predecessors` and `kept_output`), `scheduler`, `services`,
`discovery` and `transfer`.
"""
