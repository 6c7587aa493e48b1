"""The history store: the rows of `slimjobs.projections.history` in one SQLite file beside the log.

The file is written from the committed log on disk, but it outlives that log: after retention or a snapshot install, it
has rows that no log has. So it is migrated and never rebuilt, and what it lacks is copied from other nodes.

Read `api` (queries and errors), `schema` and `migrations`, `tables` (rows to SQL and back), `writer` (follows the log),
`seeding` (continues at a snapshot), `transfer` and `merging` (copies between stores), `trimming` and `limits`, `reader`
and `overview` (queries), then `live` (in a node) and `offline` (for commands). Only `live` and `backfill` import trio.
"""
