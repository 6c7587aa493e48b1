"""The index of an archive: which parts a question needs, and snapshots from which a replay can begin.

    head (signed) --> nodes of the tree --> pages of entries, and the hashes of the archive's parts
                  --> catalogs --> snapshots

Each arrow is a SHA-256 hash, so one signature covers all of it (`files`). The `tree` is a function of the parts alone,
and holds no answers: its `entries` only say where to look. So it stays valid when the history's rows change.
`snapshots` hold the state with digests in the place of secrets. The `indexer` writes the index, and `verification`
computes it again. docs/development/archive-format.md specifies the format.

Every question reads the head, the roots, the last indexed part and all later ones. Questions about the history also
read the first snapshot after each gap. Then they read these parts:

    show, explain      those of the run, its relatives and its definition. If it waited, also those of all runs that
                       were unfinished meanwhile
    audit prove        the ranges that name the run
    history            those of the runs in the period, newest first, until it has enough rows
    changes            all that have a change
    schedule audit     those with outcomes for the period, and all that change a schedule or skip instants of several
                       hours
    replay --at        those since the previous snapshot
    replay --what-if   all from the snapshot before the period on, since later runs supply durations
"""
