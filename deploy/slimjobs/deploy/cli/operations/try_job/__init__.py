"""`slimjobs try`: runs one job of a configuration once, on a temporary node.

    command --- the job, on stdin; then HTTP ---> node ---> the job's process or container

The node is a process in a session of its own, and owns all that has to be removed. When its stdin closes, it kills the
job and cleans up. So the command may end in any way, even by SIGKILL.

`trial.py` picks the job, and removes what ties it to other jobs. `temporary_node.py` is the command's side of the node,
and `node_program.py` the node's own. `stop_signals.py` turns ctrl-C into a cancellation, and `leftovers.py` cleans up.
`jobs_user.py` gives up root for an installed job, and `trial_day.py` finds the time for `--day`.
"""
