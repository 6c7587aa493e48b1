"""The index of an archive: which parts a question needs, and snapshots from which a replay can begin.

    head (signed) --> nodes of the tree --> pages of entries, and the hashes of the archive's parts
                  --> catalogs --> snapshots

Each arrow is a SHA-256 hash, so one signature covers all of it (`files`). The `tree` is a function of the parts alone,
and holds no answers: its `entries` only say where to look. So it stays valid when the history's rows change.
`snapshots` hold the state with digests in the place of secrets. The `indexer` writes the index, and `verification`
computes it again. docs/development/archive-index.md specifies the format.
"""
