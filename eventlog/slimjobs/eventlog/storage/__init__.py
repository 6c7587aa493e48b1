"""The data directory: the log, the hard state and snapshots, made durable before anything that depends on them is sent.

The package knows entries, terms and votes, but not what a payload means. It may not import `transport`, and accesses
the disk only through the `Files` protocol, so that tests can simulate it. This module imports nothing: the pure state
machine uses `requests` and `batch`, and may not load the rest.

Read in this order:

- `requests` (the state machine's requests and their responses), `errors`, `files` (the file system interface)
- `batch` (the format of entries on disk), `segments` (which files contain which entries), `writer` (appends to them)
- `slots`, `identity`, `snapshots`, `snapshot_download` (snapshots of other nodes)
- `recovery` (what a crash can leave, and how it is repaired), `recovery_point`, `directory`
- `retention` (drops history up to a snapshot), `log_start` (records that index)
- `space` (fits the log to its volume), `limited` (a size limit that the volume does not show)
- `store` (the synchronous facade), `worker` (batches requests), `disk_thread` (runs the worker)
- `pages` (reads the log from another thread), `log_reader` (reads it from another process), `usage` (disk space)
"""
