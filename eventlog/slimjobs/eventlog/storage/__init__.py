"""The disk: makes durable what a node must know after a crash, before anything that depends on it is sent.

The package knows entries, terms and votes, but not what a payload means. It opens no socket, and accesses the disk only
through the port in `files`, so that tests can simulate it. Nothing is imported here: the pure machine also uses
`requests` and `batch`, and may not load the rest.

Read in this order:

- `requests` (what the machine asks for, and the answers), `errors`, `files` (the port)
- `batch` (the format of entries on disk), `segments` (which files contain which entries), `writer` (appends to them)
- `slots`, `identity`, `snapshots`, `snapshot_download` (snapshots of other nodes)
- `recovery` (what a crash can leave, and how it is repaired), `recovery_point`, `directory`
- `retention` (drops history up to a snapshot), `log_start` (marks that place)
- `space` (fits the log to its volume), `limited` (a size limit that the volume does not show)
- `store` (all of it, synchronous), `worker` and `worker` (what a running node needs), `disk_thread` (the thread for that)
- `pages` (reads the log beside that thread), `log_reader` (reads it beside another process), `usage` (disk space)
"""
