"""The event vocabulary, and the replicated log that stores it: the first of five packages, which all others import.

In reading order: `events/` is the vocabulary and its codec, `raft/` is consensus as a pure library, `storage/` the
disk, and `transport/` the network between nodes. The node program (in `core`) puts them together. Of jobs, this package
knows only the events. It imports none of the other packages, which share `histogram`.
"""
