"""One node in virtual time, for `slimjobs.testing` and `slimjobs simulate`. A real node never imports this package.

The machine, the log, the history and the routes are those of production. Time is a `timeline` that jumps to whatever is
due next. The machine's outputs are carried out at once and in order, without tasks or threads, so a seed always gives
the same result. Nothing here can start a process, read a secret or send a request.

- `engine` joins the `node`, its `disk`, the `runner` with its `outputs`, and the `receiver` of notifications
- `inputs` reads the configuration and the settings
- `server` is the child process of `slimjobs.testing`, which sends it `messages`
- `held_requests` are the waits of callers while a test moves the time itself
- `deadlines` notes the work that is not done by its `DoneBy`
- `forecast` measures a period for `slimjobs simulate`, collects its `findings`, and explains its `waits`
- `backlogs` finds the queues that grow, from the simulated runs and the `load` on each job, key and pool
"""
