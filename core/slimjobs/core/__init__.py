"""The core of the service: it decides commands and carries out their effects. It imports neither `http` nor `deploy`.

It has three layers. The first is pure: no I/O, clock or randomness. Time and new ids arrive as inputs, and work for the
outside world is returned as values. So the simulator runs the same logic as a real node.

- `json/`, `configuration/`: read definitions, schedules and settings from text
- `ports/`: what a node asks of an orchestrator, and what it observes there
- `attention`: an entry of the list of what needs attention
- `redaction`: withholds from a caller what an orchestrator's message or a reason to wait may reveal
- `terminal_text`: a job's output without colours and progress bars
- `text_encoding`: the encodings of files and request bodies
- `failure_words`, `error_lines`: say why a run failed, and find the error in its output
- `visible_text`: spells out invisible characters in error messages
- `versions`: the digests that conditional requests name
- `decide/`: turns the state and a command into events or a refusal
- `supervisor/`: compares desired and observed objects, and plans effects
- `machine/`: joins these with Raft into one state machine, a whole node without I/O
- `work/`: decides from the history which work was done, for make-ups and the results of groups

The second layer does that I/O, under trio:

- `orchestrators/`: carry out the effects, on Kubernetes or as processes
- `node/`: connects the machine to disk, network and orchestrator; also history, event feed, notifications and backups
- `text_files`: reads the small files that people save, such as configurations and secrets
- `surroundings`: tells whether the process runs in a pod or container
- `placeholder_modules`: keeps libraries from loading modules that a node never uses

The third is `audit/`: offline tools that read a log, such as the signed archive. A node never imports it.
"""
