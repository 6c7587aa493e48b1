"""Delivers the events of the log, as they are committed, to the clients that may see them.

Nothing is stored for a client. The log is on the disk of every node, and a client has only a position in it (`cursor`),
which is valid on every node. For each request, `feed` waits until the log is committed there and reads a page from the
disk. `filter` finds the job of each event and drops what the caller may not see, and `rendering` makes JSON of the
rest, without the messages that `core.redaction` withholds. A slow client therefore only falls behind, and needs no
buffer.

`text` formats an event for the command line, and `fields` names the fields for both forms. `records` has the pages of
unchanged records that archivers get.
"""
