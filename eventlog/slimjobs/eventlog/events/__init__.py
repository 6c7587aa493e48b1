"""The event types of the log, and the records that hold them.

An *event* is one fact that the leader has decided, such as `RunEnqueued`. A *record* has the events of one Raft entry,
with their time, cause and actors. It contains what was decided, not what was requested, so a replay decides nothing.

An event is a frozen struct, stored as a MessagePack array of its numeric tag and its fields. Tags and the order of
fields therefore never change. Its definition also declares the names by which users and archives know it
(`declaration`), and the event level that added it (`levels`; read that before you change a stored type). A module with
several events ends with their union, and `record.Event` joins these.

The package is pure: it may not use a clock, randomness, `storage` or `transport`.
"""
