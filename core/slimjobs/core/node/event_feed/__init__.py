"""Delivers the events of the log, as they are committed, to the clients that may see them.

Nothing is stored for a client: the log is on the disk of every node, and a client only has a cursor into it.
This package may not import `node`, `history` or `http`.

Reading order: `cursor` (where a client is, and the pages that it gets), `filter` (which job an event is about, and
who may see it), `rendering` (an event as JSON), `text` (as a line), `feed` (pages of events, from the disk),
`records` (pages for archivers).
"""
