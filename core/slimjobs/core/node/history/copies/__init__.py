"""Copies history from one store to another.

A store has a gap where its node never had the records, for example because it joined the cluster from a snapshot. The
log cannot fill the gap, but the store of a peer can.

- `transfer` exports and imports the rows in chunks. A full backup contains the same chunks.
- `backfill` asks the peers for the chunks that this node lacks, and answers their requests.
"""
