"""The I/O layer of a node: the trio program that runs the pure machine, and everything that works beside it.

The machine makes all decisions, but cannot wait, read or write. `program` collects what happens (requests, messages of
peers, results of the disk, observations, time), passes it to the machine, and carries out the machine's outputs:

    http --- service ---> program <---> machine
                           |  |  '----> orchestrator_tasks, notifications    effects; their outcomes return as inputs
                 peers <---'  '-------> the log on disk ---> event_feed, history, backups

Readers of the log use their own threads and see only committed records, so no commit waits for them. Background tasks
change the state only by sending commands, like any caller.

The modules here start and run the machine:

- Starting: `host` detects the environment, and `startup` opens the directory, with `lock`.
- Running: `service` is what `http` may use. `machine_service` and `program` implement it, with `clock` and `selection`.
  `stalls` keeps a request that has waited in a frozen node from undoing later ones. `read_queue` makes reads
  wait for their turn, and `state_reads` builds a large view in steps.
- Effects: `orchestrator_tasks` carries them out, with `output_tail`, `followed_output` and `declared_services`.
- Reports: `problem_log` writes log messages. `attention` and `runner_attention` collect what needs attention.

Each other topic has a package:

- `configuration/` reloads the jobs configuration, and proposes it to the log.
- `access/` reloads the file of tokens and roles.
- `memory/` measures the process, and hands out what is free.
- `event_feed/` delivers committed events to clients.
- `history/` keeps runs and changes in SQLite, after the state has forgotten them.
- `notifications/` sends requests to webhooks.
- `backups/` makes and restores backups.

In these packages, only a module named `task` imports `program`. Their `__init__` modules import nothing, so a node or a
command loads only what it uses. The node imports neither `core.audit` nor an orchestrator's implementation;
`deploy.server` connects the parts.
"""
