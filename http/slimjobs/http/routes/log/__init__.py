"""The routes that read the event log: events, its index, archives and full backups."""
