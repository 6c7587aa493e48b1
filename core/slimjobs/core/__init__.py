"""The core of the service: it decides commands and carries out their effects. It imports neither `http` nor `deploy`.

In the order in which a trigger passes them:

- `configuration/`: parses definitions, schedules and settings
- `decide/`: turns the state and a command into events or a refusal
- `supervisor/`: compares desired and observed objects, and plans effects
- `orchestrators/`: carry out the effects, on Kubernetes or as processes
- `machine/`: a node without I/O, composed of the above
- `node/`: the trio program that drives the machine

The other packages read the log or the state: `event_feed/` (events for clients), `history/` (the store of past runs),
`backups/` (of schedules) and `audit/` (checks that every scheduled instant was handled).
"""
