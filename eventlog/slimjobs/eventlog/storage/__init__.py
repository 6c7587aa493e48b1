"""The data directory: the log, the hard state and snapshots, made durable before anything that depends on them is sent.

The log is a series of preallocated files, the *segments*, filled with checksummed *batches* of entries. The state
machine sends requests to one disk thread, where all waiting writes share one fdatasync. The *marker* is a small file
that records how much of the log is known to be durable. After a crash, bad bytes in that part are *damage*, which is
never repaired silently. Bad bytes after everything known to be durable are a *torn tail*, which is truncated.

A node starts from its newest snapshot and the entries after it. Older segments and snapshots stay for audits, until
their age, their size or a full disk has them dropped. What remains is the *retained log*.

The package knows entries, terms and votes, but not what a payload means. It may not import `transport`, and accesses
the disk only through the `Files` protocol, so that tests can simulate it. This module imports nothing: the pure state
machine uses `requests` and `batch`, and may not load the rest.

Read in this order:

- `requests` (the state machine's requests and their responses), `errors`, `files` (the file system interface)
- `batch` (the format of entries on disk), `segments` (which files contain which entries), `writer` (appends to them)
- `slots`, `identity`, `snapshots`, `snapshot_download` (snapshots of other nodes)
- `recovery` (what a crash can leave, and how it is repaired), `recovery_point`, `directory`, `own_files`
- `copies` (notices a directory that was restored from a file backup)
- `retention` (drops the log up to a snapshot), `log_start` (records that index)
- `space` (fits the log to its volume), `limited` (a size limit that the volume does not show)
- `store` (the synchronous facade), `worker` (batches requests), `disk_thread` (runs the worker)
- `pages` (reads the log from another thread), `log_reader` (reads it from another process), `usage` (disk space)
"""
