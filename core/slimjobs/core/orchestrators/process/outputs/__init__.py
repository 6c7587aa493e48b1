"""What attempts wrote: live while their object exists, and stored for some days after that.

An output has two *tracks*: the job's bytes, and the marks that say when they were written (`TimedOutput`). Each
keeps its head and its tail. A position is a byte's number in all that was ever written to a track.

    live: two files  --- rename --->  waiting: the name has job and expiry  --- commit, unlink --->  stored: SQLite

The rename precedes the removal of the object, and the commit precedes the unlink. So after a crash, every output is
whole in one of these three places, and readers try them in this order. `syncing.py` makes the live files durable
before the end of their attempt is written, and `power_failures.py` marks those that did not get so far.

`tracks.py` reads a track, and `reading.py` makes parts with times and gaps of both. `store.py` is the database, with
`schema.py` and, after damage, `salvage.py`. `directory.py` moves outputs into it and keeps the limits, `losses.py`
remembers what was lost, `searching.py` finds lines, and `forwarding.py` prints them for a log collector.
"""
