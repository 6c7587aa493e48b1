"""The history store: the rows of `slimjobs.projections.history` in one SQLite file beside the log.

The file is disposable. It is written from the committed log on disk, and rebuilt from it when it cannot be used.

Read `api` (queries and errors), `schema`, `tables` (rows to SQL and back), `writer` (follows the log), `trimming`,
`reader` and `overview` (queries), then `live` (in a node) and `offline` (for commands). Only `live` and `backfill`
import trio.
"""
