"""The event types, and the replicated log that stores them: the first of five packages, which all others import.

In reading order: `events/` has the event types and their codec, `raft/` is consensus as a pure library, `storage/` the
disk, and `transport/` the network between nodes. `slimjobs.core.node` puts them together. The events are all that this
package knows about jobs. It may not import any other slimjobs package; `histogram`, `paths` and `utc` are here so
that all of them can use them.
"""
