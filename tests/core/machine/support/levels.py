"""Event levels at which tests hold a cluster."""

OPEN_RUNS_LEVEL = 10
"""External callers can end the operator's runs that were enqueued at this level, also after it has risen."""
