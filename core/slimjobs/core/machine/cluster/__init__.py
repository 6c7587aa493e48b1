"""Members, elections, snapshots and the messages between nodes."""
