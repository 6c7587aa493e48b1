"""`GET /metrics` for Prometheus: `table` (all metrics), `process` (counters), `samples` (values), `page` (the text).

Values counted in the log are the same at every node and survive restarts: to combine several nodes, take the maximum.
Values that a node measures are its own: take the sum.
"""
