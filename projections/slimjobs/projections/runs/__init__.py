"""The state of runs and queues."""
