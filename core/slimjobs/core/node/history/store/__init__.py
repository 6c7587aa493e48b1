"""The SQLite file of the history, and the writer that keeps it up to date.

There is one writer. It stores its position in the log with each transaction, so it continues there after a crash.
Calls block on the disk, and a node makes them in a thread.

- `schema` declares the tables and opens the file. `migrations` changes an older file in place, and `name_index` adds
  an index to it. `upgrade` adds the facts that an older release did not keep.
- `tables` converts rows to SQL and back. `links` ties retries and edits to their schedules.
- `writer` reads committed records from the log, and stores their rows.
- `seeding` continues at a snapshot when the log has dropped the next record.
- `merging` stores runs that may already have a row: those of a snapshot, and those of a peer.
- `limits` decides when the file must shrink, and `trimming` drops its oldest rows.
"""
